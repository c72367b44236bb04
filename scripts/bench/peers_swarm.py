"""The cases of section `peers` in which all nodes of a zone pull one layer at once. page.md has their links and sizes."""

# mypy: allow-untyped-calls

import json
import os
import subprocess
import time
from functools import partial
from typing import Any

from .peers_run import Run
from .peers_sources import MB, MBIT, settle
from .processes import Failed


def simulate(run: Run, nodes: int, megabytes: int, wan: int, lan: int, seed: int) -> dict[str, float]:
    """The rates are in Mbit/s."""
    trace = os.environ.get("GOSSIPTRACE", f"{run.bench.root}/.build/release/GossipTrace")
    if not os.access(trace, os.X_OK):
        raise Failed("GOSSIPTRACE names no program; build it with `packaging/build-program.sh GossipTrace`")
    outcome: dict[str, float] = json.loads(subprocess.check_output([trace, "swarm", *map(str, (nodes, megabytes, wan, lan, seed))]))
    if outcome["unfinished"]:
        raise Failed(f"{outcome['unfinished']} of {nodes} simulated nodes did not get the layer")
    return outcome


def crowds(run: Run) -> None:
    """A seed only changes the order of the nodes and their samples of sources, so each case runs once."""
    if run.is_baseline:
        return
    for nodes in run.bench.choose((100, 1000), (100,)):
        for wan in 100, 500:
            outcome = simulate(run, nodes, 1000, wan, 1000, seed=1)
            run.record(f"{nodes} nodes, {wan} Mbit/s", "ratio", outcome["seconds"] / outcome["bound"])
            run.record(f"{nodes} nodes, {wan} Mbit/s, upstream", "copies", outcome["upstream_copies"])


def fetch(path: str, layer: bytes, node: Any) -> None:
    if node.get(path) != layer:
        raise Failed(f"{node.name} served other bytes")


def eight_machines(run: Run) -> None:
    megabytes, wan, lan = 30, 20, 50
    zones = run.helpers("zones")
    with run.lab() as lab:
        site = lab.site("shop", wan * MBIT, round_trip=0.02)
        nodes = lab.cluster(*(lab.node(f"n{number}", site) for number in range(8)))
        for node in nodes:
            node.link.shape(lan * MBIT)
        for number in run.rounds:
            image = run.helpers("upstreams").Image(number, os.urandom(megabytes * MB))
            lab.upstream.add("app", str(number), image)
            repository = f"/v2/{zones.REGISTRY}/app"
            for node in nodes:
                node.get(f"{repository}/manifests/{number}")
            settle(nodes)
            before, start = [node.link.sent for node in nodes], time.monotonic()
            zones.together(partial(fetch, f"{repository}/blobs/{image.layer_digest}", image.layer), nodes)
            seconds = time.monotonic() - start
            busiest = max(node.link.sent - sent for node, sent in zip(nodes, before, strict=True)) / len(image.layer)
            simulated = simulate(run, len(nodes), megabytes, wan, lan, seed=number + 1)
            run.record("eight machines", "ratio", seconds / simulated["bound"])
            run.record("eight machines, upstream", "copies", lab.upstream.copies(image))
            run.record("eight machines, busiest node", "copies", busiest)
            if not run.is_baseline:
                run.record("eight machines, by the simulation", "ratio", seconds / simulated["seconds"])
                run.record("eight simulated machines, busiest node", "copies", simulated["busiest_copies"])


CASES = {"crowds": crowds, "eight-machines": eight_machines}
