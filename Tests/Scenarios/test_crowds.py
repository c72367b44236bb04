"""The nodes of a zone that pull one layer at once relay it to each other (Sources/Cache/sources.md)."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import requirements
from harness import wait_until
from upstreams import Image
from zones import REGISTRY, ZoneScenario, together


class Crowds(ZoneScenario):
    def prepare(self, count, size, wan, old=0):
        lab = self.net = self.lab()
        shop = lab.site("shop", wan)
        self.image = Image("crowd", os.urandom(size))
        lab.upstream.add("app", "1", self.image)
        return lab.cluster(*(lab.node(f"n{number}", shop, requirements.LATEST if number < old else None) for number in range(count)))

    def fetch(self, node):
        self.assertTrue(node.get(f"/v2/{REGISTRY}/app/blobs/{self.image.layer_digest}") == self.image.layer)

    def lead(self, pool, node):
        """Makes a node the lease holder."""
        future = pool.submit(self.fetch, node)
        wait_until(lambda: self.net.upstream.copies(self.image) > 0, "the download begins")
        return future

    def expect_one_copy(self, nodes, limit=1.05):
        self.assertLessEqual(self.net.upstream.copies(self.image), limit)
        for node in nodes:
            self.assertNotIn("bad data", node.log)

    def test_the_lease_holder_sends_two_copies(self):
        nodes = self.prepare(6, 10_000_000, 16e6)
        together(self.fetch, nodes)
        self.expect_one_copy(nodes)
        self.assertLess(max(node.link.sent for node in nodes) / len(self.image.layer), 3.5)

    def test_a_crowd_outlives_its_lease_holder(self):
        # What only the holder has is downloaded again. On a slow link, that is little even if its followers lack CPU time.
        first, *others = self.prepare(10, 10_000_000, 2e6)
        with ThreadPoolExecutor(2) as pool:
            self.lead(pool, first)
            crowd = pool.submit(together, self.fetch, others)
            wait_until(lambda: self.net.upstream.copies(self.image) > 0.5, "half of the layer has arrived")
            first.stop()
            crowd.result()
        self.expect_one_copy(others, limit=1.25)

    def test_reserves_replace_slow_followers(self):
        first, *slow, last = self.prepare(4, 10_000_000, 16e6)
        with ThreadPoolExecutor(3) as pool:
            pulls = [self.lead(pool, first)]
            for node in slow:
                node.link.shape(down=None, up=1e6)
                pulls.append(pool.submit(self.fetch, node))
            wait_until(lambda: all(node.link.received > 1_000_000 for node in slow), "the slow nodes follow")
            start = time.monotonic()
            self.fetch(last)
            # The two slow nodes together would take 40 seconds.
            self.assertLess(time.monotonic() - start, 20)
            for pull in pulls:
                pull.result()

    @requirements.needs_latest
    def test_a_crowd_of_both_releases_fetches_once(self):
        nodes = self.prepare(6, 5_000_000, 8e6, old=3)
        together(self.fetch, nodes)
        self.expect_one_copy(nodes)
