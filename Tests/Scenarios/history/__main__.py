"""Runs one cluster through its rounds of faults. `report.run_cluster` starts this in namespaces of its own."""

import gc
import json
import os
import random
import sys
import traceback
from pathlib import Path

from .audit import Auditor
from .faults import Injector, random_bucket_round, random_round, wait_until_serving
from .fleet import FleetRun
from .model import Model
from .nodes import Node, cluster
from .operators import Operator
from .records import OK, History, Violation
from .report import Plan, count_changes, count_cpu_time, summarize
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
    operators = [Operator(workload, random.Random(f"{plan.seed}/operator {number}"), plan.command_delay) for number in range(2)]
    workload.users += operators
    with injector.watching_for_stalls():
        operators[0].warm_up()
        for kinds in plan.rounds:
            if not kinds and bucket:
                kinds = random_bucket_round(generator, plan.queues)
            kinds = kinds or random_round(generator, plan.nodes, plan.replicas)
            injector.run_round(kinds, plan)
            if "lose" in kinds:
                auditor.repair_bucket()
            try:
                auditor.wait_for_recovery()
            finally:
                # If the cluster does not recover, the audit shows which names are the cause.
                is_settled = auditor.checkpoint()
            if not is_settled:
                return
            if bucket:
                auditor.inspect_bucket(bucket)
            print(json.dumps({"counts": count_changes(history)}), flush=True)
            if input() != "continue":
                break
    if bucket:
        replace_cluster(nodes, auditor, workload, operators[0])
        return
    planned = len(history.faults)
    auditor.count_replicas(injector)
    for fault in history.faults[planned:]:
        fault.detail = "final audit"
    auditor.wait_for_recovery()
    auditor.checkpoint(is_last=True)


def replace_cluster(nodes, auditor, workload, operator):
    """Collects garbage, and then downloads everything from a new node that has only the bucket."""
    first = nodes[0]
    operator.leave_garbage(nodes[-1])
    collection = operator.commands.collect_garbage(first, purges=True)
    assert collection.outcome == OK, collection.detail
    auditor.checkpoint(is_last=True)
    workload.collected = auditor.inspect_bucket(first.bucket)
    for node in nodes:
        node.kill()
    successor = Node(len(nodes) + 1, 1, first.folder, first.bucket)
    successor.start()
    wait_until_serving(successor)
    Auditor([successor], auditor.history, auditor.manifests).checkpoint(is_last=True)
    successor.kill()


def check_hosted_content(plan, folder, history):
    failures = []
    with cluster(plan.nodes, plan.replicas, folder, plan.server, plan.queues) as nodes:
        workload = Workload(nodes, history, plan.seed, plan.clients, plan.delay)
        try:
            exercise(plan, nodes, history, workload)
        except Exception:  # noqa: BLE001 (the history must be checked and saved in any case)
            failures.append(Violation("recovery", "", traceback.format_exc()))
    model = Model(history)
    return summarize(model, failures + model.violations(), workload)


def check_fleet(plan, folder, history):
    with cluster(plan.nodes, plan.replicas, folder, roles=["private", "rollout"]) as nodes:
        run = FleetRun(plan, nodes, history)
        try:
            run.run()
        except Exception:  # noqa: BLE001 (the history must be saved in any case)
            run.violations.append(Violation("recovery", "", traceback.format_exc()))
    return {"counts": count_changes(history) + count_cpu_time(), "violations": run.violations}


def main():
    assert os.getpid() == 1, "run test_hosted_history instead: this module needs namespaces of its own"
    # Scanning a long history for cycles pauses all clients, which would count as a stall.
    gc.disable()
    plan, folder = Plan(**json.loads(sys.argv[1])), Path(sys.argv[2])
    history = History(plan.replicas, has_bucket=bool(plan.server), queues=plan.queues)
    summary = (check_fleet if plan.is_fleet else check_hosted_content)(plan, folder, history)
    if summary["violations"] or os.environ.get("EDGENODE_KEEP"):
        history.save(folder / "history.jsonl")
    print(json.dumps(summary))


main()
