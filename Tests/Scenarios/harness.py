"""Real nodes on loopback, and an HTTP client for them. EDGENODE names the program."""

import base64
import hashlib
import http.client
import os
import re
import signal
import subprocess
import tempfile
import time
from collections import namedtuple
from contextlib import suppress
from pathlib import Path

from crashes import REPORTING, WatchedProcess
from dates import SHIFT, DatedTest

PROGRAM = os.environ["EDGENODE"]
ROOT = Path(__file__).resolve().parents[2]
Reply = namedtuple("Reply", "status headers body")
# Limits that a slow or busy machine can exceed apply only in `make soak`.
HAS_BUDGETS = os.environ.get("EDGENODE_SOAK") == "1"
WAIT_SECONDS = 120


def wait_until(condition, what, seconds=WAIT_SECONDS):
    """A limit below the default is a budget."""
    if not HAS_BUDGETS:
        seconds = max(seconds, WAIT_SECONDS)
    if result := poll(condition, seconds):
        return result
    raise AssertionError(f"not within {seconds} s: {what}")


def poll(condition, seconds):
    """Returns the condition's first true result, or False after the seconds."""
    deadline = time.monotonic() + seconds
    while True:
        start = time.monotonic()
        if result := condition():
            return result
        if (now := time.monotonic()) > deadline:
            return False
        # A condition that runs a command would otherwise take the CPU from the nodes that it waits for.
        time.sleep(min(0.4, max(0.05, 2 * (now - start))))


def freeze(process):
    """Stops a process, and waits for all of its threads. On a busy machine they can answer a request after SIGSTOP."""

    def has_stopped():
        with suppress(OSError):
            return all(re.search(r"\nState:\s+[TZ]", path.read_text()) for path in Path(f"/proc/{process.pid}").glob("task/*/status"))

    process.send_signal(signal.SIGSTOP)
    wait_until(has_stopped, "all threads have stopped")


def basic(user, password):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def token(name):
    """The Authorization header of the token that `token_table(name)` defines."""
    return basic("any", f"edgenode_{name}")


def token_hash(name):
    return hashlib.sha256(f"edgenode_{name}".encode()).hexdigest()


def token_table(name, role="viewer"):
    return f'[[access.token]]\nname = "{name}"\nrole = "{role}"\nsha256 = "{token_hash(name)}"\n'


class Node:
    """`edgenode run` with a data directory of its own."""

    def __init__(self, folder):
        self.folder, self.process, self.port = Path(folder), None, 0
        self.program = PROGRAM
        self.environment = {
            "PATH": "/usr/bin:/bin",
            "HOME": str(folder),
            "SWIFT_BACKTRACE": "enable=no",
            "EDGENODE_NODE_LISTEN": "127.0.0.1:0",
            "EDGENODE_STORE_RESERVED_FREE": "0",
            **REPORTING,
            **SHIFT,
        }

    def write(self, name, text):
        """Replaces a file atomically, with mode 0600."""
        new = self.folder / "new"
        new.write_text(text)
        new.chmod(0o600)
        return new.replace(self.folder / name)

    def configure(self, text):
        """Never leaves a public upstream configured: `text` may only name stand-ins."""
        registry = "" if "[registry]" in text else "[registry]\npublic = false\n"
        go = "" if "[go]" in text else '[go]\nupstreams = "off"\n'
        sums = "" if "[[sumdb]]" in text else "sumdb = []\n"
        self.write("cluster.toml", f"{sums}{registry}{go}{text}")

    def command(self, *words, stdin=None, check=True, timeout=180):
        configuration = [] if words[0] == "password" or words[:2] == ("client-config", "uninstall") else ["--config", self.folder / "cluster.toml"]
        result = subprocess.run(
            [self.program, *words, *configuration],
            env=self.environment,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        assert not check or result.returncode == 0, result.stderr
        return result

    def spawn(self):
        """Runs the node, and does not wait until it serves."""
        if self.process:
            self.process.check()
        with open(self.folder / "log", "w") as log:
            self.process = WatchedProcess([self.program, "run", "--config", self.folder / "cluster.toml"], log, env=self.environment)

    def start(self):
        self.spawn()

        def port():
            assert self.process.poll() is None, self.log
            return re.search(r"serving url=https?://127.0.0.1:(\d+)\s", self.log)

        self.port = int(wait_until(port, "the node serves")[1])

    def stop(self):
        if self.process:
            self.process.stop()

    @property
    def log(self):
        return (self.folder / "log").read_text()

    def wait_for_log(self, text):
        """The node writes its log in the background, so a line can appear after the response that caused it."""
        self.wait_for_log_match(re.escape(text))

    def wait_for_log_match(self, pattern):
        wait_until(lambda: re.search(pattern, self.log), f"the log matches {pattern}")

    def describe(self):
        """Whether the node runs, and the last warnings, errors and ended problems in its log."""
        status = self.process.poll()
        try:
            log = (self.folder / "log").read_text(errors="replace")
        except OSError as error:
            log = f"error: {error}"
        lines = [line[:400] for line in log.splitlines() if re.search(r"\b(warning|error|critical|problem=)", line)]
        return "\n  ".join([f"node {self.url}: {'running' if status is None else f'ended with status {status}'}", *lines[-8:]])

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    @property
    def peak_memory(self):
        """In MiB."""
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[1]) // 1024

    def ask(self, method, path, login=None, body=None, headers=None, source="127.0.0.1"):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=300, source_address=(source, 0))
        try:
            connection.request(method, path, body, {**({"Authorization": login} if login else {}), **(headers or {})})
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())
        finally:
            connection.close()

    def upload(self, repository, blob, login=None):
        digest = "sha256:" + hashlib.sha256(blob).hexdigest()
        return self.ask("POST", f"/v2/{repository}/blobs/uploads/?digest={digest}", login, blob)

    def put(self, repository, reference, image, login=None):
        path = f"/v2/{repository}/manifests/{reference}"
        return self.ask("PUT", path, login, image.manifest, {"Content-Type": image.type})

    def push(self, repository, reference, image, login=None):
        """Uploads the blobs and the manifest; returns the first failure, or the reply to the manifest."""
        for blob in image.blobs.values():
            if (reply := self.upload(repository, blob, login)).status != 201:
                return reply
        return self.put(repository, reference, image, login)


class Scenario(DatedTest):
    created_nodes = ()

    def describe_failure(self):
        """The test runner prints this, because the nodes' directories are deleted after the test."""
        return "\n".join(node.describe() for node in self.created_nodes if node.process)

    def node(self, configuration=None):
        """Starts the node if a configuration is given."""
        folder = tempfile.TemporaryDirectory(prefix="edgenode-")
        self.addCleanup(folder.cleanup)
        node = Node(folder.name)
        self.addCleanup(node.stop)
        self.created_nodes += (node,)
        if configuration is not None:
            node.configure(configuration)
            node.start()
        return node

    def serve(self, server):
        self.addCleanup(server.close)
        return server

    def assert_budget(self, used, limit):
        """Limits seconds or bytes that vary with the machine's load. Add the test to the part `budgets` of `make soak`."""
        if HAS_BUDGETS:
            self.assertLess(used, limit)

    def expect(self, reply, *statuses):
        self.assertIn(reply.status, statuses, reply.body[:600])
        return reply
