"""Nodes that verify pieces by SHA-256's states exchange layers with release 0.6.0, and open its stores."""

import random

from cluster import ClusterScenario
from harness import Node, wait_until
from requirements import V060, needs_v060
from test_piece_states import SIZE, bytes_read
from upstreams import Image, Registry


@needs_v060
class BesideRelease060(ClusterScenario):
    def setUp(self) -> None:
        super().setUp()
        self.registry = self.serve(Registry())
        self.images = [Image(f"large{seed}", random.Random(seed).randbytes(SIZE)) for seed in range(2)]
        for tag, image in enumerate(self.images):
            self.registry.add("public/app", str(tag), image)

    def pull(self, node: Node, image: Image) -> None:
        self.assertTrue(self.expect(node.ask("GET", f"/v2/r.test/public/app/blobs/{image.layer_digest}"), 200).body == image.layer)
        wait_until(lambda: any(node.folder.rglob(f"store/blobs/*/*/{image.layer_digest[7:]}")), "the layer is stored")

    def restart(self, node: Node, program: str) -> None:
        node.process.terminate()
        node.process.wait(60)
        node.program = program
        node.start()

    def test_layers_pass_both_ways_and_an_old_layer_gets_its_states(self) -> None:
        current = self.node().program
        nodes = self.cluster(3, "copies = 1\n" + self.registry.table("r.test") + "[store]\nscrub_rate = 0\n", V060)
        old, upgraded, late = nodes
        stored_before, stored_after = self.images
        self.pull(upgraded, stored_before)
        for node in upgraded, late:
            self.restart(node, current)
        self.wait_for_peers(nodes)
        self.pull(old, stored_after)
        self.registry.down = True
        self.pull(old, stored_before)
        self.pull(upgraded, stored_after)
        for image in self.images:
            self.pull(late, image)
        for node in nodes:
            self.assertNotRegex(node.log, "checksum|corrupt")

        self.restart(upgraded, current)
        before = bytes_read(upgraded)
        for image in self.images:
            footer = upgraded.ask("GET", f"/v2/r.test/public/app/blobs/{image.layer_digest}", headers={"Range": "bytes=-64"})
            self.assertEqual(self.expect(footer, 206).body, image.layer[-64:])
        self.assertLess(bytes_read(upgraded) - before, 4_000_000)
