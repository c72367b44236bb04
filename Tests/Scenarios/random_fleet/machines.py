"""The machines of the fleet. Each has its own network namespace and disk, and all share a clock that can jump ahead."""

import contextlib
import errno
import http.client
import json
import os
import ssl
import struct
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from crashes import WatchedProcess
from full_stores import MIB, mount_disk
from harness import ROOT, wait_until
from runners import start_runner
from story_clients import skopeo
from upstreams import MANIFEST, digest_of
from wan import PORT, HeadOffice, WanNode

DISK_SIZE = 64 * MIB
# The files through which the test informs the programs of the runners.
STEP_FILE = Path("/run/step")
BAD_BUILDS = Path("/run/bad-builds")
SUCCEEDED, BAD_BUILD, BROKEN, POSTPONED = 0, 3, 4, 75
PROGRAM = f"""
digests=$(echo "$ROLLOUT_IMAGES" | sed 's/.*@//')
status={SUCCEEDED}
if [ -e broken ]; then status={BROKEN}; fi
if echo "$digests" | grep -qxFf {BAD_BUILDS}; then status={BAD_BUILD}; fi
if [ -e busy ]; then status={POSTPONED}; fi
echo $(cat {STEP_FILE}) $ROLLOUT_REVISION $status $digests >>runs
exit $status
"""


class PullFailure(Exception):
    pass


@dataclass(frozen=True)
class Run:
    step: int
    revision: int
    status: int
    content: frozenset[str]


class Clock:
    """The wall clock of all machines."""

    def __init__(self):
        self.offset = 0
        self.file = Path("/run/clock")
        self.file.write_bytes(bytes(8))
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", "/run/clock.so", ROOT / "scripts/cluster/clock.c"], check=True)
        self.environment = {"LD_PRELOAD": "/run/clock.so", "CLOCK_OFFSET_FILE": str(self.file)}

    def advance(self, hours):
        self.offset += hours * 3600
        with self.file.open("r+b") as file:
            file.write(struct.pack("q", self.offset))

    def wait_beyond(self, second):
        time.sleep(max(0, second + 1 - self.now))

    @property
    def now(self):
        return time.time() + self.offset


class Machine(WanNode):
    """Its log is in the fleet's folder, and lasts across restarts."""

    def __init__(self, fleet, network, name, more=""):
        super().__init__(fleet, network, name, f'{more}[fleet]\ninterval = "4s"\n', fleet.program)
        self.fleet = fleet
        self.log_file = fleet.folder / f"{name}.log"
        self.log_file.touch()
        self.environment |= fleet.clock.environment
        self.has_tls = True
        self.has_runner = False
        self.runner = None
        mount_disk(fleet, self, DISK_SIZE)

    @property
    def log(self):
        return self.log_file.read_text(errors="replace")

    def start(self):
        earlier = len(self.log)
        with self.host.inside(), self.log_file.open("a") as log:
            words = [self.program, "run", "--config", self.folder / "cluster.toml"]
            self.process = WatchedProcess(words, log, env=self.environment)

        def serves():
            assert self.process.poll() is None, f"{self.name} did not start: {self.log[earlier:][-600:]}"
            return "serving url" in self.log[earlier:]

        wait_until(serves, f"{self.name} serves")

    def boot(self):
        self.start()
        if self.has_runner:
            with self.host.inside():
                self.runner = start_runner(self.fleet, self, script=PROGRAM)

    def power_off(self):
        self.assert_running()
        for process in filter(None, [self.process, self.runner]):
            process.kill()
            process.wait()
        self.process = None
        self.runner = None

    def restart(self):
        self.assert_running()
        self.process.terminate()
        self.process.wait(120)
        self.start()

    def assert_running(self):
        for kind, process in ("node", self.process), ("runner", self.runner):
            assert not process or process.poll() is None, f"the {kind} on {self.name} exited by itself with status {process.returncode}"

    @contextlib.contextmanager
    def connection(self, timeout):
        if self.has_tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            connection = http.client.HTTPSConnection("127.0.0.1", PORT, timeout=timeout, context=context)
        else:
            connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=timeout)

        def get(path):
            try:
                connection.request("GET", path, headers={"Accept": MANIFEST})
                response = connection.getresponse()
                body = response.read()
            except (OSError, http.client.HTTPException) as error:
                raise PullFailure(f"{path}: {error!r}") from None
            if response.status != 200:
                raise PullFailure(f"{path}: status {response.status}, {body[:300]}")
            return body

        with self.host.inside(), contextlib.closing(connection):
            yield get

    def status(self):
        with self.connection(30) as get:
            return json.loads(get("/api/v1/status"))["node"]

    def pull(self, tag, digest=None, timeout=10):
        """Downloads and verifies an image, by its digest if one is given. Returns the digest."""
        repository, name = tag.split(":")
        with self.connection(timeout) as get:
            manifest = get(f"/v2/{repository}/manifests/{digest or name}")
            assert digest in (None, digest_of(manifest)), f"{self.name} served other bytes as the manifest {digest}"
            parts = json.loads(manifest)
            for part in parts["config"], *parts["layers"]:
                blob = get(f"/v2/{repository}/blobs/{part['digest']}")
                assert digest_of(blob) == part["digest"], f"{self.name} served other bytes as the blob {part['digest']}"
        return digest_of(manifest)

    def pull_with_skopeo(self, tag):
        target = self.folder / "pulled"
        try:
            with self.host.inside():
                skopeo("--src-tls-verify=false", "--preserve-digests", f"docker://127.0.0.1:{PORT}/{tag}", f"dir:{target}")
        except SystemExit as error:
            raise PullFailure(str(error)) from None
        return digest_of((target / "manifest.json").read_bytes())

    def layer_file(self, image):
        """Returns None unless the store has the layer."""
        return next(self.data.glob(f"store/blobs/*/*/{image.layer_digest.removeprefix('sha256:')}"), None)

    def runs(self):
        file = self.folder / "runs"
        lines = [line.split() for line in file.read_text().splitlines()] if file.exists() else []
        return [Run(*map(int, words[:3]), frozenset(words[3:])) for words in lines]

    def fill_disk(self):
        with open(self.data / "ballast", "ab", buffering=0) as ballast:
            for size in MIB, 4096:
                try:
                    while True:
                        os.posix_fallocate(ballast.fileno(), os.fstat(ballast.fileno()).st_size, size)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise

    def free_disk(self):
        (self.data / "ballast").unlink()


class Office(Machine, HeadOffice):
    def call(self, method, path, body=None):
        """Calls the operators' API, which takes far less CPU time than a command."""
        return self.ask(method, f"/api/v1/{path}", self.admin, body and json.dumps(body).encode())

    def require(self, method, path, body=None):
        reply = self.call(method, path, body)
        assert reply.status == 200, f"{method} {path}: status {reply.status}, {reply.body.decode()}"
        return json.loads(reply.body)
