"""Follows docs/tutorials/head-office-and-sites.md with two shops behind NAT, the package, systemd and real clients."""

import json
import re
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import ROOT, wait_until
from machines import Machine, build_package
from networks import Network, ShopNetwork
from requirements import needs_root, needs_tools
from tutorials import Tutorial

GO = (ROOT / ".cache/go/1.27.3").resolve()
REPOSITORY = "hq.corp.example:4890/site/till"
MODULE = "corp.example/prices"
PIN = r"sha256//(\S+)"


def in_parallel(function, items):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(function, items))


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Journey(unittest.TestCase):
    def machine(self, name, network, installs=True):
        machine = Machine(self, name, shared=[GO])
        network.attach(machine)
        # The head office, which is attached first, is the only DNS server.
        machine.run(f"echo 'nameserver {self.wan.prefix}.10' >/etc/resolv.conf && ln -s {GO}/bin/go /usr/bin/go")
        if installs:
            machine.put(self.package.name, self.package.read_bytes())
            self.tutorial.run(machine.run, "Install the package")
        return machine

    def set_up_head_office(self):
        self.package, self.wan = build_package(self), Network(self, "198.51.100")
        self.office, self.ci = self.machine("hq", self.wan), self.machine("ci", self.wan)
        self.office.run(f"systemd-run dnsmasq -k --no-resolv --no-hosts --local=/#/ --host-record=hq.corp.example,{self.office.address}")
        output = self.tutorial.run(self.office.run, "Set up the head office")
        values = {"CI_TOKEN": re.search(r"token +(edgenode_\S+)", output)[1], "HQ_PIN": re.search(PIN, output)[1]}
        self.ci.run("systemctl start docker")
        self.tutorial.run(self.ci.run, "Connect CI", 0, values)

    def open_shop(self, name, node_count):
        shop = ShopNetwork(self, self.wan)
        shop.values = {"shop-oslo": name}
        output = self.tutorial.run(self.office.run, "Add a site", 0, shop.values)
        shop.values["SITE_TOKEN"] = re.search(r"echo (\S+) \| sudo edgenode join -", output)[1]
        shop.nodes = [self.machine(f"{name}-{number}", shop) for number in range(node_count)]
        for node in shop.nodes:
            output = self.tutorial.run(node.run, "Add a site", 1, shop.values)
        shop.values["SITE_PIN"], shop.values["NODE_ADDRESS"] = re.search(rf"{PIN} https://(\S+):4890", output).groups()
        shop.till = self.machine(f"{name}-till", shop, installs=False)
        self.configure_till(shop.till, shop)
        return shop

    def configure_till(self, till, shop):
        till.run("systemctl start docker && useradd -m cashier")
        self.tutorial.run(till.run, "Add a site", 2, shop.values)

    def release(self, heading, version):
        """Returns the image's ID."""
        self.tutorial.run(self.ci.run, heading)
        return self.ci.run(f"docker inspect -f '{{{{.Id}}}}' {REPOSITORY}:{version}").strip().removeprefix("sha256:")

    def clean_up(self, shop):
        self.tutorial.run(shop.till.run, "Clean up", 0, shop.values)
        self.assertNotIn("Proxy", shop.till.run("docker info"))
        self.tutorial.run(self.ci.run, "Clean up", 1)
        for machine in self.ci, *shop.nodes, self.office:
            self.tutorial.run(machine.run, "Clean up", 2)
            machine.run("test ! -e /var/lib/edgenode")

    def assert_served(self, till, version, image_id):
        image = f"{REPOSITORY}:{version}"
        self.assertIn(image_id, till.run(f"docker pull {image} && docker inspect {image}"))
        self.assertNotIn("hq.corp.example", till.run("cat /etc/hosts"))
        self.assertIn(image_id, till.run(f"podman --storage-driver vfs pull {image}"))
        self.assertIn(image_id, till.run(f"ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {image}"))
        source = till.run(f"su -l cashier -c 'go mod download {MODULE}@v1.{version}.0 && cat go/pkg/mod/{MODULE}@v1.{version}.0/prices.go'")
        self.assertIn(f"package prices // release {version}", source)

    def test_tills_get_a_release_from_their_shop_while_the_link_is_down(self):
        self.tutorial = Tutorial("head-office-and-sites")
        self.set_up_head_office()
        oslo, bergen = self.open_shop("shop-oslo", 1), self.open_shop("shop-bergen", 2)
        # In Oslo the node's machine is a till too.
        self.configure_till(oslo.nodes[0], oslo)
        for node in bergen.nodes:
            wait_until(lambda node=node: "alive" in node.run("sudo edgenode peers"), "the nodes find each other")
        first = self.release("Roll out a release", 1)
        sites = json.loads(self.office.run("sudo edgenode fleet --json"))["sites"]
        self.assertEqual({site["name"]: (site["state"], len(site["nodes"])) for site in sites}, {"shop-oslo": ("ok", 1), "shop-bergen": ("ok", 2)})

        for shop in oslo, bergen:
            shop.cut_link()
        oslo.nodes[0].run("sudo systemctl restart edgenode")
        self.tutorial.run(oslo.till.run, "Roll out a release", 1)
        in_parallel(lambda till: self.assert_served(till, 1, first), [oslo.till, oslo.nodes[0], bergen.till])

        for shop in oslo, bergen:
            shop.restore_link()
        second = self.release("Roll out an update", 2)
        self.tutorial.run(self.office.run, "Roll out an update", 1)
        self.tutorial.run(oslo.nodes[0].run, "Roll out an update", 2)
        for index, machine in enumerate([self.office, oslo.till, oslo.till]):
            self.tutorial.run(machine.run, "Pull during an outage", index)
        bergen.cut_link()
        bergen.nodes[1].run("sudo systemctl stop edgenode")
        in_parallel(lambda till: self.assert_served(till, 2, second), [oslo.till, bergen.till])
        self.tutorial.run(self.office.run, "Pull during an outage", 3)

        for machine in self.office, oslo.nodes[0]:
            machine.run("sudo edgenode status && sudo edgenode ls && sudo edgenode key")
            self.assertEqual(machine.run("find /var/lib/edgenode ! -user edgenode"), "")
        self.clean_up(oslo)
        self.tutorial.assert_finished()
