"""A test that GitHub's runners skip fails the workflow, and so blocks a release, unless it is listed."""

import subprocess
import sys
import unittest
from unittest import mock

from harness import PROGRAM, ROOT
from requirements import needs_tools

# A job's container has only cgroup v2, and its cgroup delegates no controllers. This prints the tests that are skipped for that.
LIST_SKIPS = """
import os, sys, pathlib, kubernetes_hosts, scenario_worker, soak_list
is_directory, may_access = os.path.isdir, os.access
os.path.isdir = lambda path: not str(path).startswith("/sys/fs/cgroup/") and is_directory(path)
os.access = lambda path, *more, **options: not str(path).startswith("/sys/fs/cgroup") and may_access(path, *more, **options)
kubernetes_hosts.own_cgroups = dict
soak = soak_list.SoakList("scripts/soak-tests.txt")
for test in scenario_worker.discover(pathlib.Path("Tests/Scenarios")):
    if "/" in test and not soak.contains(test):
        _, module, name, method = test.replace("/", ".").split(".")
        case = getattr(sys.modules[module], name)
        if any("cgroup" in getattr(part, "__unittest_skip_why__", "") for part in (case, getattr(case, method))):
            print(test.partition(".")[2])
"""


class Runners(unittest.TestCase):
    def test_the_tests_that_need_cgroups_may_be_skipped(self):
        variables = {"EDGENODE": PROGRAM, "PATH": "/usr/bin:/bin", "PYTHONPATH": "Tests/Scenarios:scripts"}
        skipped = set(subprocess.check_output([sys.executable, "-B", "-c", LIST_SKIPS], cwd=ROOT, env=variables, text=True).split())
        expected = {line.partition(" ")[0] for line in (ROOT / "scripts/expected-skips.txt").read_text().splitlines()}
        self.assertTrue(skipped, "the runner's cgroups are no longer simulated")
        self.assertEqual(skipped - expected, set(), "add these tests to scripts/expected-skips.txt")

    def test_only_a_program_from_conda_asks_for_micromamba(self):
        """The arm64 job accepts that remedy, so it must not hide any other missing program."""
        helm, govulncheck = "checkers/bin/helm", "checkers/bin/govulncheck"
        for paths, asks in ([helm, "kubernetes/conda/bin/kubelet"], True), ([govulncheck], False), ([helm, govulncheck], False):
            with self.subTest(paths), mock.patch("pathlib.Path.exists", return_value=False):
                reason = needs_tools(*paths)(lambda: None).__unittest_skip_why__
                self.assertEqual("install micromamba" in reason, asks, reason)
