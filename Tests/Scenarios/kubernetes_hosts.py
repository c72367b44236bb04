"""Hosts with their own namespaces, cgroups, disk and /etc. They have no route to any real network."""

import ctypes
import http.client
import os
import socket
import ssl
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from crashes import check_log
from dates import skip_when_ahead
from harness import ROOT, Reply, wait_until

TOOLS = ROOT / ".cache/kubernetes"
CLONE_NEWNET = 0x40000000
# Only the kernel settings of the host's own network namespace stay writable.
MOUNTS = """
mount -o loop,nobarrier "$HOSTNAME.disk" /var/lib
mkdir -p /var/lib/host/{etc,work,log}
mount -t overlay -o lowerdir=/etc,upperdir=/var/lib/host/etc,workdir=/var/lib/host/work none /etc
mount --bind /var/lib/host/log /var/log
mount --bind /dev/null /dev/kmsg
mount -t sysfs -o ro none /sys
for path in /run /dev/shm /sys/fs/cgroup; do mount -t tmpfs none $path; done
for path in /proc/sys /proc/sys/net; do mount --bind $path $path; done
mount -o remount,bind,ro /proc/sys
"""


def own_cgroups():
    """Maps the controllers of each cgroup v1 hierarchy to the directory of this process."""
    entries = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return {names: Path(f"/sys/fs/cgroup/{names.removeprefix('name=')}{path}") for _, names, path in entries if names}


def remove_cgroup(group):
    """Returns False while the group still has processes."""
    try:
        for directory, _, _ in os.walk(group, topdown=False):
            os.rmdir(directory)
    except OSError:
        return False
    return True


class Host:
    """The init process is a shell that reads a pipe, so a host cannot outlive the test. Commands run in `directory`."""

    def __init__(self, directory, name, address, debian="trixie"):
        skip_when_ahead("Kubernetes consists of Go programs, which ignore the shift")
        self.directory, self.name, self.address = directory, name, address
        self.init, self.pid, self.cgroups = None, "", []
        self.environment = {
            "PATH": f"{TOOLS}/{debian}/usr/bin:{TOOLS}/conda/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME": str(directory),
            "HOSTNAME": name,
            "KUBECONFIG": str(directory / "kubeconfig"),
            "GOGC": "400",
        }
        words = ["mkfs.ext4", "-q", "-m0", "-Elazy_journal_init", directory / f"{name}.disk", "6G"]
        subprocess.run(words, env=self.environment, check=True, stdout=subprocess.DEVNULL)

    def boot(self):
        enter, mounts = "", MOUNTS
        for controllers, parent in own_cgroups().items():
            group = parent / f"edgenode-test-{uuid.uuid4().hex}"
            group.mkdir()
            self.cgroups.append(group)
            if controllers == "cpuset":
                for key in "cpuset.cpus", "cpuset.mems":
                    (group / key).write_text((parent / key).read_text())
            enter += f"echo $$ >{group}/cgroup.procs\n"
            options = controllers.replace("name=", "none,name=")
            mounts += f"mount --mkdir -t cgroup -o {options} cgroup /sys/fs/cgroup/{controllers.removeprefix('name=')}\n"
        self.init = subprocess.Popen(
            ["sh", "-ec", enter + "exec unshare --cgroup --ipc --mount --net --pid --uts --kill-child --mount-proc bash -e"],
            cwd=self.directory, env=self.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )
        print(mounts, "echo mounted", file=self.init.stdin, flush=True)
        assert self.init.stdout.readline(), f"{self.name} did not boot"
        self.pid = Path(f"/proc/{self.init.pid}/task/{self.init.pid}/children").read_text().strip()
        self.run("""
            hostname "$HOSTNAME"
            ip link set lo up
            echo 1 >/proc/sys/net/ipv4/ip_forward
            cp --remove-destination hosts resolv.conf /etc/
            cp --remove-destination ca.crt /etc/ssl/certs/ca-certificates.crt""")

    def power_off(self):
        """Kills all processes at once. Unlike in a real power cut, unsynced writes survive."""
        logs = ""
        if self.init:
            # A line of a container's log starts with a time, a stream and a flag.
            logs = self.attempt("grep -rh -A64 ' crashed: SIG' /var/log/pods | cut -d ' ' -f 4-").stdout
            self.init.communicate(timeout=120)
        wait_until(lambda: all(map(remove_cgroup, self.cgroups)), f"the processes of {self.name} end")
        self.init, self.cgroups = None, []
        check_log(logs)

    def start(self, name, command):
        """Starts a daemon that logs to HOST-NAME.log."""
        print(*command.split(), f"</dev/null >>{self.name}-{name}.log 2>&1 &", file=self.init.stdin, flush=True)

    def attempt(self, script, stdin=""):
        words = ["nsenter", "-t", self.pid, "-i", "-m", "-n", "-p", "-u", f"--wdns={self.directory}", "bash", "-eo", "pipefail", "-c", script]
        return subprocess.run(words, env=self.environment, input=stdin, capture_output=True, text=True, timeout=900, check=False)

    def run(self, script, stdin=""):
        """Runs commands that must succeed, and returns their standard output."""
        result = self.attempt(script, stdin)
        assert result.returncode == 0, f"on {self.name}: {script}\n{result.stdout}{result.stderr}"
        return result.stdout

    def path(self, path):
        return Path(f"/proc/{self.pid}/root{path}")

    def write(self, path, text):
        self.run(f"install -D -m 644 /dev/stdin {path}", text)

    def request(self, port, method, path, body=None, headers=None, address=None, server_name=None):
        """Sends an HTTPS request to a server on this host, without verifying its certificate."""
        address = address or self.address

        def connect():
            with open(f"/proc/{self.pid}/ns/net") as namespace:
                if ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET):
                    raise RuntimeError(f"cannot enter the network of {self.name}")
            return socket.create_connection((address, port), timeout=120)

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPConnection(address, port)
        # setns affects only the calling thread.
        with ThreadPoolExecutor(1) as thread:
            connection.sock = context.wrap_socket(thread.submit(connect).result(), server_hostname=server_name)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())
        finally:
            connection.close()
