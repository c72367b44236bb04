"""What a head office gives to clients without a login (docs/access.md#require-credentials-for-everything)."""

import http.client
import json
import re
import subprocess

from access_routes import METHODS, NODE_ROWS, image_rows, module_rows
from harness import ROOT, Node, basic
from networks import isolate
from requirements import needs_root
from sites import SiteScenario
from upstreams import Image, ModuleProxy, Registry

PUBLIC = "198.51.100.7"
OPEN = re.compile(
    r"/(healthz|readyz|client-config(/(?!check).*)?|api/v1/(sites|clients)/(join|self)|api/v1/(head-office/join|fleet/(poll|relay))|v2/?|v2/token\?.*)"
)
MANIFEST, MODULE = "/v2/library/app/manifests/1", "/example.com/lib/@v/v1.0.0.mod"


class OfficeWithUpstreams(SiteScenario):
    def office(self, more=""):
        self.hub, self.proxy, self.image = self.serve(Registry()), self.serve(ModuleProxy()), Image("app")
        self.hub.add("library/app", "1", self.image)
        return self.head_office(f'{self.hub.table("docker.io")}{more}[go]\nupstreams = "{self.proxy.url}"\n')

    def warnings(self):
        findings = json.loads(self.hq.command("doctor", "--offline", "--json", check=False).stdout)
        return [finding["remedy"] for finding in findings if finding["subject"] == "access"]


@needs_root
class PublicAddress(OfficeWithUpstreams):
    def setUp(self):
        isolate(self, "198.51.100.0/24", "10.9.0.0/24")

    def test_a_stranger_reaches_only_the_routes_for_joining_and_logging_in(self):
        # The node would check unknown credentials at this registry.
        vendor = self.serve(Registry([basic("a", "b")]))
        hq = self.office(vendor.table("vendor.example"))
        for row in NODE_ROWS + image_rows("library/app", self.image) + module_rows("example.com/lib"):
            for method in METHODS if not OPEN.fullmatch(row.path) else []:
                with self.subTest(path=row.path, method=method):
                    self.expect(hq.ask(method, row.path, source=PUBLIC), 401)
                    self.expect(Node.ask(hq, method, row.path, source=PUBLIC), 403)
        self.expect(hq.ask("GET", "/api/v1/clients/self", source=PUBLIC), 401)
        session = json.loads(self.expect(hq.ask("GET", "/v2/token?scope=repository:library/app:pull", source=PUBLIC), 200).body)
        for login in f"Bearer {session['token']}", basic("a", "b"), basic("", ""), basic("ci", "edgenode_wrong"), "Bearer edgenode_site_x":
            self.expect(hq.ask("GET", MANIFEST, login, source=PUBLIC), 401)
        for path in "/v2/", "/v2/token":
            self.expect(hq.ask("GET", path, basic("a", "b"), source=PUBLIC), 401)
        self.assertEqual(self.hub.requests + self.proxy.requests + vendor.requests, [])
        refusal = json.loads(hq.ask("GET", MANIFEST, source=PUBLIC).body)["errors"][0]["message"]
        self.assertRegex(refusal, f"{PUBLIC}.*access.anonymous_networks.*docker login")

        for path in "/healthz", "/readyz", "/client-config", "/client-config/ca.crt", "/client-config/docker":
            self.expect(hq.ask("GET", path, headers={"Accept": "*/*"}, source=PUBLIC), 200)
        for query in "ca=/" + "a" * 256, "&".join(f"url=https://{number}.test" for number in range(17)), "registry=docker.io&" * 65:
            self.assertIn(b"at most 16 URLs", self.expect(hq.ask("GET", f"/client-config?{query}", headers={"Accept": "*/*"}, source=PUBLIC), 400).body)
        self.assertIn("Bearer", self.expect(hq.ask("GET", "/v2/", source=PUBLIC), 401).headers["WWW-Authenticate"])
        session = json.loads(self.expect(hq.ask("GET", "/v2/token", hq.ci, source=PUBLIC), 200).body)
        for login in hq.ci, f"Bearer {session['token']}":
            self.assertIn("private", self.expect(hq.ask("GET", MANIFEST, login, source=PUBLIC), 200).headers["Cache-Control"])

    def test_cached_responses_and_proxies_do_not_open_the_node(self):
        hq = self.office('[access]\ntrusted_proxies = ["10.9.0.1"]\n')

        def statuses(source, path, headers=None):
            """Repeats a request on one connection, so that the server's fast paths apply."""
            connection = http.client.HTTPConnection("127.0.0.1", hq.port, timeout=60, source_address=(source, 0))
            self.addCleanup(connection.close)
            found = set()
            for _ in range(5):
                connection.request("GET", path, headers=headers or {})
                response = connection.getresponse()
                response.read()
                found.add(response.status)
            return found

        for path in MODULE, f"/v2/library/app/manifests/{self.image.digest}":
            for _ in range(4):
                self.assertEqual([statuses(source, path) for source in ("10.9.0.5", PUBLIC, "10.9.0.1")], [{200}, {403}, {403}])
        for source, client, status in ("10.9.0.1", "10.9.0.5", 200), ("10.9.0.1", PUBLIC, 403), ("10.9.0.2", "10.9.0.5", 403):
            self.assertEqual(statuses(source, MODULE, {"X-Forwarded-For": client}), {status}, (source, client))

    def test_an_earlier_setup_stays_open_until_the_doctors_setting_is_made(self):
        hq = self.office()
        self.assertEqual(self.warnings(), [])
        hq.write("conf.d/setup.toml", re.sub(r"anonymous_networks.*", "", (hq.folder / "conf.d/setup.toml").read_text()))
        hq.command("reload")
        self.expect(hq.ask("GET", MANIFEST, source=PUBLIC), 200)
        (remedy,) = self.warnings()
        hq.write("conf.d/access.toml", re.search(r"set (.*]) and run", remedy)[1])
        hq.command("reload")
        self.expect(hq.ask("GET", MANIFEST, source=PUBLIC), 401)
        self.assertEqual(self.warnings(), [])


class Recipe(OfficeWithUpstreams):
    def test_sites_and_ci_work_if_everything_requires_a_login(self):
        page = (ROOT / "docs/access.md").read_text()
        hq = self.office(re.search(r"## Require credentials for everything.*?```toml\n(.*?)```", page, re.DOTALL)[1])
        for path in MANIFEST, MODULE, "/api/v1/names":
            self.assertIn(b"access.require_login", self.expect(hq.ask("GET", path), 401).body)

        download = re.search(r"(curl .*) \| sudo sh", hq.setup_output)[1]
        script = subprocess.run(download.split(), env={"PATH": "/usr/bin:/bin"}, capture_output=True, text=True, timeout=60, check=True)
        self.assertIn("BEGIN CERTIFICATE", script.stdout)
        runner = self.node()
        runner.environment["SSL_CERT_FILE"] = str(runner.write("ca.crt", hq.ask("GET", "/client-config/ca.crt").body.decode()))

        def ci(line, stdin=""):
            result = subprocess.run([runner.program, *line.split()], env=runner.environment, input=stdin, capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

        ci(re.search(r"edgenode (login .*)", hq.setup_output)[1], hq.ci_token)
        shop = self.enrolled_shop("shop-a", more="[go]\n")
        self.expect(hq.push("site/till", "1", Image("1"), hq.ci), 201)
        ci(f"rollout create till --from {hq.host}/site/till:1 --to shop-*")
        ci("rollout wait till --timeout 60s")
        for path in "/v2/site/till/manifests/1", MANIFEST, f"/v2/library/app/blobs/{self.image.layer_digest}", MODULE:
            self.expect(shop.ask("GET", path), 200)
