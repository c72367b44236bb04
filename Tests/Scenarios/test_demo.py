"""`make demo` on a terminal, with a given program."""

import os
import pty
import re
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import PROGRAM, ROOT
from requirements import needs_root, needs_tools


@needs_root
@needs_tools("demo/.stamp")
class Demo(unittest.TestCase):
    def check_cluster(self, output):
        """The demo compares each pulled layer with the pushed one, and its relay counts the bytes on the link."""
        pulls = re.findall(r"(edge\d) served (\S+) intact: a layer of ([\d,]+) bytes, with ([\d,]+) bytes over the link", output)
        self.assertEqual([pull[:2] for pull in pulls], [("edge1", "4.1"), ("edge2", "4.1"), ("edge1", "4.2")], output)
        first, neighbor, update = (int(crossed.replace(",", "")) / int(size.replace(",", "")) for *_, size, crossed in pulls)
        self.assertEqual(len(re.findall(r"(?m)^ +edge[23] .* alive ", output)), 2, output)
        self.assertTrue(1 <= first < 1.05, output)
        self.assertLess(neighbor, 0.01, output)
        self.assertTrue(0 < update < 0.5, output)
        self.assertIn("as missing chunks", output)
        self.assertRegex(output, r"registry\$ kill -KILL \d+\nedge1\$ kill -KILL \d+\nnew-pc\$ skopeo .*\n(    .*\n)*edge3 served all of 4.2")
        base, crossed = (int(text.replace(",", "")) for text in re.search(r"base layer of ([\d,]+) bytes, with ([\d,]+)", output).groups())
        self.assertTrue(1 <= crossed / base < 1.05, output)
        self.assertIn("2 can be pulled offline; 2 also after losing any one node", output)

    def test_the_page_stays_up_until_ctrl_c(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # The demo would fail if it read this configuration.
        config = home / "cluster.toml"
        config.write_text("invalid")
        environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": home, "TMPDIR": home, "EDGENODE": PROGRAM, "EDGENODE_CONFIG": config}
        controller, terminal = pty.openpty()
        screen = self.enterContext(open(controller))
        demo = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "ip link set lo up && exec make demo"],
            cwd=ROOT, env=environment, stdin=terminal, stdout=terminal, stderr=terminal, start_new_session=True,
        )
        os.close(terminal)
        output = ""
        try:
            while "Press Enter" not in output:
                try:
                    output += next(screen)
                except (OSError, StopIteration):
                    self.fail(f"the demo ended early:\n{output}")
            url = re.search(r"http://admin:\S+", output)[0]
            page = subprocess.check_output(["nsenter", "--net", "--target", str(demo.pid), "curl", "-fsS", "-m", "60", url], env=environment, text=True)
        finally:
            os.killpg(demo.pid, signal.SIGINT)
            demo.wait(60)

        self.check_cluster(output)
        self.assertIn("joined the site shop-oslo", output)
        self.assertIn("till, revision 2: 1 of 1 site complete", output)
        self.assertIn("The till has release 4.2", output)
        self.assertGreater(int(re.search(r"saved \S+ MB \((-?\d+)%\)", output)[1]), 50, output)
        self.assertIn("shop-oslo", page)
        self.assertEqual(list(home.iterdir()), [config])
        self.assertRaises(ProcessLookupError, os.killpg, demo.pid, 0)
