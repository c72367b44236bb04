"""Debian machines with a real systemd, in namespaces that have no route to any other host."""

import fcntl
import os
import re
import signal
import struct
import subprocess
import tempfile
import uuid
from pathlib import Path

from crashes import check_log
from dates import skip_when_ahead
from harness import PROGRAM, ROOT, wait_until
from requirements import LATEST

BOOT = """
set -e
echo $$ >"$group/cgroup.procs"
exec unshare --cgroup --mount --pid --fork --kill-child --net --uts --ipc sh -ec '
if [ "$disk" ]; then mount -o loop "$disk" "$folder"; else mount -t tmpfs none "$folder"; fi
cd "$folder" && mkdir -p upper work root
mount -t overlay overlay -o "lowerdir=$image,upperdir=upper,workdir=work" root && cd root
mount -t proc proc proc && mount --bind -o ro proc/sys proc/sys && mount -t sysfs -o ro sysfs sys
mount -t cgroup2 none sys/fs/cgroup && mount -t tmpfs -o mode=755 none dev
for path in null zero full random urandom tty; do touch dev/$path && mount --bind /dev/$path dev/$path; done
mkdir dev/pts && mount -t devpts -o newinstance,ptmxmode=666 none dev/pts && ln -s pts/ptmx dev/ptmx
for path in $shared; do mkdir -p ".$path" && mount --bind -o ro "$path" ".$path"; done
if [ ! -e old ]; then
    echo "$name" >etc/hostname && printf "%b" "$hosts" >etc/hosts && : >etc/machine-id && : >etc/resolv.conf
    mkdir -p etc/docker && echo "$docker" >etc/docker/daemon.json
    rm -f etc/systemd/system/*.wants/docker.service etc/systemd/system/*.wants/containerd.service etc/systemd/system/*.wants/podman*
    [ -z "$files" ] || cp -r "$files/." .
fi
[ -z "$disk" ] || mount --mkdir --bind "$folder/work" disk
mkdir -p old && pivot_root . old && umount -l /old
exec env -i container=other setpriv --bounding-set=-sys_module,-sys_time,-sys_rawio,-sys_boot,-syslog /lib/systemd/systemd'
"""
NAMES = "edge", "client", "second"
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, struct.pack("I", 2)


def recipe(page, heading, index=0):
    """Returns a code block of the manual. The output that follows an `sh` block is not counted."""
    section = re.split(rf"(?m)^#+ {heading}\n", (ROOT / page).read_text())[1]
    section = re.sub(r"(?ms)(^```sh\n(?:(?!^```).)*^```\n)\n```text\n.*?^```", r"\1", section)
    return re.findall(r"(?ms)^```\w*\n(.*?)^```", section)[index]


def check_out(case, commit):
    """Returns a directory with the files of an earlier commit."""
    source = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
    subprocess.run(["tar", "-xC", source], input=subprocess.check_output(["git", "-C", ROOT, "archive", commit]), check=True)
    return source


def is_portable(program):
    """Whether a program needs only the libraries of every supported system, as a release build does."""
    return subprocess.run([ROOT / "packaging/check-program.sh", program], capture_output=True, check=False).returncode == 0


def build_package(case, source=ROOT, program=PROGRAM, kind="deb"):
    """`kind` is deb, rpm or tar. TEST_PACKAGE names a package to test instead of the current sources."""
    if (source, program) == (ROOT, PROGRAM) and "TEST_PACKAGE" in os.environ:
        package = Path(os.environ["TEST_PACKAGE"])
        assert package.name.removesuffix(".gz").endswith(f".{kind}"), f"this test needs a {kind} file in TEST_PACKAGE"
        return package
    folder = case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))
    words = [source / f"packaging/build-{kind}.sh", "--binary", program, "--output", folder, "--fast"]
    words += [] if is_portable(program) else ["--local"]
    return Path(subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout.strip())


class Machine:
    """NAMES resolve below corp.example. A machine with another name gets its address from a `Network`."""

    def __init__(self, case, name, shared=(), image="systemd-root", files="", has_disk=False):
        """The directories in `shared` are mounted read-only. The directory `files` is copied to the root before the boot.

        Only a machine with a disk can boot again.
        """
        skip_when_ahead("a machine with systemd keeps the real clock")
        self.address = f"10.48.0.{NAMES.index(name) + 1}" if name in NAMES else None
        unified = next(line.split()[1] for line in Path("/proc/mounts").read_text().splitlines() if line.split()[2] == "cgroup2")
        own = Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
        self.group = Path(unified + own) / f"edgenode-test-{uuid.uuid4().hex}"
        self.disk, self.pid = "", None
        if has_disk:
            self.disk = case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")) + "/disk"
            subprocess.run(["/usr/sbin/mkfs.ext4", "-q", "-Elazy_journal_init", self.disk, "8G"], check=True, stdout=subprocess.DEVNULL)
        libraries = subprocess.run(["ldd", *filter(None, (PROGRAM, LATEST))], capture_output=True, text=True, check=False).stdout
        self.variables = {
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
            "disk": self.disk,
            "group": str(self.group),
            "folder": case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")),
            "image": str(ROOT / ".cache" / image),
            "files": str(files),
            # A debug build needs the toolchain's libraries.
            "shared": " ".join([*set(re.findall(r"=> (\S+)/libswiftCore", libraries)), *map(str, shared)]),
            "name": name,
            "hosts": f"127.0.0.1 localhost {'' if name in NAMES else name}\\n" + "".join(f"10.48.0.{n} {h}.corp.example {h}\\n" for n, h in enumerate(NAMES, 1)),
            "docker": '{"storage-driver": "vfs", "iptables": false, "ip-forward": false, "bridge": "none"}',
        }
        case.addCleanup(self.stop)
        self.boot()

    def boot(self):
        self.group.mkdir()
        self.process = subprocess.Popen(["sh", "-c", BOOT], env=self.variables, stdin=subprocess.DEVNULL)
        self.pid = wait_until(self.init, "systemd runs")
        wait_until(lambda: self.run("systemctl is-system-running --wait", check=False).split()[:1] in (["running"], ["degraded"]), "the machine boots")

    def init(self):
        assert self.process.poll() is None, "the machine did not boot"
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        return next((pid for pid in children if Path(f"/proc/{pid}/comm").read_text() == "systemd\n"), None)

    def stop(self):
        """Fails if the journal shows that a node has crashed."""
        if not self.group.exists():
            return
        try:
            if self.pid and self.process.poll() is None:
                self.run("journalctl --quiet --output cat --unit 'edgenode*'", check=False, timeout=60)
        finally:
            self.kill()

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()
        wait_until(lambda: "populated 0" in (self.group / "cgroup.events").read_text(), "the machine stops")
        for folder, _, _ in os.walk(self.group, topdown=False):
            os.rmdir(folder)

    def cut_power(self):
        """Stops the machine at once, and discards the writes that have not reached its disk."""
        descriptor = os.open(f"/proc/{self.pid}/root/disk", os.O_RDONLY)
        fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH)
        os.close(descriptor)
        self.kill()
        wait_until(lambda: not subprocess.check_output(["/usr/sbin/losetup", "--associated", self.disk]), "the disk is released")

    def connect(self, other):
        subprocess.run(["nsenter", "-t", self.pid, "-n", "ip", "link", "add", "eth0", "type", "veth", "peer", "eth0", "netns", other.pid], check=True)
        for machine in self, other:
            machine.run(f"ip address add {machine.address}/24 dev eth0 && ip link set eth0 up")

    def install_program(self):
        """Installs the program and its units as the package does. The program's directory must be shared."""
        units = [path for path in (ROOT / "packaging").glob("edgenode*") if path.suffix in (".service", ".socket", ".path")]
        for unit in units:
            self.put(unit.name, unit.read_bytes())
        self.run(f"""
            touch /usr/bin/edgenode && mount --bind {Path(PROGRAM).resolve()} /usr/bin/edgenode
            useradd --system --home-dir /var/lib/edgenode edgenode && install -d -m 700 -o edgenode -g edgenode /var/lib/edgenode
            mkdir -p /etc/edgenode/conf.d && touch /etc/edgenode/cluster.toml
            cp {" ".join(unit.name for unit in units)} /lib/systemd/system && systemctl daemon-reload""")

    def put(self, name, content):
        Path(f"/proc/{self.pid}/root/tmp/{name}").write_bytes(content)

    def get(self, name):
        return Path(f"/proc/{self.pid}/root/tmp/{name}").read_bytes()

    def run(self, script, stdin="", check=True, timeout=300):
        """Runs commands as root in /tmp without a terminal, and returns their output. Fails if that has a crash report."""
        words = ["nsenter", "-t", self.pid, "-m", "-p", "-n", "-u", "-i", "bash", "-eo", "pipefail", "-c", f"cd /tmp\n{script}"]
        variables = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive"}
        result = subprocess.run(words, env=variables, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=timeout, check=False)
        check_log(result.stdout)
        assert not check or result.returncode == 0, f"{script}\n{result.stdout}"
        return result.stdout
