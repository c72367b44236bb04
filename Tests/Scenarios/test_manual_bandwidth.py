"""Runs the examples of docs/bandwidth.md with a head office and one shop."""

import random

from manual_fleet import FleetChapter
from wan_images import image_of, patched

CONTENT = random.Random(1).randbytes(2_000_000)
RELEASE = "edgenode rollout create till --from compose.yaml --to 'shop-*' && edgenode rollout wait till --timeout 4m"


class Bandwidth(FleetChapter):
    def test_the_examples(self):
        page, hq, shop = self.chapter("bandwidth"), self.hq.run, self.shop("oslo", "--label link=lte").run
        self.push("1.0", image_of("1.0", CONTENT))
        hq(RELEASE)
        update = image_of("1.1", patched(CONTENT, 1))
        self.push("1.1", update)
        page.run_update(hq, "Layer deltas")
        page.eventually(shop, "Layer deltas", 1)

        for _ in range(3):
            for digest in update.blobs:
                shop(f"curl -fsSk -o blob https://localhost:4890/v2/site/till/blobs/{digest}")
        page.eventually(shop, "Measure WAN traffic", 0)
        page.eventually(hq, "Measure WAN traffic", 1)

        self.push("2.0", image_of("2.0", random.Random(2).randbytes(len(CONTENT))))
        hq(RELEASE)
        page.eventually(shop, "Find out why a layer crossed whole")

        page.run(hq, "Limit bandwidth", 0)
        page.eventually(shop, "Limit bandwidth", 1)
        page.run(hq, "Metered links")
