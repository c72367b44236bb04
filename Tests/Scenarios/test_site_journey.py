"""From CI to the tills of two shops behind NAT, with the package, systemd and real clients, and with no edited file."""

import json
import re
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import ROOT, wait_until
from machines import Machine, build_package
from networks import Network, ShopNetwork
from requirements import needs_root, needs_tools

GO = (ROOT / ".cache/go/1.27.3").resolve()
REPOSITORY = "hq.corp.example:4890/site/till"
MODULE = "corp.example/prices"
MANIFEST = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: till}
spec:
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      containers:
        - name: till
          image: %s
"""


def printed(output, pattern):
    """Returns the command that the output tells the operator to run."""
    match = re.search(rf"(?m)^ +({pattern}.*)$", output)
    assert match, f"no command matches {pattern}:\n{output}"
    return match[1]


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
            machine.run("sudo apt install -y ./edgenode_*.deb")
        return machine

    def set_up_head_office(self):
        self.package, self.wan = build_package(self), Network(self, "198.51.100")
        self.office, self.ci = self.machine("hq", self.wan), self.machine("ci", self.wan)
        self.office.run(f"systemd-run dnsmasq -k --no-resolv --no-hosts --local=/#/ --host-record=hq.corp.example,{self.office.address}")
        output = self.office.run("sudo edgenode setup --name hq.corp.example")
        token = re.search(r"token +(edgenode_\S+)", output)[1]
        self.ci.run("systemctl start docker")
        self.ci.run(printed(output, "curl "))
        self.ci.run(printed(output, "docker login") + " --password-stdin", token)
        self.ci.run(printed(output, "edgenode login"), token)

    def open_shop(self, name, node_count):
        shop = ShopNetwork(self, self.wan)
        join = printed(self.office.run(f"sudo edgenode site add {name} --label region=north"), "sudo edgenode join")
        shop.nodes = [self.machine(f"{name}-{number}", shop) for number in range(node_count)]
        for node in shop.nodes:
            shop.till_command = printed(node.run(join), "curl ")
        shop.till = self.machine(f"{name}-till", shop, installs=False)
        self.configure_till(shop.till, shop)
        return shop

    def configure_till(self, till, shop):
        till.run("systemctl start docker && useradd -m cashier")
        till.run(shop.till_command)

    def release(self, version):
        """Returns the image's ID."""
        image, module = f"{REPOSITORY}:{version}", f"{MODULE}@v1.{version}.0"
        self.ci.run("mkdir -p k8s && cat >k8s/till.yaml", MANIFEST % image)
        self.ci.run(f"""
            mkdir -p prices && echo 'module {MODULE}' >prices/go.mod && echo 'package prices // {version}' >prices/prices.go
            tar -c /usr/bin/bash prices | docker import - {image}
            docker push {image}
            edgenode publish prices {module}
            edgenode rollout create till --from k8s/ --from {module} --to 'shop-*' && edgenode rollout wait till""")
        return self.ci.run(f"docker inspect -f '{{{{.Id}}}}' {image}").strip().removeprefix("sha256:")

    def assert_served(self, till, version, image_id):
        image = f"{REPOSITORY}:{version}"
        self.assertIn(image_id, till.run(f"docker pull {image} && docker inspect {image}"))
        # The other clients must work without the entry that docker needs in /etc/hosts.
        without_hosts = "unshare --mount sh -ec 'grep -v hq.corp /etc/hosts >hosts; mount --bind hosts /etc/hosts; %s'"
        self.assertIn(image_id, till.run(without_hosts % f"podman --storage-driver vfs pull {image}"))
        self.assertIn(image_id, till.run(without_hosts % f"ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {image}"))
        source = till.run(f"su -l cashier -c 'go mod download {MODULE}@v1.{version}.0 && cat go/pkg/mod/{MODULE}@v1.{version}.0/prices.go'")
        self.assertIn(f"package prices // {version}", source)

    def test_tills_get_a_release_from_their_shop_while_the_link_is_down(self):
        self.set_up_head_office()
        oslo, bergen = self.open_shop("shop-oslo", 1), self.open_shop("shop-bergen", 2)
        # In Oslo the node's machine is a till too.
        self.configure_till(oslo.nodes[0], oslo)
        for node in bergen.nodes:
            wait_until(lambda node=node: "alive" in node.run("sudo edgenode peers"), "the nodes find each other")
        first = self.release(5)
        sites = json.loads(self.office.run("sudo edgenode fleet --json"))["sites"]
        self.assertEqual({site["name"]: (site["state"], len(site["nodes"])) for site in sites}, {"shop-oslo": ("ok", 1), "shop-bergen": ("ok", 2)})

        for shop in oslo, bergen:
            shop.cut_link()
        oslo.nodes[0].run("sudo systemctl restart edgenode")
        in_parallel(lambda till: self.assert_served(till, 5, first), [oslo.till, oslo.nodes[0], bergen.till])

        for shop in oslo, bergen:
            shop.restore_link()
        second = self.release(6)
        bergen.cut_link()
        bergen.nodes[1].run("sudo systemctl stop edgenode")
        in_parallel(lambda till: self.assert_served(till, 6, second), [oslo.till, bergen.till])

        for machine in self.office, oslo.nodes[0]:
            machine.run("sudo edgenode status && sudo edgenode ls && sudo edgenode key")
            self.assertEqual(machine.run("find /var/lib/edgenode ! -user edgenode"), "")
