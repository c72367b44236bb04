"""Hosted content under faults, on real clusters (Tests/README.md, "The history checker")."""

import os
import random
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from history.faults import KINDS
from history.operators import COMMAND_KINDS
from history.records import OK
from history.report import Plan, describe, run_cluster
from history.soak import Soak
from requirements import IS_SOAK, needs_root

SEED = int(os.environ.get("EDGENODE_SEED") or (random.randrange(10**6) if IS_SOAK else 1))
# The numbers of nodes and of replicas.
SIZES = [(3, 2), (5, 3)]


@needs_root
class HostedHistory(unittest.TestCase):
    def test_history(self):
        print(f"EDGENODE_SEED={SEED}", flush=True)
        results = Soak(SEED).run() if IS_SOAK else self.short()
        print(f"total\n{describe(sum((result.counts for result in results), Counter()))}", flush=True)
        if failures := [result.failure for result in results if result.failure]:
            self.fail("\n\n".join(failures))
        # A command that always fails would otherwise pass as a write with an unknown outcome.
        self.assertEqual([kind for kind in COMMAND_KINDS if not any(result.counts[f"write {kind}"] for result in results)], [])
        for result in results:
            self.assertGreater(result.counts[OK], 0)
            self.assertGreater(result.counts["blobs"], 0)
        self.assertEqual([kind for kind in KINDS if not any(result.counts[kind] for result in results)], [])

    def short(self):
        def run(size):
            nodes, replicas = size
            rounds = [["kill", "full", "config", "clock"], ["wipe", "revert"][: replicas - 1] + ["partition", "pause", "clock"]]
            return run_cluster(Plan(SEED, nodes, replicas, rounds, 4, 7, clients=4, delay=0.05))

        with ThreadPoolExecutor(len(SIZES)) as pool:
            return list(pool.map(run, SIZES))
