"""The order, the time limit and the report of `make soak`, with the fake bundle of test_run_tests.py."""

import json
import re
import tempfile
import time
from pathlib import Path

from test_run_tests import RunnerCase


class Rotation(RunnerCase):
    def setUp(self):
        self.history = Path(self.enterContext(tempfile.TemporaryDirectory()), "history.json")

    def soak(self, tests, *options, long=""):
        return self.run_tests(tests, "--history", str(self.history), "--jobs", "1", "--batch", "1", *options, long=long, soak=True)

    def order(self, tests, *options, long=""):
        return re.findall(r"(?m)^\[\d+/\d+\] M\.(\w+)", self.soak(tests, *options, long=long)[1])

    def age(self, **days):
        records = json.loads(self.history.read_text())
        for suite, count in days.items():
            records[f"M.{suite}/a()"] |= dict.fromkeys(["passed", "turn"], time.time() - count * 86400)
        self.history.write_text(json.dumps(records))

    def test_the_suite_that_passed_longest_ago_runs_first(self):
        tests = "M.A/a() M.B/a() M.C/a()"
        self.assertEqual(self.order(tests, long="M.C"), ["C", "A", "B"])
        self.age(A=1, B=9, C=3)
        self.assertEqual(self.order(tests + " M.D/a()"), ["D", "B", "C", "A"])

    def test_a_failed_suite_stays_first_and_a_skipped_one_does_not(self):
        tests = "M.A/skips() M.B/a() M.C/failsOnce() M.D/failsAtExit()"
        self.expect(self.soak(tests), 1, "overdue: 2 of 4 suites", "M.C: never passed; failed at ", "overdue: 1 skipped: needs root")
        self.assertEqual(self.order(tests), ["C", "D", "A", "B"])

    def test_an_interrupted_run_keeps_its_results_and_lists_what_is_overdue(self):
        self.soak("M.C/a()")
        self.age(C=8)
        tests = "M.A/a() M.B/interrupts() M.C/a()"
        result = self.soak(tests)
        self.expect(result, 130, "interrupted: 2 tests", "M.B: never passed\n  M.C: passed 8 days ago at ", "1 passed, 0 failed")
        self.assertEqual(self.order(tests), ["B"])

    def test_a_suite_that_exceeds_the_minutes_is_stopped_and_lets_others_go_first(self):
        tests = "M.A/hangs() M.B/a()"
        self.expect(self.soak(tests, "--minutes", "0.05"), 0, "the time is over: 2 tests", "M.A: never passed; did not finish")
        self.assertEqual(self.order(tests, "--minutes", "0.1")[0], "B")

    def test_a_damaged_history_is_reported(self):
        self.history.write_text("[")
        self.expect(self.soak("M.A/a()"), 1, "is damaged", "delete it")
