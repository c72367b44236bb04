"""Sites and rollouts under faults, at real head office nodes (Tests/README.md, "Sites and rollouts")."""

import os
import random
import unittest

from history.fleet_model import PRESENT, FleetModel
from history.records import OK, UNKNOWN, Fault, History, Write
from history.report import Plan, run_cluster
from requirements import IS_SOAK, PREVIOUS, needs_previous, needs_root

SEED = int(os.environ.get("EDGENODE_SEED") or (random.randrange(10**6) if IS_SOAK else 1))
ROUNDS = [["partition", "clock"], ["kill", "pause", "clock"], ["partition", "kill", "clock", "clock"]]
REPEATS = int(os.environ.get("EDGENODE_REPEATS") or (3 if IS_SOAK else 1))


@needs_root
class FleetHistory(unittest.TestCase):
    def check(self, nodes: int, previous: str | None = None) -> None:
        # A partition must outlast the timeout of a request to a peer, or no change is made during it.
        plan = Plan(SEED, nodes, nodes, ROUNDS * REPEATS, 5, 60, clients=2, delay=0.7, is_fleet=True, previous=previous)
        result = run_cluster(plan)
        if result.failure:
            self.fail(result.failure)
        kinds = ["set time-zone", "set label", "set parent", "set certificate-name", "join", "create rollout", "remove rollout"]
        self.assertEqual([kind for kind in kinds if not result.counts[f"write {kind}"]], [])
        self.assertGreater(result.counts["under-replicated"], 0)

    def test_two_nodes(self) -> None:
        self.check(2)

    def test_three_nodes(self) -> None:
        self.check(3)

    @needs_previous
    def test_with_the_previous_release(self) -> None:
        self.check(2, PREVIOUS)


def write(node: str, key: str, value: str | None, start: float, kind: str = "set", outcome: str = OK) -> Write:
    return Write(kind, node, key, value, start, start + 1, outcome)


class Model(unittest.TestCase):
    def test_each_violation_is_detected(self) -> None:
        """The nodes are partitioned from 10 s to 20 s."""
        zone, node, rollout = "shop time-zone", "shop node.one", "rollout-a"
        split = [write("n1", zone, "A", 11), write("n2", zone, "B", 13)]
        joined = write("n1", node, PRESENT, 1, "join")
        cases = [
            ([write("n1", zone, "A", 1)], {}, [], ["lost"]),
            ([write("n1", zone, "A", 1, outcome=UNKNOWN)], {}, [], []),
            ([write("n1", zone, "A", 1), write("n2", zone, "B", 3)], {zone: "B"}, [], []),
            ([write("n1", zone, "A", 1), write("n2", zone, "B", 3)], {zone: "A"}, [], ["lost"]),
            (split, {zone: "B"}, [], ["lost"]),
            (split, {zone: "B"}, ['the site shop: site.time-zone is "B", and "A" is lost'], []),
            (split, {zone: "B"}, ['the site shop: site.time-zone is "A", and "C" is lost'], ["lost"]),
            ([joined], {}, [], ["lost"]),
            ([joined], {}, ["the site shop was added twice, and these nodes are locked out: one; join"], []),
            ([joined, write("n2", node, None, 3, "remove node")], {node: PRESENT}, [], ["resurrected"]),
            ([write("n1", rollout, "a", 11)], {rollout: "2", f"{rollout} b": PRESENT}, [], ["lost"]),
            ([write("n1", rollout, "a", 11)], {rollout: "2"}, [f"rollout {rollout} has two revisions 2"], []),
            ([write("n1", rollout, None, 11), write("n2", rollout, "b", 13)], {rollout: "2", f"{rollout} b": PRESENT}, [], ["resurrected"]),
        ]
        history = History(2, faults=[Fault("partition", ["n1"], 10, 20)])
        for writes, state, alarms, expected in cases:
            with self.subTest(writes=writes, state=state, alarms=alarms):
                self.assertEqual([found.invariant for found in FleetModel(history, state, alarms).violations(writes)], expected)
