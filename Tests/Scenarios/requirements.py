"""Decorators that skip a test or a class unless the machine has what it needs.

They also decide which make target runs it: `make test-system` if it needs more than an ordinary user gets from `make test`.
"""

import os
import re
import unittest

from harness import ROOT

IS_SOAK = os.environ.get("EDGENODE_SOAK") == "1"
# Releases 0.5.0, 0.4.0 and 0.3.0, and a release without the hosted log, signatures and the vulnerability database.
LATEST, PREVIOUS, OLDER, LEGACY = (os.environ.get(f"EDGENODE_{name}") for name in ("LATEST", "PREVIOUS", "OLDER", "LEGACY"))
# Release 0.6.0, whose client nodes trust the members' shared secret.
V060 = os.environ.get("EDGENODE_V060")
# The paths in .cache that exist only where micromamba is installed.
FROM_CONDA = re.compile(r"checkers/bin/(cosign[23]|etcd|helm|kube-apiserver|minio|trivy|weed)|(compose|kubernetes)/.*")
# The paths in .cache that `make test` downloads.
FROM_MAKE_TEST = re.compile(r"(go|bin|tree|clients|checkers/python)(/.*)?")


def system_requirement(is_met: object, reason: str):
    """Like `unittest.skipUnless`, and gives the test to `make test-system` whether or not the requirement is met."""

    def decorate(test):
        test = unittest.skipUnless(is_met, reason)(test)
        test.is_system_test = True
        return test

    return decorate


needs_root = system_requirement(os.geteuid() == 0, "namespaces and mounts need root")
needs_browser = system_requirement(os.access("/usr/bin/chromium", os.X_OK), "needs Debian's chromium")
needs_v060 = unittest.skipUnless(V060, "needs a build of commit c023cab5 in EDGENODE_V060; make soak")
needs_latest = unittest.skipUnless(LATEST, "needs a build of commit 508b56a8 in EDGENODE_LATEST; make soak")
needs_previous = unittest.skipUnless(PREVIOUS, "needs a build of commit 243caf47 in EDGENODE_PREVIOUS; make soak")
needs_older = unittest.skipUnless(OLDER, "needs a build of commit 862ec42a in EDGENODE_OLDER; make soak")
needs_legacy = unittest.skipUnless(LEGACY, "needs a build of commit f94722c8 in EDGENODE_LEGACY")


def needs_tools(*paths: str):
    """The paths are relative to .cache."""
    missing = [path for path in paths if not (ROOT / ".cache" / path).exists()]
    needs = f"needs {', '.join(f'.cache/{path}' for path in missing)}"
    if all(map(FROM_MAKE_TEST.fullmatch, paths)):
        return unittest.skipIf(missing, f"{needs}; run make test")
    # With EDGENODE_WITHOUT_MICROMAMBA=1, CI accepts a skip with the first remedy.
    remedy = "install micromamba and run" if all(map(FROM_CONDA.fullmatch, missing)) else "run"
    return system_requirement(not missing, f"{needs}; {remedy} make test-system, or make soak for a long test")


def needs_kubelets(case):
    needs_cgroup_v1 = unittest.skipUnless(os.path.isdir("/sys/fs/cgroup/memory"), "the kubelets' sandbox needs cgroup v1")
    return needs_root(needs_cgroup_v1(needs_tools("kubernetes/conda/bin/kubelet")(case)))
