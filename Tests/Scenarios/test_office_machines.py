"""Head offices on port 443 under systemd: behind a shop's proxy, with a second node, and behind a load balancer."""

import json
import re
import unittest
from pathlib import Path

from harness import PROGRAM, wait_until
from machines import Machine, recipe
from networks import Network, ShopNetwork
from requirements import needs_root, needs_tools
from wan_proxies import TOOLS

BALANCER_PAGE = "docs/fleet/sites.md"
PROXY_ENVIRONMENT = f"env LD_LIBRARY_PATH={TOOLS}/usr/lib:$(echo {TOOLS}/usr/lib/*-linux-gnu)"
PULL = "podman --storage-driver vfs pull"


@needs_root
@needs_tools("systemd-root/.stamp", "proxies/.stamp")
class OfficeMachines(unittest.TestCase):
    def machine(self, name, network):
        machine = Machine(self, name, shared=[Path(PROGRAM).resolve().parent, TOOLS])
        machine.install_program()
        network.attach(machine)
        return machine

    def name(self, machines, **hosts):
        for machine in machines:
            machine.run("".join(f"echo {host.address} {name}.corp.example >>/etc/hosts\n" for name, host in hosts.items()))

    def release(self, ci, url, image):
        """Returns the ID of a new build."""
        built = ci.run(f"date +%N >build && tar -c build | docker import - {image}").strip().removeprefix("sha256:")
        ci.run(f"docker push {image} && edgenode rollout create till --from {image} --to '*' --url {url}")
        ci.run(f"edgenode rollout wait till --timeout 3m --url {url}")
        return built

    def log_in(self, ci, host, token):
        ci.run(f"systemctl start docker && docker login -u ci --password-stdin {host}", token)
        ci.run(f"edgenode login https://{host} --token-stdin", token)

    def test_two_nodes_on_port_443_through_a_proxy(self):
        wan = Network(self, "10.51.0")
        one, two, ci = (self.machine(name, wan) for name in ("hq", "hq2", "ci"))
        shop = ShopNetwork(self, wan)
        node, till = self.machine("oslo", shop), self.machine("till", shop)
        self.name([one, two, ci], hq=one, hq2=two)
        ci.put("proxy.conf", b"Port 8888\nConnectPort 443\nTimeout 600\n")
        ci.run(f"systemd-run {TOOLS}/usr/bin/tinyproxy -d -c /tmp/proxy.conf")
        shop.run(f"nft add rule ip shop link oifname eth0 ip daddr != {ci.address} drop")

        setup, pid = "edgenode setup --name hq.corp.example --port 443 --converge --json", "systemctl show -p MainPID edgenode"
        office = json.loads(one.run(setup))
        self.assertEqual((office["url"], office["registry_host"]), ("https://hq.corp.example", "hq.corp.example"))
        process = one.run(pid)
        self.assertFalse(json.loads(one.run(setup))["changed"])
        self.assertRegex(one.run(f"cat /proc/{process.split('=')[1].strip()}/status"), r"CapEff:\s0*400\n(.*\n)CapAmb:\s0+\n")
        ci.run(office["client_command"])
        self.log_in(ci, "hq.corp.example", office["token"])

        node.run(f"""printf '[upstream]\\nproxy = "http://{ci.address}:8888"\\n' >/etc/edgenode/conf.d/proxy.toml""")
        node.run("edgenode join -", json.loads(one.run("edgenode site add shop-oslo --json"))["token"])
        till.run("systemctl start docker && " + json.loads(node.run("edgenode tls show --json"))["client_command"])
        image = "hq.corp.example/site/till:1"
        self.assertIn(self.release(ci, office["url"], image), till.run(f"docker pull {image} && docker inspect {image}"))
        ci.run(f"docker tag {image} hq.corp.example/site/tools:1 && docker push hq.corp.example/site/tools:1")

        # The CA does not permit the second name yet.
        two.run(re.search(r"echo .*", one.run(recipe("docs/fleet/sites.md", "Add a node to the head office")))[0])
        self.assertEqual(one.run(pid), process)
        ci.run(office["client_command"])
        wait_until(lambda: "hq2.corp.example" in node.run("edgenode config show"), "the site learns the second node")
        self.assertEqual(node.run("cat /var/lib/edgenode/site/head-office.crt"), two.run("cat /var/lib/edgenode/tls/ca.crt"))
        wait_until(lambda: " 0 under-replicated" in one.run("edgenode status"), "the content has two replicas")
        one.run("systemctl stop edgenode")
        till.run(f"{PULL} hq.corp.example/site/tools:1")

        # CI keeps its names and its trust when DNS moves the first name to the second node.
        ci.run(f"sed 's/^{one.address} hq.corp/{two.address} hq.corp/' /etc/hosts >hosts && cat hosts >/etc/hosts")
        self.assertIn(self.release(ci, office["url"], image), till.run(f"{PULL} {image}"))

    def test_the_load_balancers_of_the_manual(self):
        wan = Network(self, "10.0.0")
        balancer, office, ci = (self.machine(name, wan) for name in ("lb", "hq", "ci"))
        shop = ShopNetwork(self, wan)
        node, till = self.machine("oslo", shop), self.machine("till", shop)
        self.name([balancer, office, ci, node], hq=office, registry=balancer)
        shop.run(f"nft add rule ip shop link oifname eth0 ip daddr != {balancer.address} drop")
        # A CA that all machines trust stands in for a public one.
        balancer.run("""
            key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
            openssl req -x509 $key -keyout ca.key -out ca.crt -subj /CN=public
            openssl req $key -keyout web.key -subj /CN=web -addext subjectAltName=DNS:registry.corp.example |
                openssl x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy -out web.crt
            cat web.crt web.key >/etc/ssl/private/registry.pem""")
        for machine in ci, node:
            machine.put("public.crt", balancer.get("ca.crt"))
            machine.run("cp public.crt /usr/local/share/ca-certificates && update-ca-certificates")

        token = re.search(r"token +(edgenode_\S+)", office.run(recipe(BALANCER_PAGE, "Set up behind the load balancer")))[1]
        balancer.run(recipe(BALANCER_PAGE, "Configure the load balancer"))
        balancer.put("haproxy.cfg", recipe(BALANCER_PAGE, "HAProxy").encode())
        temporary = "".join(f"{kind}_temp_path /tmp/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        nginx = f"daemon off; user root; pid /tmp/pid; events {{}} http {{ access_log off; {temporary}\n{recipe(BALANCER_PAGE, 'nginx')} }}"
        balancer.put("nginx.conf", nginx.encode())

        image, url = "registry.corp.example/site/till:1", "https://registry.corp.example"
        for number, program in enumerate(["haproxy -db -f /tmp/haproxy.cfg", "nginx -e stderr -c /tmp/nginx.conf"]):
            balancer.run(f"systemd-run --unit balancer{number} {PROXY_ENVIRONMENT} {TOOLS}/usr/sbin/{program}")
            wait_until(lambda: "ready" in ci.run(f"curl -fs {url}/healthz && echo ready", check=False), "the load balancer forwards", 30)
            if number == 0:
                self.log_in(ci, "registry.corp.example", token)
                node.run("edgenode join -", re.search(r"edgenode-site-\S+", office.run(recipe(BALANCER_PAGE, "Add sites behind the load balancer")))[0])
                till.run(json.loads(node.run("edgenode tls show --json"))["client_command"])
            built = self.release(ci, url, image)
            balancer.run(f"systemctl stop balancer{number}")
            self.assertIn(built, till.run(f"{PULL} {image}"))
