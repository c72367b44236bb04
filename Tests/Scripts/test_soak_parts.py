"""The parts of `make soak`: those of the repository, and how the runner treats a part."""

import re
import sys
import tempfile
import unittest
from pathlib import Path

from test_run_tests import RunnerCase

ROOT = Path(__file__).parents[2]
sys.path.insert(0, str(ROOT / "scripts"))
from select_tests import declared_tests, estimates
from soak_parts import SoakParts
from suite_schedule import Kind

PARTS = """
[rest]
summary = "The rest"
tests = [""]
[b]
summary = "B"
tests = ["M.B"]
environment = { TESTS = "M.B/ignored()" }
[scenarios]
summary = "Scenarios"
tests = ["Scenarios."]
environment = { EDGENODE_REPEATS = "3" }
[threads]
summary = "Threads"
sanitized_targets = ["M", "HTTPFrontTests"]
"""


class Repository(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.parts, cls.tests = SoakParts(), declared_tests(has_fuzzers=True)

    def test_every_test_has_exactly_one_part(self):
        """SoakParts refuses a prefix that two parts have, so the longest match is unique."""
        self.assertEqual([test for test in self.tests if not self.parts.owner(test)], [])

    def test_every_name_in_the_file_exists(self):
        # Before its tools are downloaded, a module may be listed without its tests.
        names = [f"{test}." for test in self.tests]
        suites = set(map(Kind.suite_of, self.tests))
        for part in self.parts.parts.values():
            prefixes = [*part.tests, *(f"{target}." for target in part.sanitized_targets)]
            self.assertEqual([prefix for prefix in prefixes if not any(name.startswith(prefix) for name in names)], [], part.name)
            self.assertEqual(part.seconds.keys() - suites, set(), part.name)

    def test_every_part_is_estimated_at_less_than_an_hour(self):
        self.assertEqual({name: minutes for name, minutes in estimates(self.parts, self.tests).items() if minutes >= 60}, {})

    def test_the_workflow_runs_every_part(self):
        listed = re.search(r"part:\n((?: +- .*\n)+)", (ROOT / ".github/workflows/ci.yml").read_text())[1]
        self.assertEqual(re.findall(r"- (\S+)", listed), list(self.parts.parts))

    def test_every_module_with_a_budget_has_tests_in_that_part(self):
        modules = {path.stem for path in ROOT.glob("Tests/Scenarios/test_*.py") if "assert_budget(" in path.read_text()}
        listed = {prefix.split(".")[1] for prefix in self.parts.named("budgets").tests}
        self.assertTrue(modules)
        self.assertEqual(modules - listed, set())


class Runner(RunnerCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def soak(self, tests, *options, long="", parts=PARTS):
        (self.folder / "parts.toml").write_text(parts)
        return self.run_tests(tests, "--target", "soak", "--soak-parts", str(self.folder / "parts.toml"), *options, long=long)

    def test_a_test_runs_in_the_part_with_the_longest_match(self):
        tests = "M.A/a() M.B/a() M.B/failsOnce()"
        self.expect(self.soak(tests, "--part", "rest", long="M.A"), 0, "1 passed, 0 failed, 0 skipped")
        self.expect(self.soak(tests, "--part", "b"), 1, "1 passed, 1 failed", "repeat: make soak part=b only=")
        self.expect(self.soak(tests, "--part", "b", "--only", "M.A"), 1, "Run the matching tests with make soak part=rest.")
        self.expect(self.soak(tests, "--only", "/a"), 0, "2 passed")

    def test_a_part_runs_long_forms_with_its_variables(self):
        check = 'assert (os.environ["EDGENODE_SOAK"], os.environ["EDGENODE_REPEATS"]) == ("1", "3")'
        (self.folder / "test_a.py").write_text(f"import os, unittest\nclass A(unittest.TestCase):\n def test_a(self): {check}")
        self.expect(self.soak("M.A/a()", "--part", "scenarios", "--scenarios", "/node", "--scenario-directory", str(self.folder)), 0, "1 passed, 0 failed")

    def test_the_sanitizer_gets_the_short_tests_of_its_targets(self):
        result = self.soak("M.A/a() M.B/a() N.A/a() HTTPFrontTests.CrowdTests/a()", "--part", "threads", long="M.B")
        self.expect(result, 0, "M.A: 1 passed", "1 passed, 0 failed, 1 skipped")

    def test_two_parts_cannot_claim_the_same_tests(self):
        self.expect(self.soak("M.A/a()", parts=PARTS + '[c]\nsummary = "C"\ntests = ["M.B"]'), 1, "'M.B' is in the parts b and c")

    def test_a_run_ends_after_its_minutes(self):
        self.expect(self.soak("M.A/hangs()", "--minutes", "0.02"), 0, "the time is over: 1 tests", "0 failed")

    def test_an_interrupted_run_reports_its_results(self):
        self.expect(self.soak("M.A/a() M.A/interrupts()"), 130, "interrupted: 1 tests", "1 passed, 0 failed")
