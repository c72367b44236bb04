"""A rollout of an image and a go.mod to sites that are configured by hand, with real clients, TLS and private content."""

import re
import subprocess
import unittest

from crashes import REPORTING
from dates import SHIFT
from harness import PROGRAM, ROOT
from requirements import needs_root, needs_tools


@needs_root
@needs_tools("clients/usr/bin/skopeo")
class Story(unittest.TestCase):
    def test_secure(self):
        # Real clients get a network that has only loopback.
        words = ["unshare", "--net", "sh", "-c", "ip link set lo up && exec /usr/bin/python3 -B -m story"]
        environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONPATH": f"{ROOT}/scripts:{ROOT}/Tests/Scenarios", "EDGENODE": PROGRAM, **REPORTING, **SHIFT}
        result = subprocess.run(words, env=environment, capture_output=True, text=True, timeout=800, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertIn("till, revision 2: 2 of 2 sites complete", result.stdout)
        self.assertEqual(result.stdout.count("shop-oslo runs till 4.2"), 2)
        self.assertGreater(int(re.search(r"(\d+)% saved", result.stdout)[1]), 70, result.stdout)
