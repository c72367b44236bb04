"""Tests packaging/check-program.sh with small C programs, and the statements about what the program is made of."""

import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]
EMPTY = "int main(void) { return 0; }"
CALLER = "int feature(void); int main(void) { return feature(); }"


class CheckProgramTests(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="with space ")))

    def compile(self, source: str, *options: str | Path, name: str = "program") -> Path:
        file = self.folder / "source.c"
        file.write_text(source)
        subprocess.run([shutil.which("clang") or "cc", "-fno-builtin", "-o", self.folder / name, file, *options], check=True)
        return self.folder / name

    def program_that_needs(self, library: str, version: str) -> Path:
        script = self.folder / "versions"
        script.write_text(f"{version} {{ global: feature; }};")
        options = "-shared", "-fPIC", f"-Wl,-soname,{library}", f"-Wl,--version-script={script}"
        return self.compile(CALLER, self.compile("int feature(void) { return 0; }", *options, name="library.so"))

    def check(self, program: Path, script: str = "check-program.sh") -> tuple[int, str]:
        result = subprocess.run([ROOT / "packaging" / script, program], capture_output=True, text=True, check=False)
        return result.returncode, result.stdout + result.stderr

    def assert_refused(self, program: Path, *texts: str) -> None:
        status, output = self.check(program)
        self.assertEqual(status, 1, output)
        for text in texts:
            self.assertIn(text, output)

    def test_versions_up_to_the_limit_pass(self) -> None:
        for library, version in ("libm.so.6", "GLIBC_2.34"), ("libm.so.6", "GLIBC_2.4"), ("libstdc++.so.6", "CXXABI_1.3.9"):
            with self.subTest(version):
                self.assertEqual(self.check(self.program_that_needs(library, version)), (0, ""))

    def test_other_versions_are_refused_with_their_symbols(self) -> None:
        for library, version in (
            ("libm.so.6", "GLIBC_2.100"),
            ("libm.so.6", "GLIBC_PRIVATE"),
            ("libm.so.6", "GLIBC_ABI_DT_RELR"),
            ("libstdc++.so.6", "GLIBCXX_3.4.30"),
            ("libcrypto.so.3", "OPENSSL_3.0.3"),
            ("libcrypto.so.3", "OTHER_1"),
        ):
            with self.subTest(version):
                self.assert_refused(self.program_that_needs(library, version), f"{version} of {library} for: feature.", "compat.c")

    def test_hypot_passes_only_with_the_compatibility_functions(self) -> None:
        source = "#include <math.h>\nint main(int n, char **_) { return hypot(3 * n, 4) + hypotf(5 * n, 12) != 18; }"
        self.assert_refused(self.compile(source, "-lm"), "GLIBC_2.35 of libm.so.6 for: hypot hypotf.")
        program = self.compile(source, ROOT / "packaging/link/compat.c", "-lm")
        self.assertEqual(self.check(program), (0, ""))
        subprocess.run([program], check=True)

    def test_another_library_is_refused(self) -> None:
        self.assert_refused(self.program_that_needs("libzstd.so.1", "ZSTD_1"), "It needs libzstd.so.1.", "prepare.sh")

    def test_a_debug_program_is_refused(self) -> None:
        self.assert_refused(self.program_that_needs("libswiftCore.so", "SWIFT_1"), "make build", "--local")

    def test_an_executable_stack_is_refused(self) -> None:
        self.assert_refused(self.compile(EMPTY, "-Wl,-z,execstack"), "executable stack")

    def test_text_relocations_are_refused(self) -> None:
        source = '__asm__(".text; .balign 8; .quad main");' + EMPTY
        self.assert_refused(self.compile(source, "-fPIE", "-pie", "-Wl,-z,notext"), "text relocations")

    def test_other_files_are_refused(self) -> None:
        self.assert_refused(self.folder / "missing", "is not a file")
        self.assert_refused(Path(__file__), "is not a dynamically linked Linux program")

    def test_a_program_without_a_list_of_libraries_is_reported(self) -> None:
        status, output = self.check(self.compile(EMPTY), "linked-libraries.sh")
        self.assertEqual(status, 1)
        self.assertIn("not a release program", output)


class DependencyTests(unittest.TestCase):
    def test_direct_dependencies_have_one_exact_version(self) -> None:
        main, fuzz = (set(re.findall(r"\.package\(.*\)", (ROOT / path / "Package.swift").read_text())) for path in (".", "Fuzz"))
        self.assertTrue(fuzz)
        self.assertLessEqual(fuzz, main)
        self.assertEqual([line for line in main if "exact:" not in line], [])

    def test_the_notices_name_each_static_library(self) -> None:
        names = re.findall(r'^ +\[(\w+)\]="', (ROOT / "packaging/link/prepare.sh").read_text(), re.MULTILINE)
        self.assertIn("zstd", names)
        notices = (ROOT / "THIRD-PARTY-NOTICES.md").read_text().split("## Shared libraries")[0]
        words = {word.removeprefix("lib") for word in re.findall(r"\w+", notices.lower().replace("-", "").replace("+", "plus"))}
        self.assertEqual([name for name in names if name not in words and name.removesuffix("3") not in words], [])
