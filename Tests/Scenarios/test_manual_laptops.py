"""The examples of docs/laptops.md, with a laptop and a server that reach the internet only through a proxy."""

from chapters import ChapterScenario
from internet import HUB, Internet
from networks import Network
from site_cache import MODULES
from token_registry import ProxyTo
from wan import inside

MIRROR, MODULE_PROXY = "mirror.corp.example", "goproxy.corp.example"
PROXY_URL = "http://proxy.corp.example:3128"
ROUTE, DISK, SERVERS = "What the node takes from the machine", "Limit the disk", "Servers behind a proxy"


class Laptops(ChapterScenario):
    def setUp(self):
        """The stand-in for the internet is the company's mirror too."""
        self.wan = Network(self, "198.51.100")
        self.internet = Internet(self, self.wan, MODULES, [MIRROR, MODULE_PROXY])
        for name in "nginx:1.27", "redis:7":
            self.internet.add_image(name)

    def test_the_examples(self):
        self.page, host = self.chapter("laptops"), self.machine("proxy")
        with inside(f"/proc/{host.pid}/ns/net"):
            self.proxy = ProxyTo(self.internet)
        self.addCleanup(self.proxy.close)
        host.run(f"systemd-run --socket-property ListenStream=3128 /lib/systemd/systemd-socket-proxyd {self.proxy.url.removeprefix('http://')}")
        self.set_up_a_laptop()
        self.set_up_a_server()

    def block_direct_connections(self, machine):
        machine.run(f"ip rule add to {self.internet.address} ipproto tcp prohibit")

    def set_up_a_laptop(self):
        page, laptop = self.page, self.machine("laptop-1")
        self.block_direct_connections(laptop)
        laptop.run(f"""
            useradd -m ann && go env -w GOPROXY=https://{MODULE_PROXY} && su -l ann -c 'go env -w GOPROXY=https://{MODULE_PROXY}'
            echo https_proxy={PROXY_URL} >/etc/environment
            sed -i 's|^{{|{{"registry-mirrors": ["https://{MIRROR}"], |' /etc/docker/daemon.json
            mkdir -p /etc/systemd/system/docker.service.d
            printf '[Service]\\nEnvironment=HTTPS_PROXY={PROXY_URL}\\n' >/etc/systemd/system/docker.service.d/proxy.conf
            systemctl daemon-reload && systemctl start docker""")
        settings = "cat /etc/docker/daemon.json /etc/hosts /root/.config/go/env /home/ann/.config/go/env"
        before = laptop.run(settings)
        page.run(laptop.run, "What the setup changes")
        for index in 0, 1:
            page.run(laptop.run, ROUTE, index)
        page.run(laptop.run, "Services")
        laptop.run("docker pull nginx:1.27")
        self.assertIn("nginx:1.27", laptop.run("edgenode ls"))
        self.assertIn(f"{MIRROR}:443", self.proxy.targets)
        laptop.run("cat >/etc/edgenode/cluster.toml", page.file(DISK))
        page.run(laptop.run, DISK)
        page.run(laptop.run, "Undo the settings")
        self.assertEqual(laptop.run(settings), before)
        laptop.stop()

    def set_up_a_server(self):
        """The server's system does not trust the stand-in's certificate, as with a proxy that intercepts TLS."""
        page, server, certificate = self.page, self.machine("edge1"), self.internet.certificate
        server.run(f"truncate -s -{len(certificate)} /etc/ssl/certs/ca-certificates.crt && cat >/etc/edgenode/corp-ca.pem", certificate)
        server.run("edgenode cluster init --start --zone oslo")
        self.configure(server, "company", page.file(SERVERS))
        page.run(server.run, SERVERS)

        # The example reaches its mirror without the proxy, so only a server without the mirror shows that the proxy works.
        self.proxy.targets.clear()
        self.block_direct_connections(server)
        self.configure(server, "company", page.file(SERVERS).partition("[[registry.upstream]]")[0])
        server.run("edgenode reload && edgenode warm nginx:1.27")
        self.assertIn(f"{HUB}:443", self.proxy.targets)
