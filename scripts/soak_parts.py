"""The parts of `make soak`, from soak-parts.toml."""

import os
import tomllib
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from soak_list import SoakList
from suite_schedule import Kind

PARTS = os.path.relpath(os.path.join(os.path.dirname(__file__), "soak-parts.toml"))


@dataclass(frozen=True)
class Part:
    """soak-parts.toml describes the fields."""

    name: str
    summary: str
    tests: list[str] = field(default_factory=list)
    sanitized_targets: list[str] = field(default_factory=list)
    jobs: int = 4
    environment: dict[str, str] = field(default_factory=dict)
    seconds: dict[str, int] = field(default_factory=dict)
    long_test_seconds: int = 45

    def estimate_minutes(self, tests: Iterable[str], long: SoakList, durations: Mapping[str, int]) -> float:
        """The time of these tests without the build: that of the longest suite, or each job's share of all."""
        known = {**durations, **self.seconds}
        suites = Counter[str]()
        for test in tests:
            suite = Kind.suite_of(test)
            if suite in known:
                suites[suite] = known[suite]
            else:
                suites[suite] += self.long_test_seconds if long.contains(test) else Kind.of(test).value
        return max(*suites.values(), suites.total() / self.jobs) / 60


class SoakParts:
    def __init__(self, path: str = PARTS) -> None:
        """Raises ValueError if two parts claim the same tests."""
        with open(path, "rb") as file:
            self.parts = {name: Part(name, **fields) for name, fields in tomllib.load(file).items()}
        self.owners: dict[str, Part] = {}
        for part in self.parts.values():
            for prefix in part.tests:
                if (owner := self.owners.setdefault(prefix, part)) is not part:
                    raise ValueError(f"{path}: {prefix!r} is in the parts {owner.name} and {part.name}")

    def named(self, name: str) -> Part:
        """Raises ValueError for an unknown name."""
        if name not in self.parts:
            raise ValueError(f"make soak has no part {name!r}. Its parts are: {', '.join(self.parts)}")
        return self.parts[name]

    def owner(self, test: str) -> Part | None:
        """The part that has the longest prefix of the test's name."""
        prefixes = [prefix for prefix in self.owners if test.startswith(prefix)]
        return self.owners[max(prefixes, key=len)] if prefixes else None
