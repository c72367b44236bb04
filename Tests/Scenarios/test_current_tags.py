"""A pull by tag gives the current image, and an outage delays it by a few round trips at most (docs/images.md)."""

import json
import os
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import ROOT, token, wait_until
from requirements import needs_tools
from test_mutable_names import APP, NEW, OLD, THIRD, NameScenario
from test_tunnel_fallback import LOGIN, NAME, RealRegistry
from test_upstream_incidents import STAFF, import_image
from upstreams import ModuleProxy, Registry

SIGNATURE = OLD.digest.replace(":", "-") + ".sig"


def timed(action):
    start = time.monotonic()
    return action(), time.monotonic() - start


class TagScenario(NameScenario):
    def start(self, count=1, more=""):
        """Starts nodes with the default lifetimes, and publishes the old image."""
        self.registry = self.serve(Registry())
        self.registry.add("app", "prod", OLD)
        tables = more + self.registry.table("registry.test")
        return [self.node(tables)] if count == 1 else self.cluster(count, "copies = 1\n" + tables)

    def silence(self, server):
        """Leaves requests unanswered until the test ends, even after the hook has been replaced."""
        ended = threading.Event()
        self.addCleanup(ended.set)
        server.hook = lambda request: ended.wait() and None

    def count(self, word):
        return sum(word in path for _, path, _ in self.registry.requests)


class Freshness(TagScenario):
    def test_every_pull_gets_the_last_push_also_through_a_parent(self):
        [parent] = self.start()
        child = self.node(f'[upstream]\nparent = "{parent.url}"\n[registry]\n')
        for node in parent, child:
            for image in OLD, NEW, OLD, THIRD:
                self.registry.add("app", "prod", image)
                self.assertEqual(self.pull(node), image.digest)
            self.expect(node.ask("GET", f"{APP}/manifests/new-{node.port}"), 404)
            self.registry.add("app", f"new-{node.port}", NEW)
            self.assertEqual(self.pull(node, reference=f"new-{node.port}"), NEW.digest)

    def test_concurrent_pulls_share_their_requests(self):
        [node] = self.start()
        self.pull(node)
        self.registry.requests.clear()
        self.registry.hook = lambda request: time.sleep(0.4)
        with ThreadPoolExecutor(20) as pool:
            self.assertEqual(set(pool.map(lambda _: self.pull(node), range(20))), {OLD.digest})
        self.assertLessEqual(self.count("/manifests/"), 3)
        self.assertEqual({method for method, path, _ in self.registry.requests if "/manifests/" in path}, {"HEAD"})

    def test_configured_and_metered_nodes_keep_their_tags(self):
        for more in '[registry]\npublic = false\nfresh_for = "5m"\n', "[bandwidth]\nmetered = true\n":
            [node] = self.start(more=more)
            self.pull(node)
            self.registry.add("app", "prod", NEW)
            self.registry.requests.clear()
            self.assertEqual((self.pull(node), self.registry.requests), (OLD.digest, []))

    def test_pins_lists_and_signature_tags_are_not_revalidated(self):
        [node] = self.start()
        self.registry.add("app", SIGNATURE, THIRD)
        self.pull(node)
        node.command("pin", "registry.test/app:prod")
        self.registry.add("app", "prod", NEW)
        for _ in range(2):
            self.registry.requests.clear()
            for path in f"manifests/{SIGNATURE}", "tags/list", f"referrers/{OLD.digest}":
                self.expect(node.ask("GET", f"{APP}/{path}"), 200)
            self.assertEqual(self.pull(node), OLD.digest)
        self.assertEqual(self.registry.requests, [])


class Tunnel(RealRegistry):
    def test_a_push_through_the_tunnel_ends_the_tags_freshness(self):
        self.start_registry()
        # The node reaches the same content without TLS.
        source = self.serve(Registry())
        source.manifests, source.blobs = self.registry.manifests, self.registry.blobs
        node = self.node(source.table(NAME, 'fresh_for = "1h"'))
        docker = self.save_docker_settings(node, registryAuthorities={NAME: self.certificate.pem})
        self.assert_pulls(docker, "open/tool:1")
        self.registry.add("open/tool", "1", THIRD)
        self.assert_pulls(docker, "open/tool:1")
        self.expect(node.ask("GET", f"/v2/{NAME}/open/tool/manifests/2"), 404)
        session = docker.session("open/tool:pull,push", LOGIN)
        for tag in "1", "2":
            self.expect(docker.ask("PUT", f"/v2/open/tool/manifests/{tag}", session, NEW.manifest, {"Content-Type": NEW.type}), 201)
            self.assertEqual(self.expect(node.ask("GET", f"/v2/{NAME}/open/tool/manifests/{tag}"), 200).body, NEW.manifest)
        self.registry.add("open/tool", "1", THIRD)
        self.assertEqual(docker.manifest("open/tool:1").body, NEW.manifest)


class Silence(TagScenario):
    def test_only_the_first_pull_of_a_zone_waits(self):
        one, two, three = self.start(3)
        self.registry.add("app", "other", THIRD)
        self.pull(one)
        self.pull(two, reference="other")
        self.wait_for_inventories(one, two, three)
        self.silence(self.registry)
        digest, seconds = timed(lambda: self.pull(two))
        self.assertEqual(digest, OLD.digest)
        self.assert_budget(seconds, 4.5)
        time.sleep(0.5)
        for node in one, two, three:
            reply, seconds = timed(lambda node=node: node.ask("GET", f"{APP}/manifests/prod"))
            self.assertEqual((reply.body, "Warning" in reply.headers), (OLD.manifest, True))
            self.assert_budget(seconds, 0.9)

        # The requests that were sent into the outage are still pending.
        self.registry.add("app", "prod", NEW)
        self.registry.hook = lambda request: None
        for node in one, two, three:
            wait_until(lambda node=node: self.pull(node) == NEW.digest, "the node notices the end of the outage", 10)

    def test_a_client_with_a_login_does_not_wait_for_a_neighbors_image(self):
        one, two = self.start(2)
        self.registry.add("app", "next", NEW)
        for tag in "prod", "next":
            self.pull(one, reference=tag)
        self.wait_for_inventories(one, two)
        self.silence(self.registry)
        self.pull(one)
        time.sleep(0.5)
        digest, seconds = timed(lambda: self.pull(two, {"Authorization": LOGIN}))
        self.assertEqual(digest, OLD.digest)
        reply, more = timed(lambda: two.ask("GET", f"{APP}/blobs/{NEW.layer_digest}", LOGIN))
        self.assertEqual(reply.body, NEW.layer)
        self.assert_budget(seconds + more, 2)

    def test_a_node_whose_own_link_works_is_not_misled(self):
        one, two = self.start(2)
        dead = self.serve(Registry())
        dead.add("app", "prod", OLD)
        one.configure(one.base + "copies = 1\n" + dead.table("registry.test"))
        one.command("reload")
        for node in one, two:
            self.pull(node)
        self.silence(dead)
        self.registry.add("app", "prod", NEW)
        self.registry.requests.clear()
        self.assertEqual(self.pull(one), OLD.digest)
        wait_until(lambda: self.registry.requests, "the neighbor checks the notice")
        self.assertEqual(self.pull(two), NEW.digest)

    def test_a_neighbors_tag_is_served_if_the_registry_answers_only_probes(self):
        one, two = self.start(2)
        self.pull(one)
        self.wait_for_inventories(one, two)
        self.registry.hook = lambda request: time.sleep(40) if "/manifests/" in request.path else None
        digest, seconds = timed(lambda: self.pull(two))
        self.assertEqual(digest, OLD.digest)
        self.assert_budget(seconds, 17)

    def test_tag_lists_include_the_neighbors_tags(self):
        one, two = self.start(2, STAFF)

        def tags(login=None):
            return json.loads(self.expect(two.ask("GET", f"{APP}/tags/list", login), 200).body)["tags"]

        self.pull(two)
        self.assertEqual(tags(), ["prod"])
        self.registry.add("app", "next", NEW)
        self.pull(one, reference="next")
        import_image(one, "app", THIRD)
        self.silence(self.registry)
        self.pull(two)
        self.assertEqual(tags(), ["next", "prod"])
        self.assertEqual(tags(token("staff")), ["1", "next", "prod"])


class Modules(TagScenario):
    MODULE = "example.test/team/lib"

    def publish(self, count=1):
        """The first node has v1.0.0, and the last one has just listed v1.1.0."""
        self.proxy = proxy = self.serve(ModuleProxy())

        def answer(request):
            if not request.path.startswith(f"/{self.MODULE}/"):
                return 404, {"Content-Type": "text/plain"}, b"not found"
            return (200, {}, b"v1.0.0\nv1.1.0\n") if request.path.endswith("/list") else None

        proxy.hook = answer
        nodes = self.start(count, f'[go]\nupstreams = "{proxy.url}"\n')
        for file in "v1.0.0.info", "v1.0.0.mod", "v1.0.0.zip":
            self.expect(nodes[0].ask("GET", f"/{self.MODULE}/@v/{file}"), 200)
        if count > 1:
            self.wait_for_inventories(*nodes)
        for _ in range(2):
            self.assertEqual(self.versions(nodes[-1]), b"v1.0.0\nv1.1.0\n")
        self.assertEqual(sum(path.endswith("/list") for _, path, _ in proxy.requests), 1)
        return nodes[-1]

    def versions(self, node):
        return self.expect(node.ask("GET", f"/{self.MODULE}/@v/list"), 200).body

    def refuse(self):
        self.proxy.down = True
        self.proxy.close()

    def test_a_version_that_was_listed_just_before_the_outage_is_not_offered(self):
        for count, cut in (1, self.refuse), (2, self.refuse), (1, lambda: self.silence(self.proxy)):
            node = self.publish(count)
            cut()
            self.assertEqual(self.versions(node), b"v1.0.0\n")

    def test_a_parent_path_fails_as_quickly_as_its_upstream(self):
        node = self.publish()
        self.refuse()
        for path in "example.test/team/@v/list", "example.test/@v/list", "example.test/@latest":
            reply, seconds = timed(lambda path=path: node.ask("GET", f"/{path}"))
            self.expect(reply, 503)
            self.assert_budget(seconds, 0.95)

    @needs_tools("go/1.27.3")
    def test_go_gets_the_latest_cached_version(self):
        node = self.publish()
        (project := node.folder / "project").mkdir()
        (project / "go.mod").write_text("module project\n")
        environment = {"HOME": node.folder, "PATH": os.defpath, "GOPROXY": node.url, "GOSUMDB": "off", "GOFLAGS": "-modcacherw", "GOTELEMETRY": "off"}
        self.refuse()
        command = [ROOT / ".cache/go/1.27.3/bin/go", "get", f"{self.MODULE}@latest"]
        result = subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, check=False)
        self.assertIn(f"added {self.MODULE} v1.0.0", result.stderr)
