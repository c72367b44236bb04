"""Tests scripts/run_tests.py against a fake test bundle and small scenarios."""

import os
import re
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path
from unittest import mock

RUNNER = Path(__file__).parents[2] / "scripts" / "run_tests.py"

# The name of each test selects its behaviour.
BUNDLE = r"""
import json, os, re, sys, time

assert "EDGENODE_PREVIOUS" not in os.environ
tests, words = os.environ["TESTS"].split(), sys.argv
if "--list-tests" in words:
    print("\n".join(tests))
    sys.exit()
filters = [words[index + 1] for index, word in enumerate(words) if word == "--filter"]
stream = open(words[words.index("--event-stream-output-path") + 1], "w", buffering=1)

def event(kind, test, **more):
    print(json.dumps({"kind": "event", "payload": {"kind": kind, "testID": test + "/A.swift:1:2", **more}}), file=stream)

status = 0
for test in tests:
    if not any(re.match(pattern, test) for pattern in filters) or "vanishes" in test:
        continue
    if "skips" in test:
        event("testSkipped", test, messages=[{"text": 'Test x skipped: "needs root"'}])
        continue
    event("testStarted", test)
    if "failsOnce" in test and not os.path.exists("ran"):
        open("ran", "w").close()
        print("expectation failed")
        event("issueRecorded", test, issue={"isKnown": False}, messages=[{"text": "1 is not 2"}])
        status = 1
    if "crashes" in test:
        stream.write('{"kind": "ev')
        sys.exit(4)
    if "interrupts" in test:
        os.kill(os.getppid(), 2)
        time.sleep(600)
    if "hangs" in test:
        time.sleep(600)
    if "losesNode" in test:
        with open(os.environ["CRASH_REPORT_FILE"], "a") as file:
            file.write("edgenode 1.0.0 crashed: SIGBUS in thread a\n/lib/libc.so.6(raise+0x12)[0x7f12]\n/gone/edgenode(+0x34)[0x5534]\n")
    if "failsAtExit" in test:
        status = 1
    event("testEnded", test)
sys.exit(status)
"""


class RunnerCase(unittest.TestCase):
    def run_tests(self, tests: str, *options: str, skips: str = "", long: str = "", ci: bool = True, soak: bool = False) -> tuple[int, str]:
        with tempfile.TemporaryDirectory() as folder:
            bundle = Path(folder, "bundle")
            bundle.write_text(f"#!{sys.executable}\n{BUNDLE}")
            bundle.chmod(0o755)
            Path(folder, "skips.txt").write_text(skips)
            Path(folder, "soak.txt").write_text(long)
            lists = ["--expected-skips", "skips.txt", "--soak-tests", "soak.txt"]
            result = subprocess.run(
                [sys.executable, str(RUNNER), str(bundle), "--jobs", "2", *lists, *options],
                cwd=folder,
                env={**os.environ, "TESTS": tests, "CI": "true" if ci else "", "EDGENODE_PREVIOUS": "/old", "EDGENODE_SOAK": "1" * soak},
                capture_output=True,
                text=True,
                check=False,
            )
        return result.returncode, result.stdout + result.stderr

    def expect(self, result: tuple[int, str], status: int, *texts: str) -> None:
        self.assertEqual(result[0], status, result[1])
        for text in texts:
            self.assertIn(text, result[1])


class RunnerTests(RunnerCase):
    def test_passing_tests_are_counted(self) -> None:
        self.expect(self.run_tests("M.A/a() M.A/b(x:) M.B/a()"), 0, "3 passed, 0 failed, 0 skipped")

    def test_a_failed_suite_is_not_rerun(self) -> None:
        result = self.run_tests("M.A/failsOnce() M.A/b() M.B/a()")
        self.expect(result, 1, "expectation failed", "FAILED: M.A/failsOnce()", "2 passed, 1 failed")

    def test_a_run_ends_with_each_failure_and_the_command_that_repeats_it(self) -> None:
        _, output = self.run_tests("M.A/failsOnce(x:) M.A/skips() M.B/crashes() M.B/it's()", "--batch", "1")
        self.assertEqual(output[output.index("FAILED: "):].splitlines(), [
            "FAILED: M.A/failsOnce(x:)", "    1 is not 2", r"    repeat: make test only='M.A/failsOnce\(x:\)'",
            "FAILED: M.B/crashes()", "    M.B ended with status 4", r"    repeat: make test only='M.B/crashes\(\)'",
            "FAILED: M.B/it's()", "    (the same message as above)", r"    repeat: make test only='M.B/it.s\(\)'",
            "0 passed, 3 failed, 1 skipped",
        ])
        self.expect(self.run_tests("M.A/failsOnce()", soak=True), 1, "repeat: make soak only=")

    def test_a_crash_fails_the_tests_that_did_not_end(self) -> None:
        self.expect(self.run_tests("M.A/a() M.A/crashes() M.A/c()"), 1, "status 4", "1 passed, 2 failed")

    def test_a_crashed_node_fails_a_suite_whose_tests_pass(self) -> None:
        report = "FAILED: M.A\n    edgenode 1.0.0 crashed: SIGBUS in thread a\n      raise (libc.so.6)\n      ? (edgenode+0x34)\n"
        self.expect(self.run_tests("M.A/losesNode() N.A/a()"), 1, report, "2 passed, 1 failed")

    def test_a_hanging_suite_is_killed(self) -> None:
        self.expect(self.run_tests("M.A/hangs()", "--seconds", "1"), 1, "0 passed, 1 failed")

    def test_a_listed_test_that_never_ran_fails(self) -> None:
        self.expect(self.run_tests("M.A/a() M.A/vanishes()"), 1, "FAILED: M.A/vanishes()")

    def test_the_exit_status_of_a_suite_counts(self) -> None:
        self.expect(self.run_tests("M.A/failsAtExit()"), 1, "FAILED: M.A\n")

    def test_an_unexpected_skip_fails_only_ci(self) -> None:
        for ci in False, True:
            result = self.run_tests("M.A/a() M.A/skips()", ci=ci)
            self.expect(result, int(ci), "1 skipped: needs root", "sudo", "1 passed, 0 failed, 1 skipped")
            self.assertEqual("UNEXPECTED SKIP: M.A/skips(): needs root" in result[1], ci)

    def test_each_target_has_its_own_tests(self) -> None:
        # The requirements of these two suites are read from their sources.
        tests = "M.A/a() M.ModelTests/a() ClientTests.A/a() ClientTests.ContainerTests/Pulls/a() ClusterTests.ClusterTests/a()"
        self.expect(self.run_tests(tests, "--target", "test"), 0, "3 passed", "2 not selected: make test-system runs them")
        self.expect(self.run_tests(tests, "--target", "test-system"), 0, "2 passed", "3 not selected: make test runs them")
        self.expect(self.run_tests(tests, "--target", "test", "--target", "test-system"), 0, "5 passed")
        self.expect(self.run_tests(tests, "--target", "check"), 0, "2 passed", "1 not selected: make test runs")
        self.expect(self.run_tests(tests, "--target", "check", "--quick"), 0, "1 passed", "2 not selected: make test runs")
        self.expect(self.run_tests(tests, "--target", "test", "--only", "Cluster"), 1, "Run the matching tests with make test-system.")

    def test_a_failure_and_an_unexpected_skip_belong_to_their_target(self) -> None:
        tests = "M.A/a() ClusterTests.ClusterTests/skips() ClusterTests.ClusterTests/crashes()"
        self.expect(self.run_tests(tests, "--target", "test"), 0, "1 passed, 0 failed, 0 skipped")
        self.expect(self.run_tests(tests), 1, "repeat: make test-system only='ClusterTests")
        self.expect(self.run_tests(tests, "--target", "test-system", "--skip", "crashes"), 1, "UNEXPECTED SKIP: ClusterTests.ClusterTests/skips()")

    def test_an_expected_skip_is_counted_by_its_reason(self) -> None:
        result = self.run_tests("M.A/skips()", skips="# comment\n\nA/skips() long run\n")
        self.expect(result, 0, "1 skipped: long run", "0 passed, 0 failed, 1 skipped")

    def test_long_tests_run_only_in_a_soak_run(self) -> None:
        tests, long = "M.A/a() M.A/b() M.AB/a() M.B/a() M.B/b()", "# comment\nM.A\n\nM.B/b()\n"
        self.expect(self.run_tests(tests, long=long), 0, "3 skipped: long run; make soak", "2 passed, 0 failed, 3 skipped")
        self.expect(self.run_tests(tests, "--only", "M.B", long=long), 0, "1 passed, 0 failed, 1 skipped")
        self.expect(self.run_tests(tests, "--only", "M.A/", long=long), 1, "Run them with make soak")
        self.expect(self.run_tests(tests, long=long, soak=True), 0, "5 passed, 0 failed, 0 skipped")

    def test_a_long_test_must_exist(self) -> None:
        result = self.run_tests("M.A/a()", long="M.A/gone()\nScenarios.test_a.A\n")
        self.expect(result, 1, "soak.txt lists tests that do not exist: M.A/gone()\n")

    def test_an_entry_needs_a_reason(self) -> None:
        self.expect(self.run_tests("M.A/skips()", skips="A/skips()\n"), 1, "skips.txt:1: add a reason")

    def test_stale_entries_are_reported(self) -> None:
        self.expect(self.run_tests("M.A/a()", skips="A/gone() long run\n"), 1, "STALE ENTRY: A/gone()")
        self.expect(self.run_tests("M.A/a()", skips="A/a() long run\n"), 0, "note: M.A/a() ran")

    def test_an_entry_that_is_not_selected_is_not_stale(self) -> None:
        result = self.run_tests("M.A/a() M.B/skips()", "--only", "M.A", skips="B/skips() long run\n")
        self.expect(result, 0, "1 passed, 0 failed, 0 skipped")

    def test_each_suite_is_shown_when_it_ends_and_the_longest_starts_first(self) -> None:
        result = self.run_tests("M.A/a() M.B/a() M.B/b() GossipTests.ScenarioTests/a()", "--jobs", "1", "--batch", "1")
        self.expect(result, 0, "[1/3] GossipTests.ScenarioTests: 1 passed", "[2/3] M.B: 2 passed", "[3/3] M.A: 1 passed")

    def test_short_suites_of_a_target_share_a_process_and_are_counted_separately(self) -> None:
        _, output = self.run_tests("M.A/a() M.B/a() M.B/failsOnce() M.C/a() N.A/a()", "--batch", "3")
        self.assertRegex(output, r"M.A: 1 passed, 0 failed.* for 2 suites.*\n.*M.B: 1 passed, 1 failed.* for 2 suites")
        self.assertEqual(output.count(" suites)"), 2, output)

    def test_slow_suites_system_tests_and_memory_tests_do_not_share_a_process(self) -> None:
        suites = "GossipTests.A GossipTests.ScenarioTests ClientTests.A ClientTests.B HTTPFrontTests.A HTTPFrontTests.CrowdTests"
        result = self.run_tests(" ".join(f"{suite}/a()" for suite in suites.split()))
        self.expect(result, 0, "6 passed")
        self.assertNotIn(" suites)", result[1])

    def run_scenarios(self, *options: str, skips: str = "", **modules: str) -> tuple[int, str]:
        with tempfile.TemporaryDirectory() as folder:
            for name, text in modules.items():
                Path(folder, f"{name}.py").write_text("import os\nfrom unittest import *\n" + textwrap.dedent(text))
            return self.run_tests("M.A/a()", "--scenarios", "/node", "--scenario-directory", folder, *options, skips=skips)

    def test_an_imported_scenario_runs_once_in_a_fixed_environment(self) -> None:
        first = """
            class A(TestCase):
                def test_a(self): assert (os.environ["EDGENODE"], os.environ["EDGENODE_PREVIOUS"]) == ("/node", "/old")
                def test_b(self): assert "TESTS" not in os.environ
            """
        result = self.run_scenarios(test_a=first, test_b="from test_a import A\nclass B(A): pass")
        self.expect(result, 0, "Scenarios.test_a.A: 2 passed", "Scenarios.test_b.B: 2 passed", "5 passed, 0 failed")

    def test_a_scenario_belongs_to_the_target_that_meets_its_requirements(self) -> None:
        module = f"""
            import sys
            sys.path.append("{RUNNER.parents[1]}/Tests/Scenarios")
            from requirements import needs_root, needs_tools, system_requirement
            @needs_root
            class Root(TestCase):
                def test_a(self): pass
            class Derived(Root): pass
            class Mixed(TestCase):
                def test_plain(self): pass
                @needs_tools("go/absent")
                def test_go(self): pass
                @needs_tools("go/absent", "checkers/bin/helm")
                def test_helm(self): pass
                @system_requirement(True, "is met")
                def test_met(self): pass
            """
        result = self.run_scenarios("--target", "test", test_a=module, test_b="import absent_module")
        self.expect(result, 1, "test_a.Mixed: 1 passed, 0 failed, 1 skipped", "4 not selected: make test-system", "FAILED: Scenarios.test_b")
        result = self.run_scenarios("--target", "test-system", test_a=module, test_b="import absent_module")
        self.expect(result, 1, "test_a.Mixed: 1 passed, 0 failed, 1 skipped", "test_a.Derived: ", "3 not selected: make test ", "FAILED: Scenarios.test_b")

    def test_scenarios_get_every_variable_that_they_read(self) -> None:
        sources = "".join(path.read_text() for path in (RUNNER.parents[1] / "Tests/Scenarios").rglob("*.py"))
        # A scenario sets EDGENODE_ISOLATED itself, and `run_tests` sets the other two.
        names = set(re.findall(r'environ\.get\("((?:EDGENODE|TEST)_\w+)"', sources)) - {"EDGENODE_ISOLATED", "EDGENODE_PREVIOUS", "EDGENODE_SOAK"}
        self.assertIn("EDGENODE_FLEET_SEEDS", names)
        module = f"""
            class A(TestCase):
                def test_a(self): self.assertEqual([name for name in {sorted(names)} if os.environ.get(name) != "/value"], [])
            """
        with mock.patch.dict(os.environ, dict.fromkeys(names, "/value")):
            self.expect(self.run_scenarios(test_a=module), 0, "Scenarios.test_a.A: 1 passed")

    def test_every_kind_of_scenario_failure_counts(self) -> None:
        module = """
            class Subtest(TestCase):
                def test_a(self):
                    with self.subTest(): self.fail("wrong " + "reply")
                    self.skipTest("too late")
                def test_b(self): pass
            class Setup(TestCase):
                setUpClass = classmethod(lambda cls: 1 / 0)
                def test_a(self): pass
            class Teardown(TestCase):
                tearDownClass = classmethod(lambda cls: 1 / 0)
                def test_a(self): pass
            class Exit(TestCase):
                def test_a(self): os._exit(0)
            """
        result = self.run_scenarios(test_a=module, test_b="import absent_module")
        failed = "a.Subtest/test_a", "a.Setup/test_a", "a.Teardown", "a.Exit/test_a", "b"
        self.expect(result, 1, *(f"FAILED: Scenarios.test_{name}\n" for name in failed))
        self.expect(result, 1, "wrong reply", "ZeroDivisionError", "absent_module", "3 passed, 5 failed, 0 skipped")
        self.assertRegex(result[1], r"(?s)FAILED: Scenarios.test_a.Subtest/test_a\n.*wrong reply\n +repeat: make test only='Scenarios.test_a.Subtest/test_a\\b'")

    def test_a_failed_scenario_is_described_before_its_cleanups(self) -> None:
        module = """
            class A(TestCase):
                def setUp(self):
                    self.state = "running"
                    self.addCleanup(setattr, self, "state", "stopped")
                def describe_failure(self): return f"{self._testMethodName} is {self.state}"
                def test_error(self): 1 / 0
                def test_failure(self): self.fail()
                def test_subtest(self):
                    with self.subTest(): self.fail()
                def test_success(self):
                    with self.subTest(): pass
            """
        result = self.run_scenarios(test_a=module)
        self.expect(result, 1, "test_error is running", "test_failure is running", "test_subtest is running")
        self.assertNotIn("test_success is", result[1])

    def test_an_interrupted_scenario_cleans_up(self) -> None:
        marker = Path(self.enterContext(tempfile.TemporaryDirectory()), "cleaned")
        module = f"""
            import time
            class A(TestCase):
                def test_a(self):
                    self.addCleanup(os.mkdir, "{marker}")
                    os.kill(os.getppid(), 15)
                    time.sleep(600)
            """
        self.expect(self.run_scenarios(test_a=module), 143, "interrupted: ", " 0 failed")
        self.assertTrue(marker.exists())

    def test_at_most_two_kubernetes_suites_run_at_a_time(self) -> None:
        running = Path(self.enterContext(tempfile.TemporaryDirectory()))
        case = f"""
            import time
            class A(TestCase):
                def test_a(self):
                    os.mkdir("{running}/" + __name__)
                    time.sleep(1)
                    self.assertLessEqual(len(os.listdir("{running}")), 2)
                    os.rmdir("{running}/" + __name__)
        """
        self.expect(self.run_scenarios("--jobs", "4", **{f"test_helm_{name}": case for name in "abcd"}), 0, "5 passed, 0 failed")

    def test_skipped_scenarios_are_named(self) -> None:
        case = "class A(TestCase):\n def test_a(self): pass\n def test_b(self): pass"
        result = self.run_scenarios(
            skips="test_a.A/test_a expected\ntest_a.A/test_gone expected\ntest_c.A/test_a expected",
            test_a=f"@skip('class')\n{case}",
            test_b=f"def setUpModule(): raise SkipTest('setup')\n{case}",
            test_c="raise SkipTest('import')",
        )
        self.expect(result, 1, "1 skipped: expected", "STALE ENTRY: test_a.A/test_gone", "0 failed, 5 skipped")
        self.expect(result, 1, *(f"UNEXPECTED SKIP: Scenarios.test_{end}" for end in ("a.A/test_b: class", "b.A/test_b: setup", "c: import")))
        self.assertNotIn("STALE ENTRY: test_c", result[1])

    def test_a_machine_without_micromamba_may_skip_only_the_tests_that_need_it(self) -> None:
        case = "@skip('needs helm; install micromamba')\nclass A(TestCase):\n def test_a(self): pass"
        other = case.replace("helm; install micromamba", "govulncheck")
        with mock.patch.dict(os.environ, EDGENODE_WITHOUT_MICROMAMBA="0"):
            self.expect(self.run_scenarios(test_a=case), 1, "UNEXPECTED SKIP: Scenarios.test_a.A/test_a")
        with mock.patch.dict(os.environ, EDGENODE_WITHOUT_MICROMAMBA="1"):
            self.expect(self.run_scenarios(test_a=case), 0, "1 skipped: needs helm; install micromamba")
            self.expect(self.run_scenarios(test_a=case, test_b=other), 1, "UNEXPECTED SKIP: Scenarios.test_b.A/test_a")

    def test_entries_for_scenarios_are_not_stale_in_a_run_without_them(self) -> None:
        self.expect(self.run_tests("M.A/a()", skips="test_a.A/test_a long run"), 0, "1 passed")
