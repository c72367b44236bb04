"""When each test last passed in `make soak`, which decides what runs next and what is overdue."""

import json
import os
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path

from suite_results import Results

DAY = 86400
OVERDUE_DAYS = 7
LISTED_SUITES = 20


@dataclass
class Record:
    """Times are seconds since the epoch, and 0 means never."""

    passed: float = 0
    commit: str = ""
    # The CPU time of the whole process in which the test passed.
    cpu_seconds: float = 0
    # The test's place in the queue: when it last passed, or was found unable to run.
    turn: float = 0
    # Why the last attempt did not pass.
    problem: str = ""


class SoakHistory:
    def __init__(self, path: Path) -> None:
        """Raises ValueError if the file is damaged."""
        self.path = path
        try:
            self.records = {test: Record(**fields) for test, fields in json.loads(path.read_text()).items()}
        except FileNotFoundError:
            self.records = {}
        except (AttributeError, TypeError, ValueError) as error:
            raise ValueError(f"{path} is damaged ({error}); delete it to start the rotation again") from error

    def turn(self, tests: Iterable[str]) -> float:
        """Suites run in ascending order of this time."""
        return min(self.records.get(test, Record()).turn for test in tests)

    def add(self, results: Results, now: float, commit: str, cpu_seconds: float) -> None:
        """A failed test keeps its turn, so it runs again first. A skipped one goes to the end of the queue."""
        # A process can fail outside of its tests, for example in the cleanup of a class.
        spoiled = [test for test in results.passed if test.partition("/")[0] in results.failed and "/" in test]
        for test in set(results.passed).difference(spoiled):
            self.records[test] = Record(now, commit, round(cpu_seconds, 1), now)
        for test in [*results.failed, *spoiled]:
            self.records.setdefault(test, Record()).problem = f"failed at {commit}"
        for test, reason in results.skipped.items():
            self.postpone([test], now, f"skipped: {reason}")

    def postpone(self, tests: Iterable[str], now: float, problem: str) -> None:
        """Moves tests that cannot pass in this run to the end of the queue. They stay overdue."""
        for test in tests:
            record = self.records.setdefault(test, Record())
            record.turn, record.problem = now, problem

    def save(self) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        temporary = self.path.with_suffix(f".{os.getpid()}")
        temporary.write_text(json.dumps({test: asdict(record) for test, record in sorted(self.records.items())}, indent=0))
        temporary.replace(self.path)

    def report(self, suites: Mapping[str, list[str]], now: float) -> list[str]:
        """Lists the overdue suites: first those with a known problem, then the others in the given order."""
        rows, skips = [], Counter[str]()
        for suite, tests in suites.items():
            records = [self.records.get(test, Record()) for test in tests]
            late = [record for record in records if record.problem or now - record.passed > OVERDUE_DAYS * DAY]
            skips.update(record.problem for record in late if record.problem.startswith("skipped"))
            if runnable := [record for record in late if not record.problem.startswith("skipped")]:
                oldest = min(runnable, key=lambda record: (not record.problem, record.passed))
                age = f"passed {(now - oldest.passed) / DAY:.0f} days ago at {oldest.commit}" if oldest.passed else "never passed"
                rows.append((not oldest.problem, f"  {suite}: {'; '.join(filter(None, [age, oldest.problem]))}"))
        lines = [f"overdue: {len(rows)} of {len(suites)} suites have not passed in {OVERDUE_DAYS} days, or have failed since"]
        lines += [line for _, line in sorted(rows, key=lambda row: row[0])[:LISTED_SUITES]]
        if len(rows) > LISTED_SUITES:
            lines.append(f"  and {len(rows) - LISTED_SUITES} more; {self.path} has the record of each test")
        return lines + [f"overdue: {count} {reason}" for reason, count in skips.most_common()]
