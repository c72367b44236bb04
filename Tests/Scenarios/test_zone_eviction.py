"""The nodes of a zone evict duplicates first, and hand over what they cannot keep (Sources/Cache/copies.md)."""

import io
import random
import socket
import time
import urllib.request
import zipfile
from concurrent.futures import ThreadPoolExecutor

from checksum_database import ChecksumDatabase
from cluster import ClusterScenario, status
from harness import freeze, wait_until
from upstreams import Image, Registry, Server, error

MIB = 1 << 20
MODULE = "example.com/lib"


def image(seed, size=MIB):
    return Image(seed, random.Random(seed).randbytes(size))


class ZoneScenario(ClusterScenario):
    def zone(self, *capacities, copies=2, tables=""):
        """Starts a node for each capacity in MiB, and waits until they have measured each other."""
        self.registry = self.serve(Registry())
        made, make = iter(capacities), self.node

        def node():
            node = make()
            # `store.capacity` cannot be this small. A store that is always short of its reserve has its guaranteed size.
            node.environment["EDGENODE_STORE_RESERVED_FREE"] = str(1 << 50)
            node.environment["EDGENODE_STORE_GUARANTEED_SIZE"] = str(next(made) * MIB)
            node.environment["EDGENODE_STORE_MINIMUM_FREE"] = "0"
            return node

        self.node = node
        # Without `zone_order`, a node on a busy machine would rightly prefer this registry on loopback to its neighbors.
        nodes = self.cluster(len(capacities), f"copies = {copies}\nzone_order = ['default']\n{self.registry.table('r.test')}{tables}")

        def is_measured(survival):
            return survival["nodes"] == len(nodes) and not survival["unknown"]

        wait_until(lambda: all(is_measured(status(node)["survival"]) for node in nodes), "the nodes are local to each other")
        return nodes

    def pull(self, node, item):
        """Returns whether the node serves the whole image."""
        name = item.digest[7:19]
        self.registry.add(f"public/{name}", "v1", item)
        if node.ask("GET", f"/v2/r.test/public/{name}/manifests/v1", headers={"Accept": item.type}).body != item.manifest:
            return False
        return all(node.ask("GET", f"/v2/r.test/public/{name}/blobs/{digest}").body == blob for digest, blob in item.blobs.items())

    def store(self, node, item):
        """Waits for the commit of the layer too. On a slow disk, further pulls would fill the store with uncommitted layers."""
        self.assertTrue(self.pull(node, item))
        wait_until(lambda: any(node.folder.rglob(f"store/blobs/*/*/{item.layer_digest[7:]}")), "the layer is stored")

    def fetches(self, item):
        return sum(method == "GET" and item.layer_digest in path for method, path, _ in self.registry.requests)

    def survivors(self, node, images):
        """Returns the images that a node serves in an outage."""
        self.registry.down = True
        return [item for item in images if self.pull(node, item)]


class Duplicates(ZoneScenario):
    def test_an_only_copy_outlasts_newer_duplicates(self):
        small, large = self.zone(6, 64, copies=1)
        rare = image("rare")
        self.assertTrue(self.pull(small, rare))
        for seed in range(12):
            self.store(large, image(seed))
            self.store(small, image(seed))
        large.stop()
        self.assertEqual(self.survivors(small, [rare]), [rare])

    def test_nodes_that_evict_at_the_same_moment_keep_one_copy(self):
        nodes = self.zone(8, 8, 8, copies=1)
        shared = [image(seed, MIB // 4) for seed in range(24)]
        for item in shared:
            self.assertTrue(all(self.pull(node, item) for node in nodes))
        # Each node must drop about half of the shared images, and all have them in the same order.
        with ThreadPoolExecutor(3) as pool:
            self.assertTrue(all(pool.map(self.pull, nodes, [image(f"own {number}", 4 * MIB) for number in range(3)])))
        self.assertEqual(len(self.survivors(nodes[0], shared)), len(shared))

    def test_hung_neighbors_do_not_hold_up_a_client(self):
        first, *others = self.zone(6, 64, 64)
        for seed in range(5):
            self.assertTrue(self.pull(others[0], image(seed)) and self.pull(first, image(seed)))
        for node in others:
            freeze(node.process)
        # Only the layer is requested, because each request for new content also waits for a lease.
        item = image("new", 4 * MIB)
        self.registry.add("public/new", "v1", item)
        start = time.monotonic()
        self.assertEqual(first.ask("GET", f"/v2/r.test/public/new/blobs/{item.layer_digest}").body, item.layer)
        self.assertLess(time.monotonic() - start, 10)
        self.assertEqual(first.ask("GET", f"/v2/r.test/public/new/blobs/{item.layer_digest}").body, item.layer)
        self.assertEqual(self.fetches(item), 1)


class Handover(ZoneScenario):
    def pull(self, node, item):
        # A served file stays open for up to half a second, in which these tiny stores would otherwise be filled again.
        time.sleep(0.25)
        return super().pull(node, item)

    def test_a_layer_that_is_being_read_does_not_prevent_the_handover_of_others(self):
        first, _ = self.zone(16, 64)
        oldest = image("oldest", 10 * MIB)
        self.registry.add("public/oldest", "v1", oldest)
        images = [image(seed) for seed in range(8)]
        with socket.create_connection(("127.0.0.1", first.port)) as stalled:
            stalled.sendall(f"GET /v2/r.test/public/oldest/blobs/{oldest.layer_digest} HTTP/1.1\r\nHost: node\r\n\r\n".encode())
            wait_until(lambda: status(first)["store"]["bytes"] >= 10 * MIB, "the layer is stored")
            # Without a pause in new content, the usual copies are not made yet.
            self.assertTrue(all(self.pull(first, item) for item in images))
            self.assertEqual(self.survivors(first, images), images)

    def test_three_small_stores_hold_what_one_node_pulls(self):
        first, *_ = self.zone(8, 8, 8)
        images = [image(seed) for seed in range(17)]
        for item in images:
            self.assertTrue(self.pull(first, item))
        self.assertGreaterEqual(len(self.survivors(first, images)), 16)


class FullNode(ZoneScenario):
    def test_a_layer_that_exceeds_the_store_is_fetched_once(self):
        full, other = self.zone(2, 128)
        theirs, own = image("theirs", 3 * MIB), image("own", 20 * MIB)
        self.assertTrue(self.pull(other, theirs) and self.pull(full, theirs))
        self.assertTrue(self.pull(full, own) and self.pull(other, own))
        self.assertEqual((self.fetches(theirs), self.fetches(own)), (1, 1))
        self.assertEqual(self.survivors(full, [theirs, own]), [theirs, own])

    def test_a_layer_is_served_right_after_its_handover(self):
        full, _ = self.zone(2, 128)
        # The neighbor reports its own copy if it is the layer's first owner, which it is for half of all layers.
        items = [image(seed, 10 * MIB) for seed in range(8)]

        def only_once(request):
            is_repeated = any(item.layer_digest in request.path and self.fetches(item) > 1 for item in items)
            return error(404, "BLOB_UNKNOWN") if is_repeated else None

        self.registry.hook = only_once
        for item in items:
            self.assertTrue(self.pull(full, item))
            reply = full.ask("GET", f"/v2/r.test/public/{item.digest[7:19]}/blobs/{item.layer_digest}")
            self.assertEqual((reply.status, reply.body == item.layer), (200, True))

    def test_a_store_that_fills_up_during_a_download(self):
        full, other = self.zone(8, 128)
        pinned, theirs, own = image("pinned", 5 * MIB), image("theirs", 6 * MIB), image("own", 7 * MIB)
        self.assertTrue(self.pull(full, pinned))
        full.command("pin", f"r.test/public/{pinned.digest[7:19]}:v1")
        self.assertTrue(self.pull(other, theirs) and self.pull(full, theirs))
        self.assertTrue(self.pull(full, own) and self.pull(other, own))
        self.assertEqual((self.fetches(theirs), self.fetches(own)), (1, 1))

    def test_a_node_that_stores_nothing_passes_on_tags_and_modules(self):
        archive = io.BytesIO()
        with zipfile.ZipFile(archive, "w") as files:
            files.writestr(f"{MODULE}@v1.0.0/go.mod", f"module {MODULE}\n")
            files.writestr(f"{MODULE}@v1.0.0/data", random.Random(0).randbytes(2 * MIB))
        proxy, sums = self.serve(Server()), self.serve(ChecksumDatabase([archive.getvalue()]))
        proxy.hook = lambda request: (200, {}, archive.getvalue()) if request.path.endswith(".zip") else (404, {}, b"")
        full, other = self.zone(0, 64, tables=f'[go]\nupstreams = "{proxy.url}"\n{sums.table}')
        item, path = image("app"), f"/{MODULE}/@v/v1.0.0.zip"
        self.assertTrue(self.pull(full, item))
        self.assertEqual(full.ask("GET", path).body, archive.getvalue())

        def has_both():
            listed = other.command("ls").stdout
            return f"{MODULE}@v1.0.0" in listed and f"{item.digest[7:19]}:v1" in listed and "incomplete" not in listed

        wait_until(has_both, "the neighbor has both", 30)
        proxy.down = True
        self.assertEqual(self.survivors(other, [item]), [item])
        self.assertEqual([node.ask("GET", path).body == archive.getvalue() for node in (other, full)], [True, True])
        self.assertEqual(sum(request[1] == path for request in proxy.requests), 1)

    def test_a_neighbor_that_hangs_does_not_fail_the_download(self):
        full, other = self.zone(2, 128)
        item = image("large", 20 * MIB)
        self.registry.hook = lambda request: freeze(other.process) if item.layer_digest in request.path else None
        start = time.monotonic()
        self.assertTrue(self.pull(full, item))
        self.assertLess(time.monotonic() - start, 10)

    def test_the_upstream_continues_after_a_peer_has_gone(self):
        full, other = self.zone(2, 128)
        item = image("large", 24 * MIB)
        self.assertTrue(self.pull(other, item))
        starts = []

        def rest(request):
            if item.layer_digest not in request.path:
                return None
            starts.append(int(request.headers["Range"].removeprefix("bytes=").rstrip("-")))
            return 206, {"Content-Range": f"bytes {starts[-1]}-{len(item.layer) - 1}/{len(item.layer)}"}, item.layer[starts[-1] :]

        self.registry.hook = rest
        with urllib.request.urlopen(f"{full.url}/v2/r.test/public/{item.digest[7:19]}/blobs/{item.layer_digest}", timeout=60) as response:
            beginning = response.read(MIB)
            other.stop()
            self.assertTrue(beginning + response.read() == item.layer)
        self.assertEqual([start >= MIB for start in starts], [True])
