"""Content is deduplicated only when space is short, and becomes whole again when it is needed."""

import random
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import wait_until
from layer_updates import APP, build, metric, program
from rollouts import RolloutScenario, hours
from test_originals import (
    HOSTED,
    Originals,
    blob_file,
    deduplicated,
    stop_and_age,
    wait_until_deduplicated,
)
from upstreams import Image


def similar_builds(count, size=1_000_000):
    data = program(size)
    return [build(data, number) for number in range(1, count + 1)]


def unrelated(size):
    return Image("unrelated", random.Random(4).randbytes(size))


def watermarks(low, high):
    """Sets the watermarks in bytes, because the capacity cannot be this small."""
    capacity = 64 << 20
    return f"[store]\ncapacity = {capacity}\nlow_water = {low / capacity:.5f}\nhigh_water = {high / capacity:.5f}\n"


def written(node):
    """The bytes that the node has written to its disk."""
    fields = dict(line.split(": ") for line in Path(f"/proc/{node.process.pid}/io").read_text().splitlines())
    return int(fields["write_bytes"])


class Deduplication(RolloutScenario):
    def test_a_filling_store_deduplicates_and_ten_pulls_write_the_layer_once(self):
        builds, other = similar_builds(4, 2_000_000), unrelated(6_000_000)
        source = self.registry(*builds, other)
        node = self.node(self.upstream(source))
        for number, image in enumerate(builds, 1):
            self.pull(node, f"v{number}", image)
        node.command("pin", f"{APP}:v4")
        size = len(builds[0].layer)
        # The builds are then older than half of the store.
        self.pull(node, "v5", other)
        node.configure(watermarks(size, 14 * size) + self.upstream(source))
        self.restart(node)
        wait_until_deduplicated(node, dict(enumerate(builds[:3])))
        self.assertNotIn(builds[3].layer_digest, deduplicated(node))

        before, path = written(node), f"/v2/{APP}/blobs/{builds[0].layer_digest}"
        with ThreadPoolExecutor(10) as pool:
            self.assertTrue(all(pool.map(lambda _: node.ask("GET", path).body == builds[0].layer, range(10))))
        wait_until(blob_file(node, builds[0].layer_digest).exists, "the layer is whole")
        # The rest is the index, whose share is large for so small a layer.
        self.assertLess(written(node) - before, 1.9 * size)

        node.command("pin", f"{APP}:v2")
        wait_until(blob_file(node, builds[1].layer_digest).exists, "the pinned layer is whole")
        self.assertTrue(blob_file(node, other.layer_digest).exists())
        self.assertEqual(metric(node, "store_folded_total"), 3)

    def test_pinned_content_is_deduplicated_if_nothing_else_makes_a_release_fit(self):
        builds = similar_builds(4)
        size = len(builds[0].layer)
        release = unrelated(3 * size)
        self.office(release, *builds)
        shop = self.shop("shop-a", more=watermarks(5 * size, 6.2 * size))
        for number, image in enumerate(builds, 2):
            self.pull(shop, f"v{number}", image)
            shop.command("pin", f"{APP}:v{number}")
        self.create()
        self.reaches("shop-a", "complete")
        self.assertGreater(metric(shop, "store_folded_total"), 1)
        self.cut(shop)
        for image in release, *builds:
            self.assertTrue(shop.ask("GET", f"/v2/{APP}/blobs/{image.layer_digest}").body == image.layer)

    def test_pinned_content_becomes_whole_only_beside_a_release_that_waits_for_its_window(self):
        builds = similar_builds(2)
        size = len(builds[0].layer)
        self.office(unrelated(3 * size), *builds)
        by_age = 'deduplicate_after = "0s"\n'
        shop = self.shop("shop-a", more=watermarks(5.6 * size, 5.7 * size) + by_age)
        for number, image in enumerate(builds, 2):
            self.pull(shop, f"v{number}", image)
        self.restart(shop)
        wait_until_deduplicated(shop, dict(enumerate(builds)))
        self.create("--window", hours(3, 4))
        self.reaches("shop-a", "waiting", "for the window")
        # Beside the chunks and the release, there is room for one whole layer.
        shop.command("pin", f"{APP}:v2", f"{APP}:v3")
        wait_until(lambda: len(deduplicated(shop)) == 1, "one pinned layer is whole")
        self.create("--window", hours(-1, 1))
        self.reaches("shop-a", "complete")
        self.assertEqual(metric(shop, "store_folded_total"), 2)
        self.assertEqual(len(deduplicated(shop)), 1)


class HostedContent(Originals):
    def test_a_full_store_deduplicates_replicated_layers_and_keeps_sole_copies_whole(self):
        builds = similar_builds(5, 500_000)
        size = len(builds[0].layer)
        tables = HOSTED + HOSTED.replace('"site"', '"shared"') + "copies = 2\n"
        node, peer = self.cluster(2, tables)
        sole = self.push(node, {f"v{n}": builds[n] for n in range(2)})
        replicated = self.push(node, {f"v{n}": builds[n] for n in range(2, 5)}, "shared/app")
        for image in replicated.values():
            wait_until(blob_file(peer, image.layer_digest).exists, "the peer has a replica")
        stop_and_age(node, hours=8 * 24)
        node.configure(node.base + tables + watermarks(size, 3 * size))
        node.start()
        # The sole copies were used least recently, so they had their turn.
        wait_until_deduplicated(node, replicated)
        self.assertEqual(deduplicated(node), {image.layer_digest for image in replicated.values()})
        peer.stop()
        self.assertEqual(self.broken(node, sole), [])
        for image in replicated.values():
            self.assertTrue(node.ask("GET", f"/v2/shared/app/blobs/{image.layer_digest}").body == image.layer)
