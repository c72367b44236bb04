"""Tells what must be built for a selection of tests, without building anything.

    select_tests.py [--target NAME]... [--only REGEX] [--part NAME]  prints the needs on one line
    select_tests.py --list-parts     prints the parts of `make soak`, with their estimated times
    select_tests.py --verify BUNDLE  fails if the bundle has a test whose name was not found in the sources

The needs are the names of Swift test targets, `edgenode` and `CacheNode` for scenarios, `Fuzzers`, and `V060`, `LATEST`, `PREVIOUS` and `OLDER` for older
releases. A note names the commands that run the other tests which match REGEX.
"""

import argparse
import os
import re
import sys
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import swift_tests
from soak_list import SOAK_TESTS, SoakList
from soak_parts import SoakParts
from suite_schedule import DURATIONS, read_durations
from suite_selection import SOAK, Selection
from suite_sources import SCENARIOS, Fuzzers, Scenarios, SwiftBundle

CACHE_NODE = "CacheNode"
RELEASES = ("V060", "LATEST", "PREVIOUS", "OLDER")


def declared_tests(has_fuzzers: bool) -> dict[str, bool]:
    """Whether each test is a system test."""
    found = {test: swift_tests.is_system_test(test) for test in swift_tests.all_tests()}
    return found | Scenarios(SCENARIOS, ".build/debug/edgenode").listing | dict.fromkeys(Fuzzers().tests() if has_fuzzers else [], False)


def needs(tests: Iterable[str]) -> set[str]:
    found = set()
    for target, module in {tuple(test.split(".")[:2]) for test in tests}:
        if target == "Scenarios":
            text = Path(SCENARIOS, f"{module}.py").read_text()
            found |= {"edgenode", *(name for name in RELEASES if re.search(rf"\b({name}|needs_{name.lower()})\b", text))}
            if CACHE_NODE in text:
                found.add(CACHE_NODE)
        else:
            found.add(target)
    return found


def select(selection: Selection) -> list[str]:
    """Exits if nothing is selected."""
    declared = declared_tests(SOAK in selection.targets)
    commands = {test: selection.other_command(test, is_system) for test, is_system in declared.items() if selection.only.search(test)}
    selected = [test for test, command in commands.items() if not command]
    pattern = selection.only.pattern
    if not commands:
        sys.exit(f"error: No test matches {pattern!r}.\n       A name has the form Target.Suite/test() or Scenarios.module.Class/test.")
    if pattern:
        for command, count in Counter(filter(None, commands.values())).most_common():
            print(f"{'note' if selected else 'error'}: For {count} of the {len(commands)} matching tests, run: {command} only='{pattern}'", file=sys.stderr)
    if not selected:
        sys.exit(1)
    return selected


def estimates(parts: SoakParts, tests: Iterable[str]) -> dict[str, float]:
    """The minutes of each part that owns tests."""
    long, durations = SoakList(SOAK_TESTS), read_durations(DURATIONS)
    owners = {test: parts.owner(test) for test in tests}
    return {
        part.name: part.estimate_minutes([test for test, owner in owners.items() if owner is part], long, durations)
        for part in parts.parts.values()
        if part.tests
    }


def list_parts(parts: SoakParts) -> None:
    minutes = estimates(parts, declared_tests(has_fuzzers=True))
    print("Run one part with: make soak part=NAME\nThe minutes are estimates for two cores, without the builds.\n")
    for part in parts.parts.values():
        print(f"{part.name:16}{f'{minutes[part.name]:.0f} min' if part.name in minutes else '':>7}  {part.summary}")


def main() -> None:
    parser = argparse.ArgumentParser()
    Selection.add_arguments(parser)
    parser.add_argument("--list-parts", action="store_true")
    parser.add_argument("--verify", metavar="BUNDLE")
    options = parser.parse_args()
    try:
        selection = Selection.of(options)
    except ValueError as error:
        sys.exit(f"error: {error}")
    if options.verify:
        if unknown := sorted(set(SwiftBundle(options.verify).tests()) - set(swift_tests.all_tests())):
            sys.exit(f"error: only= would not find these tests; extend {os.path.relpath(swift_tests.__file__)}:\n" + "\n".join(unknown))
    elif options.list_parts:
        list_parts(selection.parts)
    else:
        print(*sorted(needs(select(selection))))


if __name__ == "__main__":
    main()
