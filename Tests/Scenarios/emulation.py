"""The arm64 program under qemu-user. EDGENODE_ARM64 names it, and defaults to the output of `make arm64`."""

import os
import shlex
import shutil
import tempfile
import unittest
from pathlib import Path

from harness import PROGRAM, ROOT, Node, Scenario

ARM64 = Path(os.environ.get("EDGENODE_ARM64", ROOT / ".build-arm64/release/edgenode"))
SYSROOT = ROOT / ".cache/arm64/sysroot"
# ARMv8.0. qemu cannot remove the crypto extensions, which this board lacks, so libcrypto is told to use only NEON.
RASPBERRY_PI_4 = ("-cpu", "cortex-a72", "-E", "OPENSSL_armcap=1")

needs_arm64 = unittest.skipUnless(
    ARM64.exists() and SYSROOT.exists() and shutil.which("qemu-aarch64"), "needs the arm64 program and qemu-user; make arm64"
)


def emulate(case: unittest.TestCase, program: Path = ARM64) -> str:
    """Returns a script that runs the program, so that no binfmt_misc handler is needed."""
    script = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-qemu-"))) / program.name
    command = shlex.join(["qemu-aarch64", "-L", str(SYSROOT), *RASPBERRY_PI_4, str(program)])
    script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    script.chmod(0o755)
    return str(script)


class TwoArchitectures(Scenario):
    """Each new node takes the next of `self.programs`. After those, the nodes run the amd64 program."""

    def setUp(self) -> None:
        self.amd64, self.arm64 = PROGRAM, emulate(self)
        self.programs: list[str] = []

    def node(self, configuration: str | None = None) -> Node:
        node = super().node()
        node.program = self.programs.pop(0) if self.programs else self.amd64
        if configuration is not None:
            node.configure(configuration)
            node.start()
        return node
