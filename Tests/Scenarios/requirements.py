"""Decorators that skip a test or a class unless the machine has what it needs."""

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

needs_root = unittest.skipUnless(os.geteuid() == 0, "namespaces need root")
needs_v060 = unittest.skipUnless(V060, "needs a build of commit 7b7b0eb6 in EDGENODE_V060; make soak")
needs_latest = unittest.skipUnless(LATEST, "needs a build of commit 508b56a8 in EDGENODE_LATEST; make soak")
needs_previous = unittest.skipUnless(PREVIOUS, "needs a build of commit 243caf47 in EDGENODE_PREVIOUS; make soak")
needs_older = unittest.skipUnless(OLDER, "needs a build of commit 862ec42a in EDGENODE_OLDER; make soak")
needs_legacy = unittest.skipUnless(LEGACY, "needs a build of commit f94722c8 in EDGENODE_LEGACY")


def needs_tools(*paths: str):
    """The paths are relative to .cache."""
    missing = [path for path in paths if not (ROOT / ".cache" / path).exists()]
    # With EDGENODE_WITHOUT_MICROMAMBA=1, CI accepts a skip with the first remedy.
    remedy = "install micromamba and run make test" if all(map(FROM_CONDA.fullmatch, missing)) else "run make test, or make soak for a long test"
    return unittest.skipIf(missing, f"needs {', '.join(f'.cache/{path}' for path in missing)}; {remedy}")


def needs_kubelets(case):
    needs_cgroup_v1 = unittest.skipUnless(os.path.isdir("/sys/fs/cgroup/memory"), "the kubelets' sandbox needs cgroup v1")
    return needs_root(needs_cgroup_v1(needs_tools("kubernetes/conda/bin/kubelet")(case)))
