"""Section `aged`: what old and deduplicated layers cost, when they are pulled and when the node is idle."""

# mypy: allow-untyped-calls

import contextlib
import shutil
import sqlite3
import subprocess
import tarfile
import time
from pathlib import Path
from typing import Any

from . import client, cpu
from .hosting import Image
from .local_nodes import (
    REGISTRY,
    REPOSITORY,
    Node,
    Origin,
    digest_of,
    path_of,
    private_network,
    size_of,
)
from .processes import Failed, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate
from .update_pairs import BUILD_TIMES, HELD_OUT, Layers

BUILDS, CLIENTS, DAYS = 3, 10, 30
FRESH, AGED = "fresh", "aged"
NO_SCRUB = "scrub_rate = 0"
# The scrub begins five seconds after a node's start.
SCRUB_DELAY = 6


def measure(bench: Any) -> Result:
    layers = Layers(Path(bench.root))
    # The download needs the machine's own network.
    tar = layers.tars(bench.choose(HELD_OUT[3], HELD_OUT[2]))[0]
    files = [rebuild(tar, number, layers.go_gzip(), Path(bench.folder, f"build-{number}")) for number in range(BUILDS)]
    with private_network():
        section = AgedLayers(bench, files)
        section.measure_pinned()
        template = section.deduplicated_store()
        section.measure_idle(template)
        section.measure_writes(template)
    return section.result


def rebuild(tar: Path, number: int, gzip: Path, layer: Path) -> Path:
    """Writes a layer with the files of `tar` and the time of another build."""
    with (
        tarfile.open(tar) as source,
        layer.open("wb") as output,
        subprocess.Popen([gzip], stdin=subprocess.PIPE, stdout=output) as encoder,
        tarfile.open(fileobj=encoder.stdin, mode="w|") as build,
    ):
        for entry in source:
            entry.mtime = BUILD_TIMES[0] + number
            build.addfile(entry, source.extractfile(entry) if entry.isfile() else None)
    if encoder.returncode:
        raise Failed(f"{gzip} failed")
    return layer


def advance_store_clock(node: Node, days: int) -> None:
    """Makes a stopped node's store look as if it had run for so many days. It would not follow a jump of the system clock."""
    with contextlib.closing(sqlite3.connect(node.store / "index.sqlite")) as index, index:
        if index.execute("UPDATE state SET value = value + ? WHERE key = 'time'", [days * 86_400_000]).rowcount != 1:
            raise Failed("the store has not saved its clock")


class AgedLayers:
    def __init__(self, bench: Any, files: list[Path]) -> None:
        self.bench, self.rounds, self.result = bench, bench.choose(ROUNDS, 1), Result()
        self.ratios, self.origin = self.result.table("ratio", "ratio"), Origin(Path(bench.folder))
        self.images = [self.origin.publish_gzip([file]) for file in files]

    def filled_node(self) -> Node:
        node = self.origin.new_node()
        node.start()
        for image in self.images:
            node.pull(image)
        return node

    def copy_of(self, template: Node, store: str = "") -> Node:
        """Returns a node, not yet started, with a copy of the store of a stopped one."""
        node = self.origin.new_node()
        node.configure(store)
        shutil.copytree(template.store, node.store)
        return node

    def measure_pinned(self) -> None:
        self.bench.say(f"pinned layers after {DAYS} days")
        library = f"{self.bench.folder}/clock.so"
        run(["gcc", "-shared", "-fPIC", "-O1", "-o", library, f"{self.bench.root}/scripts/cluster/clock.c"])
        clocks = {name: {"LD_PRELOAD": library, "CLOCK_OFFSET": str(days * 86400)} for name, days in ((FRESH, 0), (AGED, DAYS))}
        fresh = self.filled_node()
        fresh.command("pin", *(f"{REGISTRY}/{REPOSITORY}@{digest_of(image)}" for image in self.images))
        fresh.stop()
        templates = {name: self.copy_of(fresh, NO_SCRUB) for name in clocks}
        advance_store_clock(templates[AGED], DAYS)
        for name, node in templates.items():
            node.start(clocks[name])
        cpu.wait_until_idle([node.program for node in templates.values()])
        for node in templates.values():
            node.stop()
        nodes = {(name, number): self.copy_of(templates[name], NO_SCRUB) for name in clocks for number in range(self.rounds)}
        for (name, _), node in nodes.items():
            node.start(clocks[name])
        programs = [node.program for node in nodes.values()]
        cpu.wait_until_idle(programs)
        before = {key: node.cpu_seconds() for key, node in nodes.items()}

        def pull_all(name: str, number: int) -> None:
            for image in self.images:
                nodes[name, number].pull(image)

        self.origin.sent_bytes()
        alternate(list(clocks), self.rounds, pull_all)
        cpu.wait_until_idle(programs)
        seconds = {name: [nodes[name, number].cpu_seconds() - before[name, number] for number in range(self.rounds)] for name in clocks}
        if self.origin.sent_bytes() >= size_of(self.images[0]):
            raise Failed("a pinned layer was fetched again")
        used = self.result.table("CPU time", "s/GB", scale=1e9 / sum(map(size_of, self.images)))
        for name, samples in seconds.items():
            used.add(f"first hit, {name}", OURS, samples)
        self.ratios.add("pinned hit", OURS, [old / new for old, new in zip(seconds[AGED], seconds[FRESH], strict=True)])
        for node in nodes.values():
            node.remove()

    def deduplicated(self, node: Node) -> list[Image]:
        return [image for image in self.images if not node.file_of(image.layers[0]).exists()]

    def deduplicated_store(self) -> Node:
        """Returns a stopped node that has deduplicated the layers by their age."""
        self.bench.say("deduplicating")
        node = self.filled_node()
        node.stop()
        node.configure(f'{NO_SCRUB}\ndeduplicate_after = "1s"')
        node.start()
        cpu.wait_until_idle([node.program])
        deadline = time.monotonic() + 120
        while len(self.deduplicated(node)) < BUILDS - 1:
            if time.monotonic() > deadline:
                raise Failed(f"only {len(self.deduplicated(node))} of {BUILDS} layers were deduplicated")
            cpu.wait_until_idle([node.program])
        node.stop()
        return node

    def measure_idle(self, template: Node) -> None:
        self.bench.say("idle")
        nodes, window = [self.copy_of(template) for _ in range(self.rounds)], self.bench.choose(20, 5)
        for node in nodes:
            # The scrub skips new content.
            advance_store_clock(node, 1)
            node.start()
        time.sleep(SCRUB_DELAY)
        before = {node: node.cpu_seconds() for node in nodes}
        time.sleep(window)
        self.result.table("share", "share").add("idle", OURS, [(node.cpu_seconds() - seconds) / window for node, seconds in before.items()])
        for node in nodes:
            node.remove()

    def measure_writes(self, template: Node) -> None:
        self.bench.say("pulls of a deduplicated layer")
        image = self.deduplicated(template)[0]
        [layer] = image.layers
        alone, holders = ([self.copy_of(template, NO_SCRUB) for _ in range(self.rounds)] for _ in range(2))
        peers = [self.origin.new_node(is_slow=True) for _ in holders]
        for node, holder, peer in zip(alone, holders, peers, strict=True):
            node.start()
            holder.start_with(peer)
        programs = [node.program for node in alone + holders]
        cpu.wait_until_idle(programs)
        if any(node.file_of(layer).exists() for node in alone + holders):
            raise Failed("the layer became whole before it was pulled")
        before = {node: node.io_counter("write_bytes") for node in alone + holders}
        fetched = []
        for node, holder, peer in zip(alone, holders, peers, strict=True):
            node.get_manifest(image)
            client.crowd(node.port, path_of(layer), layer.size, CLIENTS)
            self.origin.sent_bytes()
            peer.pull(image)
            fetched.append(self.origin.sent_bytes() / layer.size)
            peer.remove()
            cpu.wait_until_idle([node.program, holder.program], cpu.AFTER_HITS)
        cpu.wait_until_idle(programs)
        for case, nodes in ("ten clients", alone), ("a peer", holders):
            self.ratios.add(f"written for {case}", OURS, [(node.io_counter("write_bytes") - before[node]) / layer.size for node in nodes])
        self.ratios.add("a peer, from the upstream", OURS, fetched)
