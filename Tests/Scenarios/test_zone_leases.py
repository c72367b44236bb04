"""Sites that pull at once fetch from the upstream once (Sources/Cache/sources.md, "Leases across zones")."""

import io
import os
import threading
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor

from harness import basic, wait_until
from requirements import LATEST, needs_latest
from upstreams import digest_of
from wan import PORT
from zones import REGISTRY, ZoneScenario, together

MB = 1_000_000
# Packet headers and acknowledgments add up to 8%. Without the lease, a link or the upstream carries two or three copies.
ONCE = 1.25
GRANT = '[[access.rule]]\ncontent = "*"\nwho = "anyone"\ngrant = "private"\n'


def large_module(size):
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr(zipfile.ZipInfo("large.test/m@v1.0.0/go.mod"), "module large.test/m\n")
        archive.writestr(zipfile.ZipInfo("large.test/m@v1.0.0/data"), os.urandom(size))
    return output.getvalue()


class LeaseScenario(ZoneScenario):
    def setUp(self):
        self.net = self.lab()
        self.upstream, self.sites = self.net.upstream, []
        self.pool = self.enterContext(ThreadPoolExecutor(4))

    def chain(self, count, rate=20e6, round_trip=0):
        for number in range(count):
            self.sites.append(self.net.site(f"site{number}", rate, round_trip=round_trip, behind=self.sites[-1] if self.sites else None))
        return self.sites

    def star(self, *rates):
        self.sites += [self.net.site(f"site{number}", rate) for number, rate in enumerate(rates)]
        return self.sites

    def cluster(self, sites, **tables):
        return self.net.cluster(*(self.net.node(f"node{number}", site, **tables) for number, site in enumerate(sites)))

    def publish(self, size, name="app"):
        """Returns an image whose manifest all nodes have, so that they know the size of its layer."""
        image = self.upstream.publish(f"{name}:1", os.urandom(size))
        together(lambda node: node.get(f"/v2/{REGISTRY}/{name}/manifests/1"), self.net.members)
        return image

    def fetch(self, node, image, name="app"):
        """Returns the seconds that the node takes to serve the image's layer."""
        start = time.monotonic()
        self.assertEqual(digest_of(node.get(f"/v2/{REGISTRY}/{name}/blobs/{image.layer_digest}")), image.layer_digest)
        return time.monotonic() - start

    def requests(self, image):
        return sum(method == "GET" and image.layer_digest in path for method, path, _ in self.upstream.requests)

    def begin(self, node, image):
        """Lets a node fetch the layer in the background, and waits until it has asked the upstream."""
        fetch = self.pool.submit(self.fetch, node, image)
        wait_until(lambda: self.requests(image), "the first site asks the upstream")
        return fetch

    def assert_once(self, size, work, most=ONCE):
        """Runs `work`, during which the upstream sends `size` bytes once, and no link carries more."""

        def counts():
            return [sum(self.upstream.sent.values())] + [site.link.crossed for site in self.sites]

        before = counts()
        work()
        copies = [round((count - earlier) / size, 3) for count, earlier in zip(counts(), before, strict=True)]
        self.assertLess(max(copies), most, f"copies from the upstream and on each link: {copies}")

    def hold_first_request(self, image):
        """Returns an event until which the upstream delays its first response for the layer."""
        release, first = threading.Event(), threading.Lock()
        self.addCleanup(release.set)

        def hook(request):
            if image.layer_digest in request.path and first.acquire(blocking=False):
                release.wait(60)

        self.upstream.hook = hook
        return release


class Chain(LeaseScenario):
    def test_an_image_and_a_module_cross_each_link_once(self):
        nodes = self.cluster(self.chain(3))[::-1]
        image = self.upstream.publish("app:1", os.urandom(4 * MB), os.urandom(3 * MB))
        self.assert_once(image.size, lambda: together(lambda node: node.pull("app:1"), nodes))
        module = large_module(5 * MB)
        path = self.upstream.publish_module(module)
        self.assert_once(len(module), lambda: self.assertEqual(set(together(lambda node: node.get(path), nodes)), {module}))

    def test_a_slow_link_delays_the_first_piece_for_longer_than_a_stall(self):
        first, second, third = self.chain(3)
        first.link.shape(0.8e6)
        nodes = self.cluster([first, second, third, third])
        image = self.publish(3 * MB // 2)
        self.assert_once(image.size, lambda: together(lambda node: self.fetch(node, image), nodes))

    def test_links_with_delay_and_two_nodes_in_each_site(self):
        nodes = self.cluster(self.chain(3, round_trip=0.03) * 2)
        image = self.upstream.publish("app:1", *(os.urandom(size * MB) for size in (4, 2, 3, 1)))
        self.assert_once(image.size, lambda: together(lambda node: node.pull("app:1"), nodes))

    def test_a_nearer_site_that_comes_later_takes_over(self):
        near, middle, far = self.cluster(self.chain(3, 10e6))
        image = self.publish(8 * MB)

        def work():
            first = self.begin(far, image)
            together(lambda node: self.fetch(node, image), [near, middle])
            first.result()

        self.assert_once(image.size, work, most=1.5)

    def test_a_follower_changes_to_a_site_between(self):
        near, middle, far = self.cluster(self.chain(3, 10e6))
        image = self.publish(8 * MB)

        def work():
            fetches = [self.begin(near, image), self.pool.submit(self.fetch, far, image)]
            time.sleep(0.4)
            self.fetch(middle, image)
            together(lambda fetch: fetch.result(), fetches)

        # On a busy machine, the far site changes later.
        self.assert_once(image.size, work, most=1.5)


class Star(LeaseScenario):
    def test_equal_sites_fetch_once(self):
        nodes = self.cluster(self.star(20e6, 20e6, 20e6))
        image = self.publish(6 * MB)
        together(lambda node: self.fetch(node, image), nodes)
        self.assertLess(self.upstream.copies(image), ONCE)

    def test_a_slow_shop_does_not_hold_up_an_office(self):
        shop, office = self.cluster(self.star(1e6, 100e6))
        image = self.publish(6 * MB)
        self.begin(shop, image)
        self.addCleanup(shop.stop)
        self.assertLess(self.fetch(office, image), 10, "the shop needs 48 s")

    def test_a_limited_site_is_not_followed(self):
        shop, office = self.star(20e6, 20e6)
        shop, office = self.net.cluster(self.net.node("shop", shop, bandwidth="metered = true"), self.net.node("office", office))
        image = self.publish(4 * MB)
        first = self.begin(shop, image)
        self.fetch(office, image)
        first.result()
        self.assertLess(shop.site.link.sent, MB)


class Faults(LeaseScenario):
    def test_a_follower_finishes_after_the_holder_dies(self):
        near, far = self.cluster(self.chain(2))
        image = self.publish(8 * MB)
        self.begin(near, image)
        second = self.pool.submit(self.fetch, far, image)
        wait_until(lambda: far.link.received > 2 * MB, "the second site follows")
        self.assertEqual(self.requests(image), 1)
        near.stop()
        second.result()
        self.assertLess(far.link.received / image.size, 1.3, "it keeps what it has")

    def test_a_holder_without_bytes_is_left(self):
        near, far = self.cluster(self.chain(2, 100e6))
        image = self.publish(2 * MB)
        release = self.hold_first_request(image)
        first = self.begin(near, image)
        self.assertLess(self.fetch(far, image), 8)
        release.set()
        first.result()

    def test_a_full_holder_is_not_waited_for(self):
        near, far = self.chain(2)
        near, far = self.net.cluster(self.net.node("near", near, store='reserved_free = "900 TiB"'), self.net.node("far", far))
        image = self.publish(4 * MB)
        for seconds in together(lambda node: self.fetch(node, image), [near, far]):
            self.assertLess(seconds, 10)

    def test_a_lone_pull_does_not_wait_for_a_site_that_is_cut_off(self):
        nodes = self.cluster(self.star(100e6, 100e6))
        # Either node may be the owner.
        for number, (node, other) in enumerate([nodes, nodes[::-1]]):
            image = self.publish(2 * MB, f"app{number}")
            other.site.link.cut()
            self.assertLess(self.fetch(node, image, f"app{number}"), 2)
            self.assertEqual(self.requests(image), 1)
            other.site.link.shape(100e6)
            self.net.wait_for_members()

    @needs_latest
    def test_an_older_release_fetches_for_itself(self):
        first, second, third = self.star(20e6, 20e6, 20e6)
        old = [self.net.node(f"old{number}", third, program=LATEST) for number in range(3)]
        nodes = self.net.cluster(self.net.node("first", first), self.net.node("second", second), *old)
        # The first claims find out which members can be the owner.
        image = self.publish(MB, "other")
        together(lambda node: self.fetch(node, image, "other"), nodes)
        image = self.publish(4 * MB)
        together(lambda node: self.fetch(node, image), nodes)
        self.assertLess(self.upstream.copies(image), 1 + ONCE)


class Private(LeaseScenario):
    def fetch_at_once(self, roles):
        """Returns the copies that the upstream sends of a layer that needs the nodes' login."""
        nodes = [self.net.node(site.name, site, more=GRANT) for site in self.chain(2)]
        for node in nodes:
            node.set(mirror=f'url = "{self.upstream.url}"\nuser = "edge"\npassword_file = "{node.write("password", "secret")}"')
        near, far = self.net.cluster(*nodes, roles=roles)
        self.upstream.logins = {basic("edge", "secret")}
        image = self.publish(4 * MB)
        first = self.begin(near, image)
        self.assertLess(self.fetch(far, image), 10)
        first.result()
        return self.upstream.copies(image)

    def test_members_with_the_role_share_a_private_layer(self):
        self.assertLess(self.fetch_at_once(["private"]), ONCE)

    def test_other_members_do_not(self):
        self.assertGreater(self.fetch_at_once([]), 1.99)


class Parent(LeaseScenario):
    def test_a_parent_does_not_wait_for_the_lease_of_its_child(self):
        (site,) = self.star(None)
        parent = self.net.node("parent", site)
        child = self.net.node("child", site, mirror="", go="", upstream=f'parent = "http://{parent.host.address}:{PORT}"')
        self.net.cluster(parent, child)
        self.assertLess(self.fetch(child, self.publish(MB)), 8, "a node waits 10 s for a lease")
