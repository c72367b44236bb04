"""Results of test suites, read from Swift Testing's event stream, and the check of skipped tests."""

import json
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

# In events, but not in the output of --list-tests, a test's ID ends with its source location.
LOCATION = re.compile(r"/[^/]+:\d+:\d+$")


@dataclass
class Results:
    """Test IDs by outcome. A skipped test maps to its reason."""

    passed: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    skipped: dict[str, str] = field(default_factory=dict)

    @property
    def counts(self) -> str:
        return f"{len(self.passed)} passed, {len(self.failed)} failed, {len(self.skipped)} skipped"

    def select(self, names: Collection[str]) -> "Results":
        return Results(
            [test for test in self.passed if test in names],
            [test for test in self.failed if test in names],
            {test: reason for test, reason in self.skipped.items() if test in names},
        )

    def add(self, other: "Results") -> None:
        self.passed += other.passed
        self.failed += other.failed
        self.skipped.update(other.skipped)


def read_results(suite: str, tests: Iterable[str], events: Iterable[str], status: int) -> Results:
    """Classifies the tests of one process, given its event stream and exit status.

    A test that neither ended nor was skipped has failed. If the process failed although no test did, the suite
    itself counts as one failure.
    """
    ended: set[str] = set()
    with_issues: set[str] = set()
    skipped: dict[str, str] = {}
    for line in events:
        try:
            payload = json.loads(line)["payload"]
        except json.JSONDecodeError:
            # A killed process can leave a partial last line.
            break
        test = LOCATION.sub("", payload.get("testID", ""))
        kind = payload.get("kind")
        if kind == "testEnded":
            ended.add(test)
        elif kind == "issueRecorded" and not payload["issue"]["isKnown"]:
            with_issues.add(test)
        elif kind == "testSkipped":
            text = " ".join(message["text"] for message in payload["messages"])
            skipped[test] = text.partition(" skipped: ")[2].strip('"') or "no reason given"
    results = Results()
    for test in tests:
        if test in skipped and test not in with_issues:
            results.skipped[test] = skipped[test]
        elif test in ended and test not in with_issues:
            results.passed.append(test)
        else:
            results.failed.append(test)
    if status != 0 and not results.failed:
        results.failed.append(suite)
    return results


def without_target(test: str) -> str:
    """The name of a test in the list of expected skips, which stays valid when its suite moves to another target."""
    return test.partition(".")[2]


def read_expected_skips(path: str) -> dict[str, str]:
    """Reads lines of the form `SUITE/TEST REASON`. Raises ValueError for an entry without a reason."""
    expected = {}
    with open(path, encoding="utf-8") as file:
        for number, line in enumerate(file, 1):
            words = line.split(maxsplit=1)
            if not words or words[0].startswith("#"):
                continue
            if len(words) < 2:
                raise ValueError(f"{path}:{number}: add a reason after {words[0]}")
            expected[words[0]] = words[1].strip()
    return expected


def summarize(
    results: Results, expected: Mapping[str, str], existing: Collection[str], list_path: str, is_ci: bool
) -> tuple[list[str], bool]:
    """Returns the lines of the summary, and whether the run succeeded.

    `existing` holds every test, including those that were not selected.
    """
    listed = {test: expected[without_target(test)] for test in existing if without_target(test) in expected}
    unexpected = sorted(results.skipped.keys() - listed.keys())
    # A Python module that cannot be imported is listed without its tests.
    names = set(map(without_target, existing))
    missing = sorted(name for name in expected if names.isdisjoint([name, name.partition(".")[0]]))
    lines = [f"skipped: {test}: {listed[test]}" for test in sorted(results.skipped) if test in listed]
    label = "UNEXPECTED SKIP" if is_ci else "skipped"
    lines += [f"{label}: {test}: {results.skipped[test]}" for test in unexpected]
    need_root = sum(1 for test in unexpected if re.search(r"\broot\b", results.skipped[test]))
    if need_root:
        lines.append(f'note: to run the tests that need root ({need_root}), use: sudo env "PATH=$PATH" make test')
    lines += [f"STALE ENTRY: {test} does not exist; remove it from {list_path}" for test in missing]
    # Not an error: `make soak` runs tests that are skipped otherwise.
    lines += [
        f"note: {test} ran; if it always does, remove it from {list_path}"
        for test in sorted(results.passed + results.failed)
        if test in listed
    ]
    lines += [f"FAILED: {test}" for test in sorted(results.failed)]
    if is_ci and unexpected:
        lines.append(f"error: CI must run every test that {list_path} does not list with a reason")
    lines.append(results.counts)
    return lines, not results.failed and not (is_ci and (unexpected or missing))
