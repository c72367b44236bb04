"""How a site's connections behave on its line: when idle, when dead, and next to other traffic."""

import random
import re
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from harness import wait_until
from wan import Shape, WanScenario
from wan_images import image_of


def link_bytes(node):
    text = node.ask("GET", "/metrics").body.decode()
    return sum(map(int, re.findall(r"(?m)^edgenode_link_(?:received|sent)_bytes_total\S* (\d+)$", text)))


class TransportScenario(WanScenario):
    def publish_tools(self, site, count):
        """Returns a function that pulls one of `count` small images at the site, and tells whether it arrived."""
        images = [image_of(number, b"tool %d" % number) for number in range(count)]
        for number, image in enumerate(images):
            site.wan.office.publish(f"site/tool:{number}", image)
        return lambda number: site.node.serves(f"site/tool:{number}", images[number])

    def start_rollout(self, site, layers, size):
        """Returns the image once a part of it has crossed the line."""
        noise = random.Random(1)
        image = image_of("till", *(noise.randbytes(size) for _ in range(layers)))
        site.wan.office.publish("site/till:1", image)
        before = site.line.traffic()
        site.wan.office.create_rollout("till", "site/till:1")
        wait_until(lambda: (site.line.traffic() - before).down > 100_000, "the rollout starts")
        return image


class Connections(TransportScenario):
    def test_idle_connections_are_silent_counted_and_replaced_when_dead(self):
        site = self.wan().site(shape=Shape(round_trip=0.1))
        pull = self.publish_tools(site, 7)
        with ThreadPoolExecutor(6) as pool:
            self.assertTrue(all(pool.map(pull, range(6))), site.node.log)
        self.assertGreaterEqual(site.line.traffic().connections, 5)

        def is_silent():
            before = site.line.traffic()
            # A transfer would be probed after 4 s.
            time.sleep(5)
            return site.line.traffic() == before

        wait_until(is_silent, "the line is silent", seconds=30)
        site.change_address()
        before, counted = site.line.traffic(), link_bytes(site.node)
        self.assertTrue(pull(6), site.node.log)
        self.assertLessEqual((site.line.traffic() - before).connections, 3)

        image = image_of("large", random.Random(1).randbytes(100_000))
        site.wan.office.publish("site/large:1", image)
        self.assertTrue(site.node.serves("site/large:1", image))
        self.assertAlmostEqual((link_bytes(site.node) - counted) / (site.line.traffic() - before).total, 1, delta=0.05)


class Yielding(TransportScenario):
    def test_a_rollout_uses_the_line_without_delaying_other_traffic(self):
        shape = Shape(rate=2e6, round_trip=0.04, queue=1)
        site = self.wan().site(shape=shape)
        image = self.start_rollout(site, layers=4, size=1_500_000)
        before, start = site.line.traffic(), time.monotonic()
        with site.other_traffic() as round_trips:
            wait_until(lambda: (site.line.traffic() - before).down > 0.9 * image.size, "most of the image arrives")
        rate = 8 * (site.line.traffic() - before).down / (time.monotonic() - start)
        self.assertLess(statistics.median(round_trips), shape.round_trip + 0.1)
        self.assertGreater(rate, 0.85 * shape.rate)
        site.wan.office.wait_for_rollout("till")

    def test_clients_pull_during_a_rollout_on_a_thin_line(self):
        site = self.wan().site(shape=Shape(rate=128e3, round_trip=0.1, queue=4))
        pull = self.publish_tools(site, 12)
        self.start_rollout(site, layers=8, size=400_000)
        with ThreadPoolExecutor(3) as pool:
            self.assertEqual(list(pool.map(pull, range(12))), [True] * 12, site.node.log)
        self.assertNotIn("circuit breaker opened", site.node.log)
