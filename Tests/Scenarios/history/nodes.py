"""A cluster whose nodes each have their own network namespace, disk and clock.

It changes the network and the mounts of the calling process, so `report.run_cluster` gives that its own namespaces.
"""

import contextlib
import errno
import os
import shutil
import signal
import struct
import subprocess
import tempfile
import threading

from buckets import S3Server
from crashes import REPORTING
from harness import PROGRAM, ROOT, freeze

from .records import BUILDS, KEEP_LAST

PORT = 4890
# The address of the clients and of the S3 server.
HOST = "10.77.0.100"
BUCKET_PREFIX = "history"
REGISTRY = "site"
MODULES = "corp.example"
CONFIGURATION = """sumdb = []
[node]
name = "{name}"
data_dir = "{data}"
listen = ["{address}:{port}"]
[store]
reserved_free = 0
[cluster]
listen = "{address}:4891"
[go]
upstreams = "off"
[[go.hosted]]
modules = ["{modules}/*"]
push = ["anyone"]
replicas = {replicas}
[registry]
public = false
[[registry.hosted]]
name = "{registry}"
push = ["anyone"]
immutable_tags = {immutable}
replicas = {replicas}
[[registry.hosted.retention]]
repositories = ["{builds}"]
keep_last = {keep_last}
"""


def run(*words, stdin=None):
    result = subprocess.run(words, input=stdin, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{words}: {result.stderr}"


class Node:
    def __init__(self, number, replicas, folder, bucket=None, queues=False):
        self.name, self.address = f"n{number}", f"10.77.0.{number}"
        self.folder, self.process, self.bucket = folder, None, bucket
        self.replicas, self.queues, self.program = replicas, queues, PROGRAM
        self.disk = folder / self.name
        self.data = self.disk / "data"
        # Held while a command runs. Without a running node, a command opens the store and would block a start.
        self.command_lock = threading.Lock()
        # False while a fault keeps the node from answering.
        self.is_running = False
        self.disk.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=192m,mode=700", "tmpfs", self.disk)
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        run("ip", "link", "set", self.name, "master", "lan", "up")
        setup = f"link set lo up\naddress add {self.address}/24 dev eth0\nlink set eth0 up\n"
        run("ip", "-netns", self.name, "-batch", "-", stdin=setup)
        self.file("clock").write_bytes(bytes(8))
        more = 'collect_after = "0s"\n' + 'when_unreachable = "queue"' * queues
        self.more_settings = bucket.settings(self, BUCKET_PREFIX, more) if bucket else ""
        self.configure()
        self.inside = ["nsenter", f"--net=/run/netns/{self.name}"]
        self.environment = {
            "PATH": "/usr/bin:/bin",
            "HOME": str(self.disk),
            "SWIFT_BACKTRACE": "enable=no",
            "LD_PRELOAD": "/run/clock.so",
            "CLOCK_OFFSET_FILE": str(self.file("clock")),
            **REPORTING,
        }

    def configure(self, is_lenient=False):
        """A lenient node has no immutable tags, and a retention rule that keeps only one tag."""
        names = {"name": self.name, "data": self.data, "address": self.address, "port": PORT, "modules": MODULES}
        names |= {"registry": REGISTRY, "builds": BUILDS.partition("/")[2], "replicas": self.replicas}
        rules = {"immutable": [], "keep_last": 1} if is_lenient else {"immutable": ["v*"], "keep_last": KEEP_LAST}
        self.write("new", CONFIGURATION.format(**names, **rules) + self.more_settings).replace(self.file("toml"))

    def file(self, suffix):
        return self.folder / f"{self.name}.{suffix}"

    def write(self, suffix, text):
        """Writes a file that only its owner can read."""
        self.file(suffix).touch(0o600)
        self.file(suffix).write_text(text)
        return self.file(suffix)

    def arguments(self, *words):
        return [*self.inside, self.program, *words, "--config", self.file("toml")]

    def command(self, *words, stdin=""):
        return subprocess.run(
            self.arguments(*words), env=self.environment, input=stdin, capture_output=True, text=True, check=False
        )

    def start(self):
        with self.command_lock, open(self.file("log"), "a") as log:
            self.process = subprocess.Popen(self.arguments("run"), env=self.environment, stdout=log, stderr=log)

    def kill(self):
        self.is_running = False
        if process := self.process:
            self.process = None
            assert process.poll() is None, f"{self.name} exited by itself with status {process.returncode}"
            process.kill()
            process.wait()

    def wipe(self):
        """Deletes the store of a stopped node. It keeps its key and its membership."""
        with self.command_lock:
            shutil.rmtree(self.data / "store")

    def take_snapshot(self):
        """Copies the data directory of a running node at one instant, as a hypervisor does."""
        freeze(self.process)
        run("cp", "-a", self.data, f"/run/{self.name}.snapshot")
        self.process.send_signal(signal.SIGCONT)

    def revert(self):
        """Replaces the data directory of a stopped node with its snapshot."""
        with self.command_lock:
            shutil.rmtree(self.data)
            run("mv", f"/run/{self.name}.snapshot", self.data)

    def set_clock(self, offset):
        with open(self.file("clock"), "r+b") as file:
            file.write(struct.pack("q", offset))

    def fill_disk(self):
        with open(self.disk / "ballast", "ab", buffering=0) as ballast:
            for size in 4 << 20, 4096:
                try:
                    while True:
                        os.posix_fallocate(ballast.fileno(), os.fstat(ballast.fileno()).st_size, size)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise

    def free_disk(self):
        (self.disk / "ballast").unlink()

    def block(self, peers, table):
        """Silently drops the packets from exactly these peers. Clients still reach the node."""
        self.filter(table, "input", "".join(f"ip saddr {peer.address} drop; " for peer in peers))

    def block_bucket(self, mode):
        """`mode` is one of `faults.CUT_MODES`, or None to restore the connection."""
        requests, responses = (f"ip {end}addr {HOST} tcp {end}port {self.bucket.port}" for end in "ds")
        hook, rules = {
            None: ("output", ""),
            "drop requests": ("output", f"{requests} drop;"),
            "drop responses": ("input", f"{responses} drop;"),
            "reset": ("output", f"{requests} reject with tcp reset;"),
        }[mode]
        self.filter("bucket", hook, rules)

    def filter(self, table, hook, rules):
        """Replaces a table of the packet filter."""
        chain = f"chain main {{ type filter hook {hook} priority 0; {rules} }};"
        script = f"table ip {table}\ndelete table ip {table}\ntable ip {table} {{ {chain} }}\n"
        run(*self.inside, "nft", "-f", "-", stdin=script)


@contextlib.contextmanager
def cluster(count, replicas, folder, server=None, queues=False, roles=("private",)):
    """Yields the nodes of a new cluster, which have not been started. `server` is the kind of their S3 server."""
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("gcc", "-shared", "-fPIC", "-O1", "-o", "/run/clock.so", ROOT / "scripts/cluster/clock.c")
    # Without an address of its own, a bridge takes that of a port, and may change it when a node is added.
    bridge = f"link add lan address 02:00:00:00:00:01 type bridge\naddress add {HOST}/24 dev lan\nlink set lan up\n"
    run("ip", "-batch", "-", stdin=f"link set lo up\n{bridge}")
    # The S3 server's files end with the mount namespace.
    tempfile.tempdir = "/run"
    bucket = S3Server(server, HOST) if server else None
    nodes = [Node(number, replicas, folder, bucket, queues) for number in range(1, count + 1)]

    def command(node, *words, stdin=""):
        result = node.command(*words, stdin=stdin)
        assert result.returncode == 0, result.stderr
        return result.stdout

    options = [f"--role={role}" for role in roles]
    command(nodes[0], "cluster", "init", *options)
    token = command(nodes[0], "cluster", "invite", "--reusable", *options)
    for node in nodes[1:]:
        command(node, "join", "-", stdin=token)
    try:
        yield nodes
    finally:
        for node in nodes:
            if node.process:
                node.process.kill()
                node.process.wait()
        if bucket:
            bucket.close()
