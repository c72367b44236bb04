"""The history checker's model finds a violation of each invariant, and accepts the nearest history without one."""

import math
import unittest

from history.model import Model
from history.records import (
    BUILDS,
    KEEP_LAST,
    LISTED,
    OK,
    PIN,
    PINNED,
    REFUSED,
    UNKNOWN,
    Cleanup,
    Fault,
    History,
    Read,
    Write,
)

A, B, INDEX = "sha256:a", "sha256:b", "sha256:i"
TAG, MODULE = "site/app:latest", "corp.example/lib@v1.0.0"
BUILD, RELEASE = f"{BUILDS}:0", "site/app:v1"
NODES = ["n1", "n2", "n3"]


def manifest(digest):
    return f"site/app@{digest}"


def write(time, key, value, node="n1", outcome=OK, kind="write", **fields):
    """Takes half a second, unless `end` is given."""
    return Write(kind, node, key, value, time, fields.pop("end", time + 0.5), outcome, **fields)


def publish(time, value, node, **fields):
    return write(time, MODULE, value, node, is_write_once=True, **fields)


def pin(time, name, **fields):
    """The pin, and the read that finds the name at the same node."""
    return [write(time, PIN + name, PINNED, "n2", is_command=True, **fields), pull(time + 0.6, name, A)]


def builds(count, **fields):
    """One push in each second from 0 on. The first has the tag BUILD and the digest A."""
    return [write(time, f"{BUILDS}:{time}", A + "0" * time, kind="build", **fields) for time in range(count)]


def pull(time, key, value, **fields):
    return Read("n2", key, value, time, time + 0.5, **fields)


def audit(time, key, *values, **fields):
    """Takes one value for all nodes, or one for each."""
    values = values * 3 if len(values) == 1 else values
    return [
        Read(node, key, value, time + 0.1, time + 0.2, checkpoint=time, **fields)
        for node, value in zip(NODES, values, strict=True)
    ]


def fault(kind, start, end, *nodes):
    return Fault(kind, list(nodes or NODES), start, end)


class HistoryModel(unittest.TestCase):
    def finds(self, invariants, *events, holders=None, **settings):
        """`invariants` names all that the history violates, separated by commas."""
        events = [one for event in events for one in (event if isinstance(event, list) else [event])]
        writes, reads, faults, cleanups = ([one for one in events if isinstance(one, kind)] for kind in (Write, Read, Fault, Cleanup))
        checkpoints = sorted({read.checkpoint for read in reads} - {None})
        violations = Model(History(2, writes, reads, faults, checkpoints, holders or {}, cleanups=cleanups, **settings)).violations()
        self.assertEqual(", ".join(sorted({one.invariant for one in violations})), invariants, violations)

    def accepts(self, *events, **fields):
        self.finds("", *events, **fields)

    def test_wrong_bytes_are_never_excused(self):
        before = fault("partition", 0, 9), write(1, TAG, A)
        self.accepts(*before, pull(2, TAG, A))
        self.finds("wrong bytes", *before, pull(2, TAG, B))
        self.finds("wrong bytes", *before, pull(2, TAG, A, corrupt=["layer"]))

    def test_acknowledged_writes_are_not_lost(self):
        self.accepts(write(1, TAG, A), audit(9, TAG, A))
        self.finds("lost", write(1, TAG, A), audit(9, TAG, None))
        self.finds("lost", write(1, TAG, A), audit(9, manifest(A), None))
        self.finds("lost", write(1, TAG, A), write(2, TAG, B), audit(9, TAG, A))
        self.finds("lost", publish(1, A, "n1"), audit(9, MODULE, None, error="503"))

    def test_deleted_names_do_not_return(self):
        for key in TAG, manifest(A), MODULE:
            before = write(1, key, A), write(2, key, None)
            self.accepts(*before, audit(9, key, None))
            self.finds("resurrected", *before, audit(9, key, A))
            self.finds("resurrected", *before, audit(9, key, LISTED))
            self.accepts(*before, write(3, key, A), audit(9, key, A))

    def test_a_fault_excuses_stale_reads_only_back_to_the_last_audit(self):
        before = write(1, TAG, A), write(2, TAG, None)
        self.accepts(*before, fault("partition", 1.8, 9), pull(6, TAG, A))
        self.finds("resurrected", *before, audit(4, TAG, None), fault("partition", 5, 9), pull(6, TAG, A))

    def test_unknown_outcomes_are_decided_once(self):
        before = write(1, TAG, A), write(2, TAG, B, outcome=UNKNOWN)
        self.accepts(*before, audit(5, TAG, A))
        self.accepts(*before, audit(5, TAG, B))
        self.finds("lost", *before, audit(5, TAG, B), audit(9, TAG, A))
        self.accepts(write(1, TAG, A, outcome=UNKNOWN, end=math.inf), write(2, TAG, B), audit(9, TAG, A))

    def test_refused_writes_have_no_effect(self):
        self.finds("lost", write(1, TAG, A), write(2, TAG, None, outcome=REFUSED), audit(9, TAG, None))

    def test_a_write_is_as_safe_as_its_replicas(self):
        gone, wipe = audit(9, TAG, None), fault("wipe", 5, 6, "n1")
        self.finds("lost", write(1, TAG, A), wipe, gone)
        self.accepts(write(1, TAG, A), fault("wipe", 5, 6, "n1", "n2"), gone)
        self.accepts(write(1, TAG, A, replicas=1), wipe, gone)
        self.finds("lost", write(1, TAG, A, replicas=1), gone)
        self.finds("lost", write(1, TAG, A, replicas=1), audit(3, MODULE, None), wipe, gone)

    def test_only_a_split_lets_a_write_once_name_get_two_contents(self):
        both = publish(2, A, "n1"), publish(3, B, "n2")
        self.finds("write-once", *both)
        self.finds("write-once", publish(2, A, "n1"), publish(2, B, "n2"))
        self.finds("write-once", *both, write(2.6, MODULE, None))
        for kind in "kill", "full", "clock":
            self.finds("write-once", *both, fault(kind, 1, 5))
        for kind in "partition", "pause":
            self.accepts(*both, fault(kind, 1, 5), audit(9, MODULE, A))
            self.finds("write-once", *both, fault(kind, 2.8, 5))
        self.accepts(publish(2, A, "n1"), publish(3, A, "n2"), publish(3, B, "n3", outcome=REFUSED))

    def test_read_your_writes(self):
        before = write(1, TAG, A), write(2, TAG, B)
        self.accepts(*before, pull(3, TAG, B), pull(2.2, TAG, A))
        for stale in pull(3, TAG, A), pull(3, TAG, None), pull(3, TAG, None, error="503"):
            self.finds("read-your-writes", *before, stale)
            self.finds("read-your-writes", *before, stale, fault("clock", 0, 9))
            self.accepts(*before, stale, fault("pause", 0, 9))

    def test_faults_stop_excusing_after_the_recovery(self):
        stale = write(20, TAG, A), pull(21, TAG, None)
        self.accepts(fault("kill", 1, 2), *stale)
        self.finds("read-your-writes", fault("kill", 1, 2), audit(5, TAG, None), *stale)
        self.accepts(fault("stall", 15, 17), *stale)
        self.finds("read-your-writes", fault("stall", 1, 3), *stale)

    def test_a_tag_goes_with_its_manifest(self):
        before = write(1, TAG, A), write(2, manifest(A), None)
        self.accepts(*before, audit(9, TAG, None))
        self.finds("resurrected", *before, audit(9, TAG, A))
        self.finds("resurrected", *before, write(3, manifest(A), A), audit(9, TAG, A))
        self.finds("lost", *before, write(3, TAG, A), audit(9, TAG, None))
        self.finds("lost", write(0, TAG, B), write(2, manifest(A), None), audit(9, TAG, None))

    def test_what_exists_is_complete(self):
        self.finds("incomplete", write(1, TAG, A), audit(9, TAG, A, missing=["manifest"]))
        self.finds("incomplete", write(1, TAG, INDEX), pull(2, TAG, INDEX, missing=["platform"]))
        self.accepts(write(1, TAG, A), write(2.1, manifest(A), None), pull(2, TAG, A, missing=["layer"]))

    def test_a_platform_may_go_with_its_index(self):
        before = write(1, manifest(A), A), write(3, manifest(INDEX), None, platforms=[manifest(A)])
        self.accepts(*before, audit(9, manifest(A), None))
        self.finds("lost", *before, write(4, manifest(A), A), audit(9, manifest(A), None))

    def test_nodes_converge(self):
        before = write(1, TAG, A), write(1, TAG, B, "n2")
        self.accepts(*before, audit(9, TAG, B), audit(9, TAG, LISTED))
        self.finds("convergence", *before, audit(9, TAG, A, B, B))
        self.finds("convergence", write(1, TAG, A, outcome=UNKNOWN), audit(9, TAG, LISTED, LISTED, None))

    def test_clocks_order_only_the_writes_in_different_partitions(self):
        both, older = (write(2, TAG, A), write(3, TAG, B, "n2")), audit(9, TAG, A)
        partition, skew = fault("partition", 1, 5), fault("clock", 1, 5, "n2")
        self.finds("lost", *both, partition, older)
        self.finds("lost", *both, skew, older)
        self.finds("lost", *both, partition, fault("clock", 1, 5, "n3"), older)
        self.accepts(*both, partition, skew, older)
        self.finds("lost", write(2, TAG, A, "n2"), write(3, TAG, B, "n2"), partition, skew, older)

    def test_blobs_have_enough_replicas(self):
        self.accepts(holders={"layer": ["n1", "n3"]})
        self.finds("replicas", holders={"layer": ["n1"]})

    def test_with_a_bucket_no_wipe_excuses_a_loss(self):
        for wipe in fault("wipe", 5, 6), fault("wipe all", 5, 6):
            self.accepts(write(1, TAG, A), wipe, audit(9, TAG, A), has_bucket=True)
            self.finds("lost", write(1, TAG, A), wipe, audit(9, TAG, None), has_bucket=True)
            self.accepts(write(1, TAG, A, outcome=UNKNOWN), wipe, audit(9, TAG, None), has_bucket=True)

    def test_with_a_bucket_no_split_excuses_two_contents(self):
        for kind in "partition", "pause", "expire", "cut":
            self.finds("write-once", publish(2, A, "n1"), publish(3, B, "n2"), fault(kind, 1, 5), has_bucket=True)

    def test_with_a_bucket_a_failed_write_does_not_replace_a_write_once_name(self):
        before = publish(2, A, "n1", outcome=UNKNOWN), publish(3, B, "n2"), fault("partition", 1, 5)
        self.accepts(*before, audit(9, MODULE, A))
        self.accepts(*before, audit(9, MODULE, B), has_bucket=True)
        self.finds("write-once", *before, audit(9, MODULE, A), has_bucket=True)

    def test_with_a_bucket_clocks_do_not_order_acknowledged_writes(self):
        before = write(2, TAG, A), write(3, TAG, B, "n2"), fault("partition", 1, 5), fault("clock", 1, 5, "n2")
        self.accepts(*before, audit(9, TAG, B), has_bucket=True)
        self.finds("lost", *before, audit(9, TAG, A), has_bucket=True)

    def test_a_pinned_name_is_not_deleted(self):
        for name, deleted in (TAG, TAG), (TAG, manifest(A)), (manifest(A), manifest(A)), (MODULE, MODULE):
            before, deletion = (write(1, name, A), pin(2, name)), write(6, deleted, None)
            self.accepts(*before, write(6, deleted, None, outcome=REFUSED), audit(9, name, A))
            self.finds("protected", *before, deletion, audit(9, name, A))
            self.finds("protected", *before, deletion, fault("partition", 5, 7))
            self.finds("protected", *before, write(6, deleted, None, outcome=UNKNOWN), audit(9, name, None))
            self.accepts(*before, write(4, PIN + name, None), deletion, audit(9, name, None))
            self.finds("resurrected", *before, write(4, PIN + name, None), deletion, audit(9, name, A))

    def test_a_pin_protects_only_what_it_names_and_what_still_exists(self):
        self.accepts(write(1, TAG, A), pin(2, manifest(A)), write(6, TAG, None), audit(9, TAG, None))
        before = write(1, TAG, A), write(2, TAG, None), write(3, PIN + TAG, PINNED)
        self.accepts(*before, write(4, manifest(A), None), audit(9, TAG, None))
        self.finds("resurrected", *before, audit(9, TAG, A))

    def test_a_deletion_across_a_partition_yields_to_a_protection(self):
        before = write(0, TAG, A), fault("partition", 1, 7), write(5, manifest(A), None)
        for name, protection in (TAG, pin(2, TAG)), (RELEASE, write(2, RELEASE, A, "n2", is_write_once=True, replicas=1)):
            self.accepts(*before, protection, audit(9, name, A))
            self.finds("protected", *before, protection, audit(9, name, None))
            self.accepts(*before, protection, fault("wipe", 6, 7, "n2"), audit(9, name, None))

    def test_a_reverted_node_undoes_a_deletion_that_it_receives_after_a_pin(self):
        before, back = (write(1, TAG, A), write(2, manifest(A), None)), audit(9, TAG, A)
        later = fault("partition", 4, 7), pin(5, TAG)
        self.accepts(*before, fault("revert", 3, 4, "n2"), *later, back)
        self.finds("resurrected", *before, fault("wipe", 3, 4, "n2"), *later, back)
        self.finds("resurrected", *before, fault("revert", 3, 4, "n2"), later[0], back)
        self.finds("resurrected", *before, fault("revert", 3, 4, "n2"), back, write(10, PIN + TAG, PINNED))

    def test_a_pin_survives_the_disk_of_its_node(self):
        for kind in "wipe", "revert":
            before = write(1, TAG, A), pin(2, TAG), fault(kind, 4, 5, "n2")
            self.accepts(*before, audit(9, PIN + TAG, PINNED))
            self.finds("lost", *before, audit(9, PIN + TAG, None))
            self.finds("protected", *before, write(6, TAG, None, "n2"), audit(9, TAG, None))

    def test_retention_deletes_only_what_the_shared_rule_allows(self):
        deletion, gone = write(20, BUILD, None, kind="retention"), audit(30, BUILD, None)
        self.accepts(builds(KEEP_LAST + 1), deletion, gone)
        self.finds("retention", builds(KEEP_LAST), deletion, gone)
        self.finds("retention", builds(KEEP_LAST), fault("config", 19, 21, "n1"), deletion, gone)
        self.finds("retention", write(1, TAG, A), write(20, TAG, None, kind="retention"))
        self.finds("retention", builds(KEEP_LAST + 1), write(20, f"{BUILDS}:1", None, kind="retention"))
        self.finds("protected", builds(KEEP_LAST + 1), pin(10, BUILD), deletion, gone)
        self.finds("protected, retention", builds(KEEP_LAST + 1, is_write_once=True), deletion, gone)

    def test_garbage_collection_applies_retention(self):
        run, gone = Cleanup("gc", "n1", 20, 21), audit(30, BUILD, None)
        self.accepts(builds(KEEP_LAST + 1), run, gone)
        self.finds("lost", builds(KEEP_LAST + 1), gone)
        self.finds("lost", builds(KEEP_LAST), run, gone)
        self.finds("protected", builds(KEEP_LAST + 1), pin(10, BUILD), run, gone)

    def test_a_lenient_configuration_does_not_unlock_an_immutable_tag(self):
        before = write(1, RELEASE, A, is_write_once=True), fault("config", 2, 5, "n2")
        self.accepts(*before, audit(9, RELEASE, A))
        self.finds("protected", *before, write(3, RELEASE, None, "n2"), audit(9, RELEASE, None))
        self.finds("write-once", *before, write(3, RELEASE, B, "n2", is_write_once=True))

    def test_a_deletion_can_be_undone_until_it_is_purged(self):
        before = write(1, TAG, A), write(2, TAG, None), Cleanup("gc", "n1", 3, 4)
        undone, failed = (write(6, TAG, A, outcome=outcome, kind="undelete") for outcome in (OK, UNKNOWN))
        self.accepts(*before, undone, audit(9, TAG, A))
        self.finds("lost", *before, undone, audit(9, TAG, None))
        self.finds("incomplete", *before, undone, audit(9, TAG, A, missing=["layer"]))
        self.finds("undo", *before, failed)
        self.accepts(*before, Cleanup("gc", "n1", 4, 5, purges=True), failed)
        self.accepts(*before, fault("full", 4, 5), failed)

    def test_a_reverted_node_does_not_replace_a_release(self):
        before = publish(1, A, "n1"), fault("revert", 3, 4, "n1"), publish(5, B, "n1", replicas=1)
        self.finds("write-once", *before)
        for earlier_audit in [], audit(2, MODULE, A):
            self.accepts(*before, earlier_audit, fault("partition", 4, 7), audit(9, MODULE, A))
            self.finds("write-once", *before, earlier_audit, fault("partition", 4, 7), audit(9, MODULE, B))

    def test_a_reverted_node_does_not_move_a_tag_back(self):
        before = write(1, TAG, A), write(2, TAG, B), fault("revert", 3, 4, "n1"), fault("partition", 4, 7)
        self.accepts(*before, audit(9, TAG, B))
        self.finds("lost", *before, audit(9, TAG, A))

    def test_lost_objects_excuse_no_loss(self):
        before = write(1, TAG, A), fault("lose", 3, 4)
        self.accepts(*before, pull(5, TAG, A, missing=["layer"]), audit(9, TAG, A), has_bucket=True)
        self.finds("lost", *before, audit(9, TAG, None), has_bucket=True)
        self.finds("incomplete", *before, audit(9, TAG, A, missing=["layer"]), has_bucket=True)
        self.finds("resurrected", *before, write(2, TAG, None), audit(9, TAG, A), has_bucket=True)

    def test_a_queued_write_is_as_safe_as_the_disk_of_its_node(self):
        mode, cut, gone = {"has_bucket": True, "queues": True}, fault("cut", 0, 7), audit(9, TAG, None)
        queued = write(1, TAG, A, is_queued=True)
        self.finds("lost", cut, queued, fault("kill", 3, 4), fault("wipe", 5, 6, "n2"), gone, **mode)
        self.finds("incomplete", cut, queued, audit(9, TAG, A, missing=["layer"]), **mode)
        self.accepts(cut, queued, fault("wipe", 5, 6, "n1"), gone, **mode)
        self.finds("lost", cut, write(1, TAG, A), fault("wipe", 5, 6, "n1"), gone, **mode)

    def test_only_a_queued_write_conflicts_in_a_partition(self):
        mode, before = {"has_bucket": True, "queues": True}, (fault("cut", 0, 7), publish(2, A, "n1"))
        self.finds("write-once", *before, publish(3, B, "n2", is_queued=True), **mode)
        self.accepts(*before, fault("partition", 1, 7), publish(3, B, "n2", is_queued=True), **mode)
        self.finds("write-once", *before, fault("partition", 1, 7), publish(3, B, "n2"), **mode)
