"""Tests the version that scripts/version.sh derives from the Git history, and its order for dpkg and rpm."""

import itertools
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]


class VersionTests(unittest.TestCase):
    def setUp(self) -> None:
        self.clone = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.source = self.clone / "Sources/Base/CVersion/version.c"
        self.source.parent.mkdir(parents=True)
        (self.clone / "scripts").mkdir()
        shutil.copy(ROOT / "scripts/version.sh", self.clone / "scripts")
        self.shell("git init -q && git config user.name test && git config user.email test@localhost")

    def shell(self, script: str) -> str:
        variables = {"PATH": "/usr/bin:/bin", "HOME": str(self.clone)}
        return subprocess.check_output(script, shell=True, cwd=self.clone, env=variables, text=True).strip()

    def commit(self, release: str, tag: str = "") -> str:
        """Returns the version of a new commit."""
        self.source.write_text(f'#define RELEASE "{release}"\n')
        self.shell("git add . && git commit -q --allow-empty -m change" + (f" && git tag {tag}" if tag else ""))
        return self.shell("scripts/version.sh")

    def assert_ascending(self, versions: list[str]) -> None:
        for older, newer in itertools.pairwise(versions):
            self.shell(f"dpkg --compare-versions {older} lt {newer}")
            if shutil.which("rpm"):
                self.assertEqual(self.shell(f"""rpm --eval '%{{lua: print(rpm.vercmp("{older}", "{newer}"))}}'"""), "-1")

    def test_a_release_has_a_plain_version_between_the_builds_around_it(self) -> None:
        versions = [self.commit("0.5.0"), self.commit("0.5.0"), self.commit("0.6.0", "-a -m release v0.6.0"), self.commit("0.6.0")]
        self.assertEqual(versions[2], "0.6.0")
        self.assertRegex(versions[3], r"^0\.6\.0\+4\.[0-9a-f]{7,}$")
        self.assert_ascending(versions)

    def test_a_tag_on_a_later_commit_keeps_the_build_number(self) -> None:
        versions = [self.commit("0.5.0"), self.commit("0.6.0"), self.commit("0.6.0", "v0.6.0"), self.commit("0.6.0")]
        self.assertTrue(all("+" in version for version in versions), versions)
        self.assert_ascending(versions)

    def test_a_modified_checkout_is_not_the_release(self) -> None:
        self.assertEqual(self.commit("0.6.0", "v0.6.0"), "0.6.0")
        self.assertRegex(self.shell("echo >>Sources/Base/CVersion/version.c && scripts/version.sh"), r"^0\.6\.0\+1\.\w+\.modified$")
