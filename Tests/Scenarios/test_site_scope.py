"""What a site with the scope `rollouts` may pull from the head office (docs/fleet/sites.md#scope)."""

import json
import shutil
import sys

from dates import at_date_of
from harness import ROOT, basic, wait_until
from hosted_images import referrer, signature_tag
from layer_updates import build, changed, layers, program
from rollouts import site_of
from sites import SiteScenario
from upstreams import Image, Index, Registry, digest_of, module_zip

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_join import JOIN, bearer_token, join_request
from bench.simulated_site import SimulatedSite

TILL, LIB = "site/till", "corp.example/lib"
NARROW = ["--site-scope", "rollouts", "--modules", "corp.example"]


class ScopeScenario(SiteScenario):
    def enroll(self, name, token=None):
        """Returns the login of a simulated node."""
        node = SimulatedSite(name)
        self.expect(self.hq.ask("POST", JOIN, body=join_request(node, token or self.add_site(name))), 200)
        return "Bearer " + bearer_token(node)

    def push(self, tag, image, repository=TILL):
        self.expect(self.hq.push(repository, tag or image.digest, image, self.hq.ci), 201)
        return image

    def roll_out(self, *words, name="till", to="shop-*"):
        self.hq.command("rollout", "create", name, "--to", to, "--from", *words)

    def statuses(self, login, image, repository=TILL):
        """Requests all parts of an image by digest, directly and through the route for prefetching."""
        paths = [f"manifests/{image.digest}", *(f"blobs/{digest}" for digest in image.blobs)]
        return {self.hq.ask("GET", f"{route}/v2/{repository}/{path}", login).status for path in paths for route in ("", "/api/v1/fetch")}

    def read(self, login, path):
        return json.loads(self.expect(self.hq.ask("GET", path, login), 200).body)


class HeadOffice(ScopeScenario):
    def test_images(self):
        hq = self.head_office('[access]\nstatus = "anyone"\n', NARROW)
        shop, canary = self.enroll("shop-a"), self.enroll("shop-canary")
        old, platform = self.push("prod", Image("old")), self.push(None, Image("platform"))
        self.roll_out(f"{TILL}:prod")
        index = self.push("prod", Index(platform))
        self.roll_out(f"{TILL}:prod")
        unreleased, other = self.push("next", Image("next")), self.push("1", Image("lab"), "site/lab")
        self.push("prod", unreleased)
        self.roll_out("site/lab:1", name="lab", to="lab-*")

        for image in old, index, platform:
            self.assertEqual(self.statuses(shop, image), {200})
        self.assertEqual(self.statuses(shop, unreleased) | self.statuses(shop, other, "site/lab"), {403})
        self.assertEqual(hq.ask("GET", f"/v2/{TILL}/manifests/prod", shop).body, index.manifest)
        for path in f"{TILL}/manifests/next", f"{TILL}/manifests/absent", f"{TILL}/referrers/{unreleased.digest}", "site/lab/tags/list":
            for method in "GET", "HEAD":
                self.expect(hq.ask(method, f"/v2/{path}", shop), 403)
        self.assertEqual(self.read(shop, f"/v2/{TILL}/tags/list")["tags"], ["prod"])
        self.assertEqual(self.read(shop, "/v2/_catalog")["repositories"], [TILL])
        self.assertNotIn(b"site/lab", hq.ask("GET", "/api/v1/contents", shop).body)

        # These are attached after the site's first requests.
        sbom = self.push(None, referrer("sbom", platform))
        attachments = sbom, self.push(None, referrer("signature of the SBOM", sbom)), self.push(signature_tag(index), Image("signature"))
        for image in attachments:
            self.assertEqual(self.statuses(shop, image), {200})
        self.expect(hq.ask("GET", f"/v2/{TILL}/manifests/{signature_tag(index)}", shop), 200)
        self.assertEqual([entry["digest"] for entry in self.read(shop, f"/v2/{TILL}/referrers/{platform.digest}")["manifests"]], [sbom.digest])
        self.assertEqual(self.statuses(shop, self.push(signature_tag(unreleased), Image("other signature"))), {403})
        self.expect(hq.ask("GET", f"/v2/{TILL}/manifests/{signature_tag(unreleased)}", shop), 403)

        def delta(target, base):
            return hq.ask("GET", f"/v2/till/_deltas/{target.layer_digest}?ns=site&base={base}&after=0", shop)

        base_unavailable = b"\x03\x01"
        self.expect(delta(unreleased, old.layer_digest), 403)
        self.assertNotEqual(self.expect(delta(platform, old.layer_digest), 200).body, base_unavailable)
        for base in unreleased.layer_digest, f"lab@{other.layer_digest}":
            self.assertEqual(delta(platform, base).body, base_unavailable)

        self.roll_out(f"{TILL}:next", "--from", "site/lab:1", "--canary", "shop-canary")
        self.assertEqual([self.statuses(login, unreleased) for login in (shop, canary)], [{403}, {200}])
        self.expect(hq.ask("GET", "/api/v1/fleet/sync?rollout=till", shop), 200)
        hq.command("rollout", "promote", "till")
        self.assertEqual(self.statuses(shop, unreleased), {200})
        hq.command("rollout", "rollback", "till")
        hq.stop()
        hq.start()
        self.assertEqual(self.statuses(shop, platform) | self.statuses(shop, unreleased), {200})
        hq.command("rollout", "remove", "till")
        self.assertEqual(self.statuses(shop, platform), {403})

    def test_modules(self):
        hq = self.head_office(options=NARROW)
        shop, zips = self.enroll("shop-a"), {}
        for path, version in (LIB, "v1.0.0"), (LIB, "v1.1.0"), (LIB, "v1.2.0"), ("corp.example/payroll", "v1.0.0"):
            zips[path, version] = module_zip(path, version)
            self.expect(hq.ask("PUT", f"/{path}/@v/{version}.zip", hq.ci, zips[path, version]), 201)
        for version in "v1.0.0", "v1.1.0":
            self.roll_out(f"{LIB}@{version}")
        for route in "", "/api/v1/fetch":
            for version, status in ("v1.0.0", 200), ("v1.1.0", 200), ("v1.2.0", 403):
                for file in "info", "mod", "zip", "zip?delta=describe":
                    self.expect(hq.ask("GET", f"{route}/{LIB}/@v/{version}.{file}", shop), status)
            for path in "@v/list", "@latest", "@v/v1.0.0.zip":
                self.expect(hq.ask("GET", f"{route}/corp.example/payroll/{path}", shop), 403)
        batch = self.read(shop, f"/{LIB}/@v/v1.2.0.mod?batch={LIB}/@v/v1.1.0.mod,corp.example/payroll/@v/v1.0.0.info")
        self.assertEqual([(file["path"], file["isPublic"]) for file in batch["files"]], [(f"{LIB}/@v/v1.1.0.mod", False)])
        self.assertEqual(hq.ask("GET", f"/{LIB}/@v/list", shop).body, b"v1.0.0\nv1.1.0\n")
        self.assertEqual(self.read(shop, f"/{LIB}/@latest")["Version"], "v1.1.0")
        # go tries the path of a package as a module first.
        self.expect(hq.ask("GET", f"/{LIB}/package/@v/list", shop), 404)
        delta = f"/{LIB}/@v/v1.1.0.zip?delta={digest_of(zips[LIB, 'v1.1.0'])}&after=0"
        replies = [self.expect(hq.ask("GET", f"{delta}&base={base}@{digest_of(zips[LIB, base])}", shop), 200) for base in ("v1.0.0", "v1.2.0")]
        self.assertEqual([reply.body == b"\x03\x01" for reply in replies], [False, True])

    def test_an_upstream_with_credentials_also_while_it_is_down(self):
        vendor, images = self.serve(Registry([basic("hq", "secret")])), [Image("1"), Image("2")]
        for number, image in enumerate(images, 1):
            vendor.add("db", str(number), image)
        hq = self.head_office(vendor.table("vendor.example", f'user = "hq"\npassword_file = "{self.node().write("password", "secret")}"'), NARROW)
        shop = self.enroll("shop-a")
        self.roll_out("vendor.example/db:1")
        hq.command("warm", "vendor.example/db:2")
        for vendor.down in False, True:
            self.assertEqual(self.statuses(shop, images[0], "vendor.example/db"), {200})
            self.assertEqual(self.statuses(shop, images[1], "vendor.example/db"), {403})
            self.assertNotEqual(hq.ask("GET", "/v2/vendor.example/db/manifests/2", shop).status, 200)
            self.assertEqual(self.read(shop, "/v2/vendor.example/db/tags/list")["tags"], ["1"])

    def test_settings(self):
        hq = self.head_office()
        self.assertRegex(hq.setup_output, "each site's network can read all images and Go modules.*access.site_scope")
        shop, tools, payroll = self.enroll("shop-a"), self.push("1", Image("tools"), "site/tools"), self.push("1", Image("pay"), "site/payroll")

        def check(scope, *allowed, login=None, name="shop-a"):
            login = login or shop
            found = [self.statuses(login, tools, "site/tools"), self.statuses(login, payroll, "site/payroll")]
            self.assertEqual(found, [{200} if each else {403} for each in allowed])
            self.assertIn(scope, next(line for line in hq.command("site", "list").stdout.splitlines() if line.startswith(name)))
            self.assertIn(f"scope {scope} time", " ".join(hq.command("site", "show", name).stdout.split()))

        check("all", True, True)
        self.site("set", "shop-a", "--scope", "rollouts", "--allow", "oci/site/tools")
        check("rollouts + oci/site/tools", True, False)
        self.site("remove", "shop-a")
        shop = self.enroll("replacement", self.add_site("shop-a"))
        check("rollouts + oci/site/tools", True, False)
        self.site("set", "shop-a", "--scope", "default", "--remove-allow", "oci/site/tools")
        check("all", True, True)
        # A rule cannot widen the scope, but can withhold a part of it.
        rule = '[[access.rule]]\ncontent = "{}"\nwho = "site:*"\ngrant = "{}"\n'
        hq.write("conf.d/scope.toml", '[access]\nsite_scope = "rollouts"\nsite_allow = ["oci/site/tools"]\n' + rule.format("*", "push"))
        hq.command("reload")
        check("rollouts + oci/site/tools", True, False)
        self.expect(hq.push("site/payroll", "2", Image("2"), shop), 403)
        hq.write("conf.d/scope.toml", '[access]\nsite_scope = "rollouts"\n' + rule.format("oci/site/tools", "nothing"))
        hq.command("reload")
        kiosk = self.enroll("kiosk-1", self.add_site("kiosk-*", "--imaging", "--allow", "oci/site"))
        check("rollouts + oci/site", False, True, login=kiosk, name="kiosk-1")

        for words, reason in [
            (["--scope", "narrow"], "use rollouts, all or default"),
            (["--allow", "site/tools"], "oci/site/tools"),
            (["--allow", "oci/site/tools:1"], "all tags"),
            (["--allow", f"oci/{hq.host}/site/tools"], f"without {hq.host}"),
            (["--remove-allow", "oci/site/absent"], "has no pattern"),
            ([f"--allow=oci/site/{number}" for number in range(65)], "at most 64"),
        ]:
            result = hq.command("site", "set", "shop-a", *words, check=False)
            self.assertEqual(result.returncode, 64, result.stdout)
            self.assertIn(reason, result.stderr)

    @at_date_of("site-scopes")
    def test_the_fixture_keeps_its_scopes_after_a_change_by_release_0_4_0(self):
        hq = self.head_office()
        hq.stop()
        fleet = next(hq.folder.rglob("node.key")).parent / "fleet"
        fleet.mkdir(exist_ok=True)
        shutil.copyfile(ROOT / "Tests/Data/releases/site-scopes/inventory.jsonl", fleet / "inventory.jsonl")
        hq.start()
        found = {site["name"]: (site["scope"], site["allow"], site["labels"]) for site in self.site("list")["sites"]}
        self.assertEqual(found, {"shop-a": ("rollouts", ["oci/site/tools"], ["region=north"]), "shop-b": ("all", [], [])})


class Shop(ScopeScenario):
    def test_a_shop_gets_its_releases_as_deltas_and_its_network_nothing_else(self):
        hub = self.serve(Registry())
        hub.add("library/app", "1", Image("public"))
        hq = self.head_office(hub.table("docker.io"), NARROW)
        shop, data = self.enrolled_shop("shop-a", more="[go]\n"), program(1_000_000)
        first = self.push("1", build(data, 1))
        signature = self.push(None, referrer("signature", first))
        self.expect(hq.ask("PUT", f"/{LIB}/@v/v1.0.0.zip", hq.ci, module_zip(LIB)), 201)
        self.roll_out(f"{TILL}:1", "--from", f"{LIB}@v1.0.0")
        hq.command("rollout", "wait", "till", "--timeout", "60s")

        # The shop misses more revisions than the head office keeps for rollbacks.
        shop.stop()
        for number in range(2, 7):
            last = self.push(str(number), build(changed(data, number), number))
            self.roll_out(f"{TILL}:{number}", "--from", f"{LIB}@v1.0.0")
        shop.start()
        hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertEqual((layers(shop)["deltas"], layers(shop)["whole"]), (1, {}))

        self.push("next", Image("next"))
        self.push("1", Image("tools"), "site/tools")
        self.expect(hq.ask("PUT", f"/{LIB}/@v/v1.1.0.zip", hq.ci, module_zip(LIB, "v1.1.0")), 201)
        for path, pattern in (f"/v2/{TILL}/manifests/next", f"oci/{TILL}"), (f"/{LIB}/@v/v1.1.0.zip", f"go/{LIB}"):
            self.assertRegex(self.expect(shop.ask("GET", path), 403).body.decode(), f"outside the scope.*site set shop-a --allow {pattern}")
        self.assertNotIn("next", json.loads(shop.ask("GET", f"/v2/{TILL}/tags/list").body)["tags"])
        self.expect(shop.ask("GET", "/v2/library/app/manifests/1"), 200)
        self.expect(shop.ask("GET", "/v2/site/tools/manifests/1"), 403)
        self.site("set", "shop-a", "--allow", "oci/site/tools")
        wait_until(lambda: shop.ask("GET", "/v2/site/tools/manifests/1").status == 200, "the pattern applies", 10)
        self.assertEqual(site_of(hq, "shop-a")["state"], "ok")

        hq.stop()
        for path in f"manifests/{signature.digest}", "manifests/1", "manifests/6", f"blobs/{first.layer_digest}", f"blobs/{last.layer_digest}":
            self.expect(shop.ask("GET", f"/v2/{TILL}/{path}"), 200)
        self.expect(shop.ask("GET", f"/{LIB}/@v/v1.0.0.zip"), 200)
        self.assertNotEqual(shop.ask("GET", f"/v2/{TILL}/manifests/next").status, 200)
