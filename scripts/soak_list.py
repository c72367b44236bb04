"""The list of long tests, which only `make soak` runs."""

import os
from collections.abc import Collection

from suite_schedule import Kind
from swift_tests import enclosing_names

SOAK_TESTS = os.path.relpath(os.path.join(os.path.dirname(__file__), "soak-tests.txt"))


class SoakList:
    """A file with one name per line: a test, or a suite with all its tests."""

    REASON = "long run; make soak"

    def __init__(self, path: str) -> None:
        with open(path, encoding="utf-8") as file:
            self.names = {line.strip() for line in file if line.strip() and not line.startswith("#")}

    def contains(self, test: str) -> bool:
        return not self.names.isdisjoint(enclosing_names(test))

    def stale(self, tests: Collection[str], has_swift: bool, has_scenarios: bool) -> list[str]:
        """Returns the names that match no test, although the tests of their source are listed."""
        existing = {name for test in tests for name in enclosing_names(test)}
        return sorted(
            name
            for name in self.names - existing
            if (has_scenarios if Kind.of(name) is Kind.SCENARIO else has_swift)
            # A Python module that cannot be imported is listed without its tests, and fails when it runs.
            and name.partition("/")[0].rpartition(".")[0] not in tests
        )
