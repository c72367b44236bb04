"""Quick checks of the Dockerfile and the CI image. The long tests `test_dockerfile` and `test_ci_image` run them."""

import importlib
import json
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]
sys.path.insert(0, str(ROOT / "packaging"))
builder = importlib.import_module("build-image")


def git(*words: str | Path) -> str:
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True)


class DockerfileTests(unittest.TestCase):
    def test_the_last_stage_has_the_settings_of_the_image(self) -> None:
        stage = (ROOT / "Dockerfile").read_text().rpartition("\nFROM scratch\n")[2]
        lines = dict(line.split(" ", 1) for line in stage.splitlines())
        options, command = lines["HEALTHCHECK"].split(" CMD ")
        durations = {name.title().replace("-", ""): int(value) * 10**9 for name, value in re.findall(r"--([\w-]+)=(\d+)s", options)}
        settings = {
            "User": lines["USER"],
            "Env": lines["ENV"].split(),
            "Entrypoint": json.loads(lines["ENTRYPOINT"]),
            "Cmd": json.loads(lines["CMD"]),
            "WorkingDir": lines["WORKDIR"],
            "ExposedPorts": {port: {} for port in lines["EXPOSE"].split()},
            "Volumes": {lines["VOLUME"]: {}},
            "Healthcheck": {"Test": ["CMD", *json.loads(command)], "Retries": int(options.rpartition("--retries=")[2]), **durations},
        }
        expected = builder.settings("amd64", "1.2.3", "", "", b"")["config"]
        del expected["Labels"]
        self.assertEqual(settings, expected)

    def test_the_context_has_all_tracked_files(self) -> None:
        self.assertEqual(git("ls-files", "--cached", "--ignored", "--exclude-from=.dockerignore"), "")

    def test_a_checkout_on_windows_keeps_the_line_ends(self) -> None:
        checkout = Path(self.enterContext(tempfile.TemporaryDirectory()))
        git("-c", "core.autocrlf=true", "checkout-index", f"--prefix={checkout}/", "scripts/setup.sh")
        self.assertNotIn(b"\r", (checkout / "scripts/setup.sh").read_bytes())


class CIImageTests(unittest.TestCase):
    def test_the_program_is_added_to_the_base_without_the_files_of_a_node(self) -> None:
        base = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in "usr/lib/libc.so.6", "var/lib/dpkg/info/libc6.list":
            (base / name).parent.mkdir(parents=True)
            (base / name).write_text("base")
        (base / "usr/lib/libc.so.6").chmod(0o4700)
        (base / "lib").symlink_to("usr/lib")
        tree = builder.Tree(0)
        records = "/var/lib/dpkg/status.d/"
        for path in "/lib/libc.so.6", "/lib/libother.so.1", "/etc/edgenode/cluster.toml", records + "libc6", records + "libother1":
            tree.add(path, b"node")

        builder.ci_image.convert(tree, str(base))

        files = {path: content for path, (entry, content) in tree.entries.items() if content in (b"base", b"node")}
        expected = {"/usr/lib/libc.so.6": b"base", "/var/lib/dpkg/info/libc6.list": b"base", "/usr/lib/libother.so.1": b"node"}
        self.assertEqual(files, {**expected, records + "libother1": b"node"})
        self.assertEqual([tree.entries[path][0].mode for path in ("/usr/lib/libc.so.6", "/ca", "/home/ci")], [0o755, 0o1777, 0o1777])

    def test_each_tool_has_one_version_for_both_architectures(self) -> None:
        rows = [line.split() for line in (ROOT / "packaging/ci-tools.txt").read_text().splitlines() if not line.startswith("#")]
        kinds: dict[tuple[str, str], list[str]] = {}
        for name, version, kind, checksum, url in rows:
            self.assertRegex(checksum, "^[0-9a-f]{64}$")
            self.assertRegex(url, f"^https://.*{re.escape(version)}")
            kinds.setdefault((name, version), []).append(kind)
        # The program for arm64 replaces that of the conda package.
        self.assertEqual(list(kinds.values()), [["conda", "arm64"]] * 3)
