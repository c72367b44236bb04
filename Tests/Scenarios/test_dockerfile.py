"""Builds the Dockerfile with docker and podman. Stand-ins replace the Swift image and the compilation; all else is real."""

import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from engines import engine_machine
from harness import ROOT
from machines import recipe
from requirements import needs_root, needs_tools

GUIDE = "docs/install.md", "Build with docker or podman"
BASE = re.search(r"ARG BASE=(\S+)", (ROOT / "Dockerfile").read_text())[1]
# With the argument "run", the program prints the ID of its build directory. With any other, it prints its version.
BUILD_PROGRAM = """#!/bin/sh -e
[ -e .build/id ] || cp /proc/sys/kernel/random/uuid .build/id
gcc -x c -o .build/edgenode - <<END
#include <stdio.h>
#include <string.h>
int main(int count, char **words) { puts(strcmp(words[1], "run") ? "edgenode $(scripts/version.sh)" : "$(cat .build/id)"); }
END
echo "$PWD/.build/edgenode"
"""
# What a user may have: a clone with the results of other builds, one by Git for Windows, and a source archive.
CHECKOUTS = """
git() { command git -c user.name=test -c user.email=test@example.com "$@"; }
cd clone && git init -q && git add --force . && git commit -qm first && cd ..
git clone -q -c core.autocrlf=true -c core.symlinks=false clone windows
git -C windows commit -q --allow-empty -m second && git -C windows config core.fileMode false && chmod -R 755 windows
mkdir archive && git -C clone archive HEAD | tar -xC archive
mkdir clone/.build clone/dist && echo stale | tee clone/.build/id clone/dist/edgenode_0.0.1_all.deb
"""
# In a machine, podman cannot raise the limits that its default isolation needs.
VARIABLES = "DOCKER_BUILDKIT=1 BUILDAH_ISOLATION=chroot"
SETTINGS = "User", "Env", "Entrypoint", "Cmd", "WorkingDir", "ExposedPorts", "Volumes"


@needs_root
@needs_tools("systemd-root/.stamp", "systemd-root-trixie/.stamp", "build-root/.stamp")
class Builds(unittest.TestCase):
    def start(self, engine, system):
        # Debian 13 mounts a tmpfs over /tmp.
        self.engine, self.folder = engine, Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-", dir="/var/tmp")))
        copy = 'mkdir "$0" && git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -xC "$0"'
        subprocess.run(["sh", "-ec", copy, self.folder / "clone"], cwd=ROOT, check=True)
        (self.folder / "clone/packaging/build-program.sh").write_text(BUILD_PROGRAM)
        subprocess.run(["sh", "-ec", CHECKOUTS], cwd=self.folder, check=True, stdout=subprocess.DEVNULL)
        base = ROOT / ".cache/build-root"
        self.machine = engine_machine(self, "client", image=system, shared=[self.folder, base])
        self.machine.run(f"tar -cC {base} . | {engine} import --change 'ENV PATH=/usr/sbin:/usr/bin' - {BASE}")

    def build(self, checkout, commands, check=True):
        """Runs commands as if in a checkout, but with dist in /tmp. The machines have no bridge for containers."""
        commands = re.sub(r"\b(docker|podman) (?=build|cp|create)", f"{self.engine} ", commands)
        commands = re.sub(r"(?m) \.$", f" --network host {self.folder}/{checkout}", commands)
        return self.machine.run(f"export {VARIABLES}\nrm -rf dist\n{commands}", check=check)

    def packaged_program(self, checkout):
        """Checks the files of a build, and returns the ID of its build directory."""
        version = subprocess.check_output([self.folder / checkout / "scripts/version.sh"], text=True).strip()
        self.assertNotIn("modified", version)
        names = [name.replace(version, "VERSION") for name in self.machine.run("ls -p dist | grep -v /").split()]
        patterns = r"edgenode-VERSION-1\.\w+\.rpm edgenode-image_VERSION_\w+\.tar edgenode_VERSION_\w+\.deb edgenode_VERSION_linux_\w+\.tar\.gz"
        self.assertRegex(" ".join(sorted(names)), f"^{patterns}$")
        self.machine.run("rm -rf unpacked && dpkg -x dist/*.deb unpacked")
        alerts = "packaging/monitoring/alerts.yaml"
        self.assertEqual(self.machine.get(f"unpacked/usr/share/doc/edgenode/{alerts}"), (ROOT / alerts).read_bytes())
        return self.machine.run("unpacked/usr/bin/edgenode run").strip()

    def settings(self, image):
        [details] = json.loads(self.machine.run(f"{self.engine} image inspect {image}"))
        return {name: details["Config"][name] for name in SETTINGS}, details["Config"].get("Healthcheck") or details["Healthcheck"]

    def check(self, engine, system):
        self.start(engine, system)
        self.build("clone", recipe(*GUIDE))
        first = self.packaged_program("clone")
        self.assertNotEqual(first, "stale")
        loaded = re.search(r"localhost/edgenode:[\w.-]+", self.machine.run(f"{engine} load -i dist/edgenode-image_*"))[0]
        self.build("windows", recipe(*GUIDE))
        self.assertEqual(self.packaged_program("windows"), first)
        self.build("archive", recipe("docs/reference/installation.md", "Builds with docker or podman"))
        self.assertEqual(self.packaged_program("archive"), first)

        self.build("clone", "docker build -t edgenode ." if engine == "docker" else "podman build --format docker -t edgenode .")
        self.assertIn(first, self.machine.run(f"{engine} run --rm --network host edgenode"))
        self.assertEqual(self.settings("edgenode:latest"), self.settings(loaded))
        listing = self.machine.run(f'{engine} export "$({engine} create edgenode:latest)" | tar -tv --numeric-owner')
        self.assertRegex(listing, r"drwx------ 65532/65532 .* var/lib/edgenode/\n")

        output = self.build("clone", "docker build --build-arg IMAGE_OPTIONS=--ci .", check=False)
        self.assertRegex(output, r'(?<!")error: the CI image is built only as an archive')
        for script in (self.folder / "archive/scripts").glob("*.sh"):
            script.write_bytes(script.read_bytes().replace(b"\n", b"\r\n"))
        self.assertRegex(self.build("archive", "docker build .", check=False), r'(?<!")error: the sources have CRLF line ends')

    def test_docker_of_debian_12(self):
        self.check("docker", "systemd-root")

    def test_docker_of_debian_13(self):
        self.check("docker", "systemd-root-trixie")

    def test_podman_of_debian_12(self):
        self.check("podman", "systemd-root")

    def test_podman_of_debian_13(self):
        self.check("podman", "systemd-root-trixie")
