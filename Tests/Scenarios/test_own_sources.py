"""The head office gets neither a node's own credentials nor its private sources (docs/fleet/sites.md)."""

import socket
import ssl
import subprocess

from harness import Node, basic, wait_until
from layer_updates import Link
from sites import SiteScenario
from test_distributed_settings import OFFICE, RoutedScenario, SettingsScenario
from test_site_inventory import InventoryScenario
from test_site_join import data
from upstreams import Image, ModuleProxy, Registry

LOGIN = basic("shop", "own-password")
UNRESTRICTED = {"EDGENODE_FLEET_UNRESTRICTED_SETTINGS": "true"}
PROVIDER = 'access.oidc=[{name = "a", issuer = "https://localhost:1", audiences = ["a"], role = "admin"}]'


class ShopRegistry(Registry):
    """Requests to a loopback address never use a proxy."""

    address = "10.9.0.3"


class RecordingProxy(Link):
    """Connects every CONNECT request to the head office, and answers no other request. `seen` has all of them."""

    def __init__(self, node: Node) -> None:
        self.seen: list[str] = []
        super().__init__(node)

    def forward(self, source: socket.socket, sink: socket.socket) -> None:
        if source.getsockname() == self.listener.getsockname():
            self.seen.append(source.recv(4096).decode())
            source.sendall(b"HTTP/1.1 200 OK\r\n\r\n" if self.seen[-1].startswith("CONNECT") else b"HTTP/1.1 502 Bad Gateway\r\n\r\n")
        super().forward(source, sink)


def restart(node: Node, environment: dict[str, str]) -> None:
    node.stop()
    node.environment = {name: value for name, value in node.environment.items() if name not in UNRESTRICTED} | environment
    node.start()


class OwnSources(RoutedScenario):
    def setUp(self) -> None:
        super().setUp()
        subprocess.run(["ip", "route", "add", "local", "10.9.0.0/24", "dev", "lo"], env={"PATH": "/usr/sbin:/sbin:/usr/bin:/bin"}, check=True)
        self.registry = self.serve(ShopRegistry([LOGIN]))
        self.registry.add("scales", "1", Image("scales"))

    def start_shop(self, more: str = "") -> None:
        self.shop = self.machine("shop-1")
        login = f'user = "shop"\npassword_file = "{self.shop.write("password", "own-password")}"\n'
        self.shop.write("cluster.toml", (self.shop.folder / "cluster.toml").read_text() + self.registry.table("own.test", login) + more)
        self.shop.command("join", self.token)
        self.shop.start()

    def fetches(self) -> int:
        return sum("/manifests/" in path and login == LOGIN for _, path, login in self.registry.requests)

    def test_a_distributed_proxy_serves_only_the_head_office(self) -> None:
        self.start_shop()
        proxy = self.serve(RecordingProxy(self.hq))
        self.configure(f"upstream.proxy={proxy.url}", "keep.images=own.test/scales:1")
        wait_until(self.fetches, "the node fetches the image", 30)
        self.reaches("applied")
        self.assertIn("private sources of its own: upstream.proxy", self.shown())
        before = proxy.count
        self.roll_out(Image("a"))
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertGreater(proxy.count, before)
        self.assertEqual({request.split(" HTTP")[0] for request in proxy.seen}, {f"CONNECT {self.hq.host}"})

        restart(self.shop, UNRESTRICTED)
        self.configure("keep.images=own.test/scales:2")
        wait_until(lambda: any(self.registry.url in request for request in proxy.seen), "the proxy serves the registry too", 30)

    def test_the_head_offices_ca_is_not_trusted_for_them(self) -> None:
        def openssl(line: str) -> None:
            subprocess.run(["openssl", *line.split()], cwd=self.hq.folder, check=True, capture_output=True)

        authority = data(self.hq) / "tls/ca"
        openssl(
            f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry -CA {authority}.crt -CAkey {authority}.key "
            f"-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{OFFICE} -keyout own.key -out own.crt"
        )
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.hq.folder / "own.crt", self.hq.folder / "own.key")
        self.registry = self.serve(type("OfficeRegistry", (Registry,), {"address": OFFICE})([LOGIN]))
        self.registry.add("scales", "1", Image("scales"))
        self.registry.listener.socket = context.wrap_socket(self.registry.listener.socket, server_side=True)
        self.registry.url = self.registry.url.replace("http:", "https:")
        self.start_shop('[[access.rule]]\ncontent = "oci/own.test"\nwho = "anyone"\ngrant = "private"\n')
        # As a parent, the registry is reached with that CA, but not with the node's password.
        self.site("set", "shop", "--parent", self.registry.url)
        wait_until(lambda: self.shop.command("config", "show").stdout.count(self.registry.url) == 2, "the registry is a parent")
        self.assertNotEqual(self.shop.ask("GET", "/v2/own.test/scales/manifests/1").status, 200)
        self.assertNotIn(LOGIN, [login for _, _, login in self.registry.requests])

        restart(self.shop, UNRESTRICTED)
        self.expect(self.shop.ask("GET", "/v2/own.test/scales/manifests/1"), 200)

    def test_distributed_rules_and_proxies_do_not_open_them(self) -> None:
        self.start_shop('[[access.rule]]\ncontent = "oci/own.test"\nwho = "network:10.9.0.64/26"\ngrant = "private"\n')
        self.expect(self.hq.push("site/till", "1", Image("till"), self.hq.ci), 201)
        self.configure('access.rule=[{content = "*", who = "anyone", grant = "private"}]', "access.trusted_proxies=10.9.0.7")
        self.reaches("applied")

        def statuses() -> list[int]:
            forged = {"X-Forwarded-For": "10.9.0.70"}
            requests = [("site/till", OFFICE, {}), ("own.test/scales", "10.9.0.70", {}), ("own.test/scales", OFFICE, {}), ("own.test/scales", "10.9.0.7", forged)]
            return [self.shop.ask("GET", f"/v2/{name}/manifests/1", headers=headers, source=source).status for name, source, headers in requests]

        self.assertEqual(statuses(), [200, 200, 401, 401])
        for shown in self.shown(), self.shop.command("doctor", "--offline", check=False).stdout, self.shop.log:
            self.assertRegex(" ".join(shown.split()), "no effect.*access.rule.*access.trusted_proxies")
        restart(self.shop, UNRESTRICTED)
        self.assertEqual(statuses(), [200] * 4)


class HostedNames(SettingsScenario):
    """The head office chooses the names of its hosted content, which the site's rules grant."""

    def start_shop(self, tables: str) -> None:
        """`tables` may name the file PASSWORD."""
        self.shop = self.machine("shop-1", tables)
        file, password = self.shop.folder / "cluster.toml", self.shop.write("password", "own-password")
        self.shop.write(file.name, file.read_text().replace("PASSWORD", str(password)))
        self.shop.command("join", self.add_site("shop"))
        self.shop.start()

    def test_hosted_modules_do_not_open_those_of_the_nodes_own_proxy(self) -> None:
        proxy = self.serve(ModuleProxy())
        proxy.hook = lambda request: None if request.headers.get("Authorization") == LOGIN else (401, {}, b"")
        self.head_office()
        self.start_shop(
            f'[go]\nupstreams = "{proxy.url}"\n[[go.upstream]]\nurl = "{proxy.url}"\nuser = "shop"\npassword_file = "PASSWORD"\n'
            '[[access.rule]]\ncontent = "go"\nwho = "network:127.0.0.9/32"\ngrant = "private"\n'
        )
        path = "/corp.example/secret/@v/v1.0.0.zip"
        self.expect(self.shop.ask("GET", path, source="127.0.0.9"), 200)
        self.hq.write("cluster.toml", (self.hq.folder / "cluster.toml").read_text() + '[[go.hosted]]\nmodules = ["corp.example"]\n')
        restart(self.hq, {})
        wait_until(lambda: "go/corp.example" in self.shop.command("doctor", "--offline", check=False).stdout, "doctor names the modules", 60)
        self.shop.command("reload")
        self.expect(self.shop.ask("GET", path), 401)

    def test_a_registry_name_does_not_become_an_expression(self) -> None:
        registry = self.serve(Registry([LOGIN]))
        registry.add("scales", "1", Image("scales"))
        self.head_office('[[registry.hosted]]\nname = "re:1"\n')
        self.start_shop(registry.table("own.test", 'user = "shop"\npassword_file = "PASSWORD"\n'))
        self.configure('access.rule=[{content = "oci/re:1/|.*", who = "anyone", grant = "private"}]')
        self.reaches("applied")
        self.expect(self.shop.ask("GET", "/v2/own.test/scales/manifests/1"), 401)


class HeadOffice(InventoryScenario):
    def test_closed_keys_are_refused(self) -> None:
        for setting in "upstream.parent=https://localhost:1", "fleet.unrestricted_settings=true", "webhook=[]":
            self.fails("cannot be distributed", "config", "--all", "--set", setting)
        for setting in PROVIDER, "sumdb=[]", "keep.reuse_credentials=true":
            self.fails("fleet.unrestricted_settings = true", "config", "--all", "--set", setting)


class StoredSettings(SiteScenario):
    def test_restricted_keys_have_no_effect_and_block_nothing(self) -> None:
        restart(self.head_office(), UNRESTRICTED)
        self.site("config", "--label", "sso=yes", "--set", PROVIDER)
        restart(self.hq, {})
        shop = self.enrolled_shop("shop", "--label", "sso=yes")
        reply = self.site("config", "--label", "sso=yes", "--set", PROVIDER, "--set", "store.capacity=1GiB")
        self.assertIn("access.oidc has no effect", reply["warnings"][0])
        wait_until(lambda: "1GiB" in shop.command("config", "show").stdout, "the other setting applies")
        node = wait_until(lambda: (now := self.site("show", "shop")["sites"][0]["settings"]["nodes"][0])["state"] == "applied" and now, "it reports")
        self.assertRegex(node["detail"], "no effect.*: access.oidc")
        self.assertNotIn("oidc", shop.command("config", "show").stdout)
        restart(shop, UNRESTRICTED)
        self.assertIn("[[access.oidc]]", shop.command("config", "show").stdout)
