"""The part of the model for pins and immutable tags (docs/hosting/hosting.md#protected-content)."""

import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from .records import (
    OK,
    PIN,
    REFUSED,
    Read,
    Violation,
    Write,
    is_pin,
    is_tag,
    target_key,
)
from .timeline import Timeline


@dataclass
class Protection:
    name: str
    # The pin, or the push of the immutable tag.
    write: Write
    unpins: list[Write]
    # The name, and the manifest of a tag. The workload never moves a pinned tag, and pins no name twice.
    covered: set[str]


class Protections:
    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        self.writes: dict[str, list[Write]] = defaultdict(list)
        writes = [write for write in timeline.history.writes if write.outcome != REFUSED]
        for write in writes:
            self.writes[write.key].append(write)
        self.all = [
            self.protection(write)
            for write in writes
            if write.value and (is_pin(write.key) or is_tag(write.key) and write.is_write_once)
        ]
        self.covering: dict[str, list[Protection]] = defaultdict(list)
        for protection in self.all:
            for key in protection.covered:
                self.covering[key].append(protection)

    def protection(self, write: Write) -> Protection:
        name = write.key.removeprefix(PIN)
        pushes, unpins = (self.writes[name], self.deletions(write.key)) if is_pin(write.key) else ([write], [])
        manifests = {target_key(name, push.value) for push in pushes if push.value and is_tag(name)}
        return Protection(name, write, unpins, {name} | manifests)

    def deletions(self, key: str) -> list[Write]:
        return [write for write in self.writes[key] if write.value is None]

    def may_undo(self, deletion: Write) -> bool:
        """Whether a node may have had a protection when it received a deletion. Signatures return with their image."""
        timeline = self.timeline
        return any(
            protection.write.start < timeline.last_received(deletion)
            and not any(timeline.has_seen(deletion, one) and not timeline.may_be_lost(one) for one in protection.unpins)
            for key in [deletion.key, *deletion.subjects]
            for protection in self.covering.get(key, [])
        )

    def violations(self) -> Iterator[Violation]:
        reads = defaultdict(list)
        for read in self.timeline.history.reads:
            if read.key in self.covering and not read.error:
                reads[read.key].append(read)
        for protection in self.all:
            if protection.write.outcome == OK and not self.timeline.may_be_lost(protection.write):
                yield from self.check(protection, reads[protection.name])

    def check(self, protection: Protection, reads: list[Read]) -> Iterator[Violation]:
        write, timeline = protection.write, self.timeline
        deletions = [deletion for key in protection.covered for deletion in self.deletions(key)]
        # A protection takes effect once one node has both it and the name.
        found = [read for read in reads if read.value and read.start > write.end]
        witnesses = [read for read in found if read.node == write.node or read.checkpoint is not None]

        def is_lasting(witness: Read | Write) -> bool:
            """Only the witness can undo a concurrent deletion, or keep a name that has no other replica."""
            if not timeline.reset_nodes(witness):
                return True
            is_raced = any(deletion.start < witness.end for deletion in deletions)
            return timeline.is_undisturbed(witness) and not (is_raced and witness.node in timeline.reset_nodes(witness))

        candidates = filter(is_lasting, witnesses if is_pin(write.key) else [write, *witnesses])
        if not (witness := min(candidates, key=lambda one: one.end, default=None)):
            return
        end = min((unpin.start for unpin in protection.unpins), default=math.inf)
        since = f"although {write.node} protected {protection.name} at {write.end:.3f}"
        known = max(timeline.settled(witness), timeline.settled(write))
        if any(deletion.start < known and write.start < deletion.end for deletion in deletions):
            # Until a concurrent deletion of a tag has been undone, the tag does not protect its manifest.
            known = timeline.next_checkpoint(witness.end)
        for deletion in deletions:
            is_known = known < deletion.start
            if deletion.outcome == OK and is_known and deletion.end < end and not timeline.may_have_forgotten(deletion, write):
                yield Violation("protected", deletion.key, f"{deletion.node} deleted it at {deletion.start:.3f}, {since}")
        for read in reads:
            if read.checkpoint is not None and read.value is None and witness.end < read.checkpoint < end:
                yield Violation("protected", read.key, f"{read.node} lacks it at {read.start:.3f}, {since}")
                return
