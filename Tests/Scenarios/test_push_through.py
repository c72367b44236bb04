"""A push through the node succeeds only if the image is in the registry, or queued because that is unreachable."""

import json
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

from full_stores import FullStores
from harness import basic, token, token_table, wait_until
from upstreams import INDEX, MANIFEST, Image, Index, Registry, descriptor, error

CI, APP = token("ci"), "far.test/app"
A, B = Image("a"), Image("b")
CONTAINERD_PUSH = {"Accept": f"{MANIFEST}, */*"}
CONTAINERD_PULL = {"Accept": f"{MANIFEST}, {INDEX}, */*"}


class PushThrough(FullStores):
    def start(self, more="", push='["token:ci"]'):
        self.registry = self.serve(Registry())
        self.site = self.node(self.registry.table("far.test", f"push = {push}") + token_table("ci") + more)

    def head(self, reference, login=CI, headers=None):
        return self.site.ask("HEAD", f"/v2/{APP}/manifests/{reference}", login, headers=headers)

    def bearer(self, actions):
        reply = self.site.ask("GET", f"/v2/token?scope=repository%3A{APP}%3A{actions}", CI)
        return "Bearer " + json.loads(reply.body)["token"]

    def test_a_rollback_is_not_answered_from_the_cache(self):
        self.start()
        self.registry.add("app", "prod", A)
        self.expect(self.site.ask("GET", f"/v2/{APP}/manifests/prod"), 200)
        self.registry.add("app", "prod", B)
        pushers = [(CI, CONTAINERD_PUSH), (CI, None), (self.bearer("pull%2Cpush"), None)]
        for login, headers in pushers:
            self.assertEqual(self.head("prod", login, headers).headers["Docker-Content-Digest"], B.digest)
        self.expect(self.head("prod", None, CONTAINERD_PUSH), 401)
        del self.registry.manifests["app", A.digest]
        self.expect(self.head(A.digest), 404)

        self.registry.down = True
        for login, headers in pushers:
            self.expect(self.head("prod", login, headers), 404)
        pullers = [(CI, CONTAINERD_PULL), (CI, {"User-Agent": "oras/1.2.0"}), (self.bearer("pull"), None), (None, None)]
        for login, headers in pullers:
            self.assertEqual(self.head("prod", login, headers).headers["Docker-Content-Digest"], A.digest)
        self.assertIn("queued", self.expect(self.site.push(APP, "prod", A, CI), 201).headers["Warning"])
        self.assertEqual(self.head("prod").headers["Docker-Content-Digest"], A.digest)
        self.site.stop()
        self.registry.down = False
        self.site.start()
        wait_until(lambda: self.registry.digest("app", "prod") == A.digest, "the rollback arrives")

    def test_an_answer_that_is_no_success_fails_the_push(self):
        page = {"Content-Type": "text/html"}
        answers = [
            ((403, page, b"<html>"), 403),
            ((413, page, b"<html>"), 413),
            ((404, page, b"<html>"), 404),
            ((307, {"Location": "/elsewhere"}, b""), 502),
            ((200, page, b"<html>"), 502),
            ((200, {"Content-Type": "application/json"}, b"{}"), 502),
            (error(400, "BLOB_UPLOAD_INVALID"), 400),
            (error(500, "UNKNOWN"), 502),
        ]
        self.start()
        for number, (answer, told) in enumerate(answers):
            for method in ("POST", "PUT"):
                with self.subTest(answer=answer, method=method):
                    self.registry.hook = lambda r, a=answer, m=method: a if r.command == m else None
                    repository = f"{APP}-{number}-{method.lower()}"
                    self.expect(self.site.push(repository, "1", Image(repository), CI), told)
                    self.expect(self.site.ask("GET", f"/v2/{repository}/manifests/1", CI), 404)

    def test_a_rejected_push_in_the_queue_does_not_hide_the_next_rejection(self):
        self.start()
        self.registry.hook = lambda request: (503, {}, b"") if request.command == "PUT" else None
        self.expect(self.site.push(APP, "1", A, CI), 201)
        self.site.stop()
        self.registry.hook = lambda r: (403, {"Content-Type": "text/html"}, b"<html>") if r.command == "PUT" else None
        self.site.start()
        self.expect(self.site.push(APP, "2", B, CI), 403)

    def test_a_manifest_is_not_queued_without_its_layers(self):
        self.start()
        self.registry.down = True
        self.expect(self.site.put(APP, "1", A, CI), 404)

    def test_the_policy_stops_pulls_only(self):
        self.start('[[registry.hosted]]\nname = "site"\n[[policy]]\naction = "deny"\nreason = "not scanned"\n')
        for repository in (APP, "site/app"):
            paths = [f"/v2/{repository}/blobs/{A.layer_digest}", f"/v2/{repository}/manifests/1"]
            for path in paths:
                self.expect(self.site.ask("HEAD", path, CI), 404)
                self.expect(self.site.ask("HEAD", path, None, headers=CONTAINERD_PUSH), 401)
            self.expect(self.site.push(repository, "1", A, CI), 201)
            # The digest of a denied tag stays hidden.
            for path, status in zip(paths, (200, 404), strict=True):
                self.expect(self.site.ask("HEAD", path, CI), status)
                self.expect(self.site.ask("GET", path, CI), 403)
        self.expect(self.site.ask("POST", f"/v2/site/other/blobs/uploads/?mount={A.layer_digest}", CI), 202)

    def test_a_login_that_the_registry_ignores_proves_nothing(self):
        self.start()
        self.expect(self.site.push(APP, "1", A, basic("made", "up")), 401)
        self.expect(self.site.ask("GET", "/v2/", basic("made", "up")), 401)
        self.assertFalse(self.registry.manifests)

    def test_anyone_may_pull_what_anyone_pushed_if_the_node_has_no_login(self):
        self.start(push='["anyone"]')
        self.registry.down = True
        self.expect(self.site.push(APP, "1", A), 201)
        self.expect(self.site.ask("GET", f"/v2/{APP}/blobs/{A.layer_digest}"), 200)

    def test_listing_a_digest_opens_nothing(self):
        self.start(
            '[[registry.hosted]]\nname = "site"\npush = ["token:owner"]\n'
            + token_table("owner")
            + '[[access.rule]]\ncontent = "oci/far.test/denied"\nwho = "token:ci"\ngive = "nothing"\n'
        )
        self.expect(self.site.push("site/vault", "1", A, token("owner")), 201)
        self.registry.add("denied", "1", B)
        for path in ("manifests/1", f"blobs/{B.layer_digest}"):
            self.expect(self.site.ask("GET", f"/v2/far.test/denied/{path}"), 200)
        for secret in (A, B):
            # Registries accept foreign layers and sparse indexes without having what they list.
            foreign = {**descriptor(secret.layer, "application/x"), "urls": ["https://elsewhere.test/"]}
            for lister in (Image("lister", layers=[foreign]), Index(secret)):
                self.expect(self.site.push(APP, "lister", lister, CI), 201)
            for path in (f"blobs/{secret.layer_digest}", f"manifests/{secret.digest}"):
                self.expect(self.site.ask("GET", f"/v2/{APP}/{path}", CI), 404)
        # A registry's claim to have a digest does not open a hosted layer either.
        claim = (200, {"Docker-Content-Digest": A.layer_digest}, b"x" * len(A.layer))
        self.registry.hook = lambda request: claim if A.layer_digest in request.path else None
        self.assertNotEqual(self.site.ask("GET", f"/v2/far.test/liar/blobs/{A.layer_digest}").body, A.layer)

    def test_a_layer_that_the_pusher_may_pull_need_not_be_sent(self):
        self.start('[[registry.hosted]]\nname = "site"\n')
        self.expect(self.site.push("site/app", "1", A, CI), 201)
        self.expect(self.site.put(APP, "1", A, CI), 201)
        self.assertEqual(self.registry.blobs["app", A.layer_digest], A.layer)

    def test_a_push_makes_nothing_public_that_was_private(self):
        self.start('[[registry.hosted]]\nname = "site"\n')
        self.registry.add("app", "old", B)
        self.expect(self.site.ask("GET", f"/v2/{APP}/manifests/old"), 200)
        self.expect(self.site.push("site/vault", "1", A, CI), 201)
        self.registry.hook = lambda request: error(403, "DENIED") if request.command == "POST" else None
        self.expect(self.site.put(APP, "1", A, CI), 403)
        self.expect(self.site.ask("GET", f"/v2/{APP}/blobs/{A.layer_digest}"), 401, 404)
        # The repository is closed to anonymous pulls now.
        self.registry.hook = lambda request: error(401, "UNAUTHORIZED") if request.command in ("GET", "HEAD") else None
        new = Image("new")
        self.expect(self.site.push(APP, "new", new, CI), 201)
        for path in ("manifests/new", f"blobs/{new.layer_digest}"):
            self.expect(self.site.ask("GET", f"/v2/{APP}/{path}"), 401)

    def test_a_reload_does_not_turn_a_rejection_into_success(self):
        self.start()
        arrived, reloaded = threading.Event(), threading.Event()

        def reject(request):
            if request.command != "POST":
                return None
            arrived.set()
            reloaded.wait(120)
            return error(403, "DENIED")

        self.registry.hook = reject
        with ThreadPoolExecutor(1) as pool:
            push = pool.submit(self.site.push, APP, "1", A, CI)
            self.assertTrue(arrived.wait(120))
            self.site.process.send_signal(signal.SIGHUP)
            wait_until(lambda: "reloaded the configuration" in self.site.log, "the reload")
            reloaded.set()
            self.expect(push.result(), 403)

    def test_a_mirror_does_not_let_a_push_be_skipped(self):
        self.registry = self.serve(Registry())
        self.site = self.node(self.registry.table("far.test") + token_table("ci"))
        self.registry.add("app", "prod", A)
        self.expect(self.head("prod", None, CONTAINERD_PULL), 200)
        self.expect(self.head("prod", None, CONTAINERD_PUSH), 404)
        self.expect(self.head("prod", self.bearer("pull%2Cpush")), 404)
