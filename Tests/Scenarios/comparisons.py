"""The machines on which clients are compared before and after their setup (docs/reference/tested-software.md)."""

import json
import os
import re
import subprocess
import unittest
from collections import namedtuple
from pathlib import Path

from client_operations import (
    LOGIN_ENVIRONMENT,
    RELEASED,
    Containerd,
    Docker,
    Go,
    Podman,
    prepare,
)
from harness import PROGRAM, ROOT
from machines import Machine, recipe
from networks import Network, ShopNetwork
from outside_world import OutsideWorld
from registry_machine import PASSWORD
from requirements import needs_root, needs_tools
from test_client_table import (
    CLASSIC,
    CONTAINERD_STORE,
    GO,
    NEW_DOCKER,
    NEW_DOCKER_SETTINGS,
    client_command,
)
from wan_proxies import TOOLS

# A machine whose node serves only itself, as in the README's first section, and the two kinds of till.
OWN_NODE, PACKAGE, SCRIPT = "own node", "package", "script"
CLIENTS = {CLASSIC: Docker, CONTAINERD_STORE: Docker, "podman": Podman, "containerd": Containerd, "go": Go}
NEWEST = "newest docker"
# An operation differs if it takes this many seconds longer than without edgenode.
TOLERANCE = 20

# The software of a machine. Its first client is its docker.
System = namedtuple("System", "name image clients has_newest_docker", defaults=[False])
DEBIAN_12 = System("Debian 12", "systemd-root", [CLASSIC, "podman", "containerd", "go"])
Setup = namedtuple("Setup", "has_succeeded output")


def clients_of(machine, system, world):
    return {name: CLIENTS[name](machine, world) for name in system.clients}


def is_selected(cell):
    return re.search(os.environ.get("TEST_CELLS", ""), str(cell))


def rows_in_manual(heading):
    """Returns the rows of the table below a heading, without the last column, which explains them."""
    section = (ROOT / "docs/reference/tested-software.md").read_text().split(f"# {heading}\n")[1].split("\n#")[0]
    return [[cell.strip() for cell in line.split("|")[1:-2]] for line in section.splitlines() if line.startswith("|")][2:]


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3", "clients/usr/bin/docker-registry")
class Comparison(unittest.TestCase):
    maxDiff = None
    # Whether the times are compared.
    is_thorough = True
    # Without a package, the machines get the program and its units.
    package = None

    def boot(self, name, network, image="systemd-root"):
        shared = [GO, Path(PROGRAM).resolve().parent, *(path.resolve() for path in (NEW_DOCKER, TOOLS) if path.exists())]
        machine = Machine(self, name, shared=shared, image=image)
        network.attach(machine)
        return machine

    def open_world(self):
        """Starts the outside servers, and connects the shop's network to them."""
        wan = Network(self, "198.51.100")
        self.office = self.boot("hq", wan)
        self.world = OutsideWorld(self, self.office, wan)
        self.shop = ShopNetwork(self, wan)

    def open_site(self):
        """Follows the README: a head office with a login for the company's registry, a shop, and a rollout."""
        self.office.install_program()
        self.office.run("cat >/etc/edgenode/conf.d/sumdb.toml", self.world.checksums.table)
        self.office.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        self.office.run(recipe("docs/fleet/sites.md", "Give the head office a login").replace("REGISTRY_PASSWORD", PASSWORD))
        self.node = self.boot("node", self.shop)
        self.world.connect(self.node)
        self.node.install_program()
        self.add_checksum_database(self.node)
        self.node.run(re.search(r"echo \S+ \| sudo edgenode join -", self.office.run("edgenode site add shop"))[0])
        self.world.publish(RELEASED)
        self.office.run(f"edgenode rollout create pos --from {RELEASED} --to shop && edgenode rollout wait pos --timeout 2m")

    def add_checksum_database(self, machine):
        """The stand-in for sum.golang.org has a key of its own."""
        machine.run("cat >/etc/edgenode/conf.d/sumdb.toml", self.world.checksums.table.partition("url =")[0])

    def new_machine(self, name, system):
        """Boots a machine in the shop, with the clients and without edgenode."""
        machine = self.boot(name, self.shop, system.image)
        self.world.connect(machine)
        prepare(machine, self.world)
        if system.has_newest_docker:
            machine.run(f"mount --bind {NEW_DOCKER}/usr/sbin/dockerd /usr/sbin/dockerd && mount --bind {NEW_DOCKER}/usr/bin/docker /usr/bin/docker")
        if system.image != DEBIAN_12.image:
            # docker 26 insists on this setting, which is read-only inside the machine.
            subprocess.run(["nsenter", "-t", machine.pid, "-n", "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"], check=True)
            classic = {"features": {"containerd-snapshotter": False}, "storage-driver": "vfs"} if system.clients[0] == CLASSIC else {}
            machine.run("cat >/etc/docker/daemon.json", json.dumps(NEW_DOCKER_SETTINGS | classic))
        machine.run(f"ln -s {GO}/bin/go /usr/bin/go")
        return machine

    def start_docker(self, machine, system):
        machine.run("systemctl daemon-reload && systemctl start docker")
        self.assertEqual("io.containerd.snapshotter" in machine.run("docker info"), system.clients[0] == CONTAINERD_STORE)

    def set_up(self, machine, kind, settings=""):
        """Runs the README's commands. `settings` is what the user has told a node of the machine's own."""
        if kind != SCRIPT:
            self.install(machine)
            self.add_checksum_database(machine)
        if kind == OWN_NODE:
            machine.run("cat >/etc/edgenode/conf.d/own.toml", settings)
            command = "sudo edgenode clients configure"
        elif kind == PACKAGE:
            token = re.search(r"edgenode-client-\S+", self.office.run("edgenode site token shop --client"))[0]
            command = f"echo {token} | sudo edgenode join -"
        else:
            command = re.sub(r"https://[^/]+:4890", f"https://{self.node.address}:4890", client_command(self.node.run("edgenode tls show")))
        output = machine.run(f"{LOGIN_ENVIRONMENT}; {command} || echo exit status $?")
        return Setup(not re.search(r"(?m)^exit status \d+\n\Z", output), output)

    def install(self, machine):
        if self.package:
            machine.put("edgenode.deb", self.package.read_bytes())
            machine.run("apt install -y ./edgenode.deb")
        else:
            machine.install_program()
