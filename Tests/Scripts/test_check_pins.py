"""The check that Package.swift pins every resolved package."""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).parents[2] / "scripts/check_pins.py"
RESOLVED = {"pins": [{"identity": "swift-a", "location": "https://example.test/org/Swift-A.git", "state": {"version": "1.2.3"}}]}
PIN = '.package(url: "https://example.test/org/Swift-A", exact: "1.2.3"),'


class Pins(unittest.TestCase):
    def check(self, manifest):
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "Package.swift").write_text(manifest)
            Path(folder, "Package.resolved").write_text(json.dumps(RESOLVED))
            result = subprocess.run([sys.executable, "-B", SCRIPT], cwd=folder, capture_output=True, text=True, check=False)
        return result.returncode, result.stderr.splitlines()[1:]

    def test_an_exact_version_passes(self):
        for line in PIN, PIN.replace('A"', 'A.git"'), PIN.replace(")", ", traits: [])"):
            self.assertEqual(self.check(f"        {line}"), (0, []))

    def test_any_other_package_is_reported_with_the_line_to_add(self):
        for line in "", f"// {PIN}", PIN.replace("exact", "from"):
            self.assertEqual(self.check(line), (1, [f"    {PIN}"]))
