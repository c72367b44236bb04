"""Hosted content while tables change, nodes restart, and garbage is collected."""

import threading
from concurrent.futures import ThreadPoolExecutor

from bucket_nodes import paused
from cluster import ClusterScenario, status
from harness import wait_until
from upstreams import Image, module_zip


def registry(replicas):
    return f'[[registry.hosted]]\nname = "site"\npush = ["anyone"]\nreplicas = {replicas}\n'


def modules(pattern, replicas):
    return f'[[go.hosted]]\nmodules = ["{pattern}"]\npush = ["anyone"]\nreplicas = {replicas}\n'


def reload(nodes, tables):
    for node in nodes:
        node.configure(node.base + tables)
        node.command("reload")


def shut_down(nodes):
    for node in nodes:
        node.process.terminate()
    for node in nodes:
        node.process.wait()


class Changes(ClusterScenario):
    def with_one_image(self, count):
        """Returns the nodes that store the layer, the others, and the layer's path."""
        nodes = self.cluster(count, registry(2))
        image = Image("large", bytes(range(256)) * 1000)
        self.expect(nodes[0].push("site/app", "v1", image), 201)
        holders = [node for node in nodes if any(node.folder.rglob(image.layer_digest[7:]))]
        self.assertEqual(len(holders), 2)
        return holders, [node for node in nodes if node not in holders], f"/v2/site/app/blobs/{image.layer_digest}"

    def test_a_module_is_replicated_once_no_table_hides_it(self):
        nodes = self.cluster(2, modules("corp.test/a", 1) + modules("corp.test/*", 2))
        for path in ("corp.test/a", "corp.test/b"):
            self.expect(nodes[0].ask("PUT", f"/{path}/@v/v1.0.0.zip", body=module_zip(path)), 201)
        reload(nodes, modules("corp.test/*", 2))
        wait_until(lambda: (status(nodes[1]).get("modules") or {}).get("versions") == 2, "both are replicated")

    def test_layers_on_nodes_that_were_shut_down_are_not_lost_after_a_restart(self):
        holders, others, layer = self.with_one_image(4)
        shut_down(holders)
        self.expect(others[0].ask("GET", layer), 503)
        shut_down(others)
        for node in others:
            node.start()
        self.expect(others[0].ask("GET", layer), 503)

    def test_a_node_without_seeds_that_is_killed_right_after_meeting_its_peer_finds_it_again(self):
        first, second = self.cluster(2, registry(2))
        first.stop()
        # The peer does not come looking for it.
        with paused(second):
            first.start()
            wait_until(lambda: status(first).get("peers"), "the node knows its peer", 5)
        self.wait_for_peers([first, second])
        self.assertIsNone(self.expect(first.push("site/app", "v1", Image("a")), 201).headers.get("Warning"))

    def test_the_first_push_after_a_restart_is_replicated_to_a_peer_that_has_just_failed_to_connect(self):
        restarted, busy = self.cluster(2, registry(2))
        for number in range(4):
            restarted.stop()
            is_up = threading.Event()

            def push_during_the_outage(is_up=is_up):
                while not is_up.wait(0.02):
                    self.expect(busy.push("site/other", "v1", Image("other")), 201)

            with ThreadPoolExecutor(1) as pool:
                pushes = pool.submit(push_during_the_outage)
                try:
                    restarted.start()
                finally:
                    is_up.set()
                reply = self.expect(restarted.push("site/app", f"v{number}", Image(str(number))), 201)
                pushes.result()
            self.assertIsNone(reply.headers.get("Warning"))

    def test_a_table_without_replicas_names_the_remedy(self):
        holders, [other], layer = self.with_one_image(3)
        reload([*holders, other], registry(1))
        self.assertIn(b"set `replicas` again", self.expect(other.ask("GET", layer), 404).body)
        reload([*holders, other], registry(2))
        wait_until(lambda: other.ask("GET", layer).status == 200, "the layer is served again")

    def test_gc_spares_the_layers_that_a_push_has_skipped(self):
        node, image = self.node(registry(1)), Image("again")
        self.expect(node.push("site/app", "v1", image), 201)
        self.expect(node.ask("DELETE", f"/v2/site/app/manifests/{image.digest}"), 202)
        for digest in image.blobs:
            self.expect(node.ask("HEAD", f"/v2/site/app/blobs/{digest}"), 200)
        node.command("gc", "--purge")
        self.expect(node.put("site/app", "v1", image), 201)
