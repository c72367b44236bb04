"""A node that crashes prints the signal and a backtrace, and fails the run although its test passes."""

import os
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from crashes import reports_in
from harness import PROGRAM, ROOT
from requirements import needs_root, needs_tools

# Once the file `crash` is in the node's home, an event loop reads address 0 instead of waiting for events.
FAULT = """
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

int epoll_wait(int poller, struct epoll_event *events, int count, int timeout) {
    char thread[16];
    prctl(PR_GET_NAME, thread);
    if (thread[0] == 'N' && chdir(getenv("HOME")) == 0 && access("crash", F_OK) == 0) return *(volatile int *)0;
    return epoll_pwait(poller, events, count, timeout < 0 ? 100 : timeout, NULL);
}
"""
RESTART = """
import contextlib, os
from harness import Scenario

class Restart(Scenario):
    def test(self):
        node = self.node()
        node.configure("")
        environment = dict(node.environment)
        {prepare}
        node.start()
        {end}
        node.process.wait(60)
        node.environment = environment
        with contextlib.suppress(AssertionError):
            node.stop()
        node.start()
"""
SERVICE = """
import unittest
from pathlib import Path
from harness import PROGRAM, wait_until
from machines import Machine

class Service(unittest.TestCase):
    def test(self):
        machine = Machine(self, "edge", shared=[Path(PROGRAM).resolve().parent])
        machine.install_program()
        machine.run("systemctl start edgenode && systemctl kill --kill-whom main --signal ABRT edgenode")
        wait_until(lambda: machine.run("systemctl show --value -p NRestarts edgenode") == "1\\n", "systemd restarts the node")
"""


class Crashes(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))

    def run_suite(self, source):
        """Runs a scenario as `make test` does, and returns the exit status and the output."""
        (self.folder / "test_inner.py").write_text(f"import sys\nsys.path.append({str(ROOT / 'Tests/Scenarios')!r})\n{source}")
        options = ["--scenarios", PROGRAM, "--scenario-directory", self.folder, "--expected-skips", os.devnull, "--soak-tests", os.devnull]
        result = subprocess.run([sys.executable, "-B", ROOT / "scripts/run_tests.py", *options], capture_output=True, text=True, check=False)
        return result.returncode, result.stdout + result.stderr

    def test_a_segmentation_fault_fails_the_run_with_a_backtrace(self):
        library = self.folder / "fault.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=FAULT, text=True, check=True)
        prepare, end = f"node.environment['LD_PRELOAD'] = '{library}'", "node.write('crash', '')"
        status, output = self.run_suite(RESTART.format(prepare=prepare, end=end))
        self.assertEqual((status, output.splitlines()[-1]), (1, "1 passed, 1 failed, 0 skipped"), output)
        self.assertRegex(output, r"FAILED: Scenarios.test_inner.Restart\n +edgenode \S+ crashed: SIGSEGV at address 0x0 in thread NIO-\S+\n")
        self.assertRegex(output, r"epoll_wait \(fault.so\)\n(.*\n)*.*SelectableEventLoop")

    def test_a_backtrace_is_kept_if_another_thread_logs_during_it(self):
        report = ["edgenode 0.6.0 crashed: SIGABRT in thread edgenode", "/lib/libc.so.6(+0x8af1c)[0x7f01]", "/usr/bin/edgenode(+0x1c)[0x5501]"]
        self.assertEqual(reports_in("\n".join([report[0], "notice serving", report[1], "notice ready", report[2]])), report)

    def test_only_a_kill_by_the_test_is_accepted(self):
        status, output = self.run_suite(RESTART.format(prepare="", end="node.process.kill()"))
        self.assertEqual(status, 0, output)
        status, output = self.run_suite(RESTART.format(prepare="", end=f"os.kill(node.process.pid, {signal.SIGKILL.value})"))
        self.assertEqual(status, 1, output)
        self.assertIn("a node died of SIGKILL, which no test sent", output)

    @needs_root
    @needs_tools("systemd-root/.stamp")
    def test_a_crash_of_a_service_fails_the_run(self):
        status, output = self.run_suite(SERVICE)
        self.assertEqual(status, 1, output)
        self.assertRegex(output, r"edgenode \S+ crashed: SIGABRT in thread .*\n +\S+ \(libc.so.6")
