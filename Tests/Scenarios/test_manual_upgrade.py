"""Runs the examples of docs/upgrade.md. The packages differ in their version, and all start the program under test."""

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


@needs_root
@needs_tools("systemd-root/.stamp")
class Upgrade(unittest.TestCase):
    def test_the_chapter(self):
        chapter, packages, wan = Chapter("upgrade"), Packages(self), Network(self, "198.51.100")
        previous = packages.variant("0.5.0")
        machines = {name: Machine(self, name, shared=[BUILT.parent]) for name in ("hq", "shop-oslo", "shop-bergen")}
        office = machines["hq"]
        for machine in machines.values():
            wan.attach(machine)
            mount_program(machine)
            install(machine, previous)
            machine.run(f"echo {office.address} hq.corp.example >>/etc/hosts")
        office.run("edgenode setup --name hq.corp.example")
        public_key = create_key(office)
        shops = {name: machine for name, machine in machines.items() if machine is not office}
        for name, shop in shops.items():
            shop.run("edgenode join - --start", json.loads(office.run(f"edgenode site add {name} --json"))["token"])
            opt_in(shop, public_key, report_timeout=60)

        chapter.run(office.run, "Upgrade")
        office.put("edgenode_0.6.0_amd64.deb", packages.variant("0.6.0"))
        chapter.run(office.run, "Upgrade a node by hand")
        for index in range(3):
            chapter.run(office.run, "Publish the package and roll it out", index, {"--canary-time 1h": "--canary-time 1s"})
        self.assertEqual([installed_version(shop) for shop in shops.values()], ["0.6.0", "0.6.0"])
        chapter.eventually(shops["shop-oslo"].run, "If a site fails")
        chapter.eventually(office.run, "Upgrade a head office and its sites")
        chapter.run(office.run, "Retire old versions")
        chapter.assert_finished()
