"""What the requests for a delta cost, for small layers and while the sender is busy (docs/bandwidth.md)."""

import contextlib
import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import token, token_table, wait_until
from layer_updates import (
    APP,
    Balancer,
    UpdateScenario,
    below,
    build,
    changed,
    layers,
    program,
)

BUSY = b"\x03\x03"


def queued(base):
    return b"\x02\x00\x00\x01\x01" + bytes.fromhex(base.layer_digest.split(":")[1]) + b"\x01"


class RequestScenario(UpdateScenario):
    def start(self, size, new=None):
        data = program(size)
        self.old, self.new = build(data, 1), new or build(changed(data), 2)
        self.source = self.registry(self.old, self.new)
        self.office = self.node(self.upstream(self.source))
        self.balancer = self.serve(Balancer(self.office))
        self.shop = self.node(below(self.balancer.url))
        self.pull(self.shop, "v1", self.old)
        self.pull(self.office, "v2", self.new)
        self.expect(self.shop.ask("GET", f"/v2/{APP}/manifests/v2"), 200)

    def reply_to_statuses(self, reply):
        """Answers status requests with `reply(path)`, and forwards those for which it returns None."""
        headers = dict(self.office.ask("GET", f"/v2/{APP}/_deltas/{self.new.layer_digest}?padding=0").headers)

        def hook(request):
            body = reply(request.path) if "after=" in request.path else None
            return body and (200, {**headers, "Content-Length": len(body)}, body)

        self.balancer.hook = hook

    def hold_statuses(self, forwards=lambda path: False):
        """Holds each status request as a head office with a long queue does, until the returned event is set."""
        released = threading.Event()
        self.addCleanup(released.set)
        self.reply_to_statuses(lambda path: None if forwards(path) or released.wait(25 if "wait=25" in path else 0.5) else queued(self.old))
        return released

    def prefetch(self):
        """Starts a download that no client waits for, and repeats it after a failure as a rollout does."""

        def fetch():
            with contextlib.suppress(Exception):
                return self.shop.ask("GET", f"/api/v1/fetch/v2/{APP}/blobs/{self.new.layer_digest}").body.endswith(b"end\n")

        return self.enterContext(ThreadPoolExecutor(1)).submit(wait_until, fetch, "the layer is prefetched")

    def wait_for_long_poll(self):
        wait_until(lambda: any("wait=25" in path for path in self.balancer.about(self.new)), "the site waits")

    def assert_only_delta(self):
        self.pull(self.shop, "v2", self.new)
        self.assert_delta(self.shop)
        self.assertEqual(layers(self.shop)["whole"], {"no_base": 1})


class SmallLayers(RequestScenario):
    def test_a_small_delta_takes_one_request(self):
        self.start(100_000)
        self.assert_only_delta()
        self.assertEqual(len(self.balancer.about(self.old)), 1)
        # A loaded machine may need longer than one hold.
        self.assertLessEqual(len(self.balancer.about(self.new)), 2)
        self.assertEqual([path for path in self.balancer.about(self.new) if "inline=1" not in path], [])

    def test_an_unrelated_layer_costs_little_more_than_itself(self):
        self.start(100_000, build(random.Random(3).randbytes(50_000), 2))
        shop, link = self.site(self.office)
        self.pull(shop, "v1", self.old)
        self.assertLess(self.update(shop, link, self.new), 1.08)
        self.assertEqual(layers(shop)["whole"], {"no_base": 1, "unrelated": 1})

    def test_a_client_does_not_wait_long_for_a_small_delta(self):
        self.start(100_000)
        self.hold_statuses()
        self.pull(self.shop, "v2", self.new)
        self.assertEqual(layers(self.shop)["whole"], {"no_base": 1, "busy": 1})


class BusySender(RequestScenario):
    def test_sites_with_a_login_are_never_refused(self):
        data = program(600_000)
        target, bases = build(changed(data), 9), [build(data[:20_000], number) for number in range(5)]
        office = self.node(self.upstream(self.registry(target, *bases)) + token_table("shop"))
        for number, image in enumerate([target, *bases], 1):
            self.pull(office, f"v{number}", image)

        def status(chosen):
            query = "&".join(f"base={base.layer_digest}" for base in chosen)
            return office.ask("GET", f"/v2/{APP}/_deltas/{target.layer_digest}?{query}&after=0", token("shop")).body

        # Each list of bases is another delta. The requests are those of 0.4.0.
        with ThreadPoolExecutor(120) as pool:
            kinds = {reply[0] for reply in pool.map(status, itertools.permutations(bases, 4))}
        self.assertEqual(kinds, {2})

    def test_waiting_sends_nothing_until_a_client_joins(self):
        self.start(600_000)
        self.hold_statuses(forwards=lambda path: "background=1" not in path)
        prefetch = self.prefetch()
        self.wait_for_long_poll()
        time.sleep(5)
        self.assertEqual(len(self.balancer.about(self.new)), 2)
        self.assert_only_delta()
        prefetch.result()
        self.assertEqual(sum("wait=25" in path for path in self.balancer.about(self.new)), 1)

    def test_a_refusal_of_an_earlier_release_is_retried(self):
        self.start(600_000)
        refusals = [BUSY, BUSY]
        self.reply_to_statuses(lambda _: refusals.pop() if refusals else None)
        self.prefetch().result()
        self.assert_only_delta()

    def test_a_restart_behind_a_load_balancer_keeps_the_delta(self):
        self.start(600_000)
        released = self.hold_statuses()
        prefetch = self.prefetch()
        self.wait_for_long_poll()
        self.office.stop()
        released.set()
        wait_until(lambda: len(self.balancer.about(self.new)) >= 7, "three requests for the delta have failed")
        self.office.start()
        prefetch.result()
        self.assert_only_delta()

    def test_a_held_request_does_not_delay_a_shutdown(self):
        self.start(600_000)
        path = f"/v2/{APP}/_deltas/{self.new.layer_digest}?base={self.old.layer_digest}&background=1&wait=25&after=0"
        office, ended = self.node(self.upstream(self.source)), threading.Event()
        self.addCleanup(ended.set)
        self.source.hook = lambda request: ended.wait(60) and None if self.old.layer_digest in request.path else None
        held = self.enterContext(ThreadPoolExecutor(1)).submit(office.ask, "GET", path)
        time.sleep(5)
        self.assertFalse(held.done())
        office.process.terminate()
        self.assertEqual(held.result(12).body, b"\x01")

    def test_another_parent_continues_the_delta(self):
        self.start(600_000)
        second = self.node(self.upstream(self.source))
        self.shop = self.node(below(self.balancer.url).replace(f'"{self.balancer.url}"', f'["{self.balancer.url}", "http://127.0.0.1:{second.port}"]'))
        self.pull(self.shop, "v1", self.old)
        self.expect(self.shop.ask("GET", f"/v2/{APP}/manifests/v2"), 200)
        released = self.hold_statuses()
        prefetch = self.prefetch()
        self.wait_for_long_poll()
        self.office.stop()
        released.set()
        prefetch.result()
        self.assert_only_delta()
