"""What `only=` builds."""

import subprocess
import sys
import unittest
from pathlib import Path

SCRIPT = Path(__file__).parents[2] / "scripts" / "select_tests.py"


class Needs(unittest.TestCase):
    def test_a_selection_needs_only_its_own_targets(self):
        cases = {
            r"ContainerTests/Faults/completes\(trouble:\)|^HoldsTests": "ClientTests HoldsTests",
            "test_access_matrix": "edgenode",
            "test_previous_release.Mixed": "OLDER edgenode",
            "no such test": "",
        }
        for pattern, needs in cases.items():
            with self.subTest(pattern):
                self.assertEqual(subprocess.check_output([sys.executable, "-B", SCRIPT, pattern], text=True).strip(), needs)
