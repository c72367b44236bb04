"""A node indexes chunks only where the index has a use (docs/reference/resources.md)."""

import contextlib
import random
import shutil
import sqlite3
import tempfile
import time

from client_nodes import ClientNodeScenario
from harness import wait_until
from layer_updates import UpdateScenario, below, builds
from upstreams import Image, Registry

# A node that indexes begins five to ten seconds after a pull.
QUIET = 13


def indexed(node):
    """Returns the number of layers whose chunks the node has listed."""
    # The node's own files are never opened as a database.
    with tempfile.TemporaryDirectory() as folder, contextlib.suppress(sqlite3.DatabaseError, FileNotFoundError):
        for path in node.folder.rglob("derived.sqlite*"):
            shutil.copy(path, folder)
        with contextlib.closing(sqlite3.connect(f"{folder}/derived.sqlite")) as database:
            return database.execute("SELECT count(*) FROM recipes").fetchone()[0]
    return 0


class Indexing(UpdateScenario):
    def wait_for_index(self, *nodes):
        wait_until(lambda: all(map(indexed, nodes)), "the layer is indexed")

    def test_a_zone_indexes_once_a_member_has_a_parent(self):
        old, new = builds()
        upstream = self.upstream(self.registry(old, new))
        first, second = self.zones(("shop", "", upstream), ("shop", "", upstream))
        office = self.node(upstream)
        for node in office, first, second:
            self.pull(node, "v1", old)
        time.sleep(QUIET)
        self.assertEqual([indexed(node) for node in (office, first, second)], [0, 0, 0])

        first.stop()
        settings = (first.folder / "cluster.toml").read_text()
        first.write("cluster.toml", settings.replace(upstream, below(office.url)))
        first.start()
        self.wait_for_index(office, first, second)

    def test_members_of_two_zones_index(self):
        image = builds()[0]
        upstream = self.upstream(self.registry(image))
        nodes = self.zones(("office", "", upstream), ("shop", "", upstream))
        self.pull(nodes[0], "v1", image)
        self.wait_for_index(nodes[0])

    def test_a_filling_store_indexes_what_it_has(self):
        image, filler = builds()[0], Image("filler", random.Random(2).randbytes(45_000_000))
        node = self.node(self.upstream(self.registry(image, filler)) + '[store]\ncapacity = "64 MiB"\n')
        self.pull(node, "v1", image)
        time.sleep(QUIET)
        self.assertEqual(indexed(node), 0)
        self.pull(node, "v2", filler)
        self.wait_for_index(node)


class ClientNodes(ClientNodeScenario):
    def test_neither_a_client_node_nor_its_site_indexes(self):
        hub, image = self.serve(Registry()), builds()[0]
        hub.add("library/app", "v1", image)
        till = self.till(self.seed_list_site(more=hub.table("docker.io")), more=hub.table("docker.io"))
        for path in "manifests/v1", f"blobs/{image.layer_digest}":
            self.expect(till.ask("GET", f"/v2/library/app/{path}"), 200)
        time.sleep(QUIET)
        for node in till, *self.members:
            self.assertTrue(any(node.folder.rglob(f"*{image.layer_digest[-32:]}")), "the layer is stored")
            self.assertEqual(indexed(node), 0)
