"""Hosted content under faults, on real clusters (docs/testing.md, "The history checker")."""

import itertools
import os
import random
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from history.faults import KINDS
from history.records import OK
from history.report import Plan, count_faults, describe, run_cluster

IS_SOAK = os.environ.get("EDGENODE_SOAK") == "1"
SEED = int(os.environ.get("EDGENODE_SEED") or (random.randrange(10**6) if IS_SOAK else 1))
# The numbers of nodes and of replicas.
SIZES = [(3, 2), (5, 3)]
SOAK_WRITES, SOAK_FAULTS, SOAK_CLUSTERS = 50_000, 500, 6


@unittest.skipUnless(os.geteuid() == 0, "network namespaces need root")
class HostedHistory(unittest.TestCase):
    def test_history(self):
        print(f"EDGENODE_SEED={SEED}", flush=True)
        results = self.soak() if IS_SOAK else self.short()
        print(f"total\n{describe(sum((result.counts for result in results), Counter()))}", flush=True)
        if failures := [result.failure for result in results if result.failure]:
            self.fail("\n\n".join(failures))
        # A command that always fails would otherwise pass as a write with an unknown outcome.
        removals = sum(result.counts["write remove module"] for result in results)
        self.assertGreater(removals, 0)
        for result in results:
            self.assertGreater(result.counts[OK], 0)
            self.assertGreater(result.counts["blobs"], 0)
        self.assertEqual([kind for kind in KINDS if not any(result.counts[kind] for result in results)], [])

    def short(self):
        def run(size):
            nodes, replicas = size
            rounds = [["kill", "full", "clock"], ["wipe"] * (replicas - 1) + ["partition", "pause", "clock"]]
            return run_cluster(Plan(SEED, nodes, replicas, rounds, 5, 8, clients=4, delay=0.05))

        with ThreadPoolExecutor(len(SIZES)) as pool:
            return list(pool.map(run, SIZES))

    def soak(self):
        """Runs new clusters, several at a time, until the totals are reached or one fails."""
        results, seeds = [], itertools.count(SEED)

        def is_done():
            counts = sum((result.counts for result in results), Counter())
            is_enough = counts[OK] > SOAK_WRITES and count_faults(counts) > SOAK_FAULTS
            return is_enough or any(result.failure for result in results)

        def run():
            while not is_done():
                seed = next(seeds)
                results.append(run_cluster(Plan(seed, *SIZES[seed % 2], [[]] * 6, 4, 7, clients=8, delay=0.005)))

        with ThreadPoolExecutor(SOAK_CLUSTERS) as pool:
            for job in [pool.submit(run) for _ in range(SOAK_CLUSTERS)]:
                job.result()
        return results
