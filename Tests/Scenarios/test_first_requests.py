"""A member gets requests as soon as it has restarted, for content that only its neighbors have (docs/reference/clusters.md)."""

import signal
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import ClusterScenario
from harness import freeze
from upstreams import Image, Registry


class FirstRequests(ClusterScenario):
    def setUp(self):
        self.registry, self.image = self.serve(Registry()), Image("app")
        self.registry.add("app", "v1", self.image)
        self.restarting, self.neighbor = self.cluster(2, self.registry.table("registry.test"))
        self.restarting.stop()
        self.files = {f"manifests/{self.image.digest}": self.image.manifest} | {f"blobs/{digest}": blob for digest, blob in self.image.blobs.items()}

    def get(self, node, file):
        return self.expect(node.ask("GET", f"/v2/app/{file}?ns=registry.test"), 200).body

    def fill_neighbor(self):
        for file in self.files:
            self.get(self.neighbor, file)
        self.registry.requests.clear()

    def assert_serves_at_once(self):
        """The neighbor is paused until the requests are under way, so they always come before its inventory."""
        freeze(self.neighbor.process)
        self.restarting.start()
        with ThreadPoolExecutor() as pool:
            bodies = {file: pool.submit(self.get, self.restarting, file) for file in self.files}
            time.sleep(0.3)
            self.neighbor.process.send_signal(signal.SIGCONT)
        self.assertEqual({file: body.result() for file, body in bodies.items()}, self.files)

    def test_content_is_not_downloaded_again(self):
        self.fill_neighbor()
        self.assert_serves_at_once()
        self.assertEqual(self.registry.requests, [])

    def test_content_is_served_during_an_outage(self):
        self.fill_neighbor()
        self.registry.down = True
        self.assert_serves_at_once()

    def test_upstream_serves_if_the_neighbor_stays_silent(self):
        freeze(self.neighbor.process)
        self.restarting.start()
        self.assertEqual({file: self.get(self.restarting, file) for file in self.files}, self.files)
