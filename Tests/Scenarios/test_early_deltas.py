"""A sender does the work for a delta once, and before it is requested (docs/bandwidth.md)."""

import threading
import time

from full_stores import FullStores
from harness import wait_until
from layer_updates import build, changed, metric, program
from rollouts import RolloutScenario, site_of

DEBUG = '[log]\nlevel = "debug"\n'
HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\npull = ["anyone"]\n'
GRANT = '[[access.rule]]\ncontent = "oci/site"\nwho = "anyone"\ngrant = "private"\n'


class EarlyDeltas(FullStores, RolloutScenario):
    def setUp(self):
        super().setUp()
        data = program(1_000_000)
        self.old, self.new, self.other = build(data, 1), build(changed(data), 2), build(changed(data, 100), 3)

    def computed(self):
        return metric(self.hq, "layer_deltas_computed_total")

    def test_a_push_computes_the_delta_if_there_are_sites(self):
        self.office(more=HOSTED)
        for tag, image in ("v0", self.other), ("v1", self.old):
            self.expect(self.hq.push("site/app", tag, image), 201)
        shop = self.shop("shop-a", more=GRANT)
        wait_until(lambda: site_of(self.hq, "shop-a"), "the site has reported")
        self.pull(shop, "v1", self.old, repository="site/app")
        self.assertEqual(self.computed(), 0)
        self.expect(self.hq.push("site/app", "v2", self.new), 201)
        wait_until(lambda: self.computed() == 1, "the delta is computed")
        self.pull(shop, "v2", self.new, repository="site/app")
        self.assert_delta(shop)
        self.assertEqual(self.computed(), 1)

    def test_a_rollout_computes_the_delta_while_the_site_is_down(self):
        self.office(self.old)
        shop = self.shop("shop-a")
        self.create()
        self.reaches("shop-a", "complete")
        shop.stop()
        self.source.add("app", "v1", self.new)
        self.create()
        wait_until(lambda: self.computed() == 1, "the delta is computed")
        shop.start()
        wait_until(lambda: metric(shop, "layer_deltas_total") == 1, "the site has the delta")
        self.assertEqual(self.computed(), 1)

    def test_removing_a_rollout_cancels_its_deltas(self):
        self.office(self.old)
        self.pull(self.hq, "v1", self.old)
        self.create()
        requested, removed = threading.Event(), threading.Event()

        def pause(request):
            if request.command == "GET" and self.new.layer_digest in request.path:
                requested.set()
                removed.wait(30)

        self.source.hook = pause
        self.source.add("app", "v1", self.new)
        self.create()
        self.assertTrue(requested.wait(30))
        self.hq.command("rollout", "remove", "till")
        removed.set()
        self.pull(self.hq, "v1", self.new)
        time.sleep(1)
        self.assertEqual((self.computed(), list(self.hq.folder.rglob("deltas/*"))), (0, []))

    def test_the_base_is_expanded_early_and_the_check_is_reused_after_a_restart(self):
        self.office(self.old, self.new, self.other, more=DEBUG)
        (first, _), (second, _) = self.site(self.hq), self.site(self.hq)
        self.pull(first, "v1", self.old)
        self.pull(second, "v3", self.other)

        def pause(request):
            if request.command == "GET" and self.new.layer_digest in request.path:
                request.send_response(200)
                request.send_header("Content-Length", str(len(self.new.layer)))
                request.end_headers()
                request.wfile.write(self.new.layer[:100_000])
                time.sleep(2)
                request.wfile.write(self.new.layer[100_000:])
                raise ConnectionError

        self.source.hook = pause
        self.pull(first, "v2", self.new)
        self.assert_delta(first)
        self.hq.wait_for_log("its base was expanded during the download")
        self.assertNotIn("reusing the cached reproducibility check", self.hq.log)
        wait_until(lambda: list(self.hq.folder.rglob("*.delta")), "the delta is cached")
        self.restart(self.hq)
        self.pull(second, "v2", self.new)
        self.assert_delta(second)
        self.hq.wait_for_log("reusing the cached reproducibility check")
