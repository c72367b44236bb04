"""The nodes of a zone wait for a busy holder instead of crossing the link again (Sources/Cache/sources.md)."""

import os
import re

from harness import wait_until
from upstreams import Image
from zones import REGISTRY, ZoneScenario, together

LAYERS = 120
SIZE = 300_000


def announced(node):
    """The number of inventory entries that a node has received from its peers."""
    return sum(map(int, re.findall(r"^edgenode_peer_objects\{.*\} (\d+)$", node.get("/metrics").decode(), re.MULTILINE)))


class BusyHolder(ZoneScenario):
    def test_a_rush_on_the_only_copies_stays_in_the_zone(self):
        lab = self.lab()
        shop = lab.site("shop")
        # A metered link keeps the ranking from leaving the holder, however slow a busy machine makes it.
        holder, *others = lab.cluster(*(lab.node(f"n{number}", shop, cluster="copies = 1", bandwidth="metered = true") for number in range(4)))
        images = [Image(number, os.urandom(SIZE)) for number in range(LAYERS)]
        for number, image in enumerate(images):
            lab.upstream.add("app", str(number), image)

        def fetch(node, image):
            self.assertTrue(node.get(f"/v2/{REGISTRY}/app/blobs/{image.layer_digest}") == image.layer)

        for image in images:
            fetch(holder, image)
        wait_until(lambda: all(announced(node) >= 2 * LAYERS for node in others), "the layers are announced")
        holder.link.shape(up=60e6)
        together(lambda pull: fetch(*pull), [(node, image) for node in others for image in images])
        self.assertEqual(sum(lab.upstream.sent.values()), LAYERS * SIZE)
