"""Runs a test at the date of its fixtures. See "Dates" in Tests/README.md."""

import os
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

SCENARIOS = Path(__file__).resolve().parent
DATES = SCENARIOS.parent / "Data/releases/dates.txt"
CLOCK_SOURCE = SCENARIOS.parents[1] / "scripts/cluster/clock.c"
OFFSET = "CLOCK_BASE_OFFSET"
# Add this to every environment whose programs must have the same clock as the test.
SHIFT = {name: os.environ[name] for name in ("LD_PRELOAD", OFFSET)} if OFFSET in os.environ else {}
# This variable is set in the process that runs one test at the date of its fixtures.
FIXTURES = "TEST_FIXTURES"
SKIPPED = 77

Test = TypeVar("Test")


def fixture_dates() -> dict[str, datetime]:
    rows = (line.split() for line in DATES.read_text().splitlines() if not line.startswith("#"))
    return {name: datetime.fromisoformat(date) for name, date in rows}


def machine_time() -> float:
    """Returns the time without any shift, as Go programs have it."""
    return time.time() - int(SHIFT.get(OFFSET, 0))


def preload(environment: dict[str, str], library: Path | None) -> None:
    """Loads this library into a program instead of the previous one, and keeps the test's own shift."""
    environment["LD_PRELOAD"] = " ".join(filter(None, (library and str(library), SHIFT.get("LD_PRELOAD"))))


def skip_when_ahead(reason: str) -> None:
    """Skips the current test under scripts/ahead.sh, unless it runs at the date of its fixtures."""
    if SHIFT and FIXTURES not in os.environ:
        raise unittest.SkipTest(f"the clock is shifted, but {reason}")


def at_date_of(fixtures: str) -> Callable[[Test], Test]:
    """Marks a test or a class of a `DatedTest`. `fixtures` is a name in dates.txt."""

    def mark(test: Any) -> Any:
        test.fixture_set = fixtures
        return test

    return mark


class DatedTest(unittest.TestCase):
    """Runs a marked test, including its set-up, in a process of its own whose clock starts at the date of the fixtures.

    The test's mock servers and TLS clients thus agree with its nodes.
    """

    fixture_set: str | None = None

    def run(self, result: unittest.TestResult | None = None) -> unittest.TestResult | None:
        method = getattr(self, self._testMethodName)
        fixtures = getattr(method, "fixture_set", self.fixture_set)
        is_skipped = any(getattr(item, "__unittest_skip__", False) for item in (self, method))
        if fixtures and not is_skipped and FIXTURES not in os.environ:
            setattr(self, self._testMethodName, lambda: self.run_at_date(fixtures))
            self.setUp = self.tearDown = lambda: None  # type: ignore[method-assign]
        return super().run(result)

    def run_at_date(self, fixtures: str) -> None:
        date = fixture_dates()[fixtures]
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-clock-")))
        library, report = folder / "clock.so", folder / "report"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, CLOCK_SOURCE], check=True)
        # Some nodes run as other users.
        for path in folder, library:
            path.chmod(0o755)
        shift = {"LD_PRELOAD": str(library), OFFSET: str(int(date.timestamp() - machine_time()))}
        environment = os.environ | shift | {FIXTURES: fixtures, "PYTHONPATH": os.pathsep.join(sys.path)}
        # The test runner's SIGTERM reaches both processes, and leaving the block waits for the cleanups of the other.
        with subprocess.Popen([sys.executable, "-B", "-u", __file__, self.id(), report], env=environment) as process:
            status = process.wait()
        text = report.read_text() if report.exists() else f"the test's process ended with status {status}"
        if status == SKIPPED:
            self.skipTest(text)
        if status != 0:
            self.fail(f"at {date:%Y-%m-%d %H:%M}, the date of {fixtures}:\n{text}")


class DescribingResult(unittest.TestResult):
    """Prints the state of a failed test before its cleanups run, as the test runner does."""

    def describe(self, test: unittest.TestCase) -> None:
        if describe_failure := getattr(test, "describe_failure", None):
            print(describe_failure())

    def addFailure(self, test: unittest.TestCase, err: Any) -> None:
        super().addFailure(test, err)
        self.describe(test)

    def addError(self, test: unittest.TestCase, err: Any) -> None:
        super().addError(test, err)
        self.describe(test)


def run_test(name: str, report: Path) -> int:
    """Returns the exit status, and writes the failures or the reason of a skip to `report`."""
    # unittest runs a test's cleanups after SystemExit.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped by the test runner"))
    result = DescribingResult()
    unittest.defaultTestLoader.loadTestsFromName(name).run(result)
    if not result.wasSuccessful():
        report.write_text("\n".join(f"{test}\n{trace}" for test, trace in result.errors + result.failures))
        return 1
    if result.skipped:
        report.write_text(result.skipped[0][1])
        return SKIPPED
    return 0


if __name__ == "__main__":
    sys.exit(run_test(sys.argv[1], Path(sys.argv[2])))
