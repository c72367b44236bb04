"""Results of test suites, read from Swift Testing's event stream."""

import json
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

# In events, but not in the output of --list-tests, a test's ID ends with its source location.
LOCATION = re.compile(r"/[^/]+:\d+:\d+$")
MESSAGE_LINES = 12


@dataclass
class Results:
    """Test IDs by outcome. A failed test maps to its message, and a skipped one to its reason."""

    passed: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)
    skipped: dict[str, str] = field(default_factory=dict)
    # Tests whose suite was stopped by an interrupt, or at the end of `--minutes`.
    unfinished: list[str] = field(default_factory=list)

    @property
    def counts(self) -> str:
        return f"{len(self.passed)} passed, {len(self.failed)} failed, {len(self.skipped)} skipped"

    def select(self, names: Collection[str]) -> "Results":
        return Results(
            [test for test in self.passed if test in names],
            {test: message for test, message in self.failed.items() if test in names},
            {test: reason for test, reason in self.skipped.items() if test in names},
            [test for test in self.unfinished if test in names],
        )

    def add(self, other: "Results") -> None:
        self.passed += other.passed
        self.failed.update(other.failed)
        self.skipped.update(other.skipped)
        self.unfinished += other.unfinished


def excerpt(text: str) -> str:
    """Shortens a message to its start, its end, and the lines in which a script reports a failure."""
    lines = [line[:300] for line in text.splitlines() if line.strip()]
    if len(lines) > MESSAGE_LINES:
        half = MESSAGE_LINES // 2
        middle = [line for line in lines[half:-half] if re.search(r"FAILED|^\S*Error: |^error: ", line)]
        lines = [*lines[:half], "...", *middle[:half], *lines[-half:]]
    return "\n".join(lines)


def read_results(suite: str, tests: Iterable[str], events: Iterable[str], status: int | None, output: str) -> Results:
    """Classifies the tests of one process, given its event stream and exit status, which is None if it was stopped.

    Otherwise, a test that neither ended nor was skipped has failed. If the process failed although no test did, the
    suite itself counts as one failure. The end of the output is the message of such failures.
    """
    ended: set[str] = set()
    issues: dict[str, list[str]] = {}
    skipped: dict[str, str] = {}
    for line in events:
        try:
            payload = json.loads(line)["payload"]
        except json.JSONDecodeError:
            # A killed process can leave a partial last line.
            break
        test = LOCATION.sub("", payload.get("testID", ""))
        kind = payload.get("kind")
        texts = [message["text"] for message in payload.get("messages", [])]
        if kind == "testEnded":
            ended.add(test)
        elif kind == "issueRecorded" and not payload["issue"]["isKnown"]:
            issues.setdefault(test, []).extend(texts)
        elif kind == "testSkipped":
            skipped[test] = " ".join(texts).partition(" skipped: ")[2].strip('"') or "no reason given"
    ending = excerpt("\n".join(output.strip().splitlines()[-MESSAGE_LINES:]))
    results = Results()
    for test in tests:
        if test in issues:
            results.failed[test] = excerpt("\n".join(issues[test])) or ending
        elif test in skipped:
            results.skipped[test] = skipped[test]
        elif test in ended:
            results.passed.append(test)
        elif status is None:
            results.unfinished.append(test)
        else:
            results.failed[test] = ending
    if status and not results.failed:
        results.failed[suite] = ending
    return results
