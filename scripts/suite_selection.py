"""Which tests a make target runs."""

import argparse
import re
from dataclasses import dataclass

from soak_parts import PARTS, Part, SoakParts
from suite_schedule import ISOLATED, Kind

TEST, TEST_SYSTEM, CHECK, SOAK = "test", "test-system", "check", "soak"


def gate_target(is_system: bool) -> str:
    return TEST_SYSTEM if is_system else TEST


@dataclass(frozen=True)
class Selection:
    targets: list[str]
    only: re.Pattern[str]
    parts: SoakParts
    part: Part | None

    @staticmethod
    def add_arguments(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--target", action="append", choices=[CHECK, TEST, TEST_SYSTEM, SOAK], help="the default is test and test-system")
        parser.add_argument("--only", default="", help="suites or tests whose name this matches")
        parser.add_argument("--part", default="", help="a part of make soak")
        parser.add_argument("--soak-parts", default=PARTS, help="the file that defines the parts")

    @staticmethod
    def of(options: argparse.Namespace) -> "Selection":
        """Raises ValueError for an invalid option."""
        parts = SoakParts(options.soak_parts)
        try:
            only = re.compile(options.only)
        except re.error as error:
            raise ValueError(f"{options.only!r} is not a regular expression: {error}") from error
        return Selection(options.target or [TEST, TEST_SYSTEM], only, parts, parts.named(options.part) if options.part else None)

    @property
    def is_sanitized(self) -> bool:
        return bool(self.part and self.part.sanitized_targets)

    def other_command(self, test: str, is_system: bool) -> str | None:
        """Returns the command that runs a test which this selection leaves out, and None for its own tests."""
        if self.part and self.is_sanitized:
            # The sanitizer's shadow memory defeats the suites that measure their process.
            is_own = test.partition(".")[0] in self.part.sanitized_targets and Kind.suite_of(test) not in ISOLATED
            return None if is_own and not is_system else f"make {gate_target(is_system)}"
        if self.part:
            owner = self.parts.owner(test)
            return None if owner is self.part else f"make soak part={owner.name}" if owner else "make soak"
        # A module that cannot be imported has not declared anything, so every target runs it and reports why.
        is_module = Kind.of(test) is Kind.SCENARIO and "/" not in test
        if SOAK in self.targets or gate_target(is_system) in self.targets or is_module:
            return None
        if CHECK in self.targets and not is_system and Kind.of(test) is not Kind.CLIENT:
            return None
        return f"make {gate_target(is_system)}"

    def command(self, is_system: bool) -> str:
        """The command that repeats a selected test, without its `only=`."""
        if self.part:
            return f"make soak part={self.part.name}"
        return f"make {next((target for target in (SOAK, CHECK) if target in self.targets), gate_target(is_system))}"
