"""Relates operations to faults: what a node must have known, and which writes may have been lost."""

import math
from bisect import bisect_right

from .records import OK, Fault, History, Read, Write

# The faults that keep running nodes from reaching each other.
SPLITS = {"partition", "pause", "expire", "stall"}
# The faults that take acknowledged writes from a node's disk.
RESETS = {"wipe", "wipe all", "revert"}
# Neither a wrong clock nor a differing configuration excuses anything by itself.
OUTAGES = SPLITS | RESETS | {"kill", "full", "cut", "lose"}
# How long nodes may take to contact each other again after a stall. Other faults count until the next checkpoint.
STALL_RECOVERY = 10
# Writes that are closer together than this can have the same wall-clock time.
CLOCK_RESOLUTION = 0.05


class Timeline:
    def __init__(self, history: History) -> None:
        self.history = history
        self.periods = [(fault, self.recovery(fault)) for fault in history.faults]
        self.resets = [(fault, until) for fault, until in self.periods if fault.kind in RESETS]

    def next_checkpoint(self, time: float) -> float:
        position = bisect_right(self.history.checkpoints, time)
        return self.history.checkpoints[position] if position < len(self.history.checkpoints) else math.inf

    def recovery(self, fault: Fault) -> float:
        """The time from which a fault excuses nothing."""
        if fault.kind == "stall":
            return fault.end + STALL_RECOVERY
        return fault.end if fault.kind == "clock" else self.next_checkpoint(fault.end)

    def overlaps(self, kinds: set[str], start: float, end: float, node: str | None = None) -> bool:
        for fault, until in self.periods:
            if start < until and fault.start <= end and fault.kind in kinds and (not node or node in fault.nodes):
                return True
        return False

    def is_undisturbed(self, operation: Read | Write) -> bool:
        return not self.overlaps(OUTAGES, operation.start, operation.end)

    def is_skewed(self, write: Write) -> bool:
        return self.overlaps({"clock"}, write.start, write.end, write.node)

    def settled(self, operation: Read | Write) -> float:
        """The time from which all nodes know what an operation wrote or found."""
        return operation.end if self.is_undisturbed(operation) else self.next_checkpoint(operation.end)

    def last_received(self, write: Write) -> float:
        """Like `settled`, but a node that is reverted before the next checkpoint receives the write a second time."""
        until = self.next_checkpoint(write.end)
        return until if self.overlaps({"revert"}, write.start, until) else self.settled(write)

    def is_in_bucket(self, write: Write) -> bool:
        """Whether an acknowledgement of this write means that the bucket has it."""
        may_be_queued = self.history.queues and write.is_command and not self.is_undisturbed(write)
        return self.history.has_bucket and not write.is_queued and not may_be_queued

    def reset_nodes(self, operation: Read | Write) -> set[str]:
        """The nodes whose disks were wiped or reverted between an operation and the next checkpoint."""
        until = self.next_checkpoint(operation.end)
        faults = [fault for fault, _ in self.resets if operation.start <= fault.end and fault.start < until]
        return {node for fault in faults for node in fault.nodes}

    def may_be_lost(self, write: Write) -> bool:
        """Whether as many disks were reset as the write had replicas, before those were restored."""
        if self.is_in_bucket(write):
            return False
        lost = self.reset_nodes(write)
        if self.history.has_bucket or write.is_command and write.node in lost and not self.is_undisturbed(write):
            return write.node in lost
        return len(lost) >= (write.replicas or self.history.replicas)

    def forgotten_until(self, write: Write) -> float | None:
        """The time of a reset after which the node of this write may not have been able to catch up."""
        for fault, until in [] if self.is_in_bucket(write) else self.resets:
            is_recent = write.node in fault.nodes and fault.start < write.end and write.start < until
            if is_recent and self.overlaps(SPLITS, fault.start, write.end):
                return fault.end
        return None

    def may_have_forgotten(self, later: Write, earlier: Write) -> bool:
        until = self.forgotten_until(later)
        return until is not None and earlier.start < until

    def has_seen(self, later: Write, earlier: Write) -> bool:
        """Whether the node of `later` must have known of `earlier`."""
        if self.may_have_forgotten(later, earlier):
            return False
        if earlier.kind == "baseline":
            return True
        if earlier.outcome != OK or earlier.end >= later.start:
            return False
        if self.is_in_bucket(earlier) and self.is_in_bucket(later) or self.settled(earlier) < later.start:
            return True
        if earlier.node == later.node and not self.overlaps(RESETS, earlier.start, later.end, later.node):
            return True
        is_replicated = earlier.replicas is None and not self.history.has_bucket
        return is_replicated and not self.overlaps(SPLITS, earlier.start, later.end)
