"""The recipes of the manual, as they are written, on an installed package."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from first_cache import follow_first_cache
from harness import PROGRAM, ROOT, wait_until
from machines import Machine, build_package, recipe
from requirements import LEGACY, needs_root, needs_tools

BASELINE = "f94722c8"


@needs_root
@needs_tools("systemd-root/.stamp", "clients/usr/bin/docker-registry")
class Installed(unittest.TestCase):
    def machine(self, name, package):
        machine = Machine(self, name)
        machine.put(package.name, package.read_bytes())
        return machine


class FirstPush(Installed):
    def test_first_tutorial_then_setup_push_and_restore(self):
        edge, client = Machine(self, "edge"), Machine(self, "client")
        follow_first_cache(self, edge, build_package(self))
        edge.connect(client)
        commands = recipe("docs/fleet/sites.md", "Set up a head office")
        self.assertEqual(len(commands.splitlines()), 2)
        printed = edge.run(commands)
        token, pin = re.search(r"token +(\S+)", printed)[1], re.search(r"sha256//(\S+)", printed)[1]
        settings, login, _ = recipe("docs/fleet/sites.md", "Set up a head office", 1).splitlines()
        self.assertIn(settings.replace("PIN", pin), printed)
        self.assertIn("public key does not match", client.run(settings.replace("PIN", "A" * 43 + "="), check=False))

        client.run("systemctl start docker")
        client.run(settings.replace("PIN", pin))
        self.assertIn("unauthorized", client.run(login + " --password-stdin", "wrong", check=False))
        client.run(login + " --password-stdin", token)
        image = "edge.corp.example:4890/site/app:1"
        client.run(f"tar -c /etc/os-release | docker import - {image} && docker push {image} && docker rmi {image} && docker pull {image}")
        client.run("curl -fsS https://edge.corp.example:4890/readyz")

        self.assertIn("site/app:1", edge.run("sudo edgenode ls"))
        self.assertNotRegex(edge.run("journalctl -u edgenode -o cat"), "(?i)warn|error|failed")
        self.assertIn("sudo edgenode doctor", edge.run("sudo -u nobody edgenode doctor", check=False))

        self.assertNotIn("note", edge.run(recipe("docs/hosting/backup.md", "Back up a node")))
        edge.run("dpkg --purge edgenode && dpkg -i edgenode*.deb")
        edge.run("umask 077; sudo edgenode restore /srv/backup/edgenode && systemctl start edgenode")
        client.run(f"docker rmi {image} && docker pull {image}")

        client.run("curl -fsS https://edge.corp.example:4890/client-config/uninstall | sudo sh")
        self.assertIn("certificate", client.run("curl -fsS https://edge.corp.example:4890/readyz", check=False))


class MakeInstall(Installed):
    def make_install(self, machine):
        """Installs from a clone of the last commit, whose build step yields the binary under test, and deletes the clone."""
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))
        subprocess.run(["git", "clone", "--quiet", "--depth=1", ROOT.as_uri(), folder], check=True)
        machine.put("checkout.tar", subprocess.check_output(["tar", "-cC", folder, "--exclude=./.git", ".", "-C", "/usr/bin", "make"]))
        machine.put("program", Path(PROGRAM).read_bytes())
        machine.run("""
            chmod +x program; mkdir checkout; tar -xf checkout.tar -C checkout
            : >checkout/scripts/setup.sh; echo 'echo /tmp/program' >checkout/packaging/build-program.sh
            checkout/make -C checkout install
            rm -r checkout program""")

    def test_first_tutorial_works_without_the_checkout(self):
        """TEST_PREFIX names the prefix of an existing installation to test instead."""
        machine = Machine(self, "edge")
        if prefix := os.environ.get("TEST_PREFIX"):
            machine.put("prefix.tar", subprocess.check_output(["tar", "-cC", prefix, "bin", "share"]))
            machine.run("tar -xf prefix.tar -C /usr/local")
        else:
            self.make_install(machine)
        follow_first_cache(self, machine, has_service=not prefix)


class Recipes(Installed):
    def test_an_unattended_upgrade_keeps_an_edited_configuration(self):
        source = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        subprocess.run(f"git -C '{ROOT}' archive {BASELINE} | tar -x -C '{source}'", shell=True, check=True)
        old, new = build_package(self, source, LEGACY or PROGRAM), build_package(self)
        edge = self.machine("edge", old)
        edge.put("new.deb", new.read_bytes())
        edge.run(f"dpkg -i {old.name} && sed -i 's/^capacity = .*/capacity = \"7 GiB\"/' /etc/edgenode/cluster.toml && systemctl enable --now edgenode")
        facts = "sudo edgenode key; cat /etc/edgenode/cluster.toml"
        before, process = edge.run(facts), edge.run("systemctl show -p MainPID edgenode")
        edge.run("dpkg -i new.deb && dpkg -i new.deb")
        self.assertEqual(edge.run(facts), before)
        self.assertNotEqual(edge.run("systemctl show -p MainPID edgenode"), process)
        self.assertIn("7 GiB", edge.run("sudo edgenode status"))
        edge.run("dpkg --purge edgenode && test ! -e /etc/edgenode && test ! -e /var/lib/edgenode")

    def test_a_site_then_tls_a_rotation_and_another_data_directory(self):
        package = build_package(self)
        edge, second = self.machine("edge", package), self.machine("second", package)
        edge.connect(second)
        for machine in edge, second:
            machine.run("sudo apt install -y ./edgenode_*.deb")
        create, join = (recipe("docs/clusters.md", "Join with one command on each machine", index) for index in (0, 1))
        token = re.search(r"echo (\S+) ", edge.run(create))[1]
        self.assertIn("met 1 member: edge", second.run(join.replace("JOIN_TOKEN", token)))
        wait_until(lambda: "alive" in edge.run("sudo edgenode peers"), "the nodes meet")
        edge.run("sudo edgenode tls init")
        wait_until(lambda: "second.internal" in second.run("sudo edgenode tls show", check=False), "the member has a certificate")
        self.assertIn("1 other member confirmed", edge.run(recipe("docs/clusters.md", "Rotate a cluster's keys")))

        key = second.run("sudo edgenode key")
        second.run(recipe("docs/install.md", "Move the data directory"))
        self.assertEqual(second.run("sudo edgenode key"), key)
        wait_until(lambda: "alive" in second.run("sudo edgenode peers"), "the nodes meet again")

    def test_a_head_office_moves_to_https(self):
        package = build_package(self)
        office, shop = self.machine("edge", package), self.machine("second", package)
        office.connect(shop)
        steps = (recipe("docs/parents.md", "Connect to a parent", index) for index in range(3))
        at_office, at_shop, restart = (step.replace("hq.corp.example", "edge") for step in steps)
        for machine, text in (office, at_office), (shop, at_shop):
            machine.run("apt install -y ./edgenode_*.deb && cat >>/etc/edgenode/cluster.toml\n" + restart, text + "\n")
        wait_until(lambda: "second" in office.run("sudo edgenode fleet"), "the site reports")
        trust = re.search(r"sudo edgenode tls trust (\S+) .*", office.run("sudo edgenode tls init"))
        wait_until(lambda: "ready" in shop.run(f"curl -fsSk {trust[1]}/readyz", check=False), "HTTPS is served")
        shop.run("curl -fsS http://edge:4890/readyz")
        self.assertRegex(office.run("sudo edgenode status"), f"still on HTTP +{shop.address}")
        shop.run(f"{trust[0]} && sed -i 's|http://edge:4890|{trust[1]}|' /etc/edgenode/cluster.toml && systemctl reload edgenode")
        wait_until(lambda: f"{trust[1]} up" in shop.run("sudo edgenode status").replace("/ up", " up"), "the site uses HTTPS")
