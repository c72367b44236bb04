"""The Debian package, the RPM package and the archive under systemd, from the installation to the removal (docs/install.md).

No RHEL takes part: this machine's rpm installs the RPM package on Debian, without checking its requirements.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from first_cache import HUB_ADDRESS, start_docker_hub
from harness import PROGRAM, wait_until
from machines import Machine, build_package, check_out, is_portable
from networks import Network, ShopNetwork
from requirements import LATEST, needs_latest, needs_root, needs_tools
from upgrades import (
    CRASHING,
    REAL,
    Packages,
    create_key,
    install,
    installed_version,
    opt_in,
    roll_out,
    wait_for_upgrade,
)

GIVEN = os.environ.get("TEST_PACKAGE")
KINDS = [GIVEN.removesuffix(".gz").rpartition(".")[2]] if GIVEN else ["deb", "rpm", "tar"]
INSTALL = {
    "deb": "apt install -y --reinstall --allow-downgrades ./edgenode_*.deb",
    "rpm": "rpm --upgrade --oldpackage --nodeps edgenode-*.rpm",
    "tar": "tar -xf edgenode_*.tar.gz && edgenode_*/install.sh",
}
REMOVE = {"deb": "apt remove -y edgenode", "rpm": "rpm --erase edgenode", "tar": "/usr/local/lib/edgenode/uninstall"}
APP = "hq.corp.example:4890/site/app:1"
PROCESS = "systemctl show --property MainPID --value edgenode"
SETTINGS = "find /etc/{docker,containerd,containers,systemd/system,hosts} -type f -exec md5sum {} + -o -type l -print | sort"
FILES = "find /usr -name '*edgenode*'"
# Another version of edgenode, which on a machine runs the program in REAL.
LAUNCHER = """
#include <stdio.h>
#include <string.h>
#include <unistd.h>
int main(int count, char **words) {
    if (count == 2 && !strcmp(words[1], "version")) return puts("edgenode 99.0") < 0;
    execv("%s", words);
    puts("1");
}
"""


def provide_rpm(machine):
    """Copies this machine's rpm, with libraries that no other program sees."""
    program = Path(shutil.which("rpm"))
    root = Path(f"/proc/{machine.pid}/root/opt/rpm")
    shutil.copytree(program.parents[1] / "lib/rpm", root, symlinks=True)
    libraries = re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True))
    for path in program, *libraries:
        shutil.copy(path, root)
    loader = next(Path(path).name for path in libraries if "/ld-linux" in path)
    command = f"/opt/rpm/{loader} --library-path /opt/rpm /opt/rpm/rpm --noplugins --dbpath /var/lib/rpm"
    machine.run("install /dev/stdin /usr/bin/rpm", f'#!/bin/sh\nRPM_CONFIGDIR=/opt/rpm exec {command} "$@"\n')


@needs_root
@needs_tools("systemd-root/.stamp", "clients/usr/bin/docker-registry")
class Formats(unittest.TestCase):
    maxDiff = None
    image = "systemd-root"

    def machine(self, name, network):
        machine = Machine(self, name, image=self.image)
        network.attach(machine)
        machine.run(f"echo {self.wan.prefix}.10 hq.corp.example >>/etc/hosts")
        return machine

    def prepare(self, machine, kind):
        """Removes what the package must not need."""
        if GIVEN or is_portable(PROGRAM):
            machine.run("dpkg --purge libisal2 libsodium23")
        if kind == "rpm":
            provide_rpm(machine)
        if kind != "deb":
            machine.run("rm /usr/bin/dpkg* /usr/bin/perl*")

    def install(self, machine, kind, package):
        machine.put(package.name, package.read_bytes())
        return machine.run(f"trap 'rm -r edgenode[_-]*' EXIT; {INSTALL[kind]}")

    def check_all_formats(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        subprocess.run([shutil.which("clang") or "cc", "-x", "c", "-o", folder / "launcher", "-"], input=LAUNCHER % REAL, text=True, check=True)
        self.newer = {kind: build_package(self, program=folder / "launcher", kind=kind) for kind in {"deb", "tar", *KINDS}}
        self.packages = {kind: build_package(self, kind=kind) for kind in KINDS}
        self.wan = Network(self, "198.51.100")
        self.office = self.machine("hq", self.wan)
        if KINDS[0] == "rpm":
            provide_rpm(self.office)
        start_docker_hub(self.office)
        self.install(self.office, KINDS[0], self.packages[KINDS[0]])
        self.office.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        self.key = create_key(self.office)
        for kind in KINDS:
            with self.subTest(kind):
                self.kind, self.shop = kind, ShopNetwork(self, self.wan)
                self.node = self.machine(kind, self.shop)
                try:
                    self.check_format()
                finally:
                    self.node.stop()

    def check_format(self):
        self.prepare(self.node, self.kind)
        start_docker_hub(self.node)
        settings = self.node.run(SETTINGS)
        self.reach_the_first_pull()
        self.join_and_pull_offline()
        key = self.node.run("edgenode key")
        self.upgrade_by_rollout()
        self.upgrade_by_hand()
        self.pull_offline()
        if self.kind == "deb":
            self.switch_between_installations()

        self.node.run(f"rm -r /etc/systemd/system/edgenode-run@edgenode.service.d && {REMOVE[self.kind]} && systemctl restart docker")
        self.assertEqual(self.node.run(SETTINGS), settings)
        self.assertEqual(self.node.run(FILES), "")
        wait_until(lambda: not self.node.run("systemctl list-units --no-legend 'edgenode*'"), "the units end")
        self.install(self.node, self.kind, self.packages[self.kind])
        self.assertEqual(self.node.run("edgenode key"), key)

    def reach_the_first_pull(self):
        node, start = self.node, time.monotonic()
        self.install(node, self.kind, self.packages[self.kind])
        self.assertIn("would enable and start edgenode.service", node.run("edgenode clients configure --dry-run"))
        self.assertEqual(node.run(PROCESS), "0\n")
        self.assertIn("checked: docker pulls docker.io from the node", node.run("edgenode clients configure"))
        node.run("docker pull nginx:1.27")
        print(f"{self.image}, {self.kind}: the first pull has ended after {time.monotonic() - start:.1f} s", file=sys.stderr)
        wait_until(lambda: "nginx:1.27" in node.run("edgenode ls"), "the image is cached")
        self.assertEqual(node.run("systemctl is-enabled edgenode"), "enabled\n")
        self.assertIn("nothing was changed", node.run("edgenode clients configure"))
        self.program = node.run(f"readlink /proc/$({PROCESS})/exe").strip()
        node.run(f"cp {self.program} {REAL}")

    def join_and_pull_offline(self):
        node, office = self.node, self.office
        node.run("edgenode join -", json.loads(office.run(f"edgenode site add shop-{self.kind} --json"))["token"])
        node.run("tar -c name | docker import - app && docker save -o app.tar app && docker rmi app")
        office.put("app.tar", node.get("app.tar"))
        office.run(f"""
            edgenode import --as site/app:1 app.tar
            edgenode rollout create app --from site/app:1 --to shop-{self.kind} && edgenode rollout wait app --timeout 4m""")
        wait_until(lambda: "hq.corp.example" in node.run("ls /etc/docker/certs.d"), "docker learns of the head office's registry")
        # The join has given the machine a new CA, so dockerd must restart.
        node.run("edgenode clients configure")
        self.pull_offline()

    def pull_offline(self):
        self.shop.cut_link()
        self.node.run(f"""
            ip address delete {HUB_ADDRESS}/32 dev lo && ip route add unreachable {HUB_ADDRESS} && systemctl restart edgenode
            for image in nginx:1.27 {APP}; do docker rmi -f $image; docker pull $image; done
            ip route delete {HUB_ADDRESS} && ip address add {HUB_ADDRESS} dev lo""")
        self.shop.restore_link()

    def upgrade_by_rollout(self):
        process = self.node.run(PROCESS)
        opt_in(self.node, self.key)
        roll_out(self.office, self.newer["deb"].read_bytes(), self.kind, f"--to shop-{self.kind}")
        result = wait_for_upgrade(self.office)
        if self.kind == "deb":
            self.assertRegex(result, "exit 0$")
            self.assertEqual(installed_version(self.node), "99.0")
        else:
            self.assertRegex(result, "(?s)a rollout can upgrade only the Debian package.*by hand.*exit 1$")
            self.assertIn("only the Debian package", self.office.run("edgenode rollout status edgenode", check=False))
            self.assertIn("only the Debian package", self.node.run("journalctl -u edgenode-run@edgenode"))
            self.assertEqual(self.node.run(PROCESS), process)

    def upgrade_by_hand(self):
        node = self.node
        process, docker = node.run(PROCESS), node.run("systemctl show --property MainPID docker")
        node.run("printf '[store]\\ncapasity = 1\\n' >/etc/edgenode/conf.d/typo.toml; echo '# edited' >>/etc/edgenode/cluster.toml")
        self.assertRegex(self.install(node, self.kind, self.newer[self.kind]), "(?s)store.capasity: unknown key.*is still running")
        self.assertEqual((node.run("edgenode version"), node.run(PROCESS)), ("edgenode 99.0\n", process))

        node.run("rm /etc/edgenode/conf.d/typo.toml")
        self.install(node, self.kind, self.packages[self.kind])
        self.assertNotEqual(node.run(PROCESS), process)
        self.assertEqual(node.run(f"readlink /proc/$({PROCESS})/exe").strip(), self.program)
        self.assertEqual(node.run(self.program.replace("bin/edgenode", "lib/edgenode/previous version")), "edgenode 99.0\n")
        self.assertEqual(node.run("systemctl show --property MainPID docker"), docker)
        node.run(f"cmp {self.program} {REAL} && grep -x '# edited' /etc/edgenode/cluster.toml && systemctl is-enabled edgenode")

    def switch_between_installations(self):
        node, archive = self.node, self.newer["tar"]
        with self.assertRaisesRegex(AssertionError, "(?s)installed as a package.*apt remove edgenode"):
            self.install(node, "tar", archive)
        node.run(REMOVE["deb"])
        node.put("archive.tar.gz", archive.read_bytes())
        node.run("mkdir archive old && tar -xf archive.tar.gz --strip-components 1 -C archive")
        node.run("install /dev/stdin old/systemctl", "#!/bin/sh\necho systemd 239\n")
        self.assertIn("needs systemd 247 or later", node.run("PATH=/tmp/old:$PATH archive/install.sh", check=False))
        self.assertIn("Run this with sudo", node.run("sudo -u nobody archive/install.sh", check=False))
        node.run("mv /usr/bin/systemctl /opt")
        self.assertIn("no service, because this system has no systemd", node.run("archive/install.sh && edgenode version"))
        node.run("archive/uninstall.sh && mv /opt/systemctl /usr/bin")
        self.assertEqual(node.run("find /usr/local -name '*edgenode*'"), "")
        self.install(node, "tar", archive)
        node.run("edgenode clients configure")
        self.assertIn("/usr/local takes precedence", self.install(node, "deb", self.packages["deb"]))
        self.assertIn("the package has taken over", node.run(REMOVE["tar"]))
        self.assertEqual(node.run(f"readlink /proc/$({PROCESS})/exe; find /etc/systemd -lname '/usr/local/*'"), "/usr/bin/edgenode\n")
        node.run("systemctl is-enabled edgenode edgenode-proxy.socket")
        self.pull_offline()


class Debian12(Formats):
    def test_from_the_installation_to_the_removal(self):
        self.check_all_formats()


@needs_tools("systemd-root-trixie/.stamp")
class Debian13(Debian12):
    image = "systemd-root-trixie"


@needs_latest
class Release050(Formats):
    def test_a_rollout_upgrades_its_package_and_returns_to_it(self):
        old, new = build_package(self, check_out(self, "508b56a8"), LATEST), build_package(self)
        self.wan = Network(self, "198.51.100")
        office = self.machine("hq", self.wan)
        self.install(office, "deb", new)
        office.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        node = self.machine("oslo", self.wan)
        install(node, old.read_bytes())
        node.run("edgenode join -", json.loads(office.run("edgenode site add shop-oslo --json"))["token"])
        opt_in(node, create_key(office), report_timeout=60)
        key, version = node.run("edgenode key"), installed_version(node)

        roll_out(office, Packages(self).variant("99", program=CRASHING), "broken")
        self.assertRegex(wait_for_upgrade(office), rf"(?s)99 did not start .*returned to {re.escape(version)}.*exit 1$")
        for tag, package, has_new_files in ("new", new, True), ("old", old, False):
            roll_out(office, package.read_bytes(), tag)
            self.assertRegex(wait_for_upgrade(office), "exit 0$", node.run("journalctl -u edgenode-run@edgenode"))
            self.assertEqual("maintain" in node.run("ls /usr/lib/edgenode"), has_new_files)
            self.assertEqual(node.run("edgenode status >/dev/null && edgenode key"), key)
        self.assertEqual(installed_version(node), version)
