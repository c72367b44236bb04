"""Runs the examples of docs/parents.md and docs/fleet/reference/parents.md."""

import re

from chapters import ChapterScenario
from harness import wait_until


class Parents(ChapterScenario):
    def test_a_site_fetches_through_its_parent_and_moves_to_https(self):
        chapter = self.chapter("parents")
        office, shop = self.machine("hq"), self.machine("oslo", self.site())
        for index, machine in enumerate([office, shop]):
            machine.run("cat >/etc/edgenode/cluster.toml", chapter.file("Connect to a parent", index))
            chapter.run(machine.run, "Connect to a parent", 0)
        chapter.eventually(shop.run, "Connect to a parent", 1)
        chapter.run(shop.run, "What goes through the parent")

        output = chapter.run(office.run, "Move to HTTPS", 0)
        wait_until(lambda: "ready" in shop.run("curl -fsSk https://hq.corp.example:4890/readyz", check=False), "HTTPS is served")
        chapter.run(shop.run, "Move to HTTPS", 1, {"CA_FINGERPRINT": re.search(r"--fingerprint (\S+)", output)[1]})
        wait_until(lambda: "https://hq.corp.example:4890/ is reachable" in shop.run("edgenode doctor", check=False), "the site uses HTTPS")

        fleet = self.chapter("fleet/reference/parents")
        key = fleet.run(office.run, "Accept rollouts", 0).strip()
        self.configure(shop, "fleet", re.sub(r"edgenode-ed25519:[\w-]+", key, fleet.file("Accept rollouts")))
        shop.run("systemctl restart edgenode")
        wait_until(lambda: re.search(r"(?m)^shop-oslo +ok ", office.run("edgenode fleet", check=False)), "the site has its new name")
        fleet.run(office.run, "Accept rollouts", 1)
