"""Follows docs/fleet/sites.md with docker-registry, systemd and real clients."""

import re
import unittest
from pathlib import Path

from harness import PROGRAM, wait_until
from machines import Machine, recipe
from networks import Network, ShopNetwork
from registry_machine import PASSWORD, start_registry
from requirements import needs_root, needs_tools

PAGE = "docs/fleet/sites.md"
REGISTRY, IMAGE = "registry.corp.example", "registry.corp.example/retail/pos:1"
# This is how docker and HTTP Basic authentication encode the login.
ENCODED_LOGIN = "ZWRnZTpwdWxsLW9ubHktNGY3YzFl"


def client_command(output):
    return re.search(r"curl .*\| sudo sh", output)[0]


@needs_root
@needs_tools("systemd-root/.stamp", "clients/usr/bin/docker-registry")
class Guide(unittest.TestCase):
    def machine(self, name, network):
        machine = Machine(self, name, shared=[Path(PROGRAM).resolve().parent])
        network.attach(machine)
        machine.install_program()
        return machine

    def test_tills_pull_offline_and_only_the_head_office_has_the_password(self):
        wan = Network(self, "198.51.100")
        office, ci = self.machine("hq", wan), self.machine("ci", wan)
        shop = ShopNetwork(self, wan)
        node, till = self.machine("oslo", shop), Machine(self, "till")
        shop.attach(till)
        office.run(f"""systemd-run dnsmasq -k --no-resolv --no-hosts --local=/#/ \\
            --host-record=hq.corp.example,{office.address} --host-record={REGISTRY},{ci.address}""")
        for machine in office, ci, node, till:
            machine.run(f"echo nameserver {office.address} >/etc/resolv.conf")
        start_registry(ci, ci.address, [REGISTRY], [office, ci], has_login=True)

        output = office.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        ci.run(client_command(output))
        ci.run("edgenode login https://hq.corp.example:4890 --token-stdin", re.search(r"token +(edgenode_\S+)", output)[1])
        joined = node.run(re.search(r"echo \S+ \| sudo edgenode join -", office.run("edgenode site add shop-oslo"))[0])
        self.assertIn("401", ci.run(f"curl -sS -o /dev/null -w '%{{http_code}}' https://{REGISTRY}/v2/"))
        ci.run(f"systemctl start docker && docker login -u edge --password-stdin {REGISTRY}", PASSWORD)
        image_id = ci.run(f"echo 1 >release && tar -c release | docker import - {IMAGE}").strip().removeprefix("sha256:")
        ci.put("compose.yaml", f"services:\n  pos:\n    image: {IMAGE}\n".encode())

        office.run(recipe(PAGE, "Give the head office a login").replace("REGISTRY_PASSWORD", PASSWORD))
        # The node's own docker is configured before the site knows the registry, and a runner pulls at once.
        node.run(f"systemctl start docker && {client_command(joined)} && systemctl stop edgenode-refresh.timer")
        node.run(f"systemd-run --unit runner edgenode rollout run pos -- docker pull {IMAGE}")
        wait_until(lambda: "waiting for revisions" in node.run("journalctl -u runner"), "the runner starts")
        ci.run(recipe(PAGE, "Roll out its images") + "edgenode rollout wait pos --run --timeout 2m")
        till.run(f"systemctl start docker && {client_command(joined)}")
        shop.cut_link()
        node.run("systemctl restart edgenode")
        # A single lookup would take 10 s.
        self.assertIn(image_id, till.run(f"timeout 9 podman --storage-driver vfs pull {IMAGE}"))
        self.assertIn(image_id, till.run(f"timeout 9 ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {IMAGE}"))
        self.assertIn(image_id, till.run("timeout 9 sh -e", recipe(PAGE, "Pull at a site") + f"docker inspect {IMAGE}"))

        search = f"grep -rlsF -D skip -e {PASSWORD} -e {ENCODED_LOGIN} /etc /root /run /var/log /var/lib/{{edgenode*,docker,containers}}"
        self.assertEqual([machine.run(search, check=False) for machine in (office, node, till)], ["/etc/edgenode/registry.password\n", "", ""])
