"""What a selection of tests builds, and which make target has a Swift test."""

import subprocess
import sys
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).parents[2] / "scripts"
sys.path.insert(0, str(SCRIPTS))
import swift_tests

SOURCE = """
@Suite(
    "Disks", .serialized,
    .enabled(if: geteuid() == 0, "only root may mount"))
struct Disks {
    @Test func fills() {}
}

@Suite("Pages") struct Pages {
    @Test(
        .enabled(
            if: hasBrowser,
            "needs chromium, which make test-system installs"))
    func renders(isDark: Bool) {}

    @Test(.enabled(if: hasGo, "needs the Go releases that make test downloads")) func builds() {}

    @Test func owns() { let isRoot = geteuid() == 0 }

    struct Helper {}
}
"""


def select(*options):
    return subprocess.run([sys.executable, "-B", SCRIPTS / "select_tests.py", *options], capture_output=True, text=True, check=False)


class Needs(unittest.TestCase):
    def test_a_selection_needs_only_its_own_targets(self):
        cases = {
            ("--only", r"ContainerTests/Faults/completes\(trouble:\)|^HoldsTests"): "ClientTests HoldsTests",
            ("--only", "test_previous_release.Mixed"): "OLDER edgenode",
            ("--target", "soak", "--part", "fuzzers"): "Fuzzers",
        }
        for options, needs in cases.items():
            with self.subTest(options):
                self.assertEqual(select(*options).stdout.strip(), needs)

    def test_the_other_target_is_named(self):
        result = select("--target", "test", "--only", "test_three_machines|test_loopback_cluster")
        self.assertEqual((result.returncode, result.stdout), (0, "edgenode\n"))
        self.assertRegex(result.stderr, r"note: For \d+ of the \d+ matching tests, run: make test-system only='test_three")
        result = select("--target", "test-system", "--only", "test_loopback_cluster")
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertRegex(result.stderr, r"error: .* run: make test only='test_loopback_cluster'")

    def test_an_invalid_selection_is_reported(self):
        for options, message in {("--only", "no such test"): "No test matches", ("--only", "("): "not a regular", ("--part", "x"): "no part 'x'"}.items():
            with self.subTest(options):
                result = select(*options)
                self.assertEqual(result.returncode, 1)
                self.assertIn(message, result.stderr)


class SwiftRequirements(unittest.TestCase):
    def test_only_root_or_the_name_of_the_target_makes_a_system_test(self):
        system = [name for name, attribute in swift_tests.declarations_in(SOURCE) if swift_tests.SYSTEM_REQUIREMENT.search(attribute)]
        self.assertEqual(system, ["Disks", "Pages/renders(isDark:)"])
