"""A member's file is damaged after the member has verified it (SECURITY.md)."""

import hashlib
import mmap
import os
import random
import re
import time
from pathlib import Path

from cluster import ClusterScenario
from harness import Node, wait_until
from ports import free_network
from test_unstored_ranges import MIB, RangeRegistry, get

LAYER = random.Random("damaged").randbytes(3 * MIB)
DAMAGE = MIB + 500
SHA256 = "sha256:" + hashlib.sha256(LAYER).hexdigest()
# Without SHA-256's piece states, a holder signs hashes of its file, so its wrong pieces match its list.
SHA512 = "sha512:" + hashlib.sha512(LAYER).hexdigest()


class DamagedHolder(ClusterScenario):
    def setUp(self) -> None:
        super().setUp()
        self.registry = self.serve(RangeRegistry())
        self.tables = self.registry.table("r.test") + "[store]\nscrub_rate = 0\n"
        self.clients = 1

    def pull(self, node: Node) -> None:
        """Uses a new address, because a client's repeated request would end the verification too."""
        self.clients += 1
        reply = node.ask("GET", self.path, source=f"127.0.0.{self.clients}")
        self.assertTrue(self.expect(reply, 200).body == LAYER, "the layer is wrong")

    def store(self, node: Node, digest: str) -> Path:
        self.registry.blobs["public/app", digest] = LAYER
        self.path = f"/v2/r.test/public/app/blobs/{digest}"
        self.pull(node)
        file: Path = wait_until(lambda: next(node.folder.rglob(f"store/blobs/*/*/{digest[7:]}"), None), "the layer is stored")
        return file

    def beside_holder(self, digest: str, *invitation: str, is_damaged: bool = True) -> tuple[Node, Node]:
        network = free_network()
        node, holder = nodes = [self.node(), self.node()]
        for number, member in enumerate(nodes, 1):
            member.configure(f'[cluster]\nlisten = "{network}.{number}:22891"\ncopies = 1\nzone_order = ["default"]\n{self.tables}')
        node.command("cluster", "init")
        holder.command("join", "-", stdin=node.command("cluster", "invite", *invitation).stdout)
        for member in nodes:
            member.start()
        self.wait_for_peers(nodes)
        path = self.store(holder, digest)
        wait_until(lambda: re.search(r"^edgenode_peer_objects\{.*\} [1-9]", node.ask("GET", "/metrics").body.decode(), re.MULTILINE), "the layer is announced")
        if is_damaged:
            with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
                # Only the first write to a mapped page moves the file's times, so the second is as silent as a bad disk.
                mapped[DAMAGE] = LAYER[DAMAGE]
                time.sleep(0.05)
                self.pull(holder)
                mapped[DAMAGE] = LAYER[DAMAGE] ^ 1
        return node, holder

    def expect_range(self, node: Node) -> None:
        reply = self.expect(get(node, f"{MIB}-{MIB + 999}", path=self.path), 206)
        self.assertTrue(reply.body == LAYER[MIB : MIB + 1000], "the range is wrong or incomplete")

    def test_a_write_that_restores_the_date_ends_the_verification(self) -> None:
        node = self.node(self.tables)
        path = self.store(node, SHA256)
        self.pull(node)
        before = path.stat()
        time.sleep(0.05)
        with path.open("r+b") as file:
            file.seek(DAMAGE)
            file.write(bytes([LAYER[DAMAGE] ^ 1]))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        self.pull(node)

    def test_a_rejected_piece_ends_the_verification(self) -> None:
        node, holder = self.beside_holder(SHA256)
        self.pull(node)
        holder.wait_for_log("rejected the bytes")
        self.pull(holder)

    def test_an_untrusted_member_supplies_no_wrong_range(self) -> None:
        node, holder = self.beside_holder(SHA512, "--untrusted")
        self.expect_range(node)
        node.wait_for_log("digest mismatch")
        holder.wait_for_log("rejected the bytes")
        self.pull(holder)

    def test_a_wrong_range_is_not_completed_in_an_outage(self) -> None:
        node, _ = self.beside_holder(SHA512, "--untrusted")
        self.registry.down = True
        reply = get(node, f"{MIB}-{MIB + 999}", path=self.path)
        self.assertTrue(reply.status >= 500 or reply.body is None, f"status {reply.status} with a complete body")

    def test_an_untrusted_member_supplies_a_verified_range_in_an_outage(self) -> None:
        node, _ = self.beside_holder(SHA256, "--untrusted", is_damaged=False)
        self.registry.down = True
        self.expect_range(node)
