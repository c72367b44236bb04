"""`edgenode join` restarts a running service, whose node also restarts itself for the new enrollment."""

import json

from chapters import ChapterScenario
from harness import wait_until

# Delays the command's restart until the node has the settings on trial, and keeps the node from confirming them.
SYSTEMCTL = """#!/bin/sh
case "$2" in stop | restart) rm "$0" ;; *) exec /usr/bin/systemctl "$@" ;; esac
export PATH=/usr/sbin:/usr/bin
ip route add blackhole {office}
timeout 60 sh -c 'until grep -qs -e failure -e capacity /var/lib/edgenode/fleet/settings.json; do sleep 0.1; done'
systemctl "$@"
ip route delete blackhole {office}
"""


class RunningService(ChapterScenario):
    def test_the_restart_does_not_fail_the_settings(self):
        office, shop = self.machine("hq"), self.machine("oslo-1", self.site())
        shop.run("sed -i /corp.example/d /etc/hosts && systemctl start edgenode")
        office.run("edgenode setup --name hq.corp.example")
        token = json.loads(office.run("edgenode site add shop-oslo --json"))["token"]
        office.run("edgenode site config --all --set store.capacity=1GiB")
        shop.run("install /dev/stdin /usr/sbin/systemctl", SYSTEMCTL.format(office=office.address))

        shop.run("edgenode join -", token)
        shop.run("test ! -e /usr/sbin/systemctl")
        self.assertNotIn("went back", shop.run("edgenode status", check=False))
        wait_until(lambda: "applied the head office's settings" in shop.run("journalctl -u edgenode"), "the node confirms the settings")
