"""A zone whose stores are full keeps two copies of what it uses (docs/reference/copies.md)."""

import re
import subprocess
import time

from cluster import status
from harness import ROOT, wait_until
from requirements import V060, needs_v060
from test_zone_eviction import MIB, ZoneScenario, image

DAY = 86_400


class FullZone(ZoneScenario):
    """The stores' clocks can be advanced."""

    def node(self):
        node = super().node()
        if not hasattr(self, "clock"):
            self.clock, self.library, self.day = node.folder / "clock", node.folder / "clock.so", 0
            self.clock.write_bytes(bytes(8))
            subprocess.run(["gcc", "-shared", "-fPIC", "-o", self.library, ROOT / "scripts/bench/store_clock.c"], check=True)
        node.environment |= {"LD_PRELOAD": str(self.library), "STORE_CLOCK_FILE": str(self.clock)}
        return node

    def advance(self, days):
        self.day += days
        with self.clock.open("r+b") as file:
            file.write(int(self.day * DAY).to_bytes(8, "little"))

    @staticmethod
    def holders(nodes, item):
        return [node for node in nodes if any(node.folder.glob(f".local/share/edgenode/store/blobs/*/*/{item.layer_digest[7:]}"))]

    def wait_for_copies(self, nodes, items, count=2):
        wait_until(lambda: all(len(self.holders(nodes, item)) >= count for item in items), f"the images have {count} copies")

    def fill(self, nodes, count):
        """Gives each node builds of its own, and lets three weeks pass."""
        builds = [image(f"build {number}", MIB // 2) for number in range(count * len(nodes))]
        for number, item in enumerate(builds):
            self.store(nodes[number % len(nodes)], item)
        self.advance(21)
        return builds

    @staticmethod
    def metric(node, name):
        return int(re.search(rf"^edgenode_{name} (\d+)$", node.ask("GET", "/metrics").body.decode(), re.MULTILINE)[1])

    @staticmethod
    def shortage(node):
        problems = status(node).get("active_problems") or []
        return next((problem for problem in problems if problem["code"] == "zone_too_small"), None)


class Trace(FullZone):
    def test_the_last_day_survives_the_link_and_the_first_node(self):
        nodes = self.zone(12, 12, 12)
        builds = self.fill(nodes, 22)
        daily = [image(f"service {number}", MIB // 2) for number in range(6)]
        for day in range(5):
            self.advance(1)
            nightly = [image(f"nightly {day} {number}", MIB // 2) for number in range(6)]
            for item in daily + nightly:
                self.assertTrue(self.pull(nodes[0], item))
            self.wait_for_copies(nodes, daily + nightly)
        self.assertEqual([self.fetches(item) for item in daily], [1] * len(daily))
        self.assertLess(sum(bool(self.holders(nodes, item)) for item in builds), len(builds) * 0.6)
        self.assertEqual([self.shortage(node) for node in nodes], [None] * 3)
        wait_until(lambda: self.are_safe(nodes[1], daily + nightly), "the site reports the images as safe")
        nodes[0].stop()
        self.assertEqual(self.survivors(nodes[1], daily + nightly), daily + nightly)

    @staticmethod
    def are_safe(node, items):
        listed = node.command("ls", "--site").stdout
        return all(re.search(rf"{item.digest[7:19]}:v1 .*\bsafe\b", listed) for item in items)


class Limits(FullZone):
    def test_a_scan_does_not_push_out_the_daily_images(self):
        first, _ = nodes = self.zone(10, 10)
        daily = [image(f"service {number}", MIB // 2) for number in range(6)]
        for _ in range(3):
            self.advance(1)
            self.assertTrue(all(self.pull(first, item) for item in daily))
            self.wait_for_copies(nodes, daily)
        self.advance(0.5)
        for number in range(50):
            self.store(first, image(f"old tag {number}", MIB // 2))
        # On a busy machine, the neighbor may learn of the pulls only after it has evicted its copies.
        self.wait_for_copies(nodes, daily)
        self.assertTrue(all(self.pull(first, item) for item in daily))
        self.assertEqual([self.fetches(item) for item in daily], [1] * len(daily))

    def test_no_spare_displaces_an_only_copy_during_an_outage(self):
        nodes = self.zone(10, 10)
        builds = []
        for number in range(40):
            self.advance(2)
            builds.append(image(f"build {number}", MIB // 2))
            self.store(nodes[number % 2], builds[-1])
        self.advance(30)
        self.registry.down = True
        self.assertFalse(self.pull(nodes[0], image("other")))
        # A node looks for outages every ten seconds.
        time.sleep(12)
        kept = [build for build in builds if self.holders(nodes, build)]
        # They need more room than the duplicates have.
        wanted = [build for build in kept if self.holders(nodes, build) == nodes[:1]][-8:]
        self.assertEqual(self.survivors(nodes[0], wanted), wanted)
        self.assertEqual(len(wanted), 8)
        time.sleep(40)
        self.assertEqual([build for build in builds if self.holders(nodes, build)], kept)
        self.assertIn(1, [len(self.holders(nodes, build)) for build in wanted])
        self.assertEqual([self.shortage(node) for node in nodes], [None, None])
        self.registry.down = False
        wait_until(lambda: self.pull(nodes[0], image("other", 100_000)), "the upstream is back")
        self.wait_for_copies(nodes, wanted)

    def test_a_full_node_passes_on_a_layer_that_it_has_evicted_as_surplus(self):
        # This store is overrun within a second of the first pulls, so their completion would fetch and evict layers too.
        full, other = self.zone(8, 64, copies=1, tables="[registry]\ncomplete_images = false\n")
        popular = image("popular", 2 * MIB)
        self.store(other, popular)
        self.store(full, popular)
        for number in range(8):
            self.advance(0.01)
            self.store(full, image(number))
        wait_until(lambda: self.holders([full, other], popular) == [other], "the surplus copy is evicted")
        # The pass that has evicted it may still be running.
        full.command("gc")
        evicted = self.metric(full, "evicted_bytes_total")
        for _ in range(3):
            self.assertTrue(self.pull(full, popular))
        self.assertEqual(self.holders([full, other], popular), [other])
        self.assertEqual((self.metric(full, "evicted_bytes_total"), self.fetches(popular)), (evicted, 1))
        full.command("pin", f"r.test/public/{popular.digest[7:19]}:v1")
        self.store(full, popular)

    def test_a_zone_that_is_too_small_names_the_space_that_is_enough(self):
        nodes = self.zone(16, 16)
        items = [image(number) for number in range(20)]
        for item in items:
            self.store(nodes[0], item)
        wait_until(lambda: all(map(self.shortage, nodes)), "both nodes warn")
        lacking = sum(2 - len(self.holders(nodes, item)) for item in items)
        pattern = rf"in use: (?:{lacking}|{lacking + 1}) MiB have fewer.*?by (\d+) MiB"
        space = int(wait_until(lambda: re.search(pattern, nodes[0].command("status", check=False).stdout, re.DOTALL), "all are counted")[1])
        self.assertLess(space, 20)
        for node in nodes:
            node.stop()
            node.environment["EDGENODE_STORE_GUARANTEED_SIZE"] = str((16 + space) * MIB)
        for node in nodes:
            node.start()
        self.wait_for_copies(nodes, [item for item in items if self.holders(nodes, item)])
        self.assertEqual([self.shortage(node) for node in nodes], [None, None])


@needs_v060
class BesideRelease060(FullZone):
    def test_copies_pass_both_ways_and_an_upgraded_store_keeps_its_daily_image(self):
        make, programs = self.node, []

        def node():
            made = make()
            programs.append(made.program)
            made.program = V060
            return made

        self.node = node
        old, upgraded = nodes = self.zone(64, 10)
        daily = image("daily")
        for _ in range(3):
            self.advance(1)
            self.assertTrue(self.pull(upgraded, daily))
        self.wait_for_copies(nodes, [daily])
        upgraded.process.terminate()
        upgraded.process.wait(60)
        upgraded.program = programs[0]
        upgraded.start()
        wait_until(lambda: status(upgraded)["survival"]["nodes"] == 2, "the nodes have met")
        for number in range(16):
            item = image(number)
            self.store(nodes[number % 2], item)
            self.wait_for_copies(nodes, [item])
        self.assertEqual(self.holders(nodes, daily), [old, upgraded])
        self.assertEqual(self.fetches(daily), 1)
