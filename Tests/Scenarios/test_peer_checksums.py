"""A node that cannot reach the checksum database verifies modules with the records and tiles of its peers."""

import json
import re

from cluster import ClusterScenario
from harness import wait_until
from test_read_ahead import LEAVES, MORE, ModuleScenario


def served_from_peers(node):
    return int(re.search(r'edgenode_served_total{source="peer"} (\d+)', node.ask("GET", "/metrics").body.decode())[1])


class Tiles(ModuleScenario, ClusterScenario):
    def test_peers_have_tiles_of_different_widths(self):
        nodes = self.cluster(3, "")
        *online, offline = nodes
        for node in nodes:
            url = self.about["databaseURL"] if node in online else "http://127.0.0.1:1"
            fields = {"name": self.about["databaseName"], "key": self.about["databaseKey"], "url": url}
            table = "[[sumdb]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in fields.items())
            node.stop()
            node.write("cluster.toml", f'[registry]\npublic = false\n{node.base}copies = 1\n[go]\nupstreams = "{self.about["url"]}"\n{table}')
            node.start()
        self.wait_for_peers(nodes)

        def announced():
            return sum(peer["holds"] for peer in json.loads(offline.command("peers", "--json").stdout)["peers"])

        # Each lookup adds a record, so the other node's last tile is then too narrow.
        for holder, module in zip(online * 3, LEAVES, strict=True):
            path = f"/sumdb/{self.about['databaseName']}/lookup/{module}@v1.0.0"
            before = announced()
            self.expect(holder.ask("GET", path), 200)
            wait_until(lambda before=before: announced() > before, "the record is announced")
            self.expect(offline.ask("GET", path), 200)

        # A client that has seen a newer tree at another node needs that node's tile.
        before = announced()
        lookup = self.expect(online[0].ask("GET", f"/sumdb/{self.about['databaseName']}/lookup/{MORE[0]}@v1.0.0"), 200).body.decode()
        wait_until(lambda: announced() > before, "the record is announced")
        number, width = divmod(int(re.search(r"go.sum database tree\n(\d+)", lookup)[1]), 256)
        served = served_from_peers(offline)
        self.expect(offline.ask("GET", f"/sumdb/{self.about['databaseName']}/tile/8/0/{number:03}.p/{width}"), 200)
        self.assertEqual(served_from_peers(offline), served + 1)
