"""A site's node under a memory limit (Sources/Node/resources.md)."""

import gzip
import io
import json
import os
import random
import re
import tarfile
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cluster import alive_peers
from harness import Node, wait_until
from large_layers import Layer, docker_gzip, machine_files, pull, push, write_builds
from layer_updates import UpdateScenario, below, build, builds, layers
from memory_limits import MemoryLimit, needs_memory_cgroup
from requirements import needs_tools
from rollouts import progress
from sites import SiteScenario
from upstreams import Image

MB = 1_000_000


@needs_memory_cgroup
class Limits(UpdateScenario):
    def limited(self, configuration: str, size: int) -> Node:
        node = self.node()
        self.limit = self.serve(MemoryLimit(node, size))
        node.configure(configuration)
        node.start()
        return node

    def with_large_archive(self) -> list[Image]:
        """Two builds with a gzip file that a delta must hold in memory with its 36 MB of content."""
        noise = random.Random(1)
        content = b"".join(noise.randbytes(4000) + bytes(6000) for _ in range(3600))
        archive = gzip.compress(content, 1, mtime=0)
        return [build(archive + noise.randbytes(100), number, compress=bytes, kind="") for number in (1, 2)]

    def test_a_delta_that_does_not_fit_becomes_a_whole_layer(self) -> None:
        large, small = self.with_large_archive(), builds()
        registry = self.registry(*large)
        for tag, image in zip(("v1", "v2"), small, strict=True):
            registry.add("tool", tag, image)
        office = self.node(self.upstream(registry))
        shop = self.limited(below(office.url) + '[bandwidth]\nrate = "1 Gbit/s"\n', 96 * MB)
        for tag, image in zip(("v1", "v2"), small, strict=True):
            self.pull(shop, tag, image, repository="registry.test/tool")
        self.assert_delta(shop)
        for tag, image in zip(("v1", "v2"), large, strict=True):
            self.pull(shop, tag, image)
        # An uncompressed layer is a delta even without a base.
        self.assertEqual(layers(shop)["whole"].get("no_memory"), 2, shop.log)
        self.assertEqual(self.limit.kills, 0)

    def test_a_sender_without_memory_sends_the_layer(self) -> None:
        old, new = self.with_large_archive()
        office = self.limited(self.upstream(self.registry(old, new)), 96 * MB)
        shop, _ = self.site(office, '[bandwidth]\nrate = "1 Gbit/s"\n')
        self.pull(shop, "v1", old)
        self.pull(shop, "v2", new)
        self.assertEqual(layers(shop)["whole"].get("no_memory"), 2, shop.log + office.log)
        self.assertEqual(self.limit.kills, 0)

    def test_a_layer_with_too_many_files_is_not_indexed(self) -> None:
        noise, files = random.Random(1), io.BytesIO()
        for _ in range(500):
            entry = tarfile.TarInfo(noise.randbytes(8).hex())
            entry.size = 10
            files.write(entry.tobuf() + noise.randbytes(10).ljust(512, b"\0"))
        image = Image("files", gzip.compress(files.getvalue() * 200, 6, mtime=0))
        node = self.limited(self.upstream(self.registry(image)) + '[store]\ndeduplicate_after = "1d"\n', 96 * MB)
        self.pull(node, "v1", image)
        wait_until(lambda: self.limit.kills or "for this node's memory" in node.log, "the layer is examined")
        self.assertEqual(self.limit.kills, 0)
        self.pull(node, "v1", image)


@needs_memory_cgroup
@needs_tools("go/1.27.3")
class Journey(SiteScenario):
    """Prints the peak of each step. EDGENODE_MEMORY_MB chooses other limits, and EDGENODE_LAYERS keeps the input in a directory."""

    def images(self) -> list[list[Layer]]:
        """Two builds of an image with a gzip layer of 1 GB, a zstd layer of 300 MB, and six small layers."""
        folder = Path(os.environ.get("EDGENODE_LAYERS") or self.enterContext(tempfile.TemporaryDirectory()))
        docker, zstd = docker_gzip(folder), ["zstd", "-q"]
        kinds = [("large.gz", docker, 1000 * MB), ("large.zst", zstd, 300 * MB)] + [(f"{number}.gz", docker, 10 * MB) for number in range(6)]
        # The layers share no files, so that each is the only base of its successor.
        files = machine_files()
        pairs = [write_builds([folder / f"{tag}-{name}" for tag in "12"], compress, files, size) for name, compress, size in kinds]
        return [list(image) for image in zip(*pairs, strict=True)]

    def step(self, name: str, work: Callable[[], Any]) -> Any:
        peaks = [0] * len(self.limits)
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(work)
            while not result.done():
                peaks = [max(peak, limit.anonymous_bytes) for peak, limit in zip(peaks, self.limits, strict=True)]
                time.sleep(0.02)
        print(f"{name}: {[peak // MB for peak in peaks]} MB", flush=True)
        self.assertEqual([limit.kills for limit in self.limits], [0] * len(self.limits), name)
        return result.result()

    def roll_out(self, number: int) -> list[dict[str, Any]]:
        self.hq.command("rollout", "create", "app", "--from", f"{self.repository}:{number}", "--to", "shop-*")

        def arrived() -> list[dict[str, Any]] | None:
            time.sleep(2)
            self.assertFalse(any(limit.kills for limit in self.limits), "a node was killed")
            states = [progress(self.hq, name, "app") for name in self.shops]
            return states if all((now.get("state"), now.get("active_revision")) == ("complete", number) for now in states) else None

        return wait_until(arrived, f"revision {number} arrives", 3600)

    def test_a_site_with_a_large_layer(self) -> None:
        old, new = self.images()
        digests = [layer.digest for layer in new]
        hq = self.head_office()
        self.repository = f"{hq.host}/site/app"
        self.shops, self.limits, tokens = {}, [], []
        for size in os.environ.get("EDGENODE_MEMORY_MB", "256").split():
            name = f"shop-{size}"
            tokens.append(self.add_site(name))
            self.shops[name] = node = self.machine(f"{name}-1")
            self.limits.append(self.serve(MemoryLimit(node, int(size) * MB)))
            self.step("join", lambda node=node: (node.command("join", tokens[-1]), node.start()))
        nodes = list(self.shops.values())

        push(hq, self.repository, "1", old, hq.ci)
        self.step("first rollout", lambda: self.roll_out(1))
        push(hq, self.repository, "2", new, hq.ci)
        states = self.step("second rollout", lambda: self.roll_out(2))
        print(json.dumps([{key: state.get(key) for key in ("wan_bytes", "whole_layers")} for state in states]), flush=True)
        self.assertNotIn("whole_layers", states[0])
        self.assertLess(states[0]["wan_bytes"], sum(layer.size for layer in new) / 10)

        hq.stop()
        self.step("restart", lambda: [(node.stop(), node.start()) for node in nodes])
        with ThreadPoolExecutor(4) as clients:
            for node in nodes:
                pulled = self.step("four clients, link down", lambda node=node: list(clients.map(lambda _: pull(node, self.repository, "2"), range(4))))
                self.assertEqual(pulled, [digests] * 4)

        hq.start()
        for node, token in zip(nodes, tokens, strict=True):
            peer = self.machine("peer")
            peer.command("join", token)
            peer.start()
            wait_until(lambda peer=peer: alive_peers(peer) == 1, "the nodes find each other")
            self.assertEqual(self.step("a peer", lambda peer=peer: pull(peer, self.repository, "2")), digests)
            sent = re.findall(r"^edgenode_peer_sent_bytes_total\S* (\d+)$", node.ask("GET", "/metrics").body.decode(), re.MULTILINE)
            self.assertGreater(sum(map(int, sent)), new[0].size)
            peer.stop()
