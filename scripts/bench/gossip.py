"""Section 8: what it costs to stay a cluster, and how fast news spreads, beside serf."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import time

from . import gossip_model
from .processes import Failed, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate

COUNT = 20


def ask(site: "subprocess.Popen[str]", command: str) -> dict[str, float]:
    print(command, file=site.stdin, flush=True)
    if not (line := site.stdout.readline()):
        raise Failed("a cluster failed; its error is above")
    return json.loads(line)


def measure(bench):
    if os.getuid():
        raise Failed("a network namespace needs root")
    count = bench.choose(COUNT, 4)
    idle, rounds = bench.choose(30, 2), bench.choose(ROUNDS, 1)
    result = Result()
    traffic = result.table("Idle traffic of a member", "bytes/s")
    join = result.table("A new member is known to all", "s")
    death = result.table("A crash is declared by all", "s")
    kinds = [OURS, "serf"] if shutil.which("serf") else [OURS]
    if "serf" not in kinds:
        result.missing.append("serf: it is not installed")
    case = f"{count} members"
    with contextlib.ExitStack() as stack:
        sites = {}
        for kind in kinds:
            sites[kind] = stack.enter_context(subprocess.Popen(
                ["unshare", "--net", sys.executable, "-m", "bench.gossip_site", kind, str(count), f"{bench.folder}/{kind}"],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            ask(sites[kind], "traffic")
        bench.say("idle traffic")
        # The first period is not counted, because new members still synchronize in it.
        counters = {kind: [] for kind in kinds}
        for _ in range(rounds + 1):
            time.sleep(idle)
            for kind in kinds:
                counters[kind].append(ask(sites[kind], "traffic"))
        for kind, found in counters.items():
            traffic.add(case, kind, [(b["bytes"] - a["bytes"]) / (b["time"] - a["time"]) for a, b in zip(found, found[1:])])
        bench.say("joins and crashes")
        for kind, found in alternate(kinds, rounds, lambda kind, _: ask(sites[kind], "round")).items():
            join.add(case, kind, found["join"])
            death.add(case, kind, found["death"])
    if bench.long:
        simulate(bench, result)
        reduce(bench, result)
    return result


def simulate(bench, result):
    """The simulated figures come from another program of the package, which scripts/bench.sh builds."""
    trace = os.environ.get("GOSSIPTRACE", f"{bench.root}/.build/release/GossipTrace")
    if not os.access(trace, os.X_OK):
        result.missing.append("clusters of 100 and more in simulation: GOSSIPTRACE names no program")
        return
    for nodes in 100, 1000:
        bench.say(f"{nodes} simulated nodes")
        try:
            lines = run([trace, "measure", str(nodes), "3", "open" if nodes >= 1000 else "sealed"], 1200).splitlines()
        except Failed as reason:
            result.missing.append(f"{nodes} nodes in simulation: {reason}")
            continue
        result.figures[f"{nodes:,} nodes"] = of_lines(lines)


def reduce(bench, result):
    """More members than the full simulation runs, and one size that it does run, to see what the model leaves out."""
    for nodes in 1000, 10_000:
        bench.say(f"{nodes} nodes in the reduced model")
        result.figures[f"{nodes:,} nodes, reduced model"] = of_lines(gossip_model.measure(nodes))


def of_lines(lines):
    """What stands behind the colon of each line, by what stands before it."""
    return {what.strip(): text.strip() for what, colon, text in (line.partition(":") for line in lines) if colon}
