"""Section 8: what it costs to stay a cluster, and how fast news spreads, beside serf."""

import json
import os
import shutil
import sys

from . import gossip_model
from .processes import Failed, run
from .results import OURS, Result

COUNT = 20


def measure(bench):
    if os.getuid():
        raise Failed("a network namespace needs root")
    count = bench.choose(COUNT, 4)
    idle, rounds = bench.choose(30, 2), bench.choose(3, 1)
    result = Result()
    traffic = result.table("Idle traffic of a member", "bytes/s")
    join = result.table("A new member is known to all", "s")
    death = result.table("A crash is declared by all", "s")
    for kind in (OURS, "serf"):
        if kind == "serf" and not shutil.which("serf"):
            result.missing.append("serf: it is not installed")
            continue
        bench.say(kind)
        found = json.loads(run(["unshare", "--net", sys.executable, "-m", "bench.gossip_site", kind, str(count), str(idle),
                                str(rounds), f"{bench.folder}/{kind}"], 1500))
        traffic.add(f"{count} members", kind, found["idle"])
        join.add(f"{count} members", kind, found["join"])
        death.add(f"{count} members", kind, found["death"])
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
