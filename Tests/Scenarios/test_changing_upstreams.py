"""Upstreams that limit requests or delete content leave a client no worse off than without a node."""

import threading
import time

from harness import Scenario
from upstreams import Image, Index, ModuleProxy, Registry, error


class RateLimits(Scenario):
    def start(self, count):
        self.registry = self.serve(Registry())
        for number in range(count):
            self.registry.add(f"app{number}", "1", Image(f"app{number}"))
        return self.node(self.registry.table("r.test"))

    def test_warming_waits_for_one_manifest_a_second(self):
        node, lock, last = self.start(5), threading.Lock(), [0.0]

        def hook(request):
            if request.command != "GET" or "/manifests/1" not in request.path:
                return None
            with lock:
                if time.monotonic() < last[0] + 1:
                    return error(429, "TOOMANYREQUESTS")
                last[0] = time.monotonic()

        self.registry.hook = hook
        node.command("warm", *(f"r.test/app{number}:1" for number in range(5)))
        self.registry.down = True
        for number in range(5):
            self.expect(node.ask("GET", f"/v2/r.test/app{number}/manifests/1"), 200)

    def test_one_refusal_does_not_fail_a_pull(self):
        node, refused = self.start(1), set()

        def hook(request):
            if request.command == "GET" and request.path not in refused:
                refused.add(request.path)
                return error(429, "TOOMANYREQUESTS")

        self.registry.hook = hook
        self.expect(node.ask("GET", "/v2/r.test/app0/manifests/1"), 200)
        self.expect(node.ask("GET", f"/v2/r.test/app0/blobs/{Image('app0').layer_digest}"), 200)


class Deletions(Scenario):
    def test_a_tag_follows_when_a_part_of_its_image_is_gone(self):
        registry = self.serve(Registry())
        node = self.node(registry.table("r.test"))
        for name in "manifests", "blobs":
            with self.subTest(missing=name):
                old, new = Image(f"old {name}"), Image(f"new {name}")
                registry.add(name, old.digest, old)
                registry.add(name, "latest", Index(old))
                self.expect(node.ask("GET", f"/v2/r.test/{name}/manifests/latest"), 200)
                if name == "blobs":
                    self.expect(node.ask("GET", f"/v2/r.test/{name}/manifests/{old.digest}"), 200)
                registry.manifests.clear()
                registry.blobs.clear()
                registry.add(name, "latest", new)
                missing = old.layer_digest if name == "blobs" else old.digest
                self.expect(node.ask("GET", f"/v2/r.test/{name}/{name}/{missing}"), 404)
                self.assertEqual(node.ask("GET", f"/v2/r.test/{name}/manifests/latest").body, new.manifest)

    def test_a_cached_module_outlasts_its_upstream(self):
        proxy = self.serve(ModuleProxy())
        node = self.node(f'[go]\nupstreams = "{proxy.url}"\n')
        self.expect(node.ask("GET", "/example.com/held/@v/v1.0.0.zip"), 200)
        proxy.hook = lambda request: (410, {"Content-Type": "text/plain"}, b"not found: repository not found")
        self.assertEqual(self.expect(node.ask("GET", "/example.com/held/@v/list"), 200).body, b"v1.0.0\n")
        for name in "@latest", "@v/v1.0.0.info":
            self.assertIn(b'"v1.0.0"', self.expect(node.ask("GET", f"/example.com/held/{name}"), 200).body)
        for path in "held/@v/v1.1.0.info", "held/cmd/@v/list", "other/@v/list":
            self.expect(node.ask("GET", f"/example.com/{path}"), 404, 410)
