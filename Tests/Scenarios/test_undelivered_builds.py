"""A tag gives its previous build while the registry cannot deliver the new one (docs/reference/registries.md)."""

import json
import socket
from collections.abc import Callable
from http.client import IncompleteRead
from typing import Any

from client_nodes import OPEN_TO_CLIENTS, ClientNodeScenario, problems
from harness import Node, wait_until
from remedies import remedy, wait_until_cleared
from test_mutable_names import NameScenario
from upstreams import Image, Index, Registry, digest_of, error

HOST, PROBLEM = "registry.test", "new_build_undelivered"
PARTS = ("index", "manifest", "config", "layer")
MIRROR_PORT = {"Host": "127.0.0.1:4898"}
OLD, NEW = Image("old"), Image("new")
OLD_BUILD, NEW_BUILD = Index(OLD).digest, Index(NEW).digest

Answer = tuple[int, dict[str, str], bytes]
RATE_LIMIT: Answer = (429, {"Content-Type": "application/json", "Retry-After": "6"}, error(429, "TOOMANYREQUESTS")[2])
OUTAGE: Answer = error(500, "UNKNOWN")


def redirect(url: str) -> Answer:
    return 307, {"Location": url}, b""


class DeliveryScenario(NameScenario):
    def start_registry(self, more: str = "") -> str:
        """Returns the table of a registry that has the old build."""
        self.registry = self.serve(Registry())
        self.publish(OLD)
        return str(self.registry.table(HOST, more))

    def publish(self, image: Image) -> None:
        self.registry.add("app", image.digest, image)
        self.registry.add("app", "1", Index(image))

    def build(self, node: Node, headers: dict[str, str] | None = None) -> str | None:
        """Pulls the tag. Returns the digest of its index, or None if any request fails."""
        pending, digests = ["manifests/1"], []
        while pending:
            path = pending.pop(0)
            reply = node.ask("GET", f"/v2/{HOST}/app/{path}", headers=headers)
            if reply.status != 200:
                return None
            digests.append(digest_of(reply.body))
            document = json.loads(reply.body) if path.startswith("manifests") else {}
            pending += [f"manifests/{entry['digest']}" for entry in document.get("manifests", [])]
            pending += [f"blobs/{blob['digest']}" for blob in (document.get("config"), *document.get("layers", [])) if blob]
        return str(digests[0])

    def cache_old_build(self, *nodes: Node) -> None:
        for node in nodes:
            self.assertEqual(self.build(node), OLD_BUILD)
            self.wait_until_stored(node)

    def wait_until_stored(self, node: Node) -> None:
        """A blob is stored after its response has ended."""
        wait_until(lambda: node.command("warm", "--check", f"{HOST}/app:1", check=False).returncode == 0, "the image is stored")

    def move_tag(self, part: str, answer: Answer) -> None:
        """Publishes the new build. GET requests for one of its parts get the answer."""
        digest = dict(zip(PARTS, (NEW_BUILD, NEW.digest, digest_of(NEW.config), NEW.layer_digest)))[part]
        self.fail_requests(lambda request: request.command == "GET" and digest in request.path and answer)
        self.publish(NEW)

    def fail_requests(self, hook: Callable[[Any], Any]) -> None:
        self.registry.hook = hook

    def recover(self) -> None:
        self.registry.hook = lambda request: None

    def moved_node(self, part: str, answer: Answer, more: str = "") -> Node:
        """Returns a node with the old build, at which a first pull has met the failure."""
        node: Node = self.node('[upstream]\nredirect_hosts = ["127.0.0.1"]\n' + self.start_registry(more))
        self.cache_old_build(node)
        self.move_tag(part, answer)
        self.build(node, {**MIRROR_PORT, "Cache-Control": "no-cache"})
        return node

    def assert_warm_fails(self, node: Node) -> None:
        self.assertNotEqual(node.command("warm", f"{HOST}/app:1", check=False).returncode, 0)


class OneNode(DeliveryScenario):
    def test_an_error_for_any_part_gives_the_previous_build_until_a_retry_succeeds(self) -> None:
        nodes = {}
        for part in PARTS:
            with self.subTest(part):
                node = nodes[part] = self.moved_node(part, OUTAGE)
                self.assertEqual(self.build(node, MIRROR_PORT), OLD_BUILD)
                self.assertIn("500", node.ask("HEAD", f"/v2/{HOST}/app/manifests/1").headers["Warning"])
                self.assertRegex(remedy(node, PROBLEM), f"{HOST}/app:1 has moved.*500")
                if part == "index":
                    self.assert_warm_fails(node)
                self.recover()
        for part, node in nodes.items():
            with self.subTest(part):
                wait_until_cleared(node, PROBLEM)
                self.assertEqual(self.build(node), NEW_BUILD)

    def test_a_rate_limit_gives_the_previous_build_only_to_clients_that_cannot_fall_back(self) -> None:
        for part in PARTS:
            with self.subTest(part):
                node = self.moved_node(part, RATE_LIMIT)
                self.assertIsNone(self.build(node, MIRROR_PORT))
                self.assertNotIn(PROBLEM, problems(node))
                self.assertEqual(self.build(node), OLD_BUILD)
                self.assertIn(PROBLEM, problems(node))
                self.assertIsNone(self.build(node, MIRROR_PORT))

    def test_a_failed_connection_gives_the_previous_build_although_the_tag_is_fresh(self) -> None:
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            node = self.moved_node("layer", redirect(f"http://127.0.0.1:{unused.getsockname()[1]}/layer"), 'fresh_for = "1h"')
            self.assertEqual(self.build(node), OLD_BUILD)
        self.recover()
        wait_until(lambda: self.build(node) == NEW_BUILD, "the new build is served")
        self.assertNotIn(PROBLEM, problems(node))

    def test_a_layer_that_keeps_breaking_off_gives_the_previous_build(self) -> None:
        node = self.node(self.start_registry())
        self.cache_old_build(node)
        large = Image("large", bytes(50_000))
        self.publish(large)
        headers = {"Content-Length": "50000", "Connection": "close"}
        self.fail_requests(lambda request: large.layer_digest in request.path and (200, headers, bytes(100)))
        with self.assertRaises(IncompleteRead):
            self.build(node)
        wait_until(lambda: node.ask("GET", f"/v2/{HOST}/app/manifests/1").body == Index(OLD).manifest, "the old build is served")
        self.recover()
        wait_until_cleared(node, PROBLEM)
        self.assertEqual(self.build(node), Index(large).digest)

    def test_a_refused_redirect_or_a_tls_error_never_gives_the_previous_build(self) -> None:
        plain = self.serve(Registry())
        for part in "index", "layer":
            for target in "http://127.0.0.2:9/part", plain.url.replace("http:", "https:"):
                with self.subTest(part=part, target=target):
                    node = self.moved_node(part, redirect(target))
                    self.assertIsNone(self.build(node))
                    self.assertNotIn(PROBLEM, problems(node))


class SeveralNodes(DeliveryScenario, ClientNodeScenario):
    def test_a_child_decides_for_its_own_clients_after_a_rate_limit(self) -> None:
        for part in "index", "manifest":
            with self.subTest(part):
                parent = self.node(self.start_registry())
                child = self.node(f'[upstream]\nparent = "{parent.url}"\n[registry]\n')
                self.cache_old_build(parent, child)
                self.move_tag(part, RATE_LIMIT)
                for _ in range(2):
                    self.assertIsNone(self.build(child, MIRROR_PORT))
                self.assertEqual(self.build(child), OLD_BUILD)
                self.assertIn(PROBLEM, problems(child))

    def test_a_client_node_gets_the_previous_build_after_an_error_but_not_after_a_rate_limit(self) -> None:
        till = self.till(self.seed_list_site(more=self.start_registry() + OPEN_TO_CLIENTS))
        self.cache_old_build(till)
        self.move_tag("index", OUTAGE)
        self.assertEqual(self.build(till, MIRROR_PORT), OLD_BUILD)
        self.move_tag("index", RATE_LIMIT)
        self.assertIsNone(self.build(till, MIRROR_PORT))

    def test_a_member_without_the_previous_build_serves_its_neighbors(self) -> None:
        one, two = self.cluster(2, "copies = 1\n" + self.start_registry())
        self.cache_old_build(one)
        self.wait_for_inventories(one, two)
        self.move_tag("manifest", RATE_LIMIT)
        self.assertIsNone(self.build(two))
        self.assertEqual(self.build(two), OLD_BUILD)
