"""`store.guaranteed_size` on a disk that other programs fill (docs/reference/operations.md)."""

import json
import os
import shutil
import subprocess
import sys
import time
import unittest
from pathlib import Path

from harness import wait_until
from layer_updates import APP
from rollouts import RolloutScenario
from upstreams import Image

MIB = 1 << 20
PERCENT = 2 * MIB


@unittest.skipUnless(os.geteuid() == 0, "mounting needs root")
class GuaranteedSize(RolloutScenario):
    def usage(self) -> float:
        return shutil.disk_usage(self.disk).used / PERCENT

    def fill(self, percent: float) -> None:
        with open(self.disk / "other", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, int((percent - self.usage()) * PERCENT))

    def layers(self) -> int:
        return sum(path.stat().st_size == PERCENT for path in (self.disk / "data/store/blobs").rglob("*"))

    def caches(self, tag: str) -> bool:
        """Pulls a new image of 1% of the disk, and returns whether the node has stored it."""
        if self.usage() > 82.5 and self.layers():
            time.sleep(2)  # The response cache keeps a served file open until its next sweep, and open files are not evicted.
        image = self.images[tag] = Image(tag, os.urandom(PERCENT))
        self.source.add("app", tag, image)
        self.pull(self.cache, tag, image)
        wait_until(lambda: not json.loads(self.cache.ask("GET", "/api/v1/status").body)["node"]["in_flight"], "the download has ended")
        return any((self.disk / "data/store/blobs").rglob("*" + image.layer_digest[-32:]))

    def test_the_store_caches_without_reaching_the_eviction_threshold(self) -> None:
        if "HAS_OWN_MOUNTS" not in os.environ:
            words = ["unshare", "--mount", sys.executable, "-B", "-m", "unittest", self.id()]
            subprocess.run(words, env={**os.environ, "HAS_OWN_MOUNTS": "1"}, cwd=Path(__file__).parent, check=True)
            return
        self.source, self.cache, self.images = self.registry(), self.node(), {}
        node, self.disk = self.cache, self.cache.folder / "disk"
        self.disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={100 * PERCENT},mode=700", "tmpfs", self.disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.disk], check=True)
        del node.environment["EDGENODE_STORE_RESERVED_FREE"]
        store = '[store]\nreserved_free = "20%"\nguaranteed_size = "10%"\nminimum_free = "16%"\n'
        node.configure(f'[node]\ndata_dir = "{self.disk}/data"\n' + store + self.upstream(self.source))
        node.start()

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

        self.fill(89)
        self.assertTrue(self.caches("shrinks"))
        self.assertIn(self.layers(), (9, 10))
        self.fill(89)
        for number in range(3):
            self.assertTrue(self.caches(f"c{number}"))
            self.assertLess(self.usage(), 89.5)
            self.assertIn(self.layers(), (9, 10))
        self.source.down = True
        self.pull(node, "b0", self.images["b0"])
