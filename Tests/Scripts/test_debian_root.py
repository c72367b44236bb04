"""Tests scripts/debian-root.sh."""

import os
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]


class PrepareTests(unittest.TestCase):
    def test_an_unreachable_archive_is_named_as_the_cause(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # The proxy's port is bound, but refuses connections.
        proxy = self.enterContext(socket.socket())
        proxy.bind(("127.0.0.1", 0))
        settings = {"Acquire::http::Proxy": f"http://127.0.0.1:{proxy.getsockname()[1]}", "Acquire::Retries": "0"}
        settings |= {"Dir::Etc::Parts": "/dev/null", "Dir::Etc::Main": "/dev/null"}
        (folder / "apt.conf").write_text("".join(f'{name} "{value}";\n' for name, value in settings.items()))
        script = 'source scripts/common.sh; source scripts/debian-root.sh; prepare "$0" amd64 bookworm deb-src'
        variables = {**os.environ, "APT_CONFIG": str(folder / "apt.conf"), "LC_ALL": "C"}
        result = subprocess.run(["bash", "-c", script, folder / "root"], cwd=ROOT, env=variables, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertRegex(result.stderr, r"Cannot fetch the package lists of Debian bookworm: .*127\.0\.0\.1.*\n +Check the network")
