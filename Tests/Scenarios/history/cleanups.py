"""The part of the model for retention and for the undoing of deletions (docs/hosting/hosting.md)."""

import math
from collections.abc import Iterator

from .records import (
    BUILDS,
    KEEP_LAST,
    OK,
    REFUSED,
    Violation,
    Write,
    target_key,
)
from .timeline import CLOCK_RESOLUTION, OUTAGES, Timeline


class Cleanups:
    def __init__(self, timeline: Timeline) -> None:
        self.timeline, self.history = timeline, timeline.history
        writes = [write for write in self.history.writes if write.kind == "build" and write.outcome != REFUSED]
        # Each push with the latest time that a node may assume for it.
        pushes = [(push, math.inf if timeline.is_skewed(push) else timeline.settled(push)) for push in writes]
        # When the rule that all nodes share begins to allow the deletion of a tag and its manifest.
        self.expiry: dict[str, float] = {}
        for push in writes:
            earliest = -math.inf if timeline.is_skewed(push) else push.start - CLOCK_RESOLUTION
            newer = sorted(other.start for other, latest in pushes if other is not push and latest > earliest)
            if len(newer) >= KEEP_LAST and push.value and not push.is_write_once:
                for key in push.key, target_key(push.key, push.value):
                    self.expiry[key] = max(push.start, newer[KEEP_LAST - 1])

    def possible_deletions(self, key: str) -> list[Write]:
        """`edgenode gc` applies retention without naming what it deletes, and so does a run that fails."""
        expiry = self.expiry.get(key, math.inf)
        runs = [run for run in self.history.cleanups if run.end > expiry]
        return [Write("retention", run.node, key, None, run.start, run.end, is_command=True) for run in runs]

    def violations(self) -> Iterator[Violation]:
        for write in self.history.writes:
            if write.kind == "retention" and write.end < self.expiry.get(write.key, math.inf):
                rule = f"only tags of {BUILDS} beyond the last {KEEP_LAST} may be deleted"
                yield Violation("retention", write.key, f"{write.node} deleted it at {write.start:.3f}, but {rule}")
            elif write.kind == "undelete" and write.outcome != OK and self.must_be_restorable(write):
                yield Violation("undo", write.key, f"{write.node} at {write.start:.3f}: {write.detail}")

    def must_be_restorable(self, undelete: Write) -> bool:
        """The kind "undelete" follows the acknowledged push and deletion of a name that no other client knows."""
        pushed = min(write.start for write in self.history.writes if write.key == undelete.key)
        is_purged = any(run.purges and pushed < run.end and run.start < undelete.end for run in self.history.cleanups)
        return not is_purged and not self.timeline.overlaps(OUTAGES, pushed, undelete.end)
