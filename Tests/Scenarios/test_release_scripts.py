"""The scripts in packaging/release, from a local tag to a local registry, with real skopeo, helm, cosign and gh."""

import hashlib
import io
import json
import os
import platform
import shutil
import ssl
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

from emulation import ARM64, emulate
from github_releases import GitHub
from harness import ROOT
from release_lab import REGISTRY, RELEASE, REPOSITORY, TAG, VARIANTS, ReleaseLab
from requirements import needs_tools


def write_image(path, architecture, text):
    """Writes an archive like that of build-image.py, whose layer is a short text."""
    files = {}

    def describe(kind, content):
        digest = hashlib.sha256(content).hexdigest()
        files[f"blobs/sha256/{digest}"] = content
        return {"mediaType": f"application/vnd.docker.{kind}", "size": len(content), "digest": f"sha256:{digest}"}

    config = describe("container.image.v1+json", json.dumps({"architecture": architecture, "os": "linux"}).encode())
    files["manifest.json"] = json.dumps([{"Config": next(iter(files))}]).encode()
    manifest = {"schemaVersion": 2, "mediaType": "application/vnd.docker.distribution.manifest.v2+json", "config": config}
    manifest["layers"] = [describe("image.rootfs.diff.tar.gzip", text.encode())]
    files["index.json"] = json.dumps({"manifests": [describe("distribution.manifest.v2+json", json.dumps(manifest).encode())]}).encode()
    with tarfile.open(path, "w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


class SmallFiles(ReleaseLab):
    """Starts with small files in place of those that build.sh and test.sh leave."""

    def setUp(self):
        super().setUp()
        self.tag_copy()
        self.start_registry()
        self.write_files("first build")

    def step(self, commands):
        return self.shell(f"source packaging/release/common.sh\n{commands}", self.clone)

    def write_files(self, text):
        (self.files / "records").mkdir(parents=True, exist_ok=True)
        for architecture in "amd64", "arm64":
            for name in self.step(f"files_of {architecture}").split():
                if name.endswith(".tar"):
                    write_image(self.files / name, architecture, f"{text} of {name}")
                else:
                    (self.files / name).write_text(f"{text} of {name}")
            self.step(f'cd "$directory" && files_of {architecture} | xargs sha256sum >"$(record_of tested {architecture})"')

    def assert_refused(self, reason, **arguments):
        before, result = self.tags(), self.publish(**arguments)
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertIn(reason, result.stderr)
        self.assertEqual(self.tags(), before)


class Publishing(SmallFiles):
    def test_only_tested_files_are_published_and_users_can_verify_them(self):
        package = self.files / f"edgenode-{RELEASE}-1.aarch64.rpm"
        package.unlink()
        self.assert_refused(f"{package.name} is missing")
        package.write_text("built again")
        self.assert_refused(f"{package.name} differs from the file that was tested")
        next(self.files.glob("records/tested_amd64_*")).unlink()
        self.assert_refused("amd64 have not been tested")
        self.write_files("first build")
        self.assert_refused("neither a signing key nor an identity", COSIGN_KEY="")

        self.assert_published()
        self.assert_usable()


class Faults(SmallFiles):
    def test_bad_arguments_and_checkouts_publish_nothing(self):
        self.assert_refused("is not the name of an image repository", repository=f"https://{REPOSITORY}")
        self.assert_refused("Cannot tell whether", repository="127.0.0.1:1/edgenode", REGISTRY_PASSWORD="")
        self.assert_refused(f"The login to {REGISTRY} failed", REGISTRY_PASSWORD="wrong")
        self.assert_refused("log in with docker login", REGISTRY_PASSWORD="")
        self.assert_refused("SHA256SUMS could not be signed", COSIGN_PASSWORD="wrong")
        self.shell("echo >>Sources/Base/CVersion/version.c", self.clone)
        self.assert_refused("uncommitted changes")
        self.shell("git commit -qam change", self.clone)
        self.assert_refused("names another commit")
        self.shell(f"git tag -f {TAG}", self.clone)
        self.assert_refused("have not been tested at this commit")
        self.assertEqual(self.tags(), {})

    def test_an_interrupted_run_continues_but_a_published_version_never_changes(self):
        # The registry cannot store the chart while a file is in the place of its directory.
        obstacle = self.folder / "storage/docker/registry/v2/repositories/corp/edge-fork/charts/edgenode/_uploads"
        obstacle.parent.mkdir(parents=True)
        obstacle.touch()
        self.assertIn("The chart could not be pushed", self.publish().stderr)
        self.assertEqual(len(self.tags()), len(VARIANTS))
        self.assertIn("have not been published", self.attempt(f"packaging/release/upload.sh {TAG}", self.clone).stderr)
        obstacle.unlink()

        self.assert_published()
        tags, checksums = self.tags(), (self.files / "SHA256SUMS").read_text()
        self.assert_published()
        self.assertEqual((self.tags(), (self.files / "SHA256SUMS").read_text()), (tags, checksums))
        self.assert_usable()
        self.write_files("second build")
        self.assert_refused(f"{REPOSITORY}:{RELEASE} is already published with other content")

    def test_a_github_release_appears_only_with_all_files(self):
        self.assert_published()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.folder / "tls.crt", self.folder / "tls.key")
        github = GitHub(tls)
        self.addCleanup(github.close)

        def upload():
            variables = {"GH_HOST": "127.0.0.1", "GH_REPO": "127.0.0.1/owner/repo", "GH_ENTERPRISE_TOKEN": "token", "GH_NO_UPDATE_NOTIFIER": "1"}
            return self.attempt(f"packaging/release/upload.sh {TAG}", self.clone, **variables)

        github.hook = lambda request: "aarch64.rpm" in request.path and (400, {}, b"")
        failed = upload()
        self.assertNotEqual(failed.returncode, 0)
        self.assertTrue(github.release and github.release["draft"] and github.assets, failed.stderr)

        github.hook = lambda request: None
        for _ in range(2):
            result = upload()
            self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("already has these files", result.stderr)
        self.assertFalse(github.release["draft"])
        self.assertIn(f"{REPOSITORY}/charts/edgenode:{RELEASE}@sha256:", github.release["body"])
        self.assertEqual(github.assets, {path.name: path.read_bytes() for path in self.files.iterdir() if path.name not in ("notes.md", "records")})
        github.assets["SHA256SUMS"] = b"of another build"
        self.assertIn("already published with other files", upload().stderr)


@unittest.skipUnless(platform.machine() == "x86_64", "builds for amd64")
@needs_tools("arm64/sysroot/.stamp")
class FromTag(ReleaseLab):
    """TEST_RELEASE_PROGRAM names a release program for amd64, whose packages are then installed too. The program for arm64 is that
    of `make arm64`. A stand-in replaces each one that is missing."""

    def setUp(self):
        super().setUp()
        self.program = os.environ.get("TEST_RELEASE_PROGRAM")
        self.tag_copy("Sources", "docs", "examples", "Tests/README.md", "Tests/Scenarios", "cluster.example.toml", *(page.name for page in ROOT.glob("*.md")))
        # The tests' PATH has no toolchain, and the tools of the CI image cannot be downloaded here.
        self.write_script(self.folder / "bin/swift", "echo Swift version 6.3.1")
        self.write_script(self.clone / "stand-in/usr/bin/helm", "")
        real = f"[ $1 = amd64 ] && echo {self.clone}/.cache/ci-root/amd64 ||" if self.program else ""
        self.write_script(self.clone / "packaging/ci-root.sh", f"{real} echo {self.clone}/stand-in")

    def write_script(self, path, commands):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{commands}\n")
        path.chmod(0o755)

    def release_program(self, program, starter):
        """Returns a copy of the program in which the version of this test's tag replaces that of its own commit."""
        version = subprocess.check_output([starter, "version"]).split()[1] + b"\0"
        copy = Path(shutil.copy(program, Path(tempfile.mkdtemp(dir=self.folder)) / "edgenode"))
        copy.write_bytes(copy.read_bytes().replace(version, RELEASE.encode().ljust(len(version), b"\0")))
        return copy

    def test_both_architectures(self):
        build, test = (f"packaging/release/{name}.sh {TAG}" for name in ("build", "test"))
        self.assertIn("but this checkout has version", self.attempt(f"{build} --binary {self.stand_in('1.2.3')}", self.clone).stderr)
        amd64 = self.release_program(self.program, self.program) if self.program else self.stand_in()
        arm64 = self.release_program(ARM64, emulate(self)) if ARM64.exists() else self.arm64_stand_in()
        for program in amd64, arm64:
            self.shell(f"{build} --fast --binary {program}", self.clone)
        self.start_registry()
        self.shell(f"{test} --start-only arm64", self.clone)
        if self.program:
            print(self.shell(f"{test} 2>&1", self.clone))
        else:
            self.assertIn("failed the test test_package_formats", self.attempt(test, self.clone).stderr)
            self.assertIn("amd64 have not been tested", self.publish().stderr)
            self.assertEqual(self.tags(), {})
            self.shell(f"{test} --start-only amd64", self.clone)

        self.assert_published()
        self.assert_usable()
        self.assertEqual(len(self.shell("sha256sum --check SHA256SUMS", self.files).splitlines()), 21)
        for architecture in "amd64", "arm64":
            self.check_sboms(architecture)

    def check_sboms(self, architecture):
        program = self.components(self.files / f"edgenode_{RELEASE}_{architecture}.cdx.json")
        self.assertEqual((program["swift"], program["swift-nio"]), ("6.3.1", "2.101.2"))
        self.assertIn("libzstd", program)
        self.assertNotIn("swift-crypto", program)
        for variant, package in zip(VARIANTS, ("libc6", "git", "helm"), strict=True):
            path = self.files / f"edgenode{variant}-image_{RELEASE}_{architecture}.cdx.json"
            self.assertLessEqual({package, *program}, set(self.components(path)))
        report = json.loads(self.shell(f"trivy sbom --scanners license --list-all-pkgs --format json --skip-version-check --disable-telemetry {path}"))
        self.assertEqual(report["Metadata"]["OS"]["Family"], "debian")
        found = {package["Name"]: package.get("SrcName") for result in report["Results"] for package in result.get("Packages", [])}
        self.assertEqual(found["libc6"], "glibc")
