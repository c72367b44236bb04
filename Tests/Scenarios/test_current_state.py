"""A command that asks for the current state gets it, or fails (docs/fleet/reference/rollouts.md, "Resolving names")."""

from harness import basic, wait_until
from layer_updates import APP, below
from rollouts import RolloutScenario, fleet
from test_layer_deltas import CLUSTER_PARENT
from test_stock import problems
from token_registry import Certificate, TokenRegistry
from upstreams import Image, Index, ModuleProxy, Server, error

OUTDATED = "resolved from the cache and may be outdated"
OFFLINE = "which works offline"
OLD, NEW = Image("last week's build"), Image("today's build")


class CurrentScenario(RolloutScenario):
    def release(self, *words, source=f"{APP}:v1", check=True):
        return self.hq.command("rollout", "create", "till", "--to", "shop-*", "--from", source, *words, check=check)

    def fails(self, pattern, *words, source=f"{APP}:v1"):
        before = fleet(self.hq)["rollouts"][0]["revision"]
        result = self.release(*words, source=source, check=False)
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertRegex(result.stderr, pattern)
        self.assertEqual(fleet(self.hq)["rollouts"][0]["revision"], before)

    def released(self):
        return [image.rpartition("@")[2] for image in fleet(self.hq)["rollouts"][0]["images"]]

    def import_image(self, image):
        hq = self.hq
        (hq.folder / "layout/blobs/sha256").mkdir(parents=True)
        hq.write("layout/oci-layout", '{"imageLayoutVersion": "1.0.0"}')
        hq.write("layout/index.json", Index(image).manifest.decode())
        for digest, blob in {**image.blobs, image.digest: image.manifest}.items():
            (hq.folder / "layout/blobs" / digest.replace(":", "/")).write_bytes(blob)
        hq.command("import", "--as", f"{APP}:v1", hq.folder / "layout")

    def credentials(self, node, password):
        return f'user = "edge"\npassword_file = "{node.write("password", password)}"\n'


class Refusals(CurrentScenario):
    def test_an_expired_password_fails_the_release_until_it_is_replaced(self):
        self.source = self.registry(OLD, logins=[basic("edge", "first")])
        self.hq = hq = self.node()
        hq.configure(self.upstream(self.source, self.credentials(hq, "first")))
        hq.start()
        self.release(source=f"{APP}:v*")
        self.release()
        self.source.logins = {basic("edge", "second")}
        self.source.add("app", "v1", NEW)

        cause = r"rejected this node's credentials.*\[\[registry.upstream\]\] registry.test.*edgenode reload"
        self.fails(cause, source=f"{APP}:v*")
        self.fails(cause, source=f"{APP}:typo")
        for words in ("--dry-run",), (), ("--strict",):
            self.fails(f"{cause}.*name it {APP}:v1@{OLD.digest}", *words)
            self.assertEqual(bool(problems(hq)), words != ("--dry-run",))
        self.assertRegex(problems(hq)["rollout_image_refused"]["text"], cause)
        self.assertRegex(hq.command("warm", "--strict", f"{APP}:v1", check=False).stderr, cause)

        hq.write("password", "second")
        hq.command("reload")
        wait_until(lambda: not problems(hq), "the problem ends without a release")
        self.assertEqual(self.released(), [OLD.digest])
        self.release("--strict")
        self.assertEqual(self.released(), [NEW.digest])

    def test_an_outage_does_not_end_a_refusal(self):
        self.office(OLD)
        self.release()
        self.source.hook = lambda request: "/manifests/v1" in request.path and error(403, "DENIED")
        self.fails("403")
        asked = []

        def unavailable(request):
            asked.append(request.path)
            return error(503, "UNAVAILABLE")

        self.source.hook = unavailable
        wait_until(lambda: any("/manifests/v1" in path for path in asked), "the node asks again")
        self.fails(OFFLINE, "--dry-run")
        self.assertIn("rollout_image_refused", problems(self.hq))
        self.source.hook = lambda request: None
        wait_until(lambda: "rollout_image_refused" not in problems(self.hq), "the problem ends")

    def test_every_kind_of_refusal_fails_although_the_tag_is_fresh(self):
        self.office(OLD)
        self.release()
        page = {"Content-Type": "text/html"}
        refusals = [
            (error(403, "DENIED"), "403"),
            ((403, page, b"<html>blocked</html>"), "403.*proxy or firewall"),
            ((429, {"Retry-After": "3600"}, b""), r"rate limit is exhausted; try again in \d+ s"),
        ]
        for response, pattern in refusals:
            self.source.hook = lambda request, response=response: "/manifests/v1" in request.path and response
            self.fails(pattern)
        self.release("--strict", source=f"{APP}:v1@{OLD.digest}")

    def test_a_web_page_with_404_is_no_deletion(self):
        self.office(OLD)
        self.release()
        self.source.hook = lambda request: "/manifests/v1" in request.path and (404, {"Content-Type": "text/html"}, b"<html>")
        self.fails("responded with 404", "--strict")

    def test_a_token_service_refuses(self):
        certificate = Certificate("localhost")
        source = self.serve(TokenRegistry(certificate, basic("edge", "first")))
        source.url = source.url.replace("127.0.0.1", "localhost")
        source.realm = f"{source.url}/token"
        source.add("vendor/app", "v1", OLD)
        self.hq = hq = self.node()
        authority = f'[upstream]\nca_files = ["{hq.write("ca.pem", certificate.pem)}"]\n'
        hq.configure(authority + self.upstream(source, self.credentials(hq, "first")))
        hq.start()
        name = "registry.test/vendor/app:v1"
        self.release(source=name)
        source.login, source.tokens = basic("edge", "second"), {}
        self.fails("rejected this node's credentials", source=name)
        source.hook = lambda request: request.path.startswith("/token") and (400, {}, b"")
        self.fails("token request returned status 400; correct this node's credentials", source=name)

    def test_a_company_proxy_refuses_only_with_407(self):
        self.office(OLD)
        self.release()
        proxy = self.serve(Server())
        for status in 407, 502:
            proxy.hook = lambda request, status=status: (status, {}, b"")
            self.hq.configure(f'[upstream]\nproxy = "{proxy.url}"\n[[registry.upstream]]\nname = "registry.test"\n')
            self.restart(self.hq)
            # The later attempts meet an open circuit breaker.
            for _ in range(6):
                self.fails("upstream.proxy_user" if status == 407 else OFFLINE)

    def test_an_import_stands_in_for_a_name_that_the_registry_lacks(self):
        hq = self.office()
        self.import_image(OLD)
        self.assertNotIn(OUTDATED, self.release("--strict").stderr)
        self.source.hook = lambda request: error(401, "UNAUTHORIZED")
        self.assertRegex(self.release().stderr, f"{OUTDATED}.*using an import.*401")
        self.fails("401", "--strict")
        # Eight failures in a row would be a problem.
        for _ in range(8):
            self.release("--refresh", "24h")
        self.assertNotIn("rollout_refresh_failed", problems(hq))


class Outages(CurrentScenario):
    def test_a_cached_tag_fails_and_digests_and_hosted_images_need_no_registry(self):
        hq = self.office(OLD, more='[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n')
        self.expect(hq.push("site/till", "1", NEW), 201)
        self.release(source=f"{APP}:v*")
        self.source.down = True
        self.fails(f"cannot be reached.*{OFFLINE}.*name it {APP}:v1@{OLD.digest}")
        self.fails(OFFLINE, source=f"{APP}:v*")
        self.assertEqual(hq.command("warm", f"{APP}:v1").returncode, 0)
        self.assertIn("omit --strict", hq.command("warm", "--strict", f"{APP}:v1", check=False).stderr)
        for source in f"{APP}:v1@{OLD.digest}", "site/till:1", "site/till:*":
            self.assertNotIn(OUTDATED, self.release("--strict", source=source).stderr)

    def test_an_import_needs_no_registry(self):
        self.office()
        self.import_image(OLD)
        self.source.down = True
        for source in f"{APP}:v1", f"{APP}:v*":
            self.assertRegex(self.release(source=source).stderr, f"{OUTDATED}: using an import")
            self.assertEqual(self.released(), [OLD.digest])
            self.fails(OFFLINE, "--strict", source=source)

    def test_a_pinned_tag_is_named(self):
        self.office(OLD).command("warm", "--pin", f"{APP}:v1")
        self.source.add("app", "v1", NEW)
        self.assertIn("is pinned on this node", self.release().stderr)
        self.hq.command("unpin", f"{APP}:v1")
        self.assertNotIn("is pinned", self.release().stderr)
        self.assertEqual(self.released(), [NEW.digest])


class Parents(CurrentScenario):
    def check(self):
        """`self.hq` has a parent that serves the tags of `self.source` for an hour without asking."""
        self.release(source=f"{APP}:v*")
        self.source.add("app", "v1", NEW)
        self.source.add("app", "v2", OLD)
        self.release("--strict", source=f"{APP}:v*")
        self.assertEqual(self.released(), [NEW.digest, OLD.digest])

        self.source.hook = lambda request: error(503, "UNAVAILABLE")
        self.fails(OFFLINE)
        self.source.hook = lambda request: error(401, "UNAUTHORIZED")
        # The parent may pause its requests after the errors.
        wait_until(lambda: OFFLINE not in self.release(check=False).stderr, "the refusal arrives")
        self.fails("credentials|private")

    def test_a_parent_by_url(self):
        self.source = self.registry(OLD)
        self.hq = self.node(below(self.node(self.upstream(self.source, 'fresh_for = "1h"')).url))
        self.check()

    def test_a_parent_in_the_cluster(self):
        self.source = self.registry(OLD)
        _, self.hq = self.zones(("office", "parent = true", self.upstream(self.source, 'fresh_for = "1h"')), ("region", "", CLUSTER_PARENT))
        self.check()


class Modules(CurrentScenario):
    def test_a_query_needs_its_proxy_and_a_version_does_not(self):
        proxy = self.serve(ModuleProxy())
        self.office(more=f'[go]\nupstreams = "{proxy.url}"\n')
        latest = "lib.test/a@latest"
        self.release("--strict", source=latest)
        for status, pattern in (401, "credentials"), (403, "not for you"), (429, "rate limit"):
            proxy.hook = lambda request, status=status: (status, {"Content-Type": "text/plain"}, b"not for you")
            self.fails(pattern, source=latest)
        proxy.down = True
        self.fails(f"name a version, {OFFLINE}", source=latest)
        self.assertNotIn(OUTDATED, self.release("--strict", source="lib.test/a@v1.0.0").stderr)


class Refreshes(CurrentScenario):
    def test_a_refresh_that_cannot_ask_is_a_problem_until_it_can(self):
        self.office(OLD)
        self.release("--refresh", "1s")
        for response, cause in (error(401, "UNAUTHORIZED"), "requires credentials"), (error(503, "UNAVAILABLE"), "503"):
            self.source.hook = lambda request, response=response: response
            self.assertIn(cause, wait_until(lambda: problems(self.hq).get("rollout_refresh_failed"), "the refresh is a problem")["text"])
            image = Image(cause)
            self.source.add("app", "v1", image)
            self.source.hook = lambda request: None
            wait_until(lambda image=image: self.released() == [image.digest], "the build is released")
            wait_until(lambda: "rollout_refresh_failed" not in problems(self.hq), "the problem ends")

    def test_a_blip_is_no_problem_and_does_not_cost_the_interval(self):
        self.office(OLD)
        self.release("--refresh", "24h")
        self.hq.stop()
        self.source.add("app", "v1", NEW)
        refusals = [error(403, "DENIED")] * 2
        self.source.hook = lambda request: "/manifests/v1" in request.path and refusals and refusals.pop()
        self.hq.start()
        wait_until(lambda: self.released() == [NEW.digest], "the refresh is repeated")
        self.assertNotIn("failed to refresh", self.hq.log)
