"""No user of a machine keeps root from updating its clients or from pulling (docs/reference/client-nodes.md)."""

import json
import os
import resource
import signal
import socket
import subprocess
from contextlib import suppress
from pathlib import Path

from client_nodes import problems
from harness import wait_until
from requirements import needs_root
from test_client_proxy import KIOSK_USER, ProxyScenario, read_head
from test_machine_clients import DROP_IN, GO_ENV, MACHINE, RootScenario, mirrors

PODMAN = "home/ann/.config/containers"
FILES = {"usr/bin/podman": "", "usr/bin/go": "", "etc/passwd": MACHINE["etc/passwd"], GO_ENV: ""}
MEMORY_LIMIT = ["prlimit", "--data=1000000000"]


@needs_root
class Files(RootScenario):
    def configure(self, root: Path, *options: str, seconds: int = 120) -> dict[str, list[dict[str, str]]]:
        words = [*MEMORY_LIMIT, f"--cpu={seconds}", *self.words("configure", root, "--json", *options)]
        result = subprocess.run(words, env=self.edge.environment, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(result.returncode, 0, result.stderr[-600:])
        report: dict[str, list[dict[str, str]]] = json.loads(result.stdout)
        return report

    def assert_only_podman_of_ann_is_skipped(self, root: Path, report: dict[str, list[dict[str, str]]], reason: str) -> None:
        self.assertEqual([problem["code"] for problem in report["problems"]], ["local_user_skipped"])
        self.assertRegex(json.dumps(report["problems"]), reason)
        self.assertEqual(sorted(mirrors(root / DROP_IN)), ["a.test", "b.test", "docker.io"])
        self.assertIn(self.address, (root / GO_ENV).read_text())

    def test_a_long_list_in_the_old_format_is_used(self) -> None:
        root = self.root({**FILES, f"{PODMAN}/registries.conf": "[registries.insecure]\nregistries = [" + '"a",' * 15_000 + '"a.test"]\n'})
        self.assertEqual(self.configure(root)["problems"], [])
        self.assertEqual((root / PODMAN / "registries.conf.d/zz-edgenode.conf").read_text().count("insecure = true"), 4)

    def test_an_invalid_file_is_a_problem_until_it_is_repaired(self) -> None:
        root = self.root({**FILES, f"{PODMAN}/registries.conf": "[[registry]\n"})
        self.assert_only_podman_of_ann_is_skipped(root, self.configure(root), f"/{PODMAN}/registries.conf is not valid TOML")
        self.edge.start()
        wait_until(lambda: "local_user_skipped" in problems(self.edge), "the node reports the file")
        self.add(root, {f"{PODMAN}/registries.conf": ""})
        self.clients("update", root)
        wait_until(lambda: "local_user_skipped" not in problems(self.edge), "the problem ends")

    def test_a_file_that_exhausts_the_limits_stops_nothing_else(self) -> None:
        """A dry run compares the lines of edgenode's file, which takes quadratic time. A fast processor meets the program's own limit."""
        own = f"{PODMAN}/registries.conf.d/zz-edgenode.conf"
        root = self.root({**FILES, f"{PODMAN}/registries.conf": "", own: "\n" * 60_000})
        report = self.configure(root, "--dry-run", seconds=2)
        self.assertRegex(json.dumps(report["problems"]), f"/{own} (cannot be processed|does not respond)")
        self.assertEqual([file["path"] for file in report["files"]], [f"/{DROP_IN}", f"/{GO_ENV}"])

    def test_a_process_that_dies_or_hangs_is_a_problem_that_names_its_file(self) -> None:
        """The files take seconds to parse, in which the test signals the process as its user could."""
        table = "".join(f'[[registry]]\nprefix="{number}"\n' for number in range(2400))
        files = {f"{PODMAN}/registries.conf.d/{number}.conf": table for number in range(31)}
        for number, reason in (signal.SIGKILL, "cannot be processed in 256 MiB"), (signal.SIGSTOP, "does not respond"):
            root = self.root({**FILES, **files})
            with subprocess.Popen(self.words("configure", root, "--json"), env=self.edge.environment, stdout=subprocess.PIPE) as command:
                child = wait_until(lambda: self.parsing_child(command.pid), "a child parses the files", 30)
                self.assertRegex(Path(f"/proc/{child}/status").read_text(), r"(?s)Uid:(\s+1000){4}.*Groups:\s*\n.*CapPrm:\s+0{16}")
                self.assertRegex(Path(f"/proc/{child}/limits").read_text(), r"Max data size\s+268435456\s+268435456")
                os.kill(child, number)
                report = json.loads(command.communicate(timeout=120)[0])
            self.assertEqual(command.returncode, 0)
            self.assert_only_podman_of_ann_is_skipped(root, report, rf"/{PODMAN}/registries.conf.d/\d+.conf {reason}")

    @staticmethod
    def parsing_child(parent: int) -> int | None:
        """Returns the child that has read more than any other job does."""
        with suppress(OSError):
            for child in " ".join(path.read_text() for path in Path(f"/proc/{parent}/task").glob("*/children")).split():
                if int(Path(f"/proc/{child}/io").read_text().split()[1]) > 250_000:
                    return int(child)
        return None


class Connections(ProxyScenario):
    def setUp(self) -> None:
        super().setUp()
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))

    def status(self, port: int, user: int) -> int | None:
        with suppress(ConnectionError), self.connect(port, user) as connection:
            connection.sendall(b"HEAD /v2/ HTTP/1.1\r\nHost: localhost\r\n\r\n")
            if head := read_head(connection):
                return int(head.split()[1])
        return None

    def hold(self, port: int, user: int, count: int) -> None:
        for _ in range(count):
            connection: socket.socket = self.connect(port, user)
            with suppress(ConnectionError):
                connection.sendall(b"G")

    def test_idle_connections_to_the_mirror_stop_neither_root_nor_another_user(self) -> None:
        node = self.node("")
        self.configure(f"127.0.0.1:{node.port}")
        self.start()
        self.hold(self.mirror_port, KIOSK_USER, 600)
        self.assertEqual([self.status(self.mirror_port, user) for user in (KIOSK_USER, KIOSK_USER + 1, 0)], [None, 200, 200])
        for subordinate in range(100_000, 100_600):
            self.hold(self.mirror_port, subordinate, 1)
        self.assertEqual([self.status(self.mirror_port, user) for user in (100_600, 0)], [None, 200])

    def test_idle_connections_to_the_node_leave_room_for_root_and_the_proxy(self) -> None:
        node = self.node("[limits]\nconnections = 100\n")
        for user in KIOSK_USER, 100_000:
            self.hold(node.port, user, 75)
        wait_until(lambda: self.status(node.port, KIOSK_USER) != 200, "the user is refused")
        dynamic_user = 61500
        self.assertEqual([self.status(node.port, user) for user in (0, dynamic_user)], [200, 200])
