"""A node divides a body among its holders by their speed (Sources/Cache/sources.md, "Pieces")."""

import json
import os
import time

from harness import wait_until
from zones import REGISTRY, ZoneScenario, together

MBIT = 1e6
ALONE = "copies = 1"


class HolderScenario(ZoneScenario):
    def publish(self, lab, name, size, holders, node):
        """Gives the holders an image, and waits until the node knows it."""
        lab.upstream.publish(name, os.urandom(size))
        together(lambda holder: holder.pull(name), holders)
        wait_until(
            lambda: len(json.loads(node.command("why", f"{REGISTRY}/{name}", "--json").stdout)["holders"]) >= len(holders),
            "the holders are known",
        )

    def pull(self, node, name, holders):
        """Returns the seconds of a pull, and each holder's share of the bytes that were sent meanwhile."""
        before = [holder.link.sent for holder in holders]
        seconds = node.pull(name)
        sent = [holder.link.sent - earlier for holder, earlier in zip(holders, before, strict=True)]
        return seconds, [count / sum(sent) for count in sent]


class OneZone(HolderScenario):
    def test_slow_holder_is_left_out_and_equal_holders_add_up(self):
        lab = self.lab()
        site = lab.site("office")
        node, *holders = lab.cluster(*(lab.node(f"edge{number}", site, cluster=ALONE) for number in range(4)))
        self.publish(lab, "equal:1", 3_000_000, holders, node)
        self.publish(lab, "mixed:1", 5_000_000, holders, node)
        lab.upstream.cut()

        for holder in holders:
            holder.link.shape(up=10 * MBIT)
        _, shares = self.pull(node, "equal:1", holders)
        self.assertGreater(min(shares), 0.2, shares)

        for holder, rate in zip(holders, (0.5, 20, 0.5), strict=True):
            holder.link.shape(up=rate * MBIT)
        seconds, shares = self.pull(node, "mixed:1", holders)
        self.assertGreater(shares[1], 0.9, shares)
        # One piece from a slow holder would take 17 seconds.
        self.assertLess(seconds, 8)

    def test_silent_holder_does_not_delay_start(self):
        lab = self.lab()
        site = lab.site("office")
        node, *holders = lab.cluster(*(lab.node(f"edge{number}", site, cluster=ALONE) for number in range(3)))
        self.publish(lab, "first:1", 1_000_000, holders[:1], node)
        self.publish(lab, "second:1", 1_000_000, holders, node)
        manifest = json.loads(node.get(f"/v2/{REGISTRY}/second/manifests/1"))
        # This makes the first holder the measured one, which is asked first.
        node.pull("first:1")
        lab.upstream.cut()
        holders[0].link.cut()
        start = time.monotonic()
        node.get(f"/v2/{REGISTRY}/second/blobs/{manifest['layers'][0]['digest']}")
        # The request to the silent holder times out after 2 seconds.
        self.assertLess(time.monotonic() - start, 1.8)


class Zones(HolderScenario):
    def test_bytes_come_from_faster_zone_also_after_links_swap(self):
        lab = self.lab()
        node, *holders = lab.cluster(
            lab.node("here", lab.site("here")), *(lab.node(name, lab.site(name, round_trip=0.01)) for name in ("east", "west"))
        )
        for name in "before:1", "after:1":
            self.publish(lab, name, 4_000_000, holders, node)
        lab.upstream.cut()
        for name, (fast, slow) in ("before:1", holders), ("after:1", holders[::-1]):
            fast.site.link.shape(20 * MBIT)
            slow.site.link.shape(1 * MBIT)
            _, shares = self.pull(node, name, [fast, slow])
            # The margin is for a busy machine. The benchmarks measure the exact share.
            self.assertGreater(shares[0], 0.7, name)

    def test_zones_add_up(self):
        lab = self.lab()
        node, *holders = lab.cluster(*(lab.node(f"site{number}", lab.site(f"site{number}", round_trip=0.01)) for number in range(4)))
        self.publish(lab, "app:1", 6_000_000, holders, node)
        lab.upstream.cut()
        for holder in holders:
            holder.site.link.shape(10 * MBIT)
        _, shares = self.pull(node, "app:1", holders)
        self.assertGreater(min(shares), 0.2, shares)

    def test_last_of_chained_sites_takes_body_from_middle_one(self):
        lab = self.lab()
        first = lab.site("first")
        middle = lab.site("middle", round_trip=0.02, behind=first)
        last = lab.site("last", round_trip=0.01, behind=middle)
        *holders, node = lab.cluster(*(lab.node(site.name, site) for site in (first, middle, last)))
        self.publish(lab, "app:1", 6_000_000, holders, node)
        lab.upstream.cut()
        last.link.shape(10 * MBIT)
        _, shares = self.pull(node, "app:1", holders)
        self.assertGreater(shares[1], 0.8, shares)
