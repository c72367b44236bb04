"""A client node serves nothing private under a name that a web page may have pointed at it (docs/reference/client-nodes.md)."""

import json

from client_nodes import OPEN_TO_CLIENTS, ClientNodeScenario, data_directory
from harness import Node, basic, wait_until
from test_client_proxy import ProxyScenario
from upstreams import Image, Registry

IMAGE, PAYROLL = Image("payroll"), "/v2/corp.test/hr/payroll"
PRIVATE = [f"{PAYROLL}/manifests/1", f"{PAYROLL}/blobs/{IMAGE.layer_digest}", f"{PAYROLL}/tags/list", "/corp.test/lib/@v/v1.0.0.zip"]
FOREIGN = {"Host": "rebound.example"}


class Rebinding(ClientNodeScenario):
    def open_till(self) -> Node:
        """The till's own rule gives images to anyone, and the rule of a client node gives modules to loopback."""
        registry = self.serve(Registry([basic("ann", "secret")]))
        registry.add("hr/payroll", "1", IMAGE)
        registry.add("public/tool", "1", Image("tool"))
        password = self.node().write("password", "secret")
        more = registry.table("corp.test", f'user = "ann"\npassword_file = "{password}"') + OPEN_TO_CLIENTS
        client_token = self.seed_list_site(more=more + '[[go.hosted]]\nmodules = ["corp.test/*"]\n')
        source = self.members[0].folder / "lib"
        source.mkdir()
        (source / "go.mod").write_text("module corp.test/lib\n")
        self.members[0].command("publish", source, "corp.test/lib@v1.0.0")
        return self.till(client_token, more='[[access.rule]]\ncontent = "oci"\nwho = "anyone"\ngrant = "private"\n')

    def assert_checks_host(self, port: int) -> None:
        server = self.node()
        server.port = port
        # Repeated requests are answered from the cache of responses.
        for path in PRIVATE * 3:
            for host in f"127.0.0.1:{port}", "localhost:4898", "[::1]", "LOCALHOST":
                self.expect(server.ask("GET", path, headers={"Host": host}), 200)
            for host in f"rebound.example:{port}", "localhost.rebound.example", "127.0.0.1.rebound.example":
                self.expect(server.ask("GET", path, headers={"Host": host}), 401, 403, 404)
        self.expect(server.ask("GET", "/v2/corp.test/public/tool/manifests/1", headers=FOREIGN), 200)


class OwnPorts(Rebinding):
    def test_private_content_and_names_need_localhost_or_an_address(self) -> None:
        till = self.open_till()
        self.assert_checks_host(till.port)
        self.assert_checks_host(int(json.loads((data_directory(till) / "run.json").read_text())["control"].rpartition(":")[2]))
        self.assertIn(b"use 127.0.0.1", till.ask("GET", PRIVATE[0], headers=FOREIGN).body)
        for path, secret in ("/v2/_catalog", b"payroll"), ("/api/v1/names", b"corp.test/*"):
            self.assertIn(secret, till.ask("GET", path).body)
            self.assertNotIn(secret, till.ask("GET", path, headers=FOREIGN).body)


class Mirror(Rebinding, ProxyScenario):
    def test_the_mirror_passes_the_name_on(self) -> None:
        till = self.open_till()
        self.configure(f"127.0.0.1:{till.port}")
        settings = json.loads((self.root / "etc/edgenode/proxy/settings.json").read_text())
        settings["go"] = {"privateModules": ["corp.test/*"], "proxy": "https://proxy.example", "userProxies": {}}
        self.write("etc/edgenode/proxy/settings.json", json.dumps(settings))
        self.start()
        mirror = self.node()
        mirror.port = self.mirror_port
        wait_until(lambda: mirror.ask("GET", PRIVATE[0]).status == 200, "the mirror reaches the node")
        self.assert_checks_host(self.mirror_port)
