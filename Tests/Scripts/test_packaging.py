"""Tests the scripts that install edgenode and build its images, with a stub in place of the binary."""

import hashlib
import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]
NOTICES = "share/doc/edgenode/THIRD-PARTY-NOTICES.md"
STUB = 'int puts(const char *); int main(void) { puts("edgenode 1.2.3"); }'
# Runs build-image.py with the label of the architecture in the first argument, so that no sysroot is needed.
BUILD_IMAGE = """
import importlib, sys
architecture = sys.argv.pop(1)
sys.path.insert(0, sys.argv.pop(1))
builder = importlib.import_module("build-image")
run = builder.run
builder.run = lambda *words: architecture if str(words[0]).endswith("/target.sh") else run(*words)
builder.main()
"""


def run(*words: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, capture_output=True, text=True, check=False)


class PackagingTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.directory = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.directory)
        cls.stub = cls.directory / "edgenode"
        compiler = shutil.which("clang") or "cc"
        subprocess.run([compiler, "-x", "c", "-o", cls.stub, "-"], input=STUB, text=True, check=True)
        for architecture in ("amd64", "arm64"):
            options = ["--fast", "--binary", cls.stub, "--output", cls.directory]
            words = [sys.executable, "-B", "-c", BUILD_IMAGE, architecture, ROOT / "packaging", *options]
            subprocess.run(words, stdout=subprocess.DEVNULL, check=True)
        cls.images = [cls.directory / f"edgenode-image_1.2.3_{name}.tar" for name in ("amd64", "arm64")]

    def merge(self, *archives: Path) -> tuple[subprocess.CompletedProcess[str], Path]:
        output = self.directory / self.id()
        return run(sys.executable, ROOT / "packaging/merge_images.py", output, *archives), output

    def test_install_includes_the_notices_and_the_manual(self) -> None:
        result = run(ROOT / "packaging/install-files.sh", self.stub, "/opt/edgenode", self.directory)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertTrue((self.directory / "opt/edgenode" / NOTICES).is_file())
        self.assertTrue((self.directory / "opt/edgenode/share/doc/edgenode/docs/tutorials/first-cache.md").is_file())

    def test_the_image_includes_the_notices_and_licenses(self) -> None:
        with tarfile.open(self.images[0]) as archive:
            [image] = json.load(archive.extractfile("manifest.json"))
            with tarfile.open(fileobj=archive.extractfile(image["Layers"][0])) as layer:
                notices = layer.extractfile("usr/" + NOTICES).read()
                self.assertEqual(notices, (ROOT / "THIRD-PARTY-NOTICES.md").read_bytes())
                self.assertIn("usr/share/doc/libc6/copyright", layer.getnames())
                self.assertIn("usr/share/common-licenses/LGPL-2.1", layer.getnames())

    def test_merged_images_are_complete(self) -> None:
        result, output = self.merge(*self.images)
        self.assertEqual(result.returncode, 0, result.stderr)

        def read(descriptor: dict, suffix: str = "") -> bytes:
            content = (output / (descriptor["digest"].removeprefix("sha256:") + suffix)).read_bytes()
            self.assertEqual("sha256:" + hashlib.sha256(content).hexdigest(), descriptor["digest"])
            self.assertEqual(len(content), descriptor["size"])
            return content

        entries = json.loads((output / "manifest.json").read_text())["manifests"]
        self.assertEqual([entry["platform"]["architecture"] for entry in entries], ["amd64", "arm64"])
        for entry in entries:
            manifest = json.loads(read(entry, ".manifest.json"))
            self.assertEqual(json.loads(read(manifest["config"]))["architecture"], entry["platform"]["architecture"])
            read(manifest["layers"][0])

    def test_two_images_of_one_architecture_are_rejected(self) -> None:
        result, output = self.merge(self.images[0], self.images[0])
        self.assertIn("a second image for amd64", result.stderr)
        self.assertFalse((output / "manifest.json").exists())

    def test_a_corrupt_image_is_rejected(self) -> None:
        corrupt = self.directory / "corrupt.tar"
        corrupt.write_bytes(self.images[0].read_bytes().replace(b'"architecture":"amd64"', b'"architecture":"arm64"'))
        result, _ = self.merge(corrupt)
        self.assertEqual(result.returncode, 1)
        self.assertIn("is corrupt", result.stderr)

    def test_a_tag_must_match_the_version(self) -> None:
        release = run(ROOT / "scripts/version.sh").stdout.strip().partition("+")[0]
        for tag, status in ((f"v{release}", 0), (release, 1), ("v0.0.0", 1), ("", 1)):
            self.assertEqual(run(ROOT / "packaging/release.sh", "check-tag", tag).returncode, status, tag)
