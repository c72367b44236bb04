"""A site chooses between a delta and the plain layer by the link's rate and the layer's size (docs/bandwidth.md)."""

import contextlib
import functools
import gzip
import http.client
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import wait_until
from layer_updates import (
    APP,
    Link,
    UpdateScenario,
    below,
    build,
    changed,
    layers,
    metric,
)

# Marks a request for a delta's status. The reply contains all of a small delta.
STATUS = b"&after="


@functools.cache
def large_builds(size):
    """Two builds that are large enough to be paced, and cheap to rebuild."""
    data = random.Random(1).randbytes(size)
    return [build(tar, 1, lambda tar: gzip.compress(tar, 0, mtime=0)) for tar in (data, changed(data))]


class ShapedLink(Link):
    """Limits each connection to `megabits`, and holds back requests with `held`, by default for a delta's bytes, until `flows` is set."""

    def __init__(self, node):
        self.megabits, self.flows = None, threading.Event()
        self.held = b"&end="
        self.burst_seconds = 0.02
        self.flows.set()
        super().__init__(node)

    def forward(self, source, sink):
        due = 0
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(16384)) and not self.is_down:
                if data.startswith(b"GET ") and self.held in data:
                    self.flows.wait(120)
                if self.megabits:
                    due = max(due, time.monotonic() - self.burst_seconds) + len(data) * 8e-6 / self.megabits
                    time.sleep(max(0, due - time.monotonic()))
                self.count += len(data)
                sink.sendall(data)
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        source.close()

    def close(self):
        self.flows.set()
        super().close()


class Pacing(UpdateScenario):
    def start(self, megabits=None, more="", size=13_000_000):
        old, self.new = large_builds(size)
        self.office = self.node(self.upstream(self.registry(old, self.new)))
        self.pull(self.office, "v1", old)
        self.pull(self.office, "v2", self.new)
        self.pool = self.enterContext(ThreadPoolExecutor(4))
        self.link = self.serve(ShapedLink(self.office))
        self.shop = self.node(below(self.link.url) + more)
        self.pull(self.shop, "v1", old)
        self.link.megabits, self.link.count = megabits, 0

    def pull_with_stalled_delta(self):
        self.link.flows.clear()
        return self.pool.submit(self.update, self.shop, self.link, self.new)

    def test_a_fast_link_does_not_wait_for_the_delta(self):
        self.start()
        self.assertLess(self.pull_with_stalled_delta().result(), 1.2)
        self.assertEqual(layers(self.shop)["whole"], {"no_base": 1, "fast_link": 1})

    def test_plain_bytes_resume_after_an_outage(self):
        self.start()
        self.link.budget = 6_000_000
        pulling = self.pull_with_stalled_delta()
        wait_until(lambda: self.link.is_down, "half of the layer has arrived")
        time.sleep(0.5)
        self.link.budget = None
        self.assertLess(pulling.result(), 1.3)

    def test_a_late_delta_takes_over_from_plain_bytes(self):
        self.start(64, size=40_000_000)
        self.link.held = STATUS
        pulling = self.pull_with_stalled_delta()
        wait_until(lambda: self.link.count > 5_000_000, "plain bytes arrive")
        self.link.flows.set()
        self.assertLess(pulling.result(), 0.9)
        self.assert_delta(self.shop, at_most=0.9)
        self.assertGreater(layers(self.shop)["delta_bytes"], 1_000_000)

    def test_a_slow_link_waits_for_the_delta(self):
        self.start(2)
        pulling = self.pull_with_stalled_delta()
        wait_until(lambda: metric(self.office, "layer_deltas_computed_total") == 1, "the delta is computed")
        time.sleep(1)
        self.link.flows.set()
        self.assertLess(pulling.result(), 0.05)

    def test_a_link_of_20_megabits_waits_for_a_late_delta(self):
        self.start(20)
        # The probe passes at once, so plain bytes measure the link.
        self.link.burst_seconds = 0.05
        self.link.held = STATUS
        pulling = self.pull_with_stalled_delta()
        time.sleep(3)
        self.link.flows.set()
        self.assertLess(pulling.result(), 0.4)
        self.assert_delta(self.shop, at_most=0.4)

    def test_a_first_pull_does_not_wait_for_the_choice_of_bases(self):
        # A layer of a similar size would be a likely base.
        first, second = (build(random.Random(seed).randbytes(2_000_000 // seed), seed) for seed in (1, 2))
        source = self.registry(first)
        source.add("other", "v1", second)
        link = self.serve(ShapedLink(self.node(self.upstream(source))))
        shop = self.node(below(link.url))
        self.pull(shop, "v1", first)
        link.megabits, link.held = 8, b"/_deltas/"
        link.flows.clear()
        self.pull(shop, "v1", second, repository="registry.test/other")
        self.assertEqual(layers(shop)["whole"], {"no_base": 2})

    def test_ranges_wait_for_the_delta_under_a_bandwidth_limit(self):
        self.start(more='[bandwidth]\nrate = "1 Gbit/s"\n')
        self.link.flows.clear()
        self.expect(self.shop.ask("GET", f"/v2/{APP}/manifests/v2"), 200)
        responses, part = [], 4 << 20
        for start in range(0, len(self.new.layer), part):
            connection = http.client.HTTPConnection("127.0.0.1", self.shop.port, timeout=60)
            self.addCleanup(connection.close)
            connection.request("GET", f"/v2/{APP}/blobs/{self.new.layer_digest}", headers={"Range": f"bytes={start}-"})
            responses.append(self.pool.submit(lambda connection=connection: connection.getresponse().read(part)))
        time.sleep(1)
        self.link.flows.set()
        self.assertTrue(b"".join(response.result() for response in responses) == self.new.layer)
        self.assertLess(self.link.count, 0.01 * len(self.new.layer))
