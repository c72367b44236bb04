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
# In a zone of 0.6.0, a full store stays just below the low watermark. To bring all stores above it at the same moment would take so many
# new images that they displaced all older content.
FULL = 0.85 * CAPACITY - 2 * FILE_SIZE
BUILDS_PER_NODE = 4
SHIFTED_CLOCK = "[Service]\nEnvironment=LD_PRELOAD=/opt/store_clock.so STORE_CLOCK_FILE=/opt/store_clock\n"


def store(node):
    return status(node)["node"]["store"]


def blobs(node):
    """Says for each digest whether the blob is deduplicated. Reads a copy of the index that is made while the node is paused."""
    node.run("""
        systemctl kill --signal STOP edgenode && trap 'systemctl kill --signal CONT edgenode' EXIT
        cp /var/lib/edgenode/store/index.sqlite{,-wal} .""")
    with tempfile.TemporaryDirectory(prefix="edgenode-") as folder:
        for name in "index.sqlite", "index.sqlite-wal":
            Path(folder, name).write_bytes(node.get(name))
        with closing(sqlite3.connect(f"{folder}/index.sqlite")) as index:
            return {f"sha256:{key[1:].hex()}": place == 2 for key, place in index.execute("SELECT digest, place FROM blobs")}


class AgedStores:
    """Apart from the capacity, the nodes keep their default settings. Only the clocks by which content ages are advanced."""

    def __init__(self, case, internet, nodes):
        self.case, self.internet, self.nodes = case, internet, nodes
        self.days, self.numbers, self.builds = 0, count(1), {}
        library = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")), "store_clock.so")
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/bench/store_clock.c"], check=True)
        for node in nodes:
            node.put(library.name, library.read_bytes())
            node.put("clock.conf", SHIFTED_CLOCK.encode())
            node.run(f"""
                install {library.name} /opt && truncate --size 8 /opt/store_clock && chmod 644 /opt/store_clock
                install -D -m 644 clock.conf /etc/systemd/system/edgenode.service.d/clock.conf
                printf '[store]\\ncapacity = {CAPACITY}\\n' >/etc/edgenode/conf.d/store.toml
                systemctl daemon-reload""")
        self.restart()

    def restart(self):
        in_parallel(lambda node: node.run("systemctl restart edgenode"), self.nodes)
        self.case.wait_for_members()

    def advance(self, days):
        """Content does not age by a jump of the clock between two runs, so the nodes must be running."""
        self.days += days
        for node in self.nodes:
            node.put("store_clock", (self.days * DAY).to_bytes(8, "little"))
            node.run("dd if=store_clock of=/opt/store_clock conv=notrunc")
        # A node looks for old content at its start, and then only once a day.
        self.restart()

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
        """Fetches similar builds of one image. The zone may copy or move them to other nodes."""
        text = random.Random(node.name).randbytes(FILE_SIZE).hex().encode()
        for number in range(BUILDS_PER_NODE):
            name = f"{node.name}-app:{number}"
            self.builds[name] = self.internet.add_image(name, SimpleNamespace(layers=[layer_of(patched(text, number))]), layer_count=0)
            node.run(f"edgenode warm {name}")

    def deduplicated_builds(self, node):
        stored = blobs(node)
        return [name for name, image in self.builds.items() if stored.get(digest_of(image.layers[0]))]

    def fill(self):
        """Leaves unique images that are five weeks old, and builds that release 0.6.0 deduplicates for their age of 15 days."""
        self.overflow()
        self.advance(20)
        in_parallel(self.add_builds, self.nodes)
        self.advance(15)
        in_parallel(self.wait_for_deduplication, self.nodes)

    def wait_for_deduplication(self, node):
        def is_done():
            # The store deduplicates on a thread of low priority, which a loaded machine would starve.
            node.run("renice 0 -p $(ls /proc/$(systemctl show -P MainPID edgenode)/task)", check=False)
            return len(self.deduplicated_builds(node)) > 1

        wait_until(is_done, f"{node.name} has deduplicated similar builds", 300)

    def top_up(self):
        """Uses the space that eviction and deduplication have freed."""

        def are_full():
            with_room = [node for node in self.nodes if store(node)["bytes"] < FULL]
            for node in with_room:
                self.fetch_unique_image(node, layer_count=1)
            return not with_room

        wait_until(are_full, "the stores are full", 300)

    def assert_full(self):
        for node in self.nodes:
            figures = store(node)
            print(f"the store of {node.name}: {figures}", flush=True)
            self.case.assertEqual(figures["capacity"], CAPACITY)
            self.case.assertGreaterEqual(figures["bytes"], FULL)

    def assert_deduplicated(self):
        """Each node has deduplicated layers, and the zone has most builds in no other form."""
        for node in self.nodes:
            names = self.deduplicated_builds(node)
            print(f"{node.name} has deduplicated {names}", flush=True)
            self.case.assertGreater(len(names), 1)
        stores, layers = [blobs(node) for node in self.nodes], [digest_of(image.layers[0]) for image in self.builds.values()]
        forms = [{stored[layer] for stored in stores if layer in stored} for layer in layers]
        self.case.assertGreater(forms.count({True}), len(layers) / 2, forms)
