"""Runs the examples of docs/upgrade.md and docs/fleet/upgrade.md.

The packages differ in their version, and all start the program under test.
"""

import json
import unittest

from chapters import Chapter
from machines import Machine
from networks import Network
from requirements import needs_root, needs_tools
from upgrades import (
    BUILT,
    Packages,
    create_key,
    install,
    installed_version,
    mount_program,
    opt_in,
)

# A secret without the mark of a later release, as 0.6.0 generates it.
WRITE_SECRET_OF_060 = "{ printf 'old!'; head -c 28 /dev/urandom; } | basenc --base64url | tr -d = >/var/lib/edgenode/cluster/secret"


@needs_root
@needs_tools("systemd-root/.stamp")
class Upgrade(unittest.TestCase):
    def setUp(self):
        packages = Packages(self)
        self.previous, self.new = packages.variant("0.6.0"), packages.variant("0.7.0")

    def machine(self, name, network):
        machine = Machine(self, name, shared=[BUILT.parent])
        network.attach(machine)
        mount_program(machine)
        install(machine, self.previous)
        return machine

    def test_the_chapter_of_the_cache(self):
        chapter, lan = Chapter("upgrade"), Network(self, "192.168.1")
        first, *others = nodes = [self.machine(f"edge{number}", lan) for number in (1, 2, 3)]
        first.run(f"edgenode cluster init --zone oslo\n{WRITE_SECRET_OF_060}")
        for node in others:
            node.run("edgenode join -", first.run("edgenode cluster invite --zone oslo 2>/dev/null"))
        for node in nodes:
            node.run("cat >/etc/edgenode/conf.d/seeds.toml && systemctl start edgenode", f'[cluster]\nseeds = ["{first.address}:4891"]\n')

        chapter.run(first.run, "Upgrade")
        first.put("edgenode_next.deb", self.new)
        chapter.run(first.run, "Upgrade a node by hand")
        chapter.eventually(first.run, "Upgrade a cluster")
        chapter.run(first.run, "Client nodes of 0.6.0")
        first.put("edgenode_next.deb", self.previous)
        chapter.run(first.run, "Go back to the previous version")
        self.assertEqual(installed_version(first), "0.6.0")
        chapter.assert_finished()

    def test_the_chapter_of_the_fleet(self):
        chapter, wan = Chapter("fleet/upgrade"), Network(self, "198.51.100")
        office = self.machine("hq", wan)
        shops = {name: self.machine(name, wan) for name in ("shop-oslo", "shop-bergen")}
        for machine in office, *shops.values():
            machine.run(f"echo {office.address} hq.corp.example >>/etc/hosts")
        office.run("edgenode setup --name hq.corp.example")
        public_key = create_key(office)
        for name, shop in shops.items():
            shop.run("edgenode join - --start", json.loads(office.run(f"edgenode site add {name} --json"))["token"])
            opt_in(shop, public_key, report_timeout=60)

        office.put("edgenode_0.7.0_amd64.deb", self.new)
        chapter.run(office.run, "Upgrade the head office")
        for index in range(3):
            chapter.run(office.run, "Publish the package and roll it out", index, {"--canary-time 1h": "--canary-time 1s"})
        self.assertEqual([installed_version(shop) for shop in shops.values()], ["0.7.0", "0.7.0"])
        chapter.eventually(shops["shop-oslo"].run, "If a site fails")
        chapter.eventually(office.run, "Finish the upgrade")
        chapter.run(office.run, "Retire old versions")
        chapter.assert_finished()
