"""A slow upstream is not down: its answer wins (docs/reference/registries.md, "Slow and silent registries")."""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import wait_until
from test_current_tags import TagScenario, timed
from test_mutable_names import APP, NEW, OLD
from upstreams import ModuleProxy


def delay(server, seconds, word=""):
    server.hook = lambda request: time.sleep(seconds) if word in request.path else None


class Slow(TagScenario):
    def test_tags_and_their_list_wait_also_through_a_parent_and_beside_a_neighbors_copy(self):
        one, two = self.start(2)
        child = self.node(f'[upstream]\nparent = "{one.url}"\n[registry]\n')
        self.pull(child)
        self.expect(one.ask("GET", f"{APP}/tags/list"), 200)
        self.wait_for_inventories(one, two)
        self.registry.add("app", "prod", NEW)
        self.registry.add("app", "next", NEW)
        self.registry.hook = lambda request: time.sleep(4) if request.path.split("?")[0].endswith(("/prod", "/list")) else None
        with ThreadPoolExecutor(4) as pool:
            tags = pool.submit(one.ask, "GET", f"{APP}/tags/list", headers={"Cache-Control": "no-cache"})
            self.assertEqual(list(pool.map(self.pull, [one, two, child])), [NEW.digest] * 3)
        self.assertEqual(json.loads(tags.result().body)["tags"], ["next", "prod"])

    def test_a_registry_that_is_slow_to_answer_probes_too(self):
        [node] = self.start()
        self.pull(node)
        self.registry.add("app", "prod", NEW)
        delay(self.registry, 2)
        self.assertEqual(self.pull(node), NEW.digest)

    def test_a_pull_does_not_queue_behind_an_earlier_slow_request(self):
        [node] = self.start()
        self.pull(node)
        arrived, ended = threading.Event(), threading.Event()
        self.addCleanup(ended.set)

        def hold_the_first(request):
            if request.path.endswith("/prod") and not arrived.is_set():
                arrived.set()
                ended.wait()

        self.registry.hook = hold_the_first
        with ThreadPoolExecutor(1) as pool:
            pool.submit(node.ask, "GET", f"{APP}/manifests/prod")
            arrived.wait(60)
            self.registry.add("app", "prod", NEW)
            digest = self.pull(node)
            ended.set()
        self.assertEqual(digest, NEW.digest)

    def test_a_branch_the_latest_version_and_the_list(self):
        proxy = self.serve(ModuleProxy())
        version, seconds = "v1.0.0", 0

        def answer(request):
            if "/@" not in request.path:
                return None
            time.sleep(seconds)
            return 200, {}, (f"{version}\n" if request.path.endswith("/list") else json.dumps({"Version": version})).encode()

        proxy.hook = answer
        [node] = self.start(more=f'[go]\nupstreams = "{proxy.url}"\nfresh_for = "0s"\n')
        paths = [f"/example.test/kit/@{name}" for name in ("v/main.info", "latest", "v/list")]
        for path in paths:
            self.expect(node.ask("GET", path), 200)
        version, seconds = "v1.1.0", 4
        with ThreadPoolExecutor(3) as pool:
            for reply in pool.map(lambda path: node.ask("GET", path), paths):
                self.assertIn(b"v1.1.0", reply.body)
                self.assertNotIn("Warning", reply.headers)

    def test_a_registry_that_falls_silent_during_the_wait_is_noticed(self):
        [node] = self.start()
        self.pull(node)
        self.registry.requests.clear()
        delay(self.registry, 60, "/manifests/")
        with ThreadPoolExecutor(1) as pool:
            pull = pool.submit(timed, lambda: self.pull(node))
            wait_until(lambda: len(self.registry.requests) > 1, "the node probes the registry")
            self.silence(self.registry)
        digest, seconds = pull.result()
        self.assertEqual(digest, OLD.digest)
        self.assert_budget(seconds, 10)
        self.assertIn("it has stopped responding", node.command("status", check=False).stdout)
