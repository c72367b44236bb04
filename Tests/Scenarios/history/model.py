"""Checks a history against the promises of docs/hosting/hosting.md.

It knows only what clients can observe.
Every name is a register. A read must return the value of a write that no acknowledged write has overridden. Each
checkpoint's audit fixes the value from which the register continues.
"""

import math
from collections import defaultdict
from dataclasses import replace
from itertools import combinations

from .cleanups import Cleanups
from .protections import Protections
from .records import (
    LISTED,
    OK,
    REFUSED,
    UNKNOWN,
    Violation,
    Write,
    is_manifest,
    is_tag,
    target_key,
)
from .timeline import CLOCK_RESOLUTION, OUTAGES, SPLITS, Timeline

# Unlike a push, these writes of a tag do not write its manifest again.
UNDELETES = {"undelete", "raced undelete", "restored part"}


class Model(Timeline):
    def __init__(self, history):
        super().__init__(history)
        self.protections, self.cleanups = Protections(self), Cleanups(self)
        self.writes = defaultdict(list)
        # The deletions of indexes, by platform. A platform may go with its index, unless another index lists it.
        self.releases = defaultdict(list)
        for write in history.writes:
            if write.outcome == REFUSED:
                continue
            if write.value is None and self.protections.may_undo(write):
                write = replace(write, outcome=UNKNOWN)
            self.writes[write.key].append(write)
            if write.value is None:
                for platform in write.platforms:
                    self.releases[platform].append(write)
            elif is_tag(write.key) and write.kind not in UNDELETES:
                self.writes[target_key(write.key, write.value)].append(write)
        for key in self.cleanups.expiry:
            self.writes[key] += self.cleanups.possible_deletions(key)
        self.audits = defaultdict(lambda: defaultdict(list))
        for read in history.reads:
            if read.checkpoint is not None and not read.error:
                self.audits[read.key][read.checkpoint].append(read)

    def violations(self):
        reads = list(distinct(self.history.reads))
        found = [*self.protections.violations(), *self.cleanups.violations()]
        found += [violation for read in reads for violation in self.check_read(read)]
        found += [*self.check_convergence(), *self.check_write_once(), *self.check_decisions(reads)]
        return found + [*self.check_replicas()]

    # The order of writes

    def overrides(self, later, earlier, is_clock_ordered):
        if later.outcome != OK or earlier.end >= later.start:
            return False
        is_ordered = is_clock_ordered and later.start - earlier.end > CLOCK_RESOLUTION
        return (is_ordered or self.has_seen(later, earlier)) and not self.may_be_lost(later)

    def is_clock_ordered(self, key, writes):
        """Whether the latest of these writes wins even if they did not see each other."""
        if any(self.forgotten_until(write) is not None for write in writes):
            # A node that was reset competes with the writes before the last audit too.
            last = max(write.start for write in writes)
            writes = [write for write in self.writes[key] if write.start <= last]
        if any(self.is_skewed(write) for write in writes):
            return False
        return len({write.value for write in writes if write.is_write_once and write.key == key and write.value}) < 2

    def baseline(self, key, read):
        """The value that the last audit before a read found, as a write."""
        for time, reads in sorted(self.audits.get(key, {}).items(), reverse=True):
            values = [one.value for one in reads if one.value != LISTED]
            if values and time < read.start and time != read.checkpoint:
                return Write("baseline", "", key, values[0], time, time, OK)
        return Write("baseline", "", key, None, -math.inf, -math.inf, OK)

    def allows(self, key, value, read, is_current):
        """Whether a read may find `value`. Unless `is_current`, it may miss the writes since the last audit."""
        baseline = self.baseline(key, read)

        def recent(writes):
            return [write for write in writes if write.end > baseline.end and write.start < read.end]

        def deletions(write):
            """The deletions of a tag's manifest, which take the tag along."""
            if not is_tag(key) or write.value is None:
                return []
            return [one for one in recent(self.writes.get(target_key(key, write.value), [])) if one.value is None]

        writes = recent(self.writes.get(key, []))
        finished = [write for write in writes if is_current and write.outcome == OK and write.end < read.start]
        is_clock_ordered = self.is_clock_ordered(key, writes)

        def survives(write):
            # A tag that went with its manifest yields to every write that it had not seen.
            return not any(
                self.overrides(later, write, is_clock_ordered and not deletions(later)) for later in reversed(finished)
            )

        for write in [baseline, *writes]:
            if write.value == value or value == LISTED and write.value is not None:
                is_deleted = is_current and any(
                    one.end < read.start and self.overrides(one, write, False) for one in deletions(write)
                )
                if not is_deleted and survives(write):
                    return True
            elif value is None:
                is_deleted = any(not self.overrides(write, one, False) for one in deletions(write))
                if is_deleted and survives(write):
                    return True
        return value is None and any(survives(release) for release in recent(self.releases.get(key, [])))

    # Invariants

    def check_read(self, read):
        def violation(invariant, message):
            return Violation(invariant, read.key, f"{read.node} at {read.start:.3f}: {message}")

        is_audit = read.checkpoint is not None
        is_current = is_audit or self.is_undisturbed(read)
        if read.corrupt:
            yield violation("wrong bytes", ", ".join(read.corrupt))
        if read.error or read.value is None and not is_current:
            if is_current and not self.may_have_been_deleted(read):
                yield violation("lost" if is_audit else "read-your-writes", read.error)
            return
        if not self.allows(read.key, read.value, read, is_current):
            yield violation(self.classify(read, is_current), f"found {read.value} {read.detail}".strip())
        elif is_current and read.value not in (None, LISTED):
            manifest = target_key(read.key, read.value) if is_tag(read.key) else read.key
            if not self.allows(manifest, read.value, read, True):
                yield violation("resurrected", f"the tag points to the deleted manifest {read.value}")
            elif read.missing and not self.excuses_missing_parts(manifest, read):
                yield violation("incomplete", ", ".join(read.missing))

    def may_have_been_deleted(self, read):
        """Whether a deletion ran at the same time as the read, which can break off its response."""
        return read.checkpoint is None and any(
            write.value is None and write.start < read.end and read.start < write.end
            for write in self.writes.get(read.key, [])
        )

    def excuses_missing_parts(self, key, read):
        if any(self.may_be_lost(write) for write in self.writes.get(key, []) if write.value is not None):
            return True
        # A module version or an image can be deleted while a client pulls it.
        if not is_manifest(key):
            return self.may_have_been_deleted(read)
        return read.checkpoint is None and self.allows(key, None, read, True)

    def classify(self, read, is_current):
        written = {write.value for write in self.writes.get(read.key, []) if write.start < read.end}
        if read.value not in (None, LISTED, *written):
            return "wrong bytes"
        if is_current and read.checkpoint is None:
            return "read-your-writes"
        is_deleted = read.value is not None and self.allows(read.key, None, read, is_current)
        return "resurrected" if is_deleted else "lost"

    def check_convergence(self):
        for key, audits in self.audits.items():
            for time, reads in audits.items():
                if not agree(reads):
                    views = sorted({f"{read.node} has {read.value}" for read in reads})
                    yield Violation("convergence", key, f"at {time:.3f}: {', '.join(views)}")

    def check_write_once(self):
        for key, writes in self.writes.items():
            writes = [write for write in writes if write.is_write_once and write.key == key and write.value]
            acknowledged = {write.value for write in writes if write.outcome == OK and not self.may_be_lost(write)}
            attempts = {}
            for write in sorted(writes, key=lambda write: write.start):
                if write.value in acknowledged:
                    attempts.setdefault(write.value, write)
            for first, second in combinations(attempts.values(), 2):
                if not self.may_conflict(first, second):
                    message = f"{first.node} accepted {first.value}, and {second.node} accepted {second.value}"
                    yield Violation("write-once", key, message)

    def may_conflict(self, first, second):
        """Whether two contents of a write-once name may both be acknowledged."""
        if self.history.has_bucket and not self.history.queues:
            return False
        if first.outcome == second.outcome == OK and self.is_in_bucket(first) and self.is_in_bucket(second):
            return False
        if first.outcome == OK and self.settled(first) < second.start:
            return self.may_have_forgotten(second, first)
        # A queued write has no replica, so any outage of its node hides it.
        splits = OUTAGES - {"cut", "lose"} if self.history.queues else SPLITS
        return self.overlaps(splits, first.start, max(first.end, second.end))

    def decisions(self, key):
        """The writes to a write-once name that must win every conflict: the bucket or all nodes agreed to them."""
        writes = [write for write in self.writes.get(key, []) if write.key == key]
        acknowledged = [write for write in writes if write.is_write_once and write.outcome == OK]
        if not acknowledged or self.history.has_bucket and not self.history.queues:
            return acknowledged
        first = min(writes, key=lambda write: write.end)
        # A push wins against an earlier deletion that it has not seen.
        is_deleted = not is_tag(key) and any(write.value is None for write in writes)
        return [first] if first in acknowledged and self.is_undisturbed(first) and not is_deleted else []

    def check_decisions(self, reads):
        for read in reads:
            if read.value in (None, LISTED) or read.checkpoint is None and not self.is_undisturbed(read):
                continue
            decided = {write.value for write in self.decisions(read.key) if write.end < read.start}
            if decided and read.value not in decided:
                message = f"{read.node} at {read.start:.3f}: found {read.value}, but {min(decided)} was acknowledged"
                yield Violation("write-once", read.key, message)

    def check_replicas(self):
        for blob, nodes in self.history.holders.items():
            if len(nodes) < self.history.replicas:
                yield Violation("replicas", blob, f"stored on {nodes or 'no node'}")


def distinct(reads):
    """Leaves out the reads of an audit that repeat the result at another node."""
    seen = set()
    for read in reads:
        result = read.key, read.value, read.checkpoint
        if read.checkpoint is None or read.error or read.missing or read.corrupt:
            yield read
        elif result not in seen:
            seen.add(result)
            yield read


def agree(reads):
    """Whether reads of one name all found the same."""
    values = {read.value for read in reads}
    return len(values) == 1 or len(values) == 2 and LISTED in values and None not in values
