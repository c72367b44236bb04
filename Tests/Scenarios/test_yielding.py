"""Transfers yield to other traffic in their own direction only (docs/bandwidth.md)."""

import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from other_traffic import Transfer, call_delay, rate_of, start_pull
from requirements import LATEST, needs_latest
from test_wan_transport import TransportScenario
from wan import Shape
from zones import ZoneScenario


class Rollouts(TransportScenario):
    def setUp(self):
        self.shape = Shape(rate=4e6, up_rate=1e6, round_trip=0.04, queue=0.3)
        self.site = self.wan().site(shape=self.shape)
        self.shop, self.office = self.site.node.host, self.site.wan.office.host

    def upload(self):
        return self.enterContext(closing(Transfer(self.shop, self.office, public=self.office)))

    def share(self, seconds):
        return rate_of(lambda: self.site.line.traffic().down, seconds) / self.shape.rate

    def test_an_upload_that_starts_and_ends_does_not_slow_a_rollout(self):
        self.start_rollout(self.site, layers=4, size=6_000_000)
        time.sleep(6)
        upload = self.upload()
        time.sleep(5)
        self.assertGreater(self.share(15), 0.75)
        upload.close()
        time.sleep(4)
        with self.site.other_traffic() as round_trips:
            self.assertGreater(self.share(6), 0.85)
        self.assertLess(sorted(round_trips)[len(round_trips) // 2], self.shape.round_trip + 0.1)

    def test_a_rollout_beside_an_upload_still_yields_to_a_download(self):
        self.upload()
        time.sleep(3)
        self.start_rollout(self.site, layers=4, size=6_000_000)
        time.sleep(10)
        self.assertGreater(self.share(10), 0.75)
        download = self.enterContext(closing(Transfer(self.office, self.shop, public=self.office)))
        time.sleep(15)
        self.assertGreater(download.rate(20), 0.55 * self.shape.rate)


class SendingScenario(ZoneScenario):
    UPLINK = 4e6

    def start_pull(self, size, program=None):
        """Starts a pull at the office from the shop, whose routers buffer 300 ms. Returns its future."""
        lab = self.lab()
        self.site = lab.site("shop", round_trip=0.02)
        [self.shop] = lab.cluster(lab.node("shop", self.site))
        image = lab.upstream.publish("app:1", random.Random(1).randbytes(size))
        self.shop.pull("app:1")
        # A node that joins learns at once what its peers have.
        [self.office] = lab.join(lab.node("office", lab.site("office"), program))
        lab.upstream.cut()
        self.site.link.shape(8e6, self.UPLINK, queue=0.3)
        pool = ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown, wait=False)
        return start_pull(pool, self.office, f"app@{image.digest}", lambda: self.site.link.sent, 300_000)

    def transfer(self, sender, receiver):
        return self.enterContext(closing(Transfer(sender.host, receiver.host, public=receiver.host)))

    def share(self, seconds):
        return rate_of(lambda: self.site.link.sent, seconds) / self.UPLINK


class Sending(SendingScenario):
    def test_a_shop_keeps_its_uplink_usable_while_it_serves_another_zone(self):
        pull = self.start_pull(4_000_000)
        with ThreadPoolExecutor(1) as pool:
            # A busy machine can stall the nodes for a moment.
            share = pool.submit(lambda: max(self.share(1) for _ in range(3)))
            self.assertLess(call_delay(self.shop.host, self.office.host, 2), 0.1)
        self.assertGreater(share.result(), 0.8)
        upload = self.transfer(self.shop, self.office)
        time.sleep(2)
        self.assertGreater(upload.rate(3), 0.65 * self.UPLINK)
        upload.close()
        self.site.link.shape(None)
        pull.result()


class LongSending(SendingScenario):
    def test_a_download_does_not_slow_the_sending(self):
        self.start_pull(12_000_000)
        self.transfer(self.office, self.shop)
        time.sleep(5)
        self.assertGreater(self.share(10), 0.75)

    def test_a_pull_ends_beside_a_permanent_upload(self):
        pull = self.start_pull(2_500_000)
        upload = self.transfer(self.shop, self.office)
        time.sleep(3)
        self.assertGreater(upload.rate(10), 0.7 * self.UPLINK)
        pull.result(120)

    @needs_latest
    def test_release_0_5_0_gets_the_whole_uplink_beside_a_download(self):
        pull = self.start_pull(8_000_000, LATEST)
        self.transfer(self.office, self.shop)
        time.sleep(4)
        self.assertGreater(self.share(6), 0.7)
        pull.result()
