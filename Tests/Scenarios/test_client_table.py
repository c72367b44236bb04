"""Produces the table of clients and registries in docs/reference/tested-software.md, with the package and the link down."""

import json
import re
import ssl
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

from attested_images import ARCHITECTURE, AttestedImage
from checksum_database import ChecksumDatabase
from harness import ROOT, Reply, basic, wait_until
from kubernetes_images import RunnableImage, layer_of
from machines import Machine, build_package, recipe
from networks import Network, ShopNetwork
from registry_machine import PASSWORD, start_registry
from requirements import needs_root, needs_tools
from upstreams import ModuleProxy, digest_of, module_zip
from wan import inside

GO, NEW_DOCKER = (ROOT / ".cache/go/1.27.3").resolve(), (ROOT / ".cache/builders/sid").resolve()
IMAGES = {
    "hosted": "hq.corp.example:4890/site/till:1",
    "company's own": "registry.corp.example/retail/pos:1",
    "Docker Hub or public": "docker.io/library/redis:7",
    "quay.io": "quay.io/team/exporter:1",
}
MODULES = {"hosted": "corp.example/prices", "company's own": "git.retail.example/tax", "Docker Hub or public": "example.org/text"}
CLASSIC, CONTAINERD_STORE = "docker, classic image store", "docker, containerd image store"
PULLS = {
    CLASSIC: "docker pull",
    CONTAINERD_STORE: "docker pull",
    "containerd": "ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d",
    "podman": "podman --storage-driver vfs pull",
}
NEW_DOCKER_SETTINGS = {"features": {"containerd-snapshotter": True}, "storage-driver": "native", "iptables": False, "ip6tables": False, "bridge": "none"}


def client_command(output):
    return re.findall(r"curl .*\| sudo sh", output)[0]


def table_in_manual():
    section = (ROOT / "docs/reference/tested-software.md").read_text().split("## Clients with the link down\n")[1].split("\n## ")[0]
    head, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("|"))
    return {(row[0], source): cell for row in rows for source, cell in zip(head[1:], row[1:], strict=True) if cell}


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3", "builders/sid/.stamp", "clients/usr/bin/docker-registry")
class Table(unittest.TestCase):
    maxDiff = None

    def machine(self, name, network, installs=False):
        machine = Machine(self, name, shared=[GO, NEW_DOCKER])
        network.attach(machine)
        # The head office, which is attached first, is the only DNS server.
        machine.run(f"echo 'nameserver {self.wan.prefix}.10' >/etc/resolv.conf && ln -s {GO}/bin/go /usr/bin/go")
        if installs:
            machine.put("edgenode.deb", self.package.read_bytes())
            machine.run("apt install -y ./edgenode.deb")
        return machine

    def start_upstreams(self, office, ci):
        """CI's machine runs the company's registry, and a second one under the public names."""
        public = f"{self.wan.prefix}.100"
        ci.run(f"ip address add {public}/24 dev eth0")
        records = f"--host-record=hq.corp.example,{office.address} --host-record=registry.corp.example,{ci.address}"
        office.run(f"systemd-run dnsmasq -k --no-resolv --no-hosts --local=/#/ {records} --host-record=quay.io,registry-1.docker.io,{public}")
        start_registry(ci, ci.address, ["registry.corp.example"], [office, ci], has_login=True)
        start_registry(ci, public, ["quay.io", "registry-1.docker.io"], [office, ci])
        module = MODULES["Docker Hub or public"]
        with inside(f"/proc/{office.pid}/ns/net"):
            self.own_proxy, self.public_proxy = ModuleProxy(), ModuleProxy()
            self.checksums = ChecksumDatabase([module_zip(module)])
        for server in self.own_proxy, self.public_proxy, self.checksums:
            self.addCleanup(server.close)

    def set_up_head_office(self, office):
        output = office.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        settings = f"""
            [go]
            upstreams = "{self.own_proxy.url},{self.public_proxy.url}"
            private = ["*.retail.example"]
            [[go.upstream]]
            url = "{self.own_proxy.url}"
            private = true
            [[access.rule]]
            content = "go/*.retail.example"
            who = "token:ci"
            grant = "private"
            {self.checksums.table}"""
        office.run("cat >/etc/edgenode/conf.d/go.toml", settings)
        office.run(recipe("docs/fleet/sites.md", "Give the head office a login").replace("REGISTRY_PASSWORD", PASSWORD))
        return output

    def push(self, ci, reference, login):
        """Pushes an image with attestations from CI's machine, and returns the image's ID."""
        registry, repository, tag = re.fullmatch(r"([^/]+)/(.+):(.+)", reference).groups()
        name, _, port = registry.replace("docker.io", "registry-1.docker.io").partition(":")
        address = ci.run(f"getent ahostsv4 {name}").split()[0]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE

        def send(method, path, body, media_type):
            with inside(f"/proc/{ci.pid}/ns/net"), closing(HTTPSConnection(address, int(port or 443), timeout=120, context=context)) as connection:
                connection.request(method, path, body, {"Authorization": login, "Content-Type": media_type})
                response = connection.getresponse()
                return Reply(response.status, response.headers, response.read())

        content = RunnableImage({"config": {}, "rootfs": {"diff_ids": []}}, []).with_layer(layer_of({"release": reference.encode()}))
        image = AttestedImage(content.config, content.layers)
        image.push(send, repository, tag)
        return digest_of(image.images[ARCHITECTURE].config).removeprefix("sha256:")

    def publish(self, ci, setup_output):
        """Returns the IDs of the images."""
        token = re.search(r"token +(edgenode_\S+)", setup_output)[1]
        ci.run(client_command(setup_output))
        ci.run("edgenode login https://hq.corp.example:4890 --token-stdin", token)
        ids = {}
        for source, image in IMAGES.items():
            ids[source] = self.push(ci, image, basic("ci", token) if source == "hosted" else basic("edge", PASSWORD))
        module = MODULES["hosted"]
        ci.run(f"mkdir prices && echo 'module {module}' >prices/go.mod && edgenode publish prices {module}@v1.0.0")
        ci.put("compose.yaml", json.dumps({"services": {f"s{n}": {"image": image} for n, image in enumerate(IMAGES.values())}}).encode())
        return ids

    def open_shop(self, office, name, node_store, till_store):
        shop = ShopNetwork(self, self.wan)
        node, till = self.machine(name, shop, installs=True), self.machine(f"{name}-till", shop)
        # The stand-in for sum.golang.org has a key of its own. Without a URL, the node asks its parent.
        node.run("cat >/etc/edgenode/conf.d/sumdb.toml", self.checksums.table.partition("url =")[0])
        command = client_command(node.run(re.search(r"echo \S+ \| sudo edgenode join -", office.run(f"edgenode site add {name}"))[0]))
        shop.clients = [(node, "one machine", node_store), (till, "till", till_store)]
        for machine, _, store in shop.clients:
            if store == CONTAINERD_STORE:
                machine.run(f"mount --bind {NEW_DOCKER}/usr/sbin/dockerd /usr/sbin/dockerd")
                machine.run("cat >/etc/docker/daemon.json", json.dumps(NEW_DOCKER_SETTINGS))
            machine.run("systemctl start docker")
            self.assertEqual("io.containerd.snapshotter" in machine.run("docker info"), store == CONTAINERD_STORE)
            print(machine.run(command), flush=True)
        return shop

    def pull_everything(self, machine, layout, store):
        """Returns whether each pull gave the released content."""
        results = {}
        for client in [store] + (["containerd", "podman", "go"] if store == CLASSIC else []):
            for source, name in (MODULES if client == "go" else IMAGES).items():
                if client == "go":
                    script, expected = f"go mod download {name}@v1.0.0 && cat ~/go/pkg/mod/{name}@v1.0.0/go.mod", f"module {name}"
                elif client == CONTAINERD_STORE:
                    script, expected = f"docker pull {name} && docker save {name} | tar -t", self.ids[source]
                else:
                    script, expected = f"{PULLS[client]} {name}" + (f" && docker inspect {name}" if client == CLASSIC else ""), self.ids[source]
                output = machine.run(f"timeout 100 {script} && echo succeeded", check=False)
                results[client, source, layout] = expected in output and output.endswith("succeeded\n")
                if not results[client, source, layout]:
                    print(f"{client}, {layout}: {output}", flush=True)
        return results

    def test_every_client_pulls_every_name_with_the_link_down(self):
        self.package, self.wan = build_package(self), Network(self, "198.51.100")
        office, ci = self.machine("hq", self.wan, installs=True), self.machine("ci", self.wan, installs=True)
        self.start_upstreams(office, ci)
        self.ids = self.publish(ci, self.set_up_head_office(office))
        # The clients are configured before any rollout names the company's registry, and are not visited again.
        shops = [self.open_shop(office, "shop-a", CLASSIC, CONTAINERD_STORE), self.open_shop(office, "shop-b", CONTAINERD_STORE, CLASSIC)]
        clients = [client for shop in shops for client in shop.clients]
        modules = " ".join(f"--from {module}@v1.0.0" for module in MODULES.values())
        ci.run(f"edgenode rollout create stack --from compose.yaml {modules} --to 'shop-*' && edgenode rollout wait stack --timeout 4m")
        for shop in shops:
            shop.cut_link()
        for machine, _, _ in clients:
            settings = Path(f"/proc/{machine.pid}/root/etc/containers/registries.conf.d/edgenode.conf")
            wait_until(lambda settings=settings: "registry.corp.example" in settings.read_text(), "the client refreshes its settings", 150)

        with ThreadPoolExecutor() as pool:
            results = {key: value for part in pool.map(lambda client: self.pull_everything(*client), clients) for key, value in part.items()}
        table = {(client, source): "yes" if results[client, source, "one machine"] and results[client, source, "till"] else "no" for client, source, _ in results}
        self.assertEqual(table, table_in_manual())
        self.assertEqual([path for _, path, _ in self.public_proxy.requests + self.checksums.requests if "retail" in path or "corp" in path], [])

        def observed():
            sites = json.loads(office.run("edgenode fleet --json"))["sites"]
            return [(site["state"], site["rollouts"]["stack"]["state"], site["rollouts"]["stack"].get("clients")) for site in sites]

        for shop in shops:
            shop.restore_link()
        wait_until(lambda: observed() == [("ok", "complete", 2)] * 2, "the head office counts the clients", 280)
