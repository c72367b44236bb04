"""Lists or runs Python tests for run_tests.py.

    scenario_worker.py list DIRECTORY
    scenario_worker.py run EVENTS TEST...

A test's ID is `Scenarios.MODULE.CLASS/METHOD`. A module that cannot be imported is listed as one test,
`Scenarios.MODULE`, which fails or is skipped when it runs. In the list, the word `system` follows each test of `make test-system`.

Outcomes are written to the file EVENTS in the subset of Swift Testing's event stream that suite_results.py reads. If a test
fails and has the method `describe_failure`, its result is printed before the test's cleanups run.
"""

import importlib
import json
import signal
import sys
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any, TextIO

PREFIX = "Scenarios."


def discover(directory: Path) -> Iterator[str]:
    """Lists each class once, under the module that defines it."""
    for name in sorted(path.stem for path in directory.glob("test_*.py")):
        try:
            module = importlib.import_module(name)
        except Exception:  # noqa: BLE001 (running the module reports the error)
            yield PREFIX + name
            continue
        for key, value in vars(module).items():
            is_case = isinstance(value, type) and issubclass(value, unittest.TestCase)
            if is_case and (value.__module__, value.__name__) == (name, key):
                for method in unittest.defaultTestLoader.getTestCaseNames(value):
                    yield f"{PREFIX}{name}.{key}/{method}"


def is_system_test(test: str) -> bool:
    """Whether a decorator of requirements.py has marked this discovered test or its class."""
    if "/" not in test:
        return False
    module, name, method = test.removeprefix(PREFIX).replace("/", ".").split(".")
    case = getattr(sys.modules[module], name)
    return any(getattr(part, "is_system_test", False) for part in (case, getattr(case, method)))


def print_description(test: unittest.TestCase) -> None:
    if describe := getattr(test, "describe_failure", None):
        print(describe())


class Reporter(unittest.TestResult):
    """Reports each test as it ends, so that its outcome survives a later crash or timeout."""

    def __init__(self, events: TextIO, tests: list[str]) -> None:
        super().__init__()
        self.events = events
        self.ids = {test.removeprefix(PREFIX).replace("/", "."): test for test in tests}
        # Outside of a test, a skip comes from the module or the class, and applies to all tests.
        self.current = tests
        self.has_failed = False

    def emit(self, kind: str, **fields: object) -> None:
        for test in self.current:
            print(json.dumps({"payload": {"kind": kind, "testID": test, **fields}}), file=self.events, flush=True)

    def skip(self, reason: str) -> None:
        self.emit("testSkipped", messages=[{"text": f"Test skipped: {reason}"}])

    def report_failures(self) -> None:
        unexpected = [(test, "unexpected success") for test in self.unexpectedSuccesses]
        for test, trace in self.errors + self.failures + unexpected:
            print(f"FAIL: {test}\n{trace}")
            self.emit("issueRecorded", issue={"isKnown": False}, messages=[{"text": trace}])
            self.has_failed = True
        self.errors, self.failures, self.unexpectedSuccesses = [], [], []

    def startTest(self, test: unittest.TestCase) -> None:
        self.current = [self.ids[test.id()]]
        print(f"started {test.id()}")

    def addFailure(self, test: unittest.TestCase, err: Any) -> None:
        super().addFailure(test, err)
        print_description(test)

    def addError(self, test: unittest.TestCase, err: Any) -> None:
        super().addError(test, err)
        print_description(test)

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, err: Any) -> None:
        super().addSubTest(test, subtest, err)
        if err is not None and len(self.errors + self.failures) == 1:
            print_description(test)

    def addSkip(self, test: unittest.TestCase, reason: str) -> None:
        self.skip(reason)

    def stopTest(self, test: unittest.TestCase) -> None:
        self.report_failures()
        self.emit("testEnded")
        self.current = []


def run(events: TextIO, tests: list[str]) -> bool:
    """Runs tests of one class, and returns whether none failed."""
    reporter = Reporter(events, tests)

    def stop(*_: object) -> None:
        # unittest runs a test's cleanups after any exception except KeyboardInterrupt.
        reporter.stop()
        raise SystemExit("stopped by the test runner")

    signal.signal(signal.SIGTERM, stop)
    try:
        importlib.import_module(tests[0].split(".")[1])
    except unittest.SkipTest as reason:
        reporter.skip(str(reason))
        return True
    unittest.defaultTestLoader.loadTestsFromNames(list(reporter.ids)).run(reporter)
    reporter.report_failures()
    return not reporter.has_failed


if __name__ == "__main__":
    if sys.argv[1] == "list":
        for listed in discover(Path(sys.argv[2])):
            print(f"{listed} system" if is_system_test(listed) else listed)
    else:
        with open(sys.argv[2], "w", encoding="utf-8") as file:
            sys.exit(0 if run(file, sys.argv[3:]) else 1)
