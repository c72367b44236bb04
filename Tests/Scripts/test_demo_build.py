"""How scripts/demo.sh finds or builds the program. The compiler, the downloads and the story are stand-ins."""

import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2] / "scripts"
CURRENT = '[ "$1" = help ] && echo "USAGE: edgenode ls [--site]" || echo 0.6.0'
# Opening the FIFO blocks until the downloads open it too, so both must run at the same time.
SWIFT = '[ "$1" = build ] || exit 1; cat fifo >download.pid; echo "swift $*"; '


class DemoBuild(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {"PATH": f"{self.root}/bin:/usr/bin:/bin"}
        os.mkfifo(self.root / "fifo")
        self.program("bin/edgenode", "echo 0.5.0")
        self.program("bin/python3", '[ "$1" = -c ] || echo "$*"')
        self.program("bin/swift", SWIFT)
        self.program("scripts/setup.sh", "touch installed")
        self.program("scripts/setup-demo.sh", "[ ! -e installed ] || echo $$ >fifo")
        self.program("scripts/version.sh", "echo 0.6.0")
        for name in "common.sh", "demo.sh", "swift-build.sh":
            shutil.copy(SCRIPTS / name, self.root / "scripts")

    def program(self, name, body):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)
        return path

    def demo(self, status=0):
        result = subprocess.run(
            ["scripts/demo.sh"], cwd=self.root, env=self.environment, capture_output=True, text=True, timeout=60, check=False,
            start_new_session=True,
        )
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stdout + result.stderr

    def test_an_existing_program_needs_no_build(self):
        for name in "bin/edgenode", ".build/release/edgenode":
            self.assertIn(f"demo.story {self.program(name, CURRENT)} ", self.demo())
        self.environment["EDGENODE"] = "my programs/edgenode"
        self.assertIn(f"demo.story {self.program('my programs/edgenode', CURRENT)} ", self.demo())
        self.assertFalse((self.root / "installed").exists())

    def test_an_unusable_program_is_refused(self):
        for name, message in ("missing", "not an executable file"), ("edgenode", "too old for the demo (0.5.0)"):
            self.environment["EDGENODE"] = name
            self.assertIn(message, self.demo(1))

    def test_an_old_installation_causes_a_build(self):
        output = self.demo()
        self.assertIn("too old", output)
        self.assertRegex(output, "swift build -c debug .*-whole-module-optimization")
        self.assertIn(f"demo.story {self.root}/.build/debug/edgenode ", output)

    def test_ci_builds_with_the_same_flags_and_environment(self):
        self.program("bin/swift", '[ "$1" = build ] && echo "$* $CI"')
        commands = {
            subprocess.check_output(["scripts/swift-build.sh", "debug"], cwd=self.root, env={**self.environment, "CI": ci})
            for ci in ("", "true")
        }
        self.assertEqual(len(commands), 1, commands)

    def test_a_failed_download_is_shown(self):
        self.program("scripts/setup-demo.sh", "echo $$ >fifo; echo unreachable; exit 1")
        self.assertIn("unreachable", self.demo(1))

    def test_a_failed_or_interrupted_build_stops_the_downloads(self):
        self.program("scripts/setup-demo.sh", "echo $$ >fifo; exec sleep 120")
        for ending, status in ("exit 1", 1), ("kill -TERM 0", -signal.SIGTERM):
            self.program("bin/swift", SWIFT + ending)
            self.demo(status)
            self.assertRaises(ProcessLookupError, os.kill, int((self.root / "download.pid").read_text()), 0)
