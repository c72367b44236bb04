"""The files of a client's users cannot hold up root's setup, refresh or uninstall (docs/reference/client-script.md, "Users' files")."""

import time

from requirements import needs_root, needs_tools
from test_site_relay import RELAY, ShopScenario

# A mount whose server never answers, like that of a file server that is down.
HANG = "mknod /dev/fuse c 10 229 2>/dev/null || :; (exec 7<>/dev/fuse; mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other none {0}; sleep 600 </dev/null >/dev/null 2>&1 &)"
UNUSUAL_FILES = {"pipe": "mkfifo env", "device": "ln -s /dev/zero env", "huge": "truncate -s 40M env", "thief": "ln -s /etc/shadow env"}


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Users(ShopScenario):
    def add_pattern(self, pattern: str) -> None:
        self.host_modules(pattern)
        self.refresh_until(f"grep -q {pattern} {RELAY}/applied")

    def settings(self, user: str) -> str:
        return self.till.run(f"cat /home/{user}/.config/go/env")

    def test_unusual_files_are_skipped(self) -> None:
        self.open_shop("podman", "go")
        for user, command in {**UNUSUAL_FILES, "worker": "echo GOFLAGS=-mod=mod >own && ln -s own env"}.items():
            self.till.run(f"useradd -m {user} && su {user} -c 'mkdir -p ~/.config/go && cd ~/.config/go && {command}'")
        self.till.run("""
            printf '[[registry]]\\nprefix = "quay.io"\\n' >secret.conf && chmod 600 secret.conf
            su thief -c 'mkdir -p ~/.config/containers/registries.conf.d && cd ~/.config/containers/registries.conf.d && ln -s /tmp/secret.conf .
                printf "[[registry]]\\nprefix = \\"*.io\\"\\n" >all.conf'""")
        shadow = self.till.run("cksum /etc/shadow")
        output = self.configure_till(self.first)
        for user in UNUSUAL_FILES:
            self.assertIn(f"note: cannot configure go for {user}", output)
        self.assertNotIn("secret.conf", output)
        self.assertEqual(self.till.run("find /var/lib/edgenode-client -size +1M"), "")

        reader = self.enterContext(open(f"/proc/{self.till.pid}/root/home/worker/.config/go/own"))
        self.add_pattern("tools.example")
        self.assertEqual(self.refresh(), "ok")
        self.assertIn("tools.example", self.settings("worker"))
        self.assertNotIn("tools.example", reader.read())
        self.pull("podman")

        self.till.run("curl -fsS https://localhost:4898/client-config/uninstall | sh && test -L /home/worker/.config/go/env")
        self.assertEqual((self.settings("worker").split(), self.till.run("cksum /etc/shadow")), (["GOFLAGS=-mod=mod"], shadow))

    def test_hanging_homes_delay_the_refresh_by_seconds_and_catch_up(self) -> None:
        self.open_shop("podman", "go")
        away = [f"away{number}" for number in range(6)]
        for user in *away, "worker":
            self.till.run(f"useradd -m {user}")
        self.configure_till(self.first)
        for user in away:
            self.till.run(HANG.format(f"/home/{user}"))
        self.add_pattern("tools.example")
        self.assertIn("tools.example", self.settings("worker"))
        start = time.monotonic()
        self.assertEqual(self.refresh(), "ok")
        self.assertLess(time.monotonic() - start, 25)
        self.assertIn("the home of away0 does not respond", self.configure_till(self.first))

        self.till.run("umount -cl /home/away0")
        # The first call may only join a run of the timer that has already tried this home.
        self.refresh()
        self.refresh()
        self.assertIn("tools.example", self.settings("away0"))
        self.assertIn("cannot restore the go settings of away1", self.till.run("curl -fsS https://localhost:4898/client-config/uninstall | sh"))
