"""What is particular about a machine or its network, and what its clients must get there."""

import io
import json
import subprocess
import time
import zipfile

from attested_images import ARCHITECTURE
from checksum_database import h1
from client_operations import REFUSED, Builder, Client, Go, PodmanService
from company_network import BLOCKED, MIRROR, company_zip
from outside_world import COMPANY, docker_archive, package_zip, unique

PUBLIC, OWN, NEWER = "the public build", "the company's build", "the newer build"


def sum_of(module_zip):
    archive = zipfile.ZipFile(io.BytesIO(module_zip))
    return h1({name: archive.read(name) for name in archive.namelist()})


class Situation:
    """`observe` returns what a client gets for each of its requests, and `expected` what it gets without edgenode.

    `observe` uses new names each time, and adds those that a cache must then have to `cacheable`.
    """

    # The words with which edgenode may explain that it does not cache here. Without them, it must.
    explanation = None
    # What the user has told a node that serves only this machine.
    node_settings = ""

    def __init__(self, machine, clients, company, shop):
        self.machine, self.clients, self.company, self.shop = machine, dict(clients), company, shop
        self.world, self.builds, self.cacheable = company.world, {}, []

    def arrange(self):
        """Runs before the daemons start."""

    def after_setup(self, site_node, is_cached):
        """`site_node` is the machine of the site's node, if there is one. `is_cached` waits a while for a name."""

    def publish(self, name, label=PUBLIC, server=None):
        image = self.world.publish(name, server)
        layer = json.loads(image.images[ARCHITECTURE].config)["rootfs"]["diff_ids"][0]
        self.builds |= {image.digest: label, layer: label}
        return name

    def new_name(self, client, prefix="docker.io/library"):
        """Publishes an image, or for go a module."""
        if not isinstance(client, Go):
            return self.publish(f"{prefix}/{unique()}:1")
        module = self.world.modules.pop()
        self.builds |= {sum_of(package_zip(module)): PUBLIC, sum_of(company_zip(module)): OWN}
        return f"{module}@v1.0.0"

    def fetch(self, client, name, is_cacheable=True):
        result = client.content_of(name, self.builds)
        if is_cacheable and result in self.builds.values():
            self.cacheable.append(name)
        return result


class HTTPProxy(Situation):
    """The shell and the daemons have the company's proxy, and the router drops all other connections."""

    name, explanation = "HTTP proxy", r"HTTP proxy|upstream\.proxy|https?_proxy"

    def arrange(self):
        proxy = self.company.proxy_address
        variables = {"https_proxy": f"http://{proxy}:3128", "no_proxy": f"localhost,127.0.0.1,{self.shop.prefix}.0/24"}
        self.machine.run("cat >>/etc/environment", "".join(f"{name}={value}\n" for name, value in variables.items()))
        drop_in = "[Service]\n" + "".join(f"Environment={name.upper()}={value}\n" for name, value in variables.items())
        for unit in "docker", "containerd":
            self.machine.run(f"install -D -m 644 /dev/stdin /etc/systemd/system/{unit}.service.d/proxy.conf", drop_in)
        self.shop.run(f"nft add rule ip shop link oifname eth0 ip saddr {self.machine.address} ip daddr != {proxy} meta l4proto tcp drop")

    def expected(self, client):
        return {"public": PUBLIC, "unknown": REFUSED} | ({} if isinstance(client, Go) else {"other registry": PUBLIC, "private": REFUSED, "blocked": REFUSED})

    def observe(self, client):
        results = {"public": self.fetch(client, self.new_name(client))}
        if isinstance(client, Go):
            return results | {"unknown": self.fetch(client, f"example.org/m{unique()}@v1.0.0")}
        return results | {
            "unknown": self.fetch(client, f"docker.io/library/{unique()}:1"),
            "other registry": self.fetch(client, self.new_name(client, "quay.io/team")),
            "private": self.fetch(client, self.new_name(client, "quay.io/vendor")),
            "blocked": self.fetch(client, self.new_name(client, f"{BLOCKED}/team"), is_cacheable=False),
        }


class CompanyMirror(Situation):
    """The mirror has its own builds of public names, and internal names that the public servers must not learn."""

    name, explanation = "company mirror", r"mirror|GOPROXY|hosts\.toml"

    def arrange(self):
        self.machine.run("tee /usr/local/share/ca-certificates/mirror.crt >>/etc/ssl/certs/ca-certificates.crt", self.company.mirror.authority)
        settings = json.loads(self.machine.run("cat /etc/docker/daemon.json")) | {"registry-mirrors": [f"https://{MIRROR}"]}
        files = {
            "/etc/docker/daemon.json": json.dumps(settings),
            "/etc/containers/registries.conf.d/company.conf": f'[[registry]]\nlocation = "docker.io"\n[[registry.mirror]]\nlocation = "{MIRROR}"\n',
            "/etc/containerd/certs.d/docker.io/hosts.toml": f'server = "https://registry-1.docker.io"\n[host."https://{MIRROR}"]\ncapabilities = ["pull", "resolve"]\n',
        }
        for path, text in files.items():
            self.machine.run(f"install -D -m 644 /dev/stdin {path}", text)
        self.machine.run(f"go env -w GOPROXY=https://{MIRROR}/go GONOSUMDB=example.org")

    def expected(self, client):
        # The container clients go on to the registry, and go has no other source.
        return {"in both": OWN, "internal": OWN, "leaks": [], "not in the mirror": REFUSED if isinstance(client, Go) else PUBLIC}

    def observe(self, client):
        both, secret = self.new_name(client), f"internal{unique()}"
        if isinstance(client, Go):
            internal, missing = f"example.org/{secret}@v1.0.0", f"example.net/m{unique()}@v1.0.0"
            self.builds[sum_of(company_zip(f"example.org/{secret}"))] = OWN
        else:
            internal, missing = f"docker.io/corp/{secret}:1", self.new_name(client)
            for name in both, internal:
                self.publish(name, OWN, self.company.mirror)
        return {
            "in both": self.fetch(client, both),
            "internal": self.fetch(client, internal),
            "leaks": [path for _, path, _ in self.world.web.requests if secret in path],
            "not in the mirror": self.fetch(client, missing, is_cacheable=False),
        }


class MovedTag(Situation):
    """A tag gets a new image right after a pull."""

    name = "moved tag"

    def arrange(self):
        self.clients.pop("go", None)

    def expected(self, client):
        return {"docker.io": [PUBLIC, NEWER], "quay.io": [PUBLIC, NEWER]}

    def observe(self, client):
        names = {registry: self.new_name(client, f"{registry}/team") for registry in self.expected(client)}
        return {registry: [self.fetch(client, name), self.fetch(client, self.publish(name, NEWER))] for registry, name in names.items()}


class ChangedAddress(Situation):
    """The company's registry moves between two uses, and its earlier address is dead."""

    name = "changed address"
    node_settings = f'[[registry.upstream]]\nname = "{COMPANY}"\n'

    def arrange(self):
        docker = next(iter(self.clients))
        self.clients = {docker: self.clients[docker], "curl": Client(self.machine, self.world)}
        self.company.move_registry()

    def expected(self, client):
        return {"after the move": True if client is self.clients["curl"] else [True, OWN]}

    def observe(self, client):
        self.use_registry(client)
        self.company.move_registry()
        # Within a second, a node takes the next request for a part of the same operation, and reuses its connection.
        time.sleep(2)
        return {"after the move": self.use_registry(client)}

    def use_registry(self, client):
        if client is self.clients["curl"]:
            return client.succeeds(f"curl -sS https://{COMPANY}/v2/")
        pushed, archive = f"{COMPANY}/it/{unique()}:1", f"{unique()}.tar"
        self.machine.put(archive, docker_archive(pushed))
        has_pushed = client.succeeds(client.push_command.format(name=pushed, archive=archive, login=client.with_login)) and self.world.has_image(pushed)
        return [has_pushed, client.content_of(self.publish(f"{COMPANY}/it/{unique()}:1", OWN), self.builds, has_login=True)]


class HostFirewall(Situation):
    """The machine has the rules of `ufw enable`, with the ports that docs/install.md opens. The site's node moves after the setup."""

    name = "host firewall"
    RULES = """table inet wall { chain in { type filter hook input priority 0; policy drop;
        iif lo accept; ct state established,related accept; tcp dport { 4890, 4891 } accept; udp dport 4891 accept; }; }"""

    def arrange(self):
        subprocess.run(["nsenter", "-t", self.machine.pid, "-n", "/usr/sbin/nft", "-f", "-"], input=self.RULES + "\n", text=True, check=True)

    def after_setup(self, site_node, is_cached):
        if not site_node:
            return
        self.shop.renumber(site_node)
        # The till needs some time to find the node. If it never does, the cells fail.
        client = next(iter(self.clients.values()))
        for _ in range(8):
            name = self.new_name(client)
            if client.content_of(name, self.builds) == PUBLIC and is_cached(name):
                return

    def expected(self, client):
        return {"public": PUBLIC}

    def observe(self, client):
        return {"public": self.fetch(client, self.new_name(client))}


class RunningDaemons(Situation):
    """podman's service and dockerd's builder have used a repository before the setup, and use it again."""

    name, explanation = "running daemons", "restart"

    def arrange(self):
        clients = {next(iter(self.clients)).replace("docker", "docker's builder"): Builder(self.machine, self.world)}
        if "podman" in self.clients:
            clients["podman's service"] = PodmanService(self.machine, self.world)
            drop_in = "[Service]\nExecStart=\nExecStart=/usr/bin/podman system service --time=0\n"
            self.machine.run("install -D -m 644 /dev/stdin /etc/systemd/system/podman.service.d/stay.conf", drop_in)
            self.machine.run("systemctl daemon-reload && systemctl start podman.socket")
        self.clients, self.repository = clients, f"docker.io/library/{unique()}"

    def expected(self, client):
        return {"known repository": PUBLIC}

    def observe(self, client):
        return {"known repository": self.fetch(client, self.publish(f"{self.repository}:{unique()}"))}


SITUATIONS = HTTPProxy, CompanyMirror, MovedTag, ChangedAddress, HostFirewall, RunningDaemons
