"""The steps of docs/tutorials/head-office-and-sites.md on machines with systemd and real clients."""

import re
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import ROOT, wait_until
from machines import Machine
from networks import Network, ShopNetwork
from requirements import needs_root, needs_tools

GO = (ROOT / ".cache/go/1.27.3").resolve()
REPOSITORY = "hq.corp.example:4890/site/till"
MODULE = "corp.example/prices"
SITE_SCRIPT = "NODE_ADDRESS:4890/client-config | sudo sh"
PIN = r"sha256//(\S+)"


def in_parallel(function, items):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(function, items))


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class SiteTutorial(unittest.TestCase):
    def machine(self, name, network, installs=True):
        machine = Machine(self, name, shared=[GO])
        network.attach(machine)
        # The head office, which is attached first, is the only DNS server.
        machine.run(f"echo 'nameserver {self.wan.prefix}.10' >/etc/resolv.conf && ln -s {GO}/bin/go /usr/bin/go")
        if installs:
            machine.put(self.package.name, self.package.read_bytes())
            self.tutorial.run(machine.run, "Install the package")
        return machine

    def set_up_head_office(self, tutorial, package):
        self.tutorial, self.package, self.wan = tutorial, package, Network(self, "198.51.100")
        self.office, self.ci = self.machine("hq", self.wan), self.machine("ci", self.wan)
        self.office.run(f"systemd-run dnsmasq -k --no-resolv --no-hosts --local=/#/ --host-record=hq.corp.example,{self.office.address}")
        output = self.tutorial.run(self.office.run, "Set up the head office")
        values = {"CI_TOKEN": re.search(r"token +(edgenode_\S+)", output)[1], "HQ_PIN": re.search(PIN, output)[1]}
        self.ci.run("systemctl start docker")
        self.tutorial.run(self.ci.run, "Connect CI", 0, values)

    def open_shop(self, name, node_count, has_client_node=False):
        shop = ShopNetwork(self, self.wan)
        shop.values = {"shop-oslo": name}
        output = self.tutorial.run(self.office.run, "Add a site", 0, shop.values)
        shop.values["SITE_TOKEN"] = re.search(r"(?:echo|edgenode join) (\S+)", output)[1]
        shop.nodes = [self.machine(f"{name}-{number}", shop) for number in range(node_count)]
        for node in shop.nodes:
            output = self.tutorial.run(node.run, "Add a site", 1, shop.values)
        shop.values["SITE_PIN"], shop.values["NODE_ADDRESS"] = re.search(rf"{PIN} https://(\S+):4890", output).groups()
        shop.till = self.machine(f"{name}-till", shop, installs=has_client_node)
        if has_client_node:
            self.join_till(shop)
        else:
            self.configure_till(shop.till, shop)
        return shop

    def configure_till(self, till, shop):
        till.run("systemctl start docker && useradd -m cashier")
        self.tutorial.run(till.run, *self.tutorial.find(SITE_SCRIPT), shop.values)

    def join_till(self, shop):
        shop.till.run("systemctl start docker && useradd -m cashier")
        output = self.tutorial.run(self.office.run, "Add a till", 0, shop.values)
        shop.values["CLIENT_TOKEN"] = re.search(r"edgenode-client-\S+", output)[0]
        self.tutorial.run(shop.till.run, "Add a till", 1, shop.values)

    def release(self, heading, version, values=None):
        """Returns the image's ID."""
        self.tutorial.run(self.ci.run, heading, 0, values)
        return self.pushed_id(version)

    def pushed_id(self, version):
        return self.ci.run(f"docker inspect -f '{{{{.Id}}}}' {REPOSITORY}:{version}").strip().removeprefix("sha256:")

    def assert_served(self, till, version, image_id):
        image = f"{REPOSITORY}:{version}"
        self.assertIn(image_id, till.run(f"docker pull {image} && docker inspect {image}"))
        self.assertIn(image_id, till.run(f"podman --storage-driver vfs pull {image}"))
        self.assertIn(image_id, till.run(f"ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {image}"))
        # The first module makes its prefix private. The script's timer would take up to a minute to notice.
        settings = "systemctl start edgenode-refresh 2>/dev/null || true; su -l cashier -c 'go env GONOSUMDB'"
        wait_until(lambda: "corp.example" in till.run(settings), "go's settings have the private prefix")
        source = till.run(f"su -l cashier -c 'go mod download {MODULE}@v1.{version}.0 && cat go/pkg/mod/{MODULE}@v1.{version}.0/prices.go'")
        self.assertIn(f"package prices // release {version}", source)
