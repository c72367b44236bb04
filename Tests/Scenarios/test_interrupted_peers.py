"""A peer in another zone fails in the middle of a blob, and the upstream sends the rest (docs/reference/clusters.md)."""

import json
import random
import re
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from cluster import ClusterScenario
from harness import Node, wait_until
from ports import free_network
from upstreams import Server, digest_of

MIB = 1 << 20


class RangeRegistry(Server):
    """Serves one blob, and counts the bytes of it that are requested."""

    def __init__(self, blob: bytes) -> None:
        self.blob, self.sent = blob, 0
        super().__init__()

    def answer(self, request: Any) -> tuple[int, dict[str, str], bytes]:
        if "/blobs/" not in request.path:
            return 200, {}, b"{}"
        wanted = re.fullmatch(r"bytes=(\d+)-(\d*)", request.headers.get("Range", "bytes=0-"))
        assert wanted
        start, last = int(wanted[1]), int(wanted[2] or len(self.blob) - 1)
        if request.command == "GET":
            self.sent += last + 1 - start
        if "Range" not in request.headers:
            return 200, {}, self.blob
        return 206, {"Content-Range": f"bytes {start}-{last}/{len(self.blob)}"}, self.blob[start : last + 1]


def metric(node: Node, name: str) -> int:
    found = re.search(rf"^{re.escape(name)} (\d+)", node.ask("GET", "/metrics").body.decode(), re.MULTILINE)
    return int(found[1]) if found else 0


def from_office(node: Node) -> int:
    return metric(node, 'edgenode_received_bytes_total{from="other_zone"}')


class KilledSender(ClusterScenario):
    def zones(self, source: Server) -> tuple[Node, Node]:
        network, office, shop = free_network(), self.node(), self.node()
        upstream = f'[[registry.upstream]]\nname = "registry.test"\nurl = "{source.url}"\n'
        office.configure(f'{upstream}[cluster]\nlisten = "{network}.1:22891"\n')
        shop.configure(f'{upstream}[cluster]\nlisten = "{network}.2:22891"\n[bandwidth]\nrate = "1 MiB/s"\n')
        office.command("cluster", "init", "--zone", "office")
        shop.command("join", "-", stdin=office.command("cluster", "invite", "--zone", "shop").stdout)
        for node in office, shop:
            node.start()
        self.wait_for_peers([office, shop])
        return office, shop

    def test_pieces_that_arrived_behind_a_gap_do_not_cross_the_link_again(self) -> None:
        blob = random.Random(0).randbytes(6 * MIB)
        source, path = self.serve(RangeRegistry(blob)), f"/v2/registry.test/app/blobs/{digest_of(blob)}"
        office, shop = self.zones(source)
        self.expect(office.ask("GET", path), 200)
        wait_until(lambda: any(peer["holds"] for peer in json.loads(shop.command("peers", "--json").stdout)["peers"]), "the shop has heard of the blob")
        source.sent = 0
        with ThreadPoolExecutor(1) as pool:
            # The pieces for this reader are fetched first.
            pull = pool.submit(shop.ask, "GET", path, headers={"Range": f"bytes={3 * MIB}-"})
            wait_until(lambda: from_office(shop) > 2.5 * MIB, "half of the third piece has arrived")
            office.stop()
            self.assertEqual(self.expect(pull.result(), 206).body, blob[3 * MIB :])
        self.assertEqual(self.expect(shop.ask("GET", path), 200).body, blob)
        self.assertGreater(source.sent, 0)
        self.assertLess(from_office(shop) + source.sent, len(blob) + (64 << 10), shop.log)
