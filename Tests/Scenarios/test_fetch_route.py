"""`/api/v1/fetch/` stores content without sending it (docs/reference/http.md)."""

import http.client
import random

from harness import Scenario
from upstreams import Image, ModuleProxy, Registry, module_zip

APP = "/v2/registry.example/app"
API_VERSION = "Docker-Distribution-Api-Version"
ZIP = "/example.com/lib/@v/v1.0.0.zip"


class FetchRoute(Scenario):
    def setUp(self) -> None:
        self.registry, self.proxy = self.serve(Registry()), self.serve(ModuleProxy())
        self.cache = self.node(
            f'[go]\nupstreams = "{self.proxy.url}"\n[store]\ncapacity = "64 MiB"\n' + self.registry.table("registry.example")
        )

    def add(self, size: int) -> Image:
        image = Image("app", random.Random(size).randbytes(size))
        self.registry.add("app", "v1", image)
        return image

    def fetch(self, path: str) -> int:
        """Returns the number of bytes that the node reports."""
        *counts, last = self.expect(self.cache.ask("GET", "/api/v1/fetch" + path), 200).body.split()
        self.assertEqual(last, b"end")
        return sum(map(int, counts))

    def test_content_survives_a_kill_right_after_the_end_line(self) -> None:
        image = self.add(8 << 20)
        contents = {
            f"{APP}/manifests/v1": image.manifest,
            ZIP: module_zip("example.com/lib"),
            f"{APP}/blobs/{image.layer_digest}": image.layer,
        }
        for path, content in contents.items():
            self.assertEqual(self.fetch(path), len(content))
        self.cache.stop()
        self.registry.down = self.proxy.down = True
        self.cache.start()
        for path, content in contents.items():
            self.assertEqual(self.fetch(path), len(content))
            self.assertEqual(self.expect(self.cache.ask("GET", path), 200).body, content)

    def test_a_layer_larger_than_the_store_is_reported_to_its_end(self) -> None:
        image = self.add(66 << 20)
        self.assertEqual(self.fetch(f"{APP}/blobs/{image.layer_digest}"), len(image.layer))

    def test_a_corrupt_layer_aborts_the_response(self) -> None:
        image = self.add(1 << 20)
        self.registry.blobs["app", image.layer_digest] = bytes(len(image.layer))
        with self.assertRaises((http.client.HTTPException, ConnectionError)):
            self.cache.ask("GET", f"/api/v1/fetch{APP}/blobs/{image.layer_digest}")

    def test_errors_are_those_of_a_pull(self) -> None:
        for path in f"{APP}/manifests/v9", f"{APP}/blobs/sha256:0", "/v2/other.example/a/tags/list", ZIP.replace("v1.0", "v1.9"):
            with self.subTest(path):
                pull = self.expect(self.cache.ask("GET", path), 400, 404)
                fetch = self.expect(self.cache.ask("GET", "/api/v1/fetch" + path), pull.status)
                self.assertEqual(fetch.body, pull.body)
                self.assertEqual(fetch.headers.get(API_VERSION), pull.headers.get(API_VERSION))

    def test_paths_outside_images_and_modules_are_counted(self) -> None:
        for path in "/v2/", "/v2/_catalog":
            with self.subTest(path):
                self.assertEqual(self.fetch(path), len(self.expect(self.cache.ask("GET", path), 200).body))
