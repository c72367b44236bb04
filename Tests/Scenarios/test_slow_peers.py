"""A node leaves slow peers for a much faster upstream, and only then."""

import io
import os
import time
import zipfile

from buckets import S3Server
from harness import wait_until
from requirements import needs_tools
from upstreams import module_zip
from zones import ZoneScenario, together

SIZE = 3_000_000


class SlowShop(ZoneScenario):
    """An office with a fast link, and a shop that has the content first."""

    def start(self, up=1e6, **tables):
        lab = self.the_lab = self.lab()
        self.upstream = lab.upstream
        self.office, self.shop = lab.cluster(
            lab.node("office", lab.site("office", 100e6), **tables), lab.node("shop", lab.site("shop", 100e6, up))
        )

    def at_shop(self, reference, size=SIZE):
        image = self.upstream.publish(reference, os.urandom(size))
        self.shop.pull(reference)
        time.sleep(2)
        return image

    def sent_by_shop(self, action):
        before = self.shop.link.sent
        action()
        return self.shop.link.sent - before


class FastUpstream(SlowShop):
    def test_upstream_replaces_the_shop_until_it_lacks_a_layer(self):
        self.start(up=2e6)
        self.at_shop("first:1")
        self.assertLess(self.sent_by_shop(lambda: self.office.pull("first:1")), SIZE / 2)

        pruned = self.at_shop("pruned:1", 800_000)
        for digest in pruned.blobs:
            del self.upstream.blobs["pruned", digest]
        self.assertGreater(self.sent_by_shop(lambda: self.office.pull("pruned:1")), 800_000)


class Limits(SlowShop):
    def test_settings_keep_the_shop_first(self):
        for tables in {"bandwidth": "metered = true"}, {"bandwidth": 'rate = "10 MB/s"'}, {"cluster": 'zone_order = ["shop"]'}:
            with self.subTest(tables):
                self.start(up=2e6, **tables)
                self.upstream.publish("measure:1", os.urandom(SIZE))
                self.office.pull("measure:1")
                image = self.at_shop("app:1", 1_000_000)
                self.office.pull("app:1")
                self.assertEqual(self.upstream.copies(image), 1)

    def test_measured_shop_is_not_asked(self):
        self.start()
        self.at_shop("first:1")
        self.office.pull("first:1")
        self.at_shop("second:1")
        self.assertLess(self.sent_by_shop(lambda: self.office.pull("second:1")), 250_000)

    def test_silent_upstream_does_not_interrupt_the_shop(self):
        self.start(up=2e6)
        image = self.at_shop("app:1", 1_500_000)
        self.upstream.link.cut()
        self.office.pull(f"app@{image.digest}")
        self.assertNotIn("failed to fetch", self.office.log)

    def test_shop_continues_when_the_upstream_falls_silent(self):
        self.start(up=4e6)
        image = self.at_shop("app:1", 2 * SIZE)
        self.upstream.link.shape(30e6)

        def cut():
            wait_until(lambda: self.upstream.copies(image) > 1.2, "the office fetches from the upstream")
            self.upstream.link.cut()

        together(lambda action: action(), [cut, lambda: self.office.pull("app:1")])
        self.assertEqual(self.office.log.count("it has sent nothing for 2 seconds"), 1)

    def test_module_moves_to_the_upstream(self):
        self.start()
        output = io.BytesIO(module_zip("large.test/module"))
        with zipfile.ZipFile(output, "a") as archive:
            archive.writestr("large.test/module@v1.0.0/data", os.urandom(SIZE))
        path = self.upstream.publish_module(output.getvalue())
        self.shop.get(path)
        time.sleep(2)
        self.assertLess(self.sent_by_shop(lambda: self.assertEqual(self.office.get(path), output.getvalue())), SIZE / 2)

    def test_layers_that_share_the_own_link_stay_with_the_peer(self):
        lab = self.lab()
        shop, office = lab.cluster(lab.node("shop", lab.site("shop", 10e6)), lab.node("office", lab.site("office")))
        lab.upstream.publish("measure:1", os.urandom(1_000_000))
        shop.pull("measure:1")
        images = [lab.upstream.publish(f"app{n}:1", *(os.urandom(1_000_000) for _ in range(3))) for n in range(3)]
        together(lambda n: office.pull(f"app{n}:1"), range(3))
        time.sleep(2)
        together(lambda n: shop.pull(f"app{n}:1"), range(3))
        self.assertEqual([lab.upstream.copies(image) for image in images], [1, 1, 1])

    def test_zone_leaves_a_slow_neighbor_with_one_download(self):
        lab = self.lab()
        site = lab.site("office", 50e6)
        laptop, *others = lab.cluster(*(lab.node(name, site, cluster="copies = 1") for name in ("laptop", "one", "two")))
        image = lab.upstream.publish("app:1", os.urandom(2 * SIZE))
        laptop.pull("app:1")
        laptop.link.shape(1e6)
        time.sleep(2)
        before = laptop.link.sent
        together(lambda node: node.pull("app:1"), others)
        self.assertLess(laptop.link.sent - before, SIZE)
        self.assertLess(lab.upstream.copies(image), 2.2)

    @needs_tools("checkers/bin/minio")
    def test_bucket_replaces_the_shop_only_for_its_own_layers(self):
        self.start(up=2e6)
        with self.upstream.host.inside():
            s3 = S3Server(address=self.upstream.address)
        self.addCleanup(s3.close)

        def use_bucket(node):
            node.more = s3.settings(node, "site", 'cache_for = "1d"')
            node.set()
            return node

        def keys():
            with self.upstream.host.inside():
                return s3.keys("site/cache/")

        lab = self.the_lab
        filler = use_bucket(lab.node("filler", lab.site("cloud")))
        filler.command("bucket", "attach")
        filler.start()
        cached, other = self.at_shop("cached:1"), self.at_shop("other:1", 800_000)
        filler.pull("cached:1")
        wait_until(keys, "the bucket has the layer")
        self.upstream.blobs.clear()
        self.office.shut_down()
        use_bucket(self.office).start()
        lab.wait_for_members()
        time.sleep(2)
        self.assertLess(self.sent_by_shop(lambda: self.office.pull(f"cached@{cached.digest}")), SIZE / 2)
        self.office.pull(f"other@{other.digest}")
