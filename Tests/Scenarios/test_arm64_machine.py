"""The arm64 package and image in an emulated Debian 12 machine with systemd and 16 KiB pages."""

import hashlib
import json
import os
import random
import shutil
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

from harness import ROOT

PROGRAM = Path(os.environ.get("EDGENODE_ARM64", ROOT / ".build-arm64/release/edgenode"))
CACHE = ROOT / ".cache/arm64"
RELEASES = ROOT / "Tests/Data/releases"
BLOB = random.Random(1).randbytes(3_000_001)
DIGEST = hashlib.sha256(BLOB).hexdigest()

# systemd's sandbox needs a root that is an ordinary mount, which the initramfs is not.
INIT = """#!/bin/sh
mkdir /new && mount --bind / /new && cd /new && mount --move . / && exec chroot . /lib/systemd/systemd --unit=test.service
"""
UNIT = """[Unit]
SuccessAction=poweroff-force
FailureAction=poweroff-force
[Service]
Type=oneshot
ExecStart=/bin/bash -x /test/run
StandardOutput=tty
"""
STEPS = f"""
set -Eeuo pipefail
trap 'journalctl --no-pager -n 30 -u edgenode' ERR
cd /test
echo "page size $(getconf PAGESIZE), $(getconf GNU_LIBC_VERSION)"
# The root file system is smaller than the free space that a node leaves.
mount --mkdir -t tmpfs -o size=20G tmpfs /var/lib/edgenode
dpkg --install edgenode_*_arm64.deb
edgenode setup --name localhost --token-file token --admin-token-file admin-token
request() {{
    wget -nv -O - --no-check-certificate --auth-no-challenge --user ci --password "$(cat token)" "${{@:2}}" \\
        "https://localhost:4890/v2/site/app/blobs/$1"
}}
request uploads/?digest=sha256:{DIGEST} --post-file blob --header 'Content-Type: application/octet-stream'
systemctl restart edgenode
echo "pulled $(request sha256:{DIGEST} | sha256sum)"
edgenode status
mkdir image/proc image/dev
mount -t proc proc image/proc
mount --bind /dev image/dev
echo "image has $(chroot --userspec 65532:65532 image /usr/bin/edgenode version)"
# The fixtures that qemu-user cannot open, because the program starts itself as another user, or needs systemd.
edgenode clients restore --root /test/clients
checksums() {{ (cd "$1" && find . -type f | sort | xargs sha256sum); }}
[ "$(checksums clients)" = "$(checksums restored)" ]
install -D outage-hosts/settings.json /etc/edgenode/proxy/settings.json
install -D outage-hosts/addresses.json /var/lib/edgenode-hosts/addresses.json
systemctl start edgenode-hosts
echo "hosts has $(tail -n 1 /etc/hosts)"
echo "restarts $(systemctl show --value --property NRestarts edgenode)"
"""


@unittest.skipUnless(PROGRAM.exists(), "needs the arm64 program; run make arm64")
class Machine(unittest.TestCase):
    def add_test_files(self, root):
        test = root / "test"
        test.mkdir(parents=True)
        options = ["--fast", "--binary", PROGRAM, "--output"]
        subprocess.run([ROOT / "packaging/build-deb.sh", *options, test], check=True, stdout=subprocess.DEVNULL)
        image = subprocess.check_output([ROOT / "packaging/build-image.py", *options, root.parent], text=True).strip()
        with tarfile.open(image) as archive:
            [manifest] = json.load(archive.extractfile("manifest.json"))
            self.assertEqual(json.load(archive.extractfile(manifest["Config"]))["architecture"], "arm64")
            with tarfile.open(fileobj=archive.extractfile(manifest["Layers"][0])) as layer:
                layer.extractall(test / "image")
        (test / "blob").write_bytes(BLOB)
        with tarfile.open(RELEASES / "machine-clients/root.tar.gz") as archive:
            archive.extractall(test / "clients")
        shutil.copytree(RELEASES / "outage-hosts", test / "outage-hosts")
        restored = json.loads((RELEASES / "machine-clients/restored.json").read_text())
        files = {
            **{f"test/restored/{name}": content for name, content in restored.items()},
            "init": INIT,
            "etc/hosts": "127.0.0.1 localhost\n",
            "etc/machine-id": "1" * 32 + "\n",
            "etc/systemd/system/test.service": UNIT,
            "test/run": STEPS,
            "test/token": "edgenode_" + "c" * 40,
            "test/admin-token": "edgenode_" + "a" * 40,
        }
        for name, content in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(content)
        (root / "init").chmod(0o755)

    def test_the_service_and_the_image_run_on_debian_12(self):
        subprocess.run([ROOT / "scripts/setup-arm64-machine.sh"], check=True)
        work = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        self.add_test_files(work / "root")
        with open(work / "initramfs", "wb") as initramfs:
            for directory in (CACHE / "machine", work / "root"):
                subprocess.run("find . | cpio --quiet -o -H newc", shell=True, cwd=directory, stdout=initramfs, check=True)
        qemu = [
            "qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a76", "-m", "2G", "-nic", "none", "-nographic", "-no-reboot",
            "-kernel", CACHE / "kernel/vmlinuz", "-initrd", work / "initramfs",
            "-append", "quiet panic=-1 systemd.default_timeout_start_sec=600",
        ]
        console = subprocess.run(
            qemu, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, errors="replace", timeout=1200, check=True
        ).stdout
        for line in ("page size 16384, glibc 2.36", f"pulled {DIGEST}", "image has edgenode ", "hosts has 192.0.2.1 docker.io", "restarts 0"):
            self.assertTrue(f"\n{line}" in console, f"{line!r} is missing from the console:\n{console}")
