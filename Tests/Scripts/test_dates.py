"""The shifts of the wall clock: scripts/ahead.sh, and the dates of the fixtures."""

import os
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "Tests/Scenarios"))
from dates import DATES, fixture_dates

DAY = 86_400
SAMPLE = '''
import os, subprocess, tempfile, time, unittest
from dates import SHIFT, DatedTest, at_date_of, skip_when_ahead

def child_time(**variables):
    return int(subprocess.check_output(["/bin/date", "+%s"], env=SHIFT | variables))

class Sample(DatedTest):
    def setUp(self):
        self.start = time.time()

    def assert_clocks(self, expected):
        for found in self.start, child_time():
            self.assertAlmostEqual(found, expected, delta=3600)
        with tempfile.NamedTemporaryFile() as file:
            self.assertAlmostEqual(os.stat(file.name).st_mtime, expected, delta=3600)
            for modified in 0, int(expected) - 60, int(expected) - 30 * 86400:
                os.utime(file.name, (modified, modified))
                self.assertEqual(os.fstat(file.fileno()).st_mtime, modified)
        if SHIFT:
            self.assertAlmostEqual(child_time(CLOCK_OFFSET="86400"), expected + 86400, delta=3600)

    def test_present(self):
        self.assert_clocks({present})

    @at_date_of("0.3.0")
    def test_dated(self):
        skip_when_ahead("a test at its date is not ahead")
        self.assert_clocks({dated})

    @at_date_of("0.3.0")
    def test_failure(self):
        self.fail("the planted failure")

    @at_date_of("0.3.0")
    def test_skip(self):
        self.skipTest("the planted skip")

    def test_real_clock(self):
        skip_when_ahead("the program ignores it")
'''


class Dates(unittest.TestCase):
    def test_each_set_of_fixtures_has_a_date(self):
        names = {path.name for path in DATES.parent.iterdir() if path.is_dir()}
        # The directory of 0.7.0 also has sets of single formats, each with a README of its own.
        names |= {f"0.7.0/{path.parent.name}" for path in DATES.with_name("0.7.0").glob("*/README.md")}
        self.assertEqual(set(fixture_dates()), names)

    def run_sample(self, days):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        text = SAMPLE.format(present=time.time() + days * DAY, dated=fixture_dates()["0.3.0"].timestamp())
        (folder / "test_sample.py").write_text(text)
        (folder / "dates.py").symlink_to(ROOT / "Tests/Scenarios/dates.py")
        words = [sys.executable, "-B", ROOT / "scripts/run_tests.py", "--scenarios", "/bin/true", "--scenario-directory", folder]
        words += ["--expected-skips", os.devnull, "--soak-tests", os.devnull]
        wrapper = [ROOT / "scripts/ahead.sh", str(days)] if days else []
        result = subprocess.run([*wrapper, *words], env={"PATH": "/usr/bin:/bin"}, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 1, result.stderr)
        for text in "the date of 0.3.0", "the planted failure", "the planted skip":
            self.assertIn(text, result.stdout, result.stderr)
        return result.stdout

    def test_a_marked_test_and_its_programs_run_at_the_date_of_the_fixtures(self):
        self.assertIn("3 passed, 1 failed, 1 skipped", self.run_sample(days=0))

    def test_ahead_shifts_only_the_other_tests(self):
        output = self.run_sample(days=1096)
        self.assertIn("2 passed, 1 failed, 2 skipped", output)
        self.assertIn("the clock is shifted, but the program ignores it", output)

    def test_ahead_leaves_the_clock_of_its_command(self):
        output = subprocess.check_output([ROOT / "scripts/ahead.sh", "1096", "date", "+%s"], stderr=subprocess.DEVNULL)
        self.assertAlmostEqual(int(output), time.time(), delta=3600)

    def test_ahead_needs_days_and_a_command(self):
        for words in [], ["3"], ["0", "true"], ["-1", "true"], ["3y", "true"]:
            result = subprocess.run([ROOT / "scripts/ahead.sh", *words], capture_output=True, text=True, check=False)
            self.assertEqual(result.returncode, 1)
            self.assertIn("Specify a number of days", result.stderr)
