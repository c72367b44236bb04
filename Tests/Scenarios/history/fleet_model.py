"""Checks the writes to sites and rollouts against the state in which the head office nodes have ended.

A key is the name of a site or rollout, and then, after a space, one of its properties.
"""

import re
from collections import defaultdict
from dataclasses import dataclass

from .records import OK, REFUSED, History, Violation, Write

# The value of a site, a token, a node or a member of a set that exists.
PRESENT = "yes"
ROLLOUT = "rollout-"
# The kinds of writes that create something that is never created again.
CREATIONS = {"add site", "join", "token"}


@dataclass
class FleetModel:
    history: History
    # The value of each key that is set. A rollout has the key "NAME VALUE" for each revision in its history too.
    state: dict[str, str]
    alarms: list[str]
    # The node that runs release 0.4.0.
    previous: str | None = None

    def violations(self, writes: list[Write]) -> list[Violation]:
        by_key = defaultdict(list)
        for write in writes:
            if write.outcome != REFUSED:
                by_key[write.key].append(write)
        removed = {write.key for write in writes if write.kind == "remove site" and write.outcome != REFUSED}
        found = []
        for key, candidates in by_key.items():
            name, _, field = key.partition(" ")
            if field and name in removed:
                continue
            for write in candidates:
                if write.outcome == OK and not self.is_accounted_for(write, candidates) and not self.is_raced(write, writes):
                    invariant = "lost" if write.value else "resurrected"
                    message = f"{write.kind} {write.value} at {write.node} at {write.start:.1f} s, but the value is {self.state.get(key)}"
                    found.append(Violation(invariant, key, message))
        return found

    def is_accounted_for(self, write: Write, candidates: list[Write]) -> bool:
        others = [other for other in candidates if other is not write]
        if write.key.startswith(ROLLOUT):
            return self.is_revision_accounted_for(write, others)
        if self.state.get(write.key) == write.value:
            return True
        if write.value is None and any(other.kind in CREATIONS for other in others):
            return False
        return any(self.may_have_seen(other, write) for other in others) or self.is_reported(write)

    def is_revision_accounted_for(self, write: Write, others: list[Write]) -> bool:
        if any(f"rollout {write.key} " in alarm for alarm in self.alarms):
            return True
        if write.value is None:
            return write.key not in self.state or any(other.value and self.may_have_seen(other, write) for other in others)
        # A removal that the revision's node did not know may win.
        removals = [other for other in others if other.value is None]
        return f"{write.key} {write.value}" in self.state or any(
            other.end > write.start or other.outcome != OK or other.replicas == 1 for other in removals
        )

    def is_raced(self, write: Write, writes: list[Write]) -> bool:
        """Release 0.4.0 can lose a setting while it receives another of the same site (docs/fleet/sites.md)."""
        return (
            write.node == self.previous
            and write.kind.startswith(("set ", "unset "))
            and any(
                other.node != write.node
                and other.replicas is None
                and other.kind.startswith(("set ", "unset "))
                and other.key.split()[0] == write.key.split()[0]
                and other.start < write.end
                and write.start < other.end
                for other in writes
            )
        )

    def may_have_seen(self, later: Write, earlier: Write) -> bool:
        """A partition isolates the one node that its record names."""
        return later.end > earlier.start and not any(
            fault.kind == "partition"
            and fault.start < earlier.start < later.end < fault.end
            and (earlier.node in fault.nodes) != (later.node in fault.nodes)
            for fault in self.history.faults
        )

    def is_reported(self, write: Write) -> bool:
        name, _, field = write.key.partition(" ")
        if write.kind == "join":
            pattern = rf"locked out: [^;]*\b{re.escape(field.removeprefix('node.'))}\b"
        else:
            value = f'"{write.value}"' if write.value else "unset"
            pattern = rf"\.{re.escape(field)} is [^;]*, and [^;]*{re.escape(value)}[^;]* is lost"
        return any(re.search(rf"site {re.escape(name)}\b.*{pattern}", alarm) for alarm in self.alarms)
