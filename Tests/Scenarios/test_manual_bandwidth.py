"""Runs the examples of docs/bandwidth.md with a parent and one site, and those of docs/fleet/bandwidth.md with a head office."""

import random

from chapters import Chapter, ChapterScenario
from manual_fleet import FleetChapter
from wan_images import image_of, patched

CONTENT = random.Random(1).randbytes(2_000_000)
VERSIONS = {
    "1.0": image_of("1.0", CONTENT),
    "1.1": image_of("1.1", patched(CONTENT, 1)),
    "2.0": image_of("2.0", random.Random(2).randbytes(len(CONTENT))),
}
RELEASE = "edgenode rollout create till --from compose.yaml --to 'shop-*' && edgenode rollout wait till --timeout 4m"


class Bandwidth(ChapterScenario):
    def test_the_examples(self):
        page, parents = self.chapter("bandwidth"), Chapter("parents")
        for tag, image in VERSIONS.items():
            self.internet.add("example/till", tag, image)
        parent, site = self.machine("hq"), self.machine("oslo", self.site())
        for index, machine in enumerate([parent, site]):
            machine.run("cat >/etc/edgenode/cluster.toml && systemctl restart edgenode", parents.file("Connect to a parent", index))
        parents.eventually(site.run, "Connect to a parent", 1)

        site.run("edgenode warm example/till:1.0")
        page.eventually(site.run, "Layer deltas")
        for _ in range(3):
            for digest in VERSIONS["1.1"].blobs:
                site.run(f"curl -fsS -o blob http://localhost:4890/v2/example/till/blobs/{digest}")
        page.eventually(site.run, "Measure WAN traffic")
        page.eventually(site.run, "Find out why a layer crossed whole")

        self.configure(site, "bandwidth", page.file("Limit bandwidth"))
        page.run(site.run, "Limit bandwidth")
        for settings in page.file("Limit bandwidth", 1), page.file("Metered links"):
            self.configure(site, "bandwidth", settings)
            self.assertRegex(site.run("edgenode reload"), "applied: .*bandwidth")


class BandwidthOfSites(FleetChapter):
    def test_the_examples(self):
        page, hq, shop = self.chapter("fleet/bandwidth"), self.hq.run, self.shop("oslo", "--label link=lte").run
        self.push("1.0", VERSIONS["1.0"])
        hq(RELEASE)
        self.push("1.1", VERSIONS["1.1"])
        page.run_update(hq, "Deltas in a rollout")
        page.eventually(hq, "Measure the traffic of sites")

        self.push("2.0", VERSIONS["2.0"])
        hq(RELEASE)
        page.eventually(shop, "Layers without a delta")

        page.run(hq, "Limit a site's bandwidth", 0)
        page.eventually(shop, "Limit a site's bandwidth", 1)
        page.run(hq, "Metered sites")
