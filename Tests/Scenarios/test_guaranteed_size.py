"""`store.guaranteed_size` on a disk that other programs fill (Sources/Node/resources.md)."""

import json
import os
import shutil
import time
import tomllib

from full_stores import MIB, mount_disk
from harness import wait_until
from layer_updates import APP
from requirements import needs_root, needs_tools
from rollouts import RolloutScenario
from test_chart import helm_template, parse_yaml
from upstreams import Image

PERCENT = 2 * MIB
# How often a kubelet compares the disk's usage with its thresholds.
KUBELET_INTERVAL = 10


def store_settings_of_chart() -> str:
    [files] = [item["data"] for item in parse_yaml(helm_template({}).stdout) if "defaults.toml" in item.get("data", {})]
    return "[store]\n" + "".join(f'{key} = "{value}"\n' for key, value in tomllib.loads(files["defaults.toml"])["store"].items())


@needs_root
@needs_tools("checkers/bin/helm")
class GuaranteedSize(RolloutScenario):
    def usage(self) -> float:
        return shutil.disk_usage(self.disk).used / PERCENT

    def fill(self, percent: float) -> None:
        with open(self.disk / "other", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, int((percent - self.usage()) * PERCENT))

    def layers(self) -> int:
        return sum(path.stat().st_size == PERCENT for path in (self.disk / "store/blobs").rglob("*"))

    def caches(self, tag: str) -> bool:
        """Pulls a new image of 1% of the disk, and returns whether the node has stored it."""
        if self.usage() > 82.5 and self.layers():
            time.sleep(2)  # The response cache keeps a served file open until its next sweep, and open files are not evicted.
        image = self.images[tag] = Image(tag, os.urandom(PERCENT))
        self.source.add("app", tag, image)
        self.pull(self.cache, tag, image)
        wait_until(lambda: not json.loads(self.cache.ask("GET", "/api/v1/status").body)["node"]["in_flight"], "the download has ended")
        return any((self.disk / "store/blobs").rglob("*" + image.layer_digest[-32:]))

    def setUp(self) -> None:
        self.source, self.cache, self.images = self.registry(), self.node(), {}
        self.disk = mount_disk(self, self.cache, 100 * PERCENT)
        del self.cache.environment["EDGENODE_STORE_RESERVED_FREE"]
        self.cache.configure(store_settings_of_chart() + self.upstream(self.source))
        self.cache.start()

    def test_an_idle_store_gives_way_before_the_kubelet_evicts_pods(self) -> None:
        self.fill(77)
        for number in range(6):
            self.assertTrue(self.caches(f"a{number}"))
        self.cache.command("pin", f"{APP}:a0")
        self.fill(86)
        wait_until(lambda: self.usage() <= 84, "the store has evicted", KUBELET_INTERVAL)
        self.assertIn(self.layers(), (2, 3, 4))
        self.fill(95)
        wait_until(lambda: self.layers() == 1, "only the pinned layer is left", KUBELET_INTERVAL)
        self.source.down = True
        self.pull(self.cache, "a0", self.images["a0"])

    def test_the_store_caches_without_reaching_the_eviction_threshold(self) -> None:
        node = self.cache
        self.fill(89)
        self.assertFalse(self.caches("refused"))
        self.assertIn("without caching", node.command("status").stdout)

        self.fill(81)
        for number in range(4):
            self.assertTrue(self.caches(f"a{number}"))
            self.assertLess(self.usage(), 84.5)
        status = node.command("status").stdout
        self.assertIn("not met: other data on the disk", status)
        self.assertNotIn("PROBLEM", status)

        self.fill(50)
        for number in range(14):
            self.assertTrue(self.caches(f"b{number}"))
        self.assertGreater(self.layers(), 14)
        self.assertRegex(node.command("status").stdout, r"guarantee +20\S* MiB available")
        node.command("pin", f"{APP}:b0")

        # The store shrinks to its guaranteed size, which keeps the disk below the threshold.
        self.fill(88)
        wait_until(lambda: self.layers() <= 10, "the store has shrunk")
        for number in range(3):
            self.assertTrue(self.caches(f"c{number}"))
            self.assertLess(self.usage(), 84.5)
            self.assertIn(self.layers(), (8, 9, 10))
        self.source.down = True
        self.pull(node, "b0", self.images["b0"])
