"""The arm64 program under qemu-user. EDGENODE_ARM64 names it, and defaults to the output of `make arm64`."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from dates import CLOCK_SOURCE
from harness import PROGRAM, ROOT
from other_programs import SeveralPrograms, wrapper

ARM64 = Path(os.environ.get("EDGENODE_ARM64", ROOT / ".build-arm64/release/edgenode"))
SYSROOT = ROOT / ".cache/arm64/sysroot"
# ARMv8.0. qemu cannot remove the crypto extensions, which this board lacks, so libcrypto is told to use only NEON.
RASPBERRY_PI_4 = ("-cpu", "cortex-a72", "-E", "OPENSSL_armcap=1")
# The arm64 program cannot load the host's build of scripts/cluster/clock.c. A test that runs at another date gives it the
# build in $0 instead, and a mount gives it the boot ID of a simulated reboot.
WITH_CLOCK = """
[ -z "$CLOCK_BASE_OFFSET" ] || { unset LD_PRELOAD; export QEMU_SET_ENV="LD_PRELOAD=$0"; }
[ -n "$BOOT_ID_FILE" ] || exec "$@"
exec unshare --map-root-user --mount sh -c 'mount --bind "$BOOT_ID_FILE" /proc/sys/kernel/random/boot_id && exec "$@"' sh "$@"
"""

needs_arm64 = unittest.skipUnless(
    ARM64.exists() and SYSROOT.exists() and shutil.which("qemu-aarch64"), "needs the arm64 program and qemu-user; make arm64"
)


def emulate(case: unittest.TestCase, program: Path = ARM64) -> str:
    """Returns a script that runs the program, so that no binfmt_misc handler is needed."""
    library = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-clock-"))) / "clock.so"
    compiler = [os.environ.get("TEST_CLANG", "clang"), "-target", "aarch64-linux-gnu", "--sysroot", SYSROOT, "-fuse-ld=lld"]
    subprocess.run([*compiler, "-shared", "-fPIC", "-nostdlib", "-o", library, CLOCK_SOURCE], check=True)
    return wrapper(case, "sh", "-c", WITH_CLOCK, library, "qemu-aarch64", "-L", SYSROOT, *RASPBERRY_PI_4, program)


class TwoArchitectures(SeveralPrograms):
    def setUp(self) -> None:
        super().setUp()
        self.amd64, self.arm64 = PROGRAM, emulate(self)
