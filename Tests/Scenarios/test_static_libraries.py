"""A small C program that is linked like the release program behaves as it does with Debian 12's shared libraries."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from emulation import SYSROOT, emulate
from harness import ROOT

LIBRARIES = [f"-l{name}" for name in ("isal", "lz4", "m", "psl", "sodium", "sqlite3", "yaml", "zstd")]
SEARCH_PATH = f"{Path(os.environ.get('TEST_CLANG', '/usr/bin/clang')).parent}:{os.environ['PATH']}"


class StaticLibraries(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def output(self, *words: str | Path) -> str:
        result = subprocess.run(words, env=os.environ | {"PATH": SEARCH_PATH}, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def compile(self, name: str, *options: str) -> Path:
        self.output("clang", "-O1", ROOT / "Tests/Data/static-libraries.c", "-o", self.folder / name, *options, *LIBRARIES)
        return self.folder / name

    def link_like_a_release(self, sysroot: str, *options: str) -> Path:
        arguments = self.output(ROOT / "packaging/link/prepare.sh", self.folder, sysroot).splitlines()
        flags = [value for option, value in zip(arguments[::2], arguments[1::2], strict=True) if option == "-Xlinker"]
        # SwiftPM also passes -L directly, which puts it before the system's directories.
        program = self.compile("static", *options, *(flag if flag.startswith("-L") else f"-Wl,{flag}" for flag in flags))
        self.output(ROOT / "packaging/check-program.sh", program)
        return program

    def test_this_machine(self) -> None:
        program = self.link_like_a_release("", "-fuse-ld=gold", "-Wl,--gc-sections")
        self.assertEqual(self.output(program), self.output(self.compile("shared")))
        self.output("strip", "--strip-unneeded", program)
        self.assertRegex(self.output(ROOT / "packaging/linked-libraries.sh", program), r"(?m)^libzstd 1\.5\.4\S+ BSD-3-Clause$")

    @unittest.skipUnless(SYSROOT.exists() and shutil.which("qemu-aarch64"), "needs the arm64 sysroot and qemu-user; make arm64")
    def test_arm64(self) -> None:
        options = "-target", "aarch64-linux-gnu", f"--sysroot={SYSROOT}", "-fuse-ld=lld", "-Wl,--gc-sections"
        program = self.link_like_a_release(str(SYSROOT), *options)
        self.assertEqual(self.output(emulate(self, program)), self.output(self.compile("shared")))
        self.assertIn("libisal ", self.output(ROOT / "packaging/linked-libraries.sh", program))
