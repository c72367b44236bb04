#!/usr/bin/env python3
"""Fails if the code that fetches content reads a system clock, or sleeps on one.

Usage: check_clocks.py   (run it from the root of the repository)

The targets in TARGETS take their clock as a parameter, so that tests and simulations control their time. The uses that
must stay are listed in clock-exempt.toml, with a count for each file.
"""

import re
import sys
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from check_layers import all_targets, code_only

TARGETS = {"DeltaTransfer", "FetchPlanning", "PeerExchange", "ProxyFront", "PullThrough", "Upstream", "ZoneCopies"}
EXEMPTIONS = Path("scripts/clock-exempt.toml")

DIRECT_USE = re.compile(
    r"""
      (?<![\w)\]?!])(?<!\.\.)(?<!case\ )\.now\b(?!\((?!\)))    # An inferred type. `case .now` and `.now(value)` belong to an enum.
    | \b(?:ContinuousClock|SuspendingClock|Instant|Date|DispatchTime|NIODeadline)\.now\b
    | \b(?:ContinuousClock|SuspendingClock|Date)(?:\.init)?\(\)
    | (?:\bStoreClock|\b(?:clock:|StoreClock\s*=)\s*)\.(?:system|continuous|suspending)\b
    | \bClockReading\(\s*wall:
    | \bTask(?:<[^>]*>)?\.sleep\b
    | (?<![\w.])(?<!func\ )(?:clock_gettime|gettimeofday|nanosleep|usleep)\(
    | \b(?:DeadlineTimer|scheduleTask|scheduleRepeatedTask)\(
    """,
    re.VERBOSE,
)
# These calls use the system's clock unless they have the argument `clock`.
PERIODIC_CALL = re.compile(r"\bPeriodicTask\s*\.(?:run|timeout)\b")
WAITING_CALL = re.compile(r"\.(value|wait|run)(?=\()")
TIMEOUT = re.compile(r"\bwithin:(?!\s*nil\b)")


@dataclass(frozen=True)
class Exemption:
    count: int
    reason: str


def arguments(code: str, start: int) -> str:
    """Returns the arguments of the call whose parenthesis is at `start`, without the content of nested brackets."""
    if not code.startswith("(", start):
        return ""
    depth = 0
    outer = []
    for character in code[start:]:
        depth -= character in ")]}"
        if depth == 0 and character == ")":
            break
        if depth == 1:
            outer.append(character)
        depth += character in "([{"
    return "".join(outer)


def system_clock_uses(source: str) -> list[str]:
    """Returns the line of each use, without its comments and string literals."""
    code = code_only(source)
    positions = [use.start() for use in DIRECT_USE.finditer(code)]
    for call in PERIODIC_CALL.finditer(code):
        if "clock:" not in arguments(code, call.end()):
            positions.append(call.start())
    for call in WAITING_CALL.finditer(code):
        given = arguments(code, call.end())
        has_deadline = call[1] == "value" and "until:" in given
        if (has_deadline or TIMEOUT.search(given)) and "clock:" not in given:
            positions.append(call.start())
    lines = code.split("\n")
    return [lines[code.count("\n", 0, position)].strip() for position in sorted(positions)]


def read_exemptions() -> dict[Path, Exemption]:
    groups = tomllib.loads(EXEMPTIONS.read_text()).get("exemption", [])
    exemptions = {}
    for group in groups:
        if not group.get("reason"):
            raise ValueError("an exemption has no reason")
        for file, count in group.get("files", {}).items():
            if Path(file) in exemptions or not isinstance(count, int) or count < 1:
                raise ValueError(f"{file} must be listed once, with a positive count")
            exemptions[Path(file)] = Exemption(count, group["reason"])
    return exemptions


def problems(targets: list[Path], exemptions: dict[Path, Exemption]) -> Iterator[str]:
    uses = {file: system_clock_uses(file.read_text()) for target in targets for file in target.rglob("*.swift")}
    for file in sorted(uses.keys() | exemptions.keys()):
        found = uses.get(file, [])
        exemption = exemptions.get(file)
        allowed = exemption.count if exemption else 0
        if len(found) > allowed:
            limit = f" (uses: {len(found)}, exempt: {allowed}. {exemption.reason})" if exemption else ""
            yield "\n    ".join([f"{file} uses a system clock; use the injected clock instead{limit}", *found])
        elif len(found) < allowed:
            remedy = f"lower its count to {len(found)}" if found else "remove it"
            yield f"{EXEMPTIONS}: the entry for {file} is stale; {remedy}"


def main() -> int:
    targets = [target for target in all_targets() if target.name in TARGETS]
    if missing := TARGETS - {target.name for target in targets}:
        print(f"No such target: {', '.join(sorted(missing))}. Run this from the root of the repository.", file=sys.stderr)
        return 2
    try:
        exemptions = read_exemptions()
    except (OSError, ValueError) as error:
        print(f"Failed to read {EXEMPTIONS}: {error}", file=sys.stderr)
        return 2
    found = list(problems(targets, exemptions))
    for problem in found:
        print(problem)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
