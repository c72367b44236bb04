"""The end of a test run: the skipped tests, checked against the list of expected skips, and then the failures."""

import re
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from textwrap import indent

from suite_results import Results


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


def stale_skips(expected: Mapping[str, str], existing: Collection[str]) -> list[str]:
    """Returns the entries that name none of the existing tests."""
    # A Python module that cannot be imported is listed without its tests.
    names = set(map(without_target, existing))
    return sorted(name for name in expected if names.isdisjoint([name, name.partition(".")[0]]))


def repeat_command(test: str, command: str) -> str:
    pattern = re.sub(r"[][(){}*+?|^\\]", r"\\\g<0>", test)
    # The shell would end the quotation at an apostrophe, and make would expand a dollar sign.
    pattern = re.sub(r"['$]", ".", pattern) + (r"\b" if test[-1].isalnum() else "")
    return f"{command} only='{pattern}'"


def summarize(
    results: Results, expected: Mapping[str, str], stale: list[str], list_path: str, is_ci: bool, is_soak: bool, command_of: Callable[[str], str]
) -> tuple[list[str], bool]:
    """Returns the lines of the summary, and whether the run succeeded. `command_of` gives the make command of a test."""
    unexpected = sorted(test for test in results.skipped if without_target(test) not in expected)
    reasons = Counter(expected.get(without_target(test), reason) for test, reason in results.skipped.items())
    lines = [f"{count:5} skipped: {reason}" for reason, count in reasons.most_common()]
    if need_root := [test for test in unexpected if re.search(r"\broot\b", results.skipped[test])]:
        lines.append(f'note: to run the tests that need root ({len(need_root)}), use: sudo env "PATH=$PATH" {command_of(need_root[0])}')
    # `make soak` runs tests that are skipped otherwise.
    if not is_soak:
        ran = sorted(test for test in [*results.passed, *results.failed] if without_target(test) in expected)
        lines += [f"note: {test} ran; if it always does, remove it from {list_path}" for test in ran]
    lines += [f"STALE ENTRY: {test} does not exist; remove it from {list_path}" for test in stale]
    if is_ci and unexpected:
        lines += [f"UNEXPECTED SKIP: {test}: {results.skipped[test]}" for test in unexpected]
        lines.append(f"error: CI must run every test that {list_path} does not list with a reason")
    shown: set[str] = set()
    for test, message in sorted(results.failed.items()):
        # A crash fails all remaining tests of its process with the same message.
        lines += [f"FAILED: {test}", indent("(the same message as above)" if message in shown else message, "    ")]
        lines.append(f"    repeat: {repeat_command(test, command_of(test))}")
        shown.add(message)
    lines.append(results.counts)
    return lines, not results.failed and not (is_ci and (unexpected or stale))
