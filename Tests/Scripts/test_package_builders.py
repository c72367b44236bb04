"""Builds the three packages around a stub, and runs the archive's installer without a service."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]
VERSION = "1.2.3+45.6abcdef"
STUB = f'int puts(const char *); int main(void) {{ puts("edgenode {VERSION}"); }}'


def run(*words, **options):
    return subprocess.run(words, capture_output=True, text=True, check=False, **options)


def output(*words):
    return subprocess.check_output(words, text=True)


def compile_c(source, target, *options):
    subprocess.run([shutil.which("clang") or "cc", "-x", "c", "-o", target, "-", *options], input=source, text=True, check=True)


def files_below(directory):
    return {str(path.relative_to(directory)) for path in directory.rglob("*") if not path.is_dir()}


def setUpModule():
    global FOLDER, ARCHIVE
    FOLDER = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
    compile_c(STUB, FOLDER / "stub")
    archive = build("tar")
    subprocess.run(["tar", "-xf", archive, "-C", FOLDER], check=True)
    ARCHIVE = FOLDER / archive.name.removesuffix(".tar.gz")


def build(kind):
    return Path(output(ROOT / f"packaging/build-{kind}.sh", "--fast", "--binary", FOLDER / "stub", "--output", FOLDER / "a b").strip())


def query(package, *options):
    return output("rpm", "--dbpath", FOLDER / "database", "--query", "--package", package, *options)


class Packages(unittest.TestCase):
    def archived(self):
        return files_below(ARCHIVE) - {"install.sh", "uninstall.sh"}

    def test_the_debian_package_has_the_archives_files_and_the_stated_dependencies(self):
        package = build("deb")
        self.assertEqual(package.name, ARCHIVE.name.replace("_linux", "") + ".deb")
        files = set(re.findall(r"(?m)^[^d].*? \./usr/(\S+)", output("dpkg-deb", "--contents", package)))
        files = {name.replace("vendor-completions", "site-functions") for name in files}
        self.assertEqual(files ^ self.archived(), {"share/doc/edgenode/copyright", "share/doc/edgenode/changelog.gz"})
        self.assertEqual(output("dpkg-deb", "--field", package, "Depends"), "libc6 (>= 2.34), ca-certificates, systemd (>= 247)\n")

    @unittest.skipUnless(shutil.which("rpmbuild"), "needs rpmbuild; install the Debian package rpm")
    def test_the_rpm_package_has_the_archives_files_and_suits_rhel_9(self):
        package = build("rpm")
        self.assertEqual(package.name, f"edgenode-{VERSION}-1.{os.uname().machine}.rpm")
        entries = [line.split() for line in query(package, "--qf", "[%{FILEMODES:perms} %{FILEUSERNAME} %{FILENAMES}\n]").splitlines()]
        self.assertEqual({path.removeprefix("/usr/") for mode, _, path in entries if mode[0] != "d"}, self.archived())
        self.assertEqual({user for _, user, _ in entries}, {"root"})
        # rpm refuses a package that gives one of the system's directories another mode.
        self.assertEqual([path for mode, _, path in entries if mode[0] == "d" and "edgenode" not in path], [])
        self.assertEqual(query(package, "--qf", "%{FILEDIGESTALGO} %{PAYLOADDIGESTALGO}"), "8 8")
        requirements = query(package, "--requires")
        self.assertIn("libc.so.6(GLIBC_2.34)(64bit)\n", requirements)
        self.assertNotRegex(requirements, "perl|dpkg|python")

    def test_the_archive_refers_only_to_its_own_prefix(self):
        for name in self.archived():
            if name.startswith(("lib/systemd/", "share/edgenode/")):
                self.assertNotRegex((ARCHIVE / name).read_text(), r"/usr/(bin|lib|share|share/doc)/edgenode", name)

    def test_a_program_with_an_unstated_library_is_not_packaged(self):
        compile_c("void extra(void) {}", FOLDER / "libextra.so", "-shared")
        compile_c("void extra(void); int main(void) { extra(); }", FOLDER / "extra", f"-L{FOLDER}", "-lextra")
        for kind in "deb", "tar", *(["rpm"] if shutil.which("rpmbuild") else []):
            result = run(ROOT / f"packaging/build-{kind}.sh", "--binary", FOLDER / "extra", "--output", FOLDER / "refused")
            self.assertIn("It needs libextra.so", result.stderr)
            self.assertEqual((result.returncode, (FOLDER / "refused").exists()), (1, False))


class Installer(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        self.prefix, self.source = self.folder / "my prefix", self.folder / "an archive"
        shutil.copytree(ARCHIVE, self.source, symlinks=True, ignore=shutil.ignore_patterns("Sources", "docs", "packaging"))
        self.program = self.source / "bin/edgenode"

    def install(self):
        return run(self.source / "install.sh", "--prefix", self.prefix.name, cwd=self.folder, umask=0o077)

    def assert_refused(self, message):
        result = self.install()
        self.assertIn(message, result.stderr)
        self.assertEqual((result.returncode, self.prefix.exists()), (1, False))

    def test_an_upgrade_and_the_removal_leave_only_the_users_files(self):
        own = {"bin/other", "share/edgenode/node.key", "share/edgenode/cluster.toml"}
        for name in own:
            (self.prefix / name).parent.mkdir(parents=True, exist_ok=True)
            (self.prefix / name).write_text("own")
        (self.prefix / "share/edgenode/store").mkdir()
        self.assertIn(f"edgenode {VERSION} is installed", self.install().stdout)
        self.assertEqual(output(self.prefix / "bin/docker-credential-edgenode"), f"edgenode {VERSION}\n")
        self.assertEqual((self.prefix / "share/doc/edgenode/README.md").stat().st_mode & 0o777, 0o644)
        self.assertFalse((self.prefix / "lib/systemd").exists())

        before = files_below(self.prefix)
        (self.source / "share/doc/edgenode/README.md").unlink()
        self.assertEqual(self.install().returncode, 0)
        self.assertEqual(before ^ files_below(self.prefix), {"share/doc/edgenode/README.md"})

        shutil.rmtree(self.source)
        self.assertEqual(run(self.prefix / "lib/edgenode/uninstall", "--purge").returncode, 1)
        self.assertIn("were kept", output(self.prefix / "lib/edgenode/uninstall"))
        self.assertEqual({name: (self.prefix / name).read_text() for name in files_below(self.prefix)}, dict.fromkeys(own, "own"))
        self.assertTrue((self.prefix / "share/edgenode/store").is_dir())

    def test_a_failed_copy_keeps_the_installed_version(self):
        self.assertEqual(self.install().returncode, 0)
        before = files_below(self.prefix)
        compile_c(STUB.replace(VERSION, "2"), self.program)
        (self.source / "share/large").write_bytes(bytes(2 << 20))
        result = run("prlimit", "--core=0", f"--fsize={1 << 20}", self.source / "install.sh", f"--prefix={self.prefix}")
        self.assertIn("MiB of free space", result.stderr)
        self.assertEqual(files_below(self.prefix), before)
        self.assertEqual(output(self.prefix / "bin/edgenode"), f"edgenode {VERSION}\n")

    def test_an_unsuitable_machine_is_refused(self):
        content = self.program.read_bytes()
        self.program.write_bytes(content[:18] + (b"\x3e" if content[18] == 0xB7 else b"\xb7") + content[19:])
        self.assert_refused("This archive is for Linux on")
        self.program.write_bytes(content.replace(b"GLIBC_2.34", b"GLIBC_9.99"))
        self.assert_refused("needs glibc 9.99, but this system has glibc 2.")
        compile_c("void extra(void) {}", self.folder / "libextra.so", "-shared")
        compile_c("void extra(void); int main(void) { extra(); }", self.program, f"-L{self.folder}", "-lextra")
        self.assert_refused("These libraries are missing: libextra.so")
        self.program.unlink()
        self.assert_refused("Unpack the whole archive")
