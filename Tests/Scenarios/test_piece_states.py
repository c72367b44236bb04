"""A cached layer is verified piece by piece, for ranges and for peers (Sources/ChunkStore/store-format.md)."""

import random
import re
import sqlite3
from contextlib import closing
from pathlib import Path

from cluster import ClusterScenario
from harness import Node, wait_until
from test_originals import blob_file, rows, store
from upstreams import Image, Registry

SIZE = 40_000_000


def bytes_read(node: Node) -> int:
    found = re.search(r"rchar: (\d+)", Path(f"/proc/{node.process.pid}/io").read_text())
    assert found
    return int(found[1])


class CachedLayer(ClusterScenario):
    def setUp(self) -> None:
        super().setUp()
        self.registry, self.image = self.serve(Registry()), Image("large", random.Random(0).randbytes(SIZE))
        self.registry.add("public/app", "1", self.image)
        self.path = f"/v2/r.test/public/app/blobs/{self.image.layer_digest}"
        # The scrub would read the layer too.
        self.tables = self.registry.table("r.test") + "[store]\nscrub_rate = 0\n"

    def pull(self, node: Node) -> None:
        self.assertTrue(self.expect(node.ask("GET", self.path), 200).body == self.image.layer)

    def file(self, node: Node) -> Path:
        found: Path = wait_until(lambda: next(node.folder.rglob(f"store/blobs/*/*/{self.image.layer_digest[7:]}"), None), "the layer is stored")
        return found

    def holder(self) -> tuple[Node, Path]:
        """Returns a stopped node that has the layer, and the layer's file."""
        node = self.node(self.tables)
        self.pull(node)
        file = self.file(node)
        node.process.terminate()
        node.process.wait(60)
        return node, file

    def test_the_footer_reads_one_piece_after_a_restart(self) -> None:
        node, _ = self.holder()
        self.registry.down = True
        node.start()
        before = bytes_read(node)
        footer = self.expect(node.ask("GET", self.path, headers={"Range": "bytes=-64"}), 206)
        self.assertEqual(footer.body, self.image.layer[-64:])
        self.assertLess(bytes_read(node) - before, 2_000_000)

    def test_a_client_gets_no_byte_of_a_corrupt_piece(self) -> None:
        node, path = self.holder()
        with path.open("r+b") as file:
            file.seek(SIZE // 2)
            file.write(bytes(100))
        node.start()
        self.pull(node)
        node.wait_for_log("corrupt")

    def test_the_scrub_saves_missing_states_and_skips_new_layers(self) -> None:
        node = self.node(self.tables)
        for name in "new", "old":
            image = Image(name, random.Random(name).randbytes(2_000_000))
            self.registry.add("public/app", name, image)
            self.expect(node.ask("GET", f"/v2/r.test/public/app/blobs/{image.layer_digest}"), 200)
            wait_until(blob_file(node, image.layer_digest).exists, "the layer is stored")
        node.process.terminate()
        node.process.wait(60)
        with closing(sqlite3.connect(store(node) / "index.sqlite")) as index, index:
            # The scrub reaches the last row after the other one.
            [(last_row,)] = index.execute("select max(blob) from piece_states").fetchall()
            index.execute("update blobs set created = created - 3600000 where id = ?", [last_row])
            index.execute("delete from piece_states")
        node.configure(self.registry.table("r.test") + '[store]\nscrub_rate = "1 GiB/s"\n')
        node.start()
        wait_until(lambda: rows(node, "select blob from piece_states") == [(last_row,)], "only the old layer has states")

    def test_neither_the_holder_nor_its_neighbor_reads_the_layer_to_hash_it(self) -> None:
        holder, other = self.cluster(2, "copies = 1\nzone_order = ['default']\n" + self.tables)
        self.pull(holder)
        self.file(holder)
        self.registry.down = True
        before = [bytes_read(node) for node in (holder, other)]
        self.pull(other)
        self.file(other)
        # The holder reads its file. The neighbor reads the connection, and its file for the client.
        self.assertLess(bytes_read(holder) - before[0], 1.5 * SIZE)
        self.assertLess(bytes_read(other) - before[1], 2.5 * SIZE)
