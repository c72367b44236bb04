"""Runs one cluster through its rounds of faults. `report.run_cluster` starts this in namespaces of its own."""

import json
import os
import random
import sys
import time
import traceback
from pathlib import Path

from .audit import Auditor
from .faults import Injector, random_bucket_round, random_round, wait_until_serving
from .model import Model, Violation
from .nodes import Node, cluster
from .records import History
from .report import Plan, summarize
from .workload import Workload


def exercise(plan, nodes, history, workload):
    generator = random.Random(plan.seed)
    injector, auditor = Injector(nodes, history, generator, workload), Auditor(nodes, history, workload.manifests)
    bucket = nodes[0].bucket
    for node in nodes:
        node.start()
    for node in nodes:
        wait_until_serving(node)
    auditor.wait_for_recovery()
    with injector.watching_for_stalls():
        for kinds in plan.rounds:
            with workload.running():
                time.sleep(plan.quiet_seconds)
                faults = kinds or (random_bucket_round(generator) if bucket else random_round(generator, plan.replicas))
                injector.run_round(faults, plan.fault_seconds)
            try:
                auditor.wait_for_recovery()
            finally:
                # If the cluster does not recover, the audit shows which names are the cause.
                is_settled = auditor.checkpoint()
            if not is_settled:
                return
            if bucket:
                auditor.inspect_bucket(bucket)
    if bucket:
        replace_cluster(nodes, auditor, workload)
        return
    planned = len(history.faults)
    auditor.count_replicas(injector)
    for fault in history.faults[planned:]:
        fault.detail = "final audit"
    auditor.wait_for_recovery()
    auditor.checkpoint(is_last=True)


def replace_cluster(nodes, auditor, workload):
    """Collects garbage, and then downloads everything from a new node that has only the bucket."""
    first = nodes[0]
    workload.users[0].leave_garbage(nodes[-1])
    result = first.command("gc")
    assert result.returncode == 0, result.stderr
    workload.collections += 1
    auditor.checkpoint(is_last=True)
    workload.collected = auditor.inspect_bucket(first.bucket)
    for node in nodes:
        node.kill()
    successor = Node(len(nodes) + 1, 1, first.folder, first.bucket)
    successor.start()
    wait_until_serving(successor)
    Auditor([successor], auditor.history, auditor.manifests).checkpoint(is_last=True)
    successor.kill()


def main():
    assert os.getpid() == 1, "run test_hosted_history instead: this module needs namespaces of its own"
    plan, folder = Plan(**json.loads(sys.argv[1])), Path(sys.argv[2])
    history, failures = History(plan.replicas, has_bucket=bool(plan.server)), []
    with cluster(plan.nodes, plan.replicas, folder, plan.server) as nodes:
        workload = Workload(nodes, history, plan.seed, plan.clients, plan.delay)
        try:
            exercise(plan, nodes, history, workload)
        except Exception:  # noqa: BLE001 (the history must be checked and saved in any case)
            failures.append(Violation("recovery", "", traceback.format_exc()))
    model = Model(history)
    summary = summarize(model, failures + model.violations(), workload)
    if summary["violations"] or os.environ.get("EDGENODE_KEEP"):
        history.save(folder / "history.jsonl")
    print(json.dumps(summary))


main()
