"""The DNS name of hosted registries in requests, commands and sources (docs/hosting/hosting.md)."""

import json
import shutil

from dates import at_date_of
from harness import ROOT, Scenario, wait_until
from rollouts import pins
from upstreams import Image

HOST = "hq.corp.example:4890"
TILL = f"{HOST}/site/till"
HOSTED = "".join(f'[[registry.hosted]]\nname = "{name}"\npush = ["anyone"]\n' for name in ("site", "apps.corp.example"))
OPEN = '[[access.rule]]\nwho = ["anyone"]\ncontent = ["oci/site", "oci/apps.corp.example"]\ngrant = "private"\n'


def compose(node, image):
    return node.write("compose.yaml", f"services:\n  till:\n    image: {image}\n")


class NameScenario(Scenario):
    def office(self, keys=f'hosts = ["{HOST}"]'):
        self.text = f"[registry]\npublic = false\n{keys}\n{HOSTED}"
        hq, self.image = self.node(self.text), Image("till")
        self.expect(hq.push("site/till", "5", self.image), 201)
        return hq

    def child(self, url):
        """Returns a stopped node whose only upstream is the parent."""
        node = self.node()
        node.configure(f'[registry]\n[upstream]\nparent = "{url}"\n{OPEN}')
        return node

    def registries(self, node):
        return [entry["name"] for entry in json.loads(node.ask("GET", "/client-config").body)["registries"]]

    def assert_serves(self, node):
        for form in "site/till/%s", f"site/till/%s?ns={HOST}", f"{TILL}/%s", f"{TILL}/%s?ns={HOST}", f"{TILL.replace(':', '_')}/%s":
            for part, body in ("manifests/5", self.image.manifest), (f"blobs/{self.image.layer_digest}", self.image.layer):
                self.assertEqual(node.ask("GET", "/v2/" + form % part, headers={"Host": HOST}).body, body, form)


class Requests(NameScenario):
    def test_a_site_below_a_region_serves_the_name_offline_after_a_restart(self):
        hq = self.office()
        region = self.child(hq.url)
        region.start()
        shop = self.child(region.url)
        shop.start()
        wait_until(lambda: HOST in self.registries(shop), "the shop learns the name", 30)
        self.assertIn("apps.corp.example", self.registries(shop))
        self.assertNotIn(HOST, self.registries(hq))
        shop.command("warm", "--pin", f"{TILL}:5")
        self.assertEqual(pins(shop), ["oci/site/till:5"])
        self.assert_serves(hq)
        # An unknown registry must not resolve to Docker Hub.
        for path in f"{HOST}/stie/till/manifests/5", f"stie/till/manifests/5?ns={HOST}", f"{HOST}/{TILL}/manifests/5":
            self.assertIn(b"does not start with a registry", self.expect(shop.ask("GET", f"/v2/{path}"), 404).body)
        for node in hq, region, shop:
            node.stop()
        shop.start()
        self.assert_serves(shop)

    def test_a_hosted_default_registry_may_be_omitted(self):
        hq = self.office('hosts = ["hq.corp.example"]\ndefault = "site"')
        self.assertEqual(hq.ask("GET", "/v2/till/manifests/5?ns=hq.corp.example").body, self.image.manifest)
        hq.command("pin", "hq.corp.example/till")
        self.assertEqual(pins(hq), ["oci/site/till:latest"])

    @at_date_of("registry-hosts")
    def test_stored_names_of_an_earlier_release_apply(self):
        gone = self.node("")
        gone.stop()
        shop = self.child(gone.url)
        shutil.copytree(ROOT / "Tests/Data/releases/registry-hosts/data", shop.folder / ".local/share/edgenode")
        shop.start()
        self.assertLessEqual({HOST, "apps.corp.example"}, set(self.registries(shop)))


class Sources(NameScenario):
    def test_commands_accept_the_name(self):
        hq = self.office()
        hq.command("pin", f"{HOST}/site/*", f"{TILL}:v*")
        self.assertEqual(pins(hq), ["oci/site/*", "oci/site/till:v*"])
        hq.command("unpin", f"{HOST}/site/*", f"{TILL}:v*")
        for command in "ls", "why":
            self.assertIn("site/till", hq.command(command, f"{TILL}:5").stdout)
        source = compose(hq, f"{TILL}:5")
        hq.command("export", source, "--include-private", "--output", hq.folder / "bundle")
        hq.command("rollout", "create", "till", "--from", source, "--from", f"{TILL}:*", "--to", "*")
        self.assertIn(self.image.digest, hq.command("rollout", "status", "till", "--json").stdout)
        self.expect(hq.push("site/till", "old", Image("old")), 201)
        hq.command("rm", "--yes", f"{TILL}:old")
        self.expect(hq.ask("GET", "/v2/site/till/manifests/old"), 404)
        hq.command("undelete", f"{TILL}:old")
        self.expect(hq.ask("GET", "/v2/site/till/manifests/old"), 200)
        hq.command("backup", hq.folder / "backup")
        self.assertIn(self.image.digest, hq.command("restore", "--dry-run", hq.folder / "backup", f"{TILL}:5").stdout)

    def test_files_for_clients_need_the_name(self):
        hq = self.office()
        sources = {compose(hq, "site/till:5"): 3, hq.write("Dockerfile", "FROM site/till:5\n"): 1}
        for source, line in sources.items():
            for command in ["warm"], ["export", "--output", hq.folder / "bundle"], ["rollout", "create", "till", "--to", "*", "--from"]:
                result = hq.command(*command, source, check=False)
                self.assertEqual(result.returncode, 65, result.stderr)
                self.assertRegex(result.stderr, f"{source}:{line}: .*Docker Hub.*write {TILL}:5")
        self.assertIn(f"write {TILL}:5", hq.command("warm", compose(hq, "127.0.0.1:4890/site/till:5"), check=False).stderr)
        self.assertNotIn("warning", hq.command("warm", "site/till:5", hq.write("images.txt", "site/till:5\n")).stderr)

    def test_a_registry_without_a_name_gets_a_warning(self):
        hq = self.office("")
        self.assertRegex(hq.command("warm", compose(hq, "site/till:5")).stderr, "warning: .*Docker Hub.*registry.hosts")

    def test_configured_sources_keep_their_pins(self):
        hq = self.office()
        source = compose(hq, "site/till:5")
        hq.stop()
        hq.configure(f'{self.text}[keep]\nimages = ["{source}"]\n[[warm]]\nname = "till"\nat = ["03:00"]\nwhat = ["{source}"]\n')
        self.assertEqual(hq.command("config", "check").stderr.count(f"write {TILL}:5"), 2)
        hq.start()
        wait_until(lambda: f"oci/site/till@{self.image.digest}" in pins(hq), "the image is pinned", 30)
        hq.wait_for_log(f"write {TILL}:5")
