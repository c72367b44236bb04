"""Fills the stores of a running cluster on machines with systemd, as some weeks of use would."""

import random
import sqlite3
import subprocess
import tempfile
from contextlib import closing
from itertools import count
from pathlib import Path
from types import SimpleNamespace

from harness import ROOT, wait_until
from internet import FILE_SIZE
from site_tutorial import in_parallel
from upgrades import status
from upstreams import digest_of
from wan_images import layer_of, patched

DAY = 86_400
# The smallest that a store may have.
CAPACITY = 64 << 20
# Halfway between the default watermarks, which a full store moves between.
FULL = 0.9 * CAPACITY
BUILDS_PER_NODE = 4
SHIFTED_CLOCK = "[Service]\nEnvironment=LD_PRELOAD=/opt/store_clock.so STORE_CLOCK_FILE=/opt/store_clock\n"


def store(node):
    return status(node)["node"]["store"]


def deduplicated(node):
    """Returns the digests of the deduplicated blobs, from a copy of the index that is made while the node is paused."""
    node.run("""
        systemctl kill --signal STOP edgenode && trap 'systemctl kill --signal CONT edgenode' EXIT
        cp /var/lib/edgenode/store/index.sqlite{,-wal} .""")
    with tempfile.TemporaryDirectory(prefix="edgenode-") as folder:
        for name in "index.sqlite", "index.sqlite-wal":
            Path(folder, name).write_bytes(node.get(name))
        with closing(sqlite3.connect(f"{folder}/index.sqlite")) as index:
            return {f"sha256:{key[1:].hex()}" for (key,) in index.execute("SELECT digest FROM blobs WHERE place = 2")}


class AgedStores:
    """Apart from the capacity, the nodes keep their default settings. Only the clocks by which content ages are advanced."""

    def __init__(self, case, internet, nodes):
        self.case, self.internet, self.nodes = case, internet, nodes
        self.days, self.numbers, self.builds = 0, count(1), {}
        library = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")), "store_clock.so")
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/bench/store_clock.c"], check=True)
        for node in nodes:
            node.put(library.name, library.read_bytes())
            node.run(f"install {library.name} /opt && install -D -m 644 /dev/stdin /etc/systemd/system/edgenode.service.d/clock.conf", SHIFTED_CLOCK)
            node.run("cat >/etc/edgenode/conf.d/store.toml && systemctl daemon-reload", f"[store]\ncapacity = {CAPACITY}\n")
        self.advance(0)

    def advance(self, days):
        """Restarts the nodes, because a node looks for old content at its start, and then only once a day."""
        self.days += days
        for node in self.nodes:
            node.put("store_clock", (self.days * DAY).to_bytes(8, "little"))
            node.run("install -m 644 store_clock /opt && systemctl reset-failed && systemctl restart edgenode")
        self.case.wait_for_members()

    def fetch_unique_image(self, node, layer_count):
        name = f"nightly:{next(self.numbers)}"
        self.internet.add_image(name, layer_count=layer_count)
        node.run(f"edgenode warm {name}")

    def overflow(self):
        """Fetches images until each store has evicted something more."""

        def fill(node):
            before = store(node)["evicted_objects"]
            for _ in range(CAPACITY // FILE_SIZE):
                self.fetch_unique_image(node, layer_count=4)
                if store(node)["evicted_objects"] > before:
                    return
            self.case.fail(f"{node.name} evicts nothing: {store(node)}")

        in_parallel(fill, self.nodes)

    def add_builds(self, node):
        """Fetches similar builds of an image that only this node uses."""
        text = random.Random(node.name).randbytes(FILE_SIZE).hex().encode()
        self.builds[node] = {}
        for number in range(BUILDS_PER_NODE):
            name = f"{node.name}-app:{number}"
            self.builds[node][name] = self.internet.add_image(name, SimpleNamespace(layers=[layer_of(patched(text, number))]), layer_count=0)
            node.run(f"edgenode warm {name}")

    def has_deduplicated_builds(self, node):
        return {digest_of(image.layers[0]) for image in self.builds[node].values()} <= deduplicated(node)

    def fill(self):
        """Leaves unique images that are five weeks old, and builds that release 0.6.0 deduplicates for their age of 15 days."""
        self.overflow()
        self.advance(20)
        in_parallel(self.add_builds, self.nodes)
        self.advance(15)
        for node in self.nodes:
            wait_until(lambda node=node: self.has_deduplicated_builds(node), f"{node.name} has deduplicated its builds", 300)

    def top_up(self):
        """Uses the space that eviction and deduplication have freed."""

        def are_full():
            with_room = [node for node in self.nodes if store(node)["bytes"] < FULL]
            for node in with_room:
                self.fetch_unique_image(node, layer_count=1)
            return not with_room

        wait_until(are_full, "the stores are full", 300)

    def assert_full_and_deduplicated(self):
        for node in self.nodes:
            figures = store(node)
            print(f"{node.name} has {len(deduplicated(node))} deduplicated layers in {figures}", flush=True)
            self.case.assertEqual(figures["capacity"], CAPACITY)
            self.case.assertGreaterEqual(figures["bytes"], FULL)
            self.case.assertTrue(self.has_deduplicated_builds(node), node.name)
