"""Starts clusters in namespaces of their own, and reports their results."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter, namedtuple
from dataclasses import asdict, dataclass
from pathlib import Path

from .faults import BUCKET_KINDS, KINDS
from .records import OK, UNKNOWN

Result = namedtuple("Result", "counts failure")
# The number of violations that a report shows of each invariant.
SHOWN = 4


@dataclass
class Plan:
    seed: int
    nodes: int
    replicas: int
    # The kinds of faults in each round. A round without any gets random ones.
    rounds: list[list[str]]
    quiet_seconds: float
    fault_seconds: float
    clients: int
    # The mean time between two operations of one client, in seconds.
    delay: float
    # The S3 server whose bucket the nodes share: "minio" or "seaweedfs".
    server: str | None = None
    # Whether writes are queued while the bucket is unreachable.
    queues: bool = False
    # The same as `delay` for the operators. Starting a process costs as much as many requests.
    command_delay: float = 0.25
    # The faults of a round wait for this many attempted writes. Otherwise a slow machine would do little but audits.
    quiet_writes: int = 0
    # Whether the nodes form a head office, and the clients change its sites and rollouts instead of hosted content.
    is_fleet: bool = False
    # The program of the head office's last node, if it runs an earlier release.
    previous: str | None = None


def count_changes(history):
    counts = Counter(gc=sum(run.outcome == OK for run in history.cleanups))
    for write in history.writes:
        counts[write.outcome] += write.kind != "restored part"
        if write.outcome == OK:
            counts[f"write {write.kind}"] += 1
            counts["under-replicated"] += write.replicas is not None
            counts["queued"] += write.is_queued
    for fault in history.faults:
        if fault.detail != "final audit":
            counts[fault.kind] += len(fault.nodes) if fault.kind == "wipe" else 1
    return counts


def summarize(model, violations, workload):
    history = model.history
    counts = count_changes(history) + Counter(collected=workload.collected, blobs=len(history.holders))
    for read in history.reads:
        counts["pulls" if read.checkpoint is None else "audited"] += 1
        counts["undisturbed pulls"] += read.checkpoint is None and model.is_undisturbed(read)
    return {"counts": counts + count_cpu_time(), "violations": violations}


def count_cpu_time():
    own = os.times()
    return Counter({"checker seconds": round(own.user + own.system), "program seconds": round(own.children_user + own.children_system)})


def count_faults(counts):
    return sum(counts[kind] for kind in BUCKET_KINDS)


def describe(counts):
    writes = ", ".join(f"{count} {name[6:]}" for name, count in sorted(counts.items()) if name.startswith("write "))
    faults = ", ".join(f"{counts[kind]} {kind}" for kind in BUCKET_KINDS if kind in KINDS or counts[kind])
    collected = f" that deleted {counts['collected']} manifests from the bucket" if counts["collected"] else ""
    pulls = (
        f"  {counts['pulls']} pulls ({counts['undisturbed pulls']} without a fault), {counts['audited']} audit reads, "
        f"replicas of {counts['blobs']} blobs counted\n"
    )
    return (
        f"  {counts[OK]} acknowledged writes ({writes}), of which {counts['under-replicated']} under-replicated"
        f" and {counts['queued']} queued\n"
        f"  {counts[UNKNOWN]} writes with an unknown outcome, {counts['gc']} garbage collections{collected}\n{pulls if counts['audited'] else ''}"
        f"  {count_faults(counts)} faults ({faults}), {counts['stall']} stalls\n"
        f"  CPU time: {counts['program seconds']} s in servers and commands, {counts['checker seconds']} s in the checker"
    )


def run_cluster(plan, should_continue=lambda counts: True):
    """Prints the counts. After a failure, the history and the logs of the nodes stay in a temporary directory.

    `should_continue` gets the counts after each round. The final audit follows if it returns False.
    """
    folder, start = Path(tempfile.mkdtemp(prefix="edgenode-history-")), time.monotonic()
    # All nodes and mounts end with the first process of the PID namespace.
    namespaces = ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
    environment = {
        **os.environ,
        "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
        "PYTHONPATH": str(Path(__file__).resolve().parents[1]),
    }
    command = [*namespaces, sys.executable, "-B", "-m", "history", json.dumps(asdict(plan)), folder]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with open(folder / "errors", "w") as errors, subprocess.Popen(command, env=environment, stderr=errors, **pipes) as process:
        for line in process.stdout:
            summary = json.loads(line)
            if "violations" not in summary:
                print("continue" if should_continue(Counter(summary["counts"])) else "stop", file=process.stdin, flush=True)
    title = f"seed {plan.seed}, {plan.nodes} nodes, replicas = {plan.replicas}"
    title += (f", {plan.server}" if plan.server else "") + ", queue mode" * plan.queues
    if process.returncode != 0:
        return Result(Counter(), f"{title}: the checker failed; logs are in {folder}\n{(folder / 'errors').read_text()}")
    counts, found, lines = Counter(summary["counts"]), Counter(), []
    print(f"{title}, {time.monotonic() - start:.0f} s\n{describe(counts)}", flush=True)
    for invariant, key, message in summary["violations"]:
        found[invariant] += 1
        if found[invariant] <= SHOWN:
            lines.append(f"{invariant}: {key}: {message}")
    if not found:
        if not os.environ.get("EDGENODE_KEEP"):
            shutil.rmtree(folder)
        return Result(counts, None)
    return Result(counts, "\n".join([f"{title}: {dict(found)}; see {folder}/history.jsonl", *lines]))
