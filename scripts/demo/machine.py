"""Simulated machines, each of which is a directory and an environment."""

import contextlib
import json
import os
import platform
import re
import shlex
import socket
import subprocess
import textwrap
import time
from pathlib import Path
from typing import Any

PROGRESS_SECONDS = 5
TIMEOUT_SECONDS = 600


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


def abbreviate_tokens(text: str) -> str:
    return re.sub(r"(edgenode(?:_|-site-)[\w-]{4})[\w-]{20,}", r"\1...", text)


def report_crash(log: Path) -> None:
    if report := re.search(r"(?ms)^edgenode \S+ crashed: .*", log.read_text()):
        raise SystemExit(f"error: the node of {log.parent.name} crashed:\n{report[0]}")


class Machine:
    """Shows and runs commands. They inherit no variable, and use no configuration or data outside `home`."""

    def __init__(self, home: Path, program: Path, skopeo: Path, cleanup: contextlib.ExitStack) -> None:
        self.home, self.cleanup = home, cleanup
        self.config = home / "cluster.toml"
        home.mkdir()
        self.config.write_text(f'[node]\nname = "{home.name}"\n')
        (home / "registries.conf").touch()
        self.programs: dict[str, list[str | Path]] = {
            "edgenode": [program],
            "skopeo": [skopeo / "usr/bin/skopeo", "--insecure-policy", "--registries.d", home, "--tmpdir", home,
                       "--registries-conf", home / "registries.conf"],
        }
        self.environment = {
            "PATH": os.defpath, "HOME": str(home), "TMPDIR": str(home),
            "EDGENODE_CONFIG": str(self.config), "EDGENODE_NODE_DATA_DIR": str(home / "data"),
            "LD_LIBRARY_PATH": ":".join(f"{skopeo}/{lib}/{platform.machine()}-linux-gnu" for lib in ("usr/lib", "lib")),
            "REGISTRY_AUTH_FILE": str(home / "auth.json"),
            # Without this, skopeo run by root writes a cache to /var/lib/containers.
            "_CONTAINERS_ROOTLESS_UID": str(os.geteuid() or 65534),
        }

    def spawn(self, command: str, log: Path, stdin: str = "") -> subprocess.Popen[bytes]:
        print(f"{self.home.name}$ {abbreviate_tokens(command)}")
        name, *arguments = shlex.split(command.removesuffix("&"))
        with log.open("w") as file:
            process = subprocess.Popen(
                self.programs[name] + list(arguments), cwd=self.home, env=self.environment,
                stdin=subprocess.PIPE, stdout=file, stderr=file,
            )
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        assert process.stdin
        with contextlib.suppress(BrokenPipeError), process.stdin:
            process.stdin.write(stdin.encode())
        return process

    def run(self, command: str, show: str = ".", stdin: str = "", must_fail: bool = False) -> str:
        """Returns the command's output, and prints the lines that match the regular expression `show`."""
        log = self.home / "command.log"
        process = self.spawn(command, log, stdin)
        for elapsed in range(PROGRESS_SECONDS, TIMEOUT_SECONDS + 1, PROGRESS_SECONDS):
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(PROGRESS_SECONDS)
                break
            last_line = log.read_text().strip().rpartition("\n")[2]
            print(f"    [{elapsed} s] {abbreviate_tokens(last_line) or 'still running'}")
        else:
            raise SystemExit(f"error: the command did not finish within {TIMEOUT_SECONDS} seconds")
        output = log.read_text()
        if bool(process.returncode) != must_fail:
            raise SystemExit(f"error: the command exited with status {process.returncode}:\n{abbreviate_tokens(output)}")
        lines = "".join(line for line in output.splitlines(keepends=True) if re.search(show, line))
        print(textwrap.indent(abbreviate_tokens(lines), "    "), end="")
        return output

    def query(self, command: str) -> Any:
        """Returns the JSON output of an edgenode command, which is not shown."""
        words = [*self.programs["edgenode"], *command.split(), "--json"]
        result = subprocess.run(words, env=self.environment, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
        try:
            return json.loads(result.stdout)
        except json.JSONDecodeError:
            raise SystemExit(f"error: edgenode {command} failed on {self.home.name}:\n{result.stderr}") from None

    def kill_node(self) -> None:
        print(f"{self.home.name}$ kill -KILL {self.node.pid}")
        self.node.kill()
        self.node.wait()

    def start_node(self) -> None:
        log = self.home / "node.log"
        self.node = process = self.spawn("edgenode run &", log)
        self.cleanup.callback(report_crash, log)
        deadline = time.monotonic() + 120
        while "serving url=" not in log.read_text():
            if process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"error: the node did not start:\n{log.read_text()}")
            time.sleep(0.05)
