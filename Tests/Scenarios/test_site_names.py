"""The registries and private modules that a site learns from its head office, and its new name (docs/fleet/sites.md)."""

import json
import shutil

from dates import at_date_of
from harness import ROOT, basic, wait_until
from ports import free_port
from rollouts import wait_until_ok
from sites import SiteScenario
from test_site_authority import served_authority
from test_site_join import REGISTRY_NAME, data, enrollment, findings, is_valid
from upstreams import Image, ModuleProxy, Registry

FIXTURE = ROOT / "Tests/Data/releases/client-names"
OLD, NEW = "hq.corp.example", "hq.newcorp.example"


def told(node, field="registries"):
    """What the node tells a client."""
    values = json.loads(node.ask("GET", "/client-config").body)[field]
    return [value["name"] for value in values] if field == "registries" else values


class Names(SiteScenario):
    def add_configuration(self, text):
        path = self.hq.folder / "cluster.toml"
        path.write_text(path.read_text() + text)
        self.hq.command("reload")

    def test_clients_are_told_what_the_head_office_serves_to_their_site(self):
        registry, proxy, image = self.serve(Registry([basic("edge", "secret")])), self.serve(ModuleProxy()), Image("pos")
        registry.add("retail/pos", "1", image)
        hq = self.head_office(f'[go]\nupstreams = "{proxy.url}"\nprivate = ["git.corp.example/*", "secret.example"]\n')
        oslo = self.enrolled_shop("oslo", more="[go]\n")
        bergen = self.enrolled_shop("bergen", more='[[access.rule]]\ncontent = "oci/open.example"\nwho = "anyone"\ngrant = "nothing"\n')
        self.add_configuration(
            registry.table("registry.corp.example", f'user = "edge"\npassword_file = "{hq.write("password", "secret")}"\naliases = ["harbor.example"]')
            + registry.table("open.example")
            + registry.table("withheld.example")
            + '[[access.rule]]\ncontent = "oci/withheld.example"\nwho = "anyone"\ngrant = "nothing"\n'
        )
        wait_until(lambda: "open.example" in told(oslo), "the site learns of the public registry", 60)
        self.assertEqual([name for name in told(oslo) if name.endswith(".example")], ["open.example"])
        self.assertEqual(told(oslo, "privateModules"), [])

        sources = "--from", "registry.corp.example/retail/pos:1", "--from", "git.corp.example/lib@v1.0.0"
        hq.command("rollout", "create", "pos", *sources, "--to", "oslo")
        hq.command("rollout", "wait", "pos", "--timeout", "90s")
        wait_until(lambda: "registry.corp.example" in told(oslo), "the site learns of the private registry", 20)
        self.assertEqual([name for name in told(bergen) if name.endswith(".example")], [])
        self.assertNotIn("git.corp.example", (data(bergen) / "names.json").read_text())

        for node in hq, oslo:
            node.stop()
        oslo.start()
        self.assertLessEqual({"registry.corp.example", "harbor.example"}, set(told(oslo)))
        self.assertEqual(told(oslo, "privateModules"), ["git.corp.example/*"])
        for path, body in ("manifests/1", image.manifest), (f"blobs/{image.layer_digest}", image.layer):
            self.assertEqual(oslo.ask("GET", f"/v2/retail/pos/{path}?ns=registry.corp.example").body, body)
        self.expect(oslo.ask("GET", "/git.corp.example/lib/@v/v1.0.0.zip"), 200)

    def test_a_new_node_gives_no_settings_until_it_knows_the_names(self):
        hq, node = self.head_office(REGISTRY_NAME), self.machine("oslo-1")
        node.command("join", self.add_site("oslo"))
        hq.stop()
        node.start()
        self.assertIn(b"has not yet learned", self.expect(node.ask("GET", "/client-config/podman"), 503).body)
        refused = node.command("client-config", "podman", check=False)
        self.assertEqual((refused.returncode, refused.stdout), (69, ""))
        hq.start()
        self.assertIn(f"{OLD}:4890", told(node))

    @at_date_of("client-names")
    def test_released_names_and_certificates_apply(self):
        node = self.machine("box")
        shutil.copytree(FIXTURE / "data", data(node))
        for path in data(node).rglob("*"):
            path.chmod(0o700 if path.is_dir() else 0o600)
        node.environment["EDGENODE_UPSTREAM_PARENT"] = f"https://127.0.0.1:{free_port()}"
        node.start()
        self.assertLessEqual({"open.example", f"{NEW}:4890"}, set(told(node)))
        self.assertIn("git.corp.example/*", told(node, "privateModules"))
        self.assertTrue(is_valid(node, NEW, served_authority(node)))


class Rename(SiteScenario):
    def test_sites_follow_a_new_name_without_cutting_off_their_clients(self):
        hq = self.head_office(REGISTRY_NAME)
        nodes = oslo, bergen = self.enrolled_shop("oslo"), self.enrolled_shop("bergen")
        self.site("set", "bergen", "--ca", "shared")
        wait_until(lambda: served_authority(bergen) == (data(bergen) / "site/tls/ca.crt").read_text(), "the site changes its CA", 60)
        earlier = [served_authority(node) for node in nodes]

        # The head office keeps running, so reports continue over connections that the earlier CA has verified.
        hq.command("tls", "init", "--shared", NEW)
        wait_until(lambda: is_valid(hq, NEW, served_authority(hq)), "the head office has its new certificate", 60)
        path = hq.folder / "cluster.toml"
        path.write_text(path.read_text().replace('hosts = ["', f'hosts = ["{NEW}:4890", "'))
        hq.command("reload")

        for node, old in zip(nodes, earlier, strict=True):
            wait_until(lambda node=node, old=old: served_authority(node) != old, "the site reissues its CA", 60)
            new = served_authority(node)
            self.assertEqual(enrollment(node)["authority"], served_authority(hq))
            wait_until(lambda node=node: f"{NEW}:4890" in told(node), "the site learns the name", 60)
            for name, authority in (OLD, old), ("127.0.0.1", old), (OLD, new), ("127.0.0.1", new), (NEW, new):
                self.assertTrue(is_valid(node, name, authority), name)
            self.assertEqual(findings(node, "TLS certificate"), "")
            node.stop()
            node.start()
            self.assertEqual((served_authority(node), is_valid(node, NEW, new)), (new, True))

        wait_until_ok(hq, "oslo", 60)
        self.assertFalse(is_valid(oslo, NEW, earlier[0]))
        wait_until(lambda: f"rejected the certificate for {NEW}" in hq.command("fleet").stdout, "the head office shows the client", 60)
