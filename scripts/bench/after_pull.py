"""The part of section `lan` that measures the CPU time which follows a pull of gzip layers."""

# mypy: allow-untyped-calls

import ctypes
import os
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from . import cpu, machine
from .local_nodes import ExtraCPU, Node, Origin, size_of
from .processes import Failed
from .results import OURS, Result
from .rounds import ROUNDS
from .update_pairs import HELD_OUT, TUNED, Layers
from .zip_cost import InflateState

ALONE, CLIENT, INDEXING = "node alone", "client node", "node that indexes"
PAIRS = [TUNED[0], TUNED[5], HELD_OUT[3]]
# Store maintenance runs once a minute.
WINDOW_SECONDS = 65
# The share of its capacity that the image takes in the store of a node that indexes.
FILL = 0.8
GZIP_HEADER_SIZE = 10


def inflation_seconds(layers: Sequence[Path]) -> float:
    """Returns the CPU time to inflate layers of Go's gzip once, with the node's library and its size of output buffer."""
    library, state, output = ctypes.CDLL("libisal.so.2"), InflateState(), ctypes.create_string_buffer(128 << 10)
    pointer, streams = ctypes.byref(state), [layer.read_bytes()[GZIP_HEADER_SIZE:] for layer in layers]
    start = time.process_time()
    for stream in streams:
        library.isal_inflate_init(pointer)
        state.next_in, state.avail_in, state.avail_out = stream, len(stream), 0
        while state.avail_out == 0:
            state.next_out, state.avail_out = ctypes.addressof(output), len(output)
            if library.isal_inflate(pointer):
                raise Failed("a layer cannot be inflated")
        if state.total_out != int.from_bytes(stream[-4:], "little"):
            raise Failed("a layer was inflated only in part")
    return time.process_time() - start


def download_layers(bench: Any) -> list[Path]:
    """Needs the machine's own network."""
    layers = Layers(Path(bench.root))
    return [layers.compressed(layers.tars(pair)[0]) for pair in bench.choose(PAIRS, PAIRS[2:])]


def measure(bench: Any, origin: Origin, files: list[Path], result: Result) -> None:
    bench.say("the work after a pull")
    rounds = bench.choose(ROUNDS, 1)
    image = origin.publish_gzip(files)
    size = size_of(image)
    member = origin.new_node()
    member.command("cluster", "init")
    member.start()
    member.pull(image)

    def start(kind: str) -> Node:
        node = origin.new_node()
        if kind == CLIENT:
            node.start_as_client_of(member)
            return node
        if kind == INDEXING:
            node.configure(f"capacity = {max(64 << 20, int(size / FILL))}")
        node.start()
        return node

    # The last node of each kind stays idle.
    nodes = {kind: [start(kind) for _ in range(rounds + 1)] for kind in (ALONE, CLIENT, INDEXING)}
    programs = [node.program for group in nodes.values() for node in group]
    cpu.wait_until_idle([member.program, *programs])
    inflations = [inflation_seconds(files) for _ in range(rounds)]
    pulls: dict[str, list[float]] = {kind: [] for kind in nodes}
    meters: dict[str, list[ExtraCPU]] = {kind: [] for kind in nodes}
    for kind, (*group, idle) in nodes.items():
        for node in group:
            os.sync()
            machine.take_memory(2 * size)
            meter = ExtraCPU(node, idle)
            node.pull(image)
            # The last layer may still be on its way to the disk.
            node.program.wait_until(node.file_of(image.layers[-1]).exists)
            pulls[kind].append(meter.seconds())
            meters[kind].append(ExtraCPU(node, idle))
    time.sleep(bench.choose(WINDOW_SECONDS - cpu.AFTER_STORING, 0))
    cpu.wait_until_idle(programs)

    used, ratios = result.table("CPU time", "s/GB", scale=1e9 / size), result.table("ratio", "ratio")
    used.add("one inflation", OURS, inflations)
    for kind in nodes:
        later = [meter.seconds() for meter in meters[kind]]
        used.add(f"{kind}, pull", OURS, pulls[kind])
        used.add(f"{kind}, afterwards", OURS, later)
        shares = [seconds / base for seconds, base in zip(later, inflations if kind == INDEXING else pulls[kind], strict=True)]
        if kind == INDEXING and min(shares) < 0.5:
            result.missing.append("the cost of indexing, because a node with a filling store did not inflate its layers")
        else:
            ratios.add(f"{kind}, afterwards", OURS, shares)
