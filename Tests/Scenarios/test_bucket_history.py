"""Hosted content in a shared bucket under faults (Tests/README.md, "The history checker")."""

import itertools
import os
import random
import unittest

from history.faults import BUCKET_KINDS
from history.operators import COMMAND_KINDS
from history.records import OK
from history.report import Plan, count_faults, describe, run_cluster
from requirements import IS_SOAK, needs_root, needs_tools

SEED = int(os.environ.get("EDGENODE_SEED") or (random.randrange(10**6) if IS_SOAK else 1))
ROUNDS = [
    ["expire", "config", "lose", "clock"],
    ["wipe", "revert", "pause", "partition", "cut"],
    ["kill", "full", "clock", "cut all", "wipe all"],
]
QUEUE_ROUNDS = [["cut all", "partition", "kill"]]
PURGE_ROUNDS = [["lose", "purge"], ["lose", "purge", "kill", "clock"], ["lose", "purge", "partition", "cut"]]
# For each server.
SOAK_WRITES, SOAK_FAULTS = map(int, os.environ.get("EDGENODE_TOTALS", "5000,150").split(","))


@needs_root
@needs_tools("checkers/bin/minio", "checkers/bin/weed")
class BucketHistory(unittest.TestCase):
    def check(self, server):
        print(f"EDGENODE_SEED={SEED}", flush=True)
        counts = self.run_plan(Plan(SEED, 3, 1, ROUNDS, 3, 5, clients=4, delay=0.03, server=server))
        self.assertEqual([kind for kind in BUCKET_KINDS if not counts[kind]], [])
        if IS_SOAK:
            seeds = itertools.count(SEED)
            while counts[OK] <= SOAK_WRITES or count_faults(counts) <= SOAK_FAULTS:
                counts += self.run_plan(Plan(next(seeds), 3, 1, [[]] * 6, 5, 7, clients=8, delay=0.005, server=server))
            print(f"total\n{describe(counts)}", flush=True)
        # A command that always fails would otherwise go unnoticed.
        self.assertEqual([kind for kind in COMMAND_KINDS if not counts[f"write {kind}"]], [])
        self.assertGreater(counts["gc"], 0)

    def run_plan(self, plan):
        counts, failure = run_cluster(plan)
        if failure:
            self.fail(failure)
        for name in OK, "blobs", "collected":
            self.assertGreater(counts[name], 0, name)
        return counts


class MinIO(BucketHistory):
    def test_minio(self):
        self.check("minio")


class SeaweedFS(BucketHistory):
    def test_seaweedfs(self):
        self.check("seaweedfs")


class Queue(BucketHistory):
    def test_queue(self):
        counts = self.run_plan(Plan(SEED, 3, 1, QUEUE_ROUNDS, 2, 5, clients=4, delay=0.03, server="minio", queues=True))
        self.assertGreater(counts["queued"], 0)


class Purges(BucketHistory):
    def test_purges_while_objects_are_lost(self):
        counts = self.run_plan(Plan(SEED, 3, 1, PURGE_ROUNDS, 3, 5, clients=4, delay=0.03, server="minio"))
        self.assertEqual(counts["lose"], len(PURGE_ROUNDS))
