"""A node fetches only the chunks that it lacks when the sender has no base for a delta (docs/bandwidth.md)."""

import base64
import functools
import json
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import basic, token, wait_until
from layer_updates import (
    APP,
    Balancer,
    UpdateScenario,
    below,
    build,
    layers,
    metric,
    program,
)
from requirements import LATEST, needs_latest
from rollouts import progress
from sites import SiteScenario
from test_layer_deltas import CLUSTER_PARENT, grant
from test_module_deltas import ZipProxy, path, release
from test_module_deltas import grant as grant_modules
from wan_images import patched
from zones import ZoneScenario

# Keeps the sources in their order, and a transfer from using plain bytes beside the chunks.
LIMITED = '[bandwidth]\nrate = "1 Gbit/s"\n'


@functools.cache
def contents(size=2_000_000, added=0):
    """Returns the only file of two releases. New data is spread evenly over the second."""
    old, noise = program(size), random.Random(5)
    new, step = patched(old, 1), size // 8
    return old, b"".join(new[start : start + step] + noise.randbytes(added // 8) for start in range(0, size, step))


def releases(**options):
    return [build(data, number) for number, data in enumerate(contents(**options), 1)]


def exchanges(node):
    return metric(node, "chunk_exchanges_total")


def sent(node):
    return metric(node, "chunk_exchange_sent_bytes_total")


class DeletedRelease(UpdateScenario):
    """The shop has the old release, which its parent neither has nor can fetch."""

    def start(self, more="", **options):
        self.old, self.new = releases(**options)
        self.source = self.registry(self.old, self.new)
        self.office = self.node(self.upstream(self.source))
        self.shop, self.link = self.site(self.office, more)
        self.pull(self.shop, "v1", self.old)
        self.office.command("rm", "--yes", f"{APP}:v1")
        del self.source.blobs["app", self.old.layer_digest]

    def through(self, hook):
        """Lets `hook` replace the responses to requests for chunks."""
        balancer = self.serve(Balancer(self.office))
        balancer.hook = lambda request: hook(request, balancer) if "chunks=" in request.path else None
        self.shop.stop()
        self.shop.configure(below(balancer.url))
        self.shop.start()


class Parent(DeletedRelease):
    def test_only_the_changed_chunks_cross(self):
        self.start()
        self.assertLess(self.update(self.shop, self.link, self.new), 0.05)
        self.assertEqual(exchanges(self.shop), 1)
        self.assert_delta(self.shop)
        self.assertGreater(sent(self.office), 0)
        self.assertIn("chunks", self.shop.command("why", f"{APP}:v2").stdout)

    def test_a_silent_upstream_does_not_hold_the_client_up(self):
        self.start()
        self.pull(self.office, "v2", self.new)
        test_ended = threading.Event()
        self.addCleanup(test_ended.set)

        def hang(request):
            if self.old.layer_digest in request.path:
                test_ended.wait(120)

        self.source.hook = hang
        start = time.monotonic()
        self.assertLess(self.update(self.shop, self.link, self.new), 0.05)
        self.assertLess(time.monotonic() - start, 15)

    def test_a_metered_site_prefers_chunks_to_recompression(self):
        self.start("[bandwidth]\nmetered = true\n")
        self.assertLess(self.update(self.shop, self.link, self.new), 0.05)

    def test_an_unrelated_layer_costs_only_the_summary(self):
        self.start()
        other = build(program(2_000_000, seed=9), 2)
        self.source.add("app", "v2", other)
        self.assertLess(self.update(self.shop, self.link, other), 1.015)
        self.assertEqual((sent(self.office), layers(self.shop)["whole"]), (0, {"no_base": 1, "unrelated": 1}))

    def test_another_repository_has_the_chunks(self):
        self.start(LIMITED)
        joined = build(contents()[1] + program(300_000, seed=9), 7)
        self.source.add("team/other", "v2", joined)
        self.assertLess(self.update(self.shop, self.link, joined, repository="registry.test/team/other"), 0.2)

    def test_a_parent_in_the_cluster(self):
        old, new = releases(added=400_000)
        source = self.registry(old, new)
        office, shop = self.zones(("office", "parent = true", self.upstream(source)), ("shop", "", CLUSTER_PARENT))
        self.pull(shop, "v1", old)
        office.command("rm", "--yes", f"{APP}:v1")
        del source.blobs["app", old.layer_digest]
        self.pull(shop, "v2", new)
        self.assertEqual(exchanges(shop), 1)
        self.assert_delta(shop, at_most=0.4)

    def test_modules(self):
        source, rules = self.serve(ZipProxy()), grant_modules("anyone") + '[go]\nprivate = ["corp.example/*"]\n'
        office = self.node(f'{rules}upstreams = "{source.url}"\n')
        shop, link = self.site(office, rules)
        source.zips = {path(version): release(version) for version in ("v1.0.0", "v1.0.1")}
        self.expect(shop.ask("GET", path("v1.0.0")), 200)
        wait_until(lambda: metric(shop, "ingests_in_flight") == 0, "the zip is stored")
        del source.zips[path("v1.0.0")]
        link.node = self.node(f'{rules}upstreams = "{source.url}"\n')
        office.stop()
        before = link.count
        self.assertTrue(shop.ask("GET", path("v1.0.1")).body == release("v1.0.1"))
        self.assertLess(link.count - before, 0.15 * len(release("v1.0.1")))
        self.assertEqual(exchanges(shop), 1)


class Faults(DeletedRelease):
    def interrupt(self, meanwhile, at_most):
        """Cuts the link after most of the 2.4 MB that are new."""
        self.start(LIMITED, size=10_000_000, added=2_400_000)
        before, pool = self.link.count, self.enterContext(ThreadPoolExecutor(1))
        self.link.budget, self.link.delay = before + 2_000_000, 0.02
        pulling = pool.submit(self.pull, self.shop, "v2", self.new)
        wait_until(lambda: self.link.is_down, "most chunks have arrived")
        time.sleep(3)
        client_survives = meanwhile()
        self.link.budget, self.link.delay = None, 0
        if client_survives:
            pulling.result()
        self.pull(self.shop, "v2", self.new)
        self.assertEqual(exchanges(self.shop), 1, self.shop.log)
        self.assertLess(self.link.count - before, at_most)

    def test_the_link_is_cut(self):
        self.interrupt(lambda: True, 2_700_000)

    def test_the_sender_restarts(self):
        self.interrupt(lambda: self.office.stop() or self.office.start() or True, 3_500_000)

    def test_the_receiver_restarts(self):
        def restart():
            self.shop.process.terminate()
            self.shop.process.wait(60)
            self.shop.start()

        self.interrupt(restart, 3_900_000)

    def test_a_lying_sender_costs_only_the_saving(self):
        def other_layer(request, balancer):
            request.path = request.path.replace(self.new.layer_digest, decoy.layer_digest)
            return balancer.answer(request)

        def noise(request, _):
            return None if "chunks=&" in request.path + "&" else (200, {}, b"\x05\x10\x00\x00\x00" + bytes(20))

        decoy = build(patched(contents()[0], 2), 2)
        for lie in other_layer, noise:
            with self.subTest(lie.__name__):
                self.start()
                self.source.add("app", "decoy", decoy)
                self.pull(self.office, "decoy", decoy)
                self.through(lie)
                self.pull(self.shop, "v2", self.new)
                self.assertEqual(layers(self.shop)["whole"], {"failed": 1})

    def test_a_damaged_local_layer_does_not_fail_the_client(self):
        self.start()
        self.shop.stop()
        [stored] = [file for file in self.shop.folder.rglob("*") if file.name.endswith(self.old.layer_digest[-40:])]
        data = bytearray(stored.read_bytes())
        data[len(data) // 2 : len(data) // 2 + 64] = bytes(64)
        stored.chmod(0o600)
        stored.write_bytes(data)
        self.shop.start()
        self.assertLess(self.update(self.shop, self.link, self.new), 1.03)

    def test_a_sender_without_space_for_the_unpacked_layer_sends_it_whole(self):
        self.start()
        directory = next(self.office.folder.rglob("store")).parent / "deltas"
        if directory.exists():
            directory.rmdir()
        directory.write_text("")
        self.assertLess(self.update(self.shop, self.link, self.new), 1.03)
        self.assertEqual(exchanges(self.shop), 0)

    def test_either_node_can_turn_it_off(self):
        off = "[bandwidth]\ndeltas = false\n"
        self.start(off)
        self.assertGreater(self.update(self.shop, self.link, self.new), 1)
        self.office.configure(off + self.upstream(self.source))
        self.office.command("reload")
        self.expect(self.office.ask("GET", f"/v2/{APP}/_deltas/{self.new.layer_digest}?chunks="), 404)


class Access(UpdateScenario):
    def test_chunks_need_the_right_to_pull_their_layer(self):
        old, new = releases()
        source = self.registry(old, new, logins=[basic("node", "secret")])
        office = self.node()
        login = f'user = "node"\npassword_file = "{office.write("password", "secret")}"'
        office.configure(grant("shop") + self.upstream(source, login))
        office.start()
        self.pull(office, "v2", new, token("shop"))
        source.add("public/app", "v1", old)
        too_long = base64.urlsafe_b64encode(bytes(4002)).decode()
        for query, status in ("chunks=", 200), ("chunks=AAAA", 200), ("chunks=A", 400), (f"chunks={too_long}", 400):
            resource = f"_deltas/{new.layer_digest}?{query}"
            self.expect(office.ask("GET", f"/v2/{APP}/{resource}", token("shop")), status)
            if status == 200:
                self.expect(office.ask("GET", f"/v2/{APP}/{resource}"), 401)
                self.expect(office.ask("GET", f"/v2/registry.test/public/app/{resource}"), 404)

    def test_a_private_layer_supplies_no_chunks_of_a_public_one(self):
        old, new = releases()
        source = self.registry(old, logins=[basic("node", "secret")])
        source.add("public/app", "v2", new)
        office, shop = self.node(), self.node()
        login = f'user = "node"\npassword_file = "{office.write("password", "secret")}"'
        office.configure(grant("shop") + self.upstream(source, login))
        office.start()
        parent = f'[upstream]\nparent = "http://127.0.0.1:{office.port}"\nparent_token_file = "{shop.write("token", "edgenode_shop")}"\n'
        shop.configure(parent + '[[registry.upstream]]\nname = "registry.test"\n' + grant("builder") + LIMITED)
        shop.start()
        self.pull(shop, "v1", old, token("builder"))
        self.pull(shop, "v2", new, repository="registry.test/public/app")
        self.assertEqual((exchanges(shop), sent(office)), (0, 0))


class Peers(ZoneScenario):
    """The holders are in another zone, and have only the new release. The upstream is unreachable."""

    def start(self, holders=1, rate=10e6, neighbors=0, programs=(None, None), more="", **options):
        self.network = lab = self.lab()
        office, site = lab.site("office"), lab.site("shop", rate, rate)
        self.holders = [lab.node(f"office{number}", office, programs[0]) for number in range(holders)]
        copies = "copies = 1" if neighbors else ""
        self.shops = [lab.node(f"shop{number}", site, programs[1], more, cluster=copies) for number in range(1 + neighbors)]
        self.shop, self.link = self.shops[0], site.link
        lab.cluster(*self.holders, *self.shops)
        old, new = contents(**options)
        self.old, self.new = lab.upstream.publish("app:1", old), lab.upstream.publish("app:2", new)

    def go_offline(self):
        for holder in self.holders:
            holder.pull("app:2")
        self.network.upstream.cut()
        wait_until(lambda: self.shop.ask("GET", f"/v2/{APP}/manifests/{self.new.digest}").status == 200, "the manifest arrives")
        if self.shop.program == LATEST:
            return time.sleep(3)

        def is_announced():
            report = self.shop.command("why", f"{APP}@{self.new.digest}", check=False).stdout
            return all(holder.name in report.rpartition(self.new.layer_digest[7:19])[2] for holder in self.holders)

        wait_until(is_announced, "all holders have announced the layer")

    def update(self):
        before = self.link.crossed
        self.shop.pull(f"app@{self.new.digest}")
        return (self.link.crossed - before) / self.new.size

    def test_only_the_changed_chunks_cross(self):
        self.start(size=6_000_000)
        self.shop.pull("app:1")
        self.go_offline()
        self.assertLess(self.update(), 0.05)
        self.assertEqual(exchanges(self.shop), 1)

    def test_a_delta_is_the_first_choice(self):
        self.start()
        for node in self.shop, *self.holders:
            node.pull("app:1")
        self.go_offline()
        self.assertLess(self.update(), 0.05)
        self.assertEqual((layers(self.shop)["deltas"], exchanges(self.shop)), (1, 0))

    def test_a_neighbor_has_the_chunks(self):
        self.start(neighbors=1)
        self.shops[1].pull("app:1")
        self.go_offline()
        self.assertLess(self.update(), 0.1)

    def test_a_neighbor_has_the_chunks_under_another_name(self):
        self.start(neighbors=1, size=6_000_000)
        self.network.upstream.add("former", "1", self.old)
        self.shops[1].pull("former:1")
        self.go_offline()
        self.assertLess(self.update(), 0.05)

    def test_chunks_replace_a_delta_against_a_weak_base(self):
        self.start(size=6_000_000)
        self.network.upstream.publish("tool:1", contents(6_000_000)[0][:1_500_000])
        for node in self.shop, *self.holders:
            node.pull("tool:1")
        self.shop.pull("app:1")
        self.go_offline()
        self.assertLess(self.update(), 0.05)
        self.assertEqual(exchanges(self.shop), 1)

    def test_another_holder_takes_over(self):
        self.start(holders=2, rate=5e6, more=LIMITED, size=5_000_000, added=2_400_000)
        self.shop.pull("app:1")
        self.go_offline()
        with ThreadPoolExecutor(1) as pool:
            updating = pool.submit(self.update)
            wait_until(lambda: max(map(sent, self.holders)) > 200_000, "chunks arrive")
            other, first = sorted(self.holders, key=sent)
            first.stop()
            self.assertLess(updating.result() * self.new.size, 3_300_000)
        self.assertGreater(sent(other), 500_000)
        self.assertEqual(exchanges(self.shop), 1, self.shop.log)

    def test_another_module_has_the_chunks(self):
        self.start(rate=1e6)
        first, fork = (release("v1.0.0", module, files=400) for module in ("example.com/lib", "example.org/fork"))
        self.shop.get(self.network.upstream.publish_module(first))
        resource = self.network.upstream.publish_module(fork)
        self.holders[0].get(resource)
        time.sleep(3)
        before = self.link.crossed
        self.assertTrue(self.shop.get(resource) == fork)
        self.assertLess(self.link.crossed - before, 0.5 * len(fork))
        self.assertEqual(exchanges(self.shop), 1)

    def test_an_unrelated_layer_comes_from_all_holders(self):
        self.start(holders=2, rate=None)
        self.network.upstream.publish("app:1", random.Random(1).randbytes(6_000_000))
        self.new = self.network.upstream.publish("app:2", random.Random(2).randbytes(6_000_000))
        for node in self.shop, *self.holders:
            node.pull("app:1")
        self.go_offline()
        for holder in self.holders:
            holder.link.shape(5e6)
        before = [holder.link.sent for holder in self.holders]
        self.update()
        self.assertGreater(min(holder.link.sent - start for holder, start in zip(self.holders, before, strict=True)), 1_000_000)
        self.assertEqual(layers(self.shop)["whole"], {"source_has_no_deltas": 1, "unrelated": 1})

    def test_a_slow_neighbor_sends_chunks_and_a_fast_one_pieces(self):
        for rate, expected in (1e6, 1), (None, 0):
            with self.subTest(rate):
                lab = self.lab()
                site = lab.site("shop")
                laptop, shop = lab.cluster(*(lab.node(name, site, cluster="copies = 1") for name in ("laptop", "server")))
                old, new = (lab.upstream.publish(f"app:{n}", data) for n, data in enumerate(contents(6_000_000), 1))
                shop.pull("app:1")
                laptop.pull("app:2")
                lab.upstream.cut()
                laptop.link.shape(None, rate)
                before = laptop.link.sent
                shop.pull(f"app@{new.digest}")
                self.assertEqual(exchanges(shop), expected)
                self.assertEqual(laptop.link.sent - before < old.size / 2, bool(expected))
                lab.close()

    @needs_latest
    def test_release_0_5_0_sends_and_gets_whole_layers(self):
        for programs in (LATEST, None), (None, LATEST):
            with self.subTest(programs):
                self.start(programs=programs)
                self.shop.pull("app:1")
                self.go_offline()
                self.assertLess(self.update(), 1.2)
                self.assertEqual(layers(self.shop)["whole"]["base_unavailable"], 1, json.dumps(layers(self.shop)))
                self.network.close()


class Enrolled(SiteScenario):
    def test_a_rollout_after_retention_has_deleted_the_old_release(self):
        old, new = releases()
        hq = self.head_office()
        shop = self.enrolled_shop("shop-a")
        repository = f"{hq.host}/site/app"
        with open(hq.folder / "conf.d/setup.toml", "a") as file:
            file.write("\n[[registry.hosted.retention]]\nkeep_last = 1\n")
        hq.command("reload")

        def roll_out(name, number, image):
            self.expect(hq.push(repository, str(number), image, hq.ci), 201)
            hq.command("retention", "--yes")
            # Deleted layers would stay for seven days.
            hq.command("gc", "--purge")
            self.expect(hq.ask("HEAD", f"/v2/site/app/blobs/{old.layer_digest}", hq.ci), 200 if image is old else 404)
            hq.command("rollout", "create", name, "--from", f"{repository}:{number}", "--to", "shop-*")
            wait_until(lambda: progress(hq, "shop-a", name).get("state") == "complete", f"release {number} arrives")
            return progress(hq, "shop-a", name)["wan_bytes"]

        roll_out("first", 1, old)
        hq.command("rollout", "remove", "first")
        self.assertLess(roll_out("second", 2, new), 0.1 * len(new.layer))
        self.assertEqual(exchanges(shop), 1)


class EarlierParent(UpdateScenario):
    @needs_latest
    def test_release_0_5_0_sends_the_whole_layer(self):
        old, new = releases()
        source = self.registry(old, new)
        office = self.node()
        office.program = LATEST
        office.configure(self.upstream(source))
        office.start()
        shop = self.node(below(f"http://127.0.0.1:{office.port}"))
        self.pull(shop, "v1", old)
        office.command("rm", "--yes", f"{APP}:v1")
        del source.blobs["app", old.layer_digest]
        self.pull(shop, "v2", new)
        self.assertEqual(layers(shop)["whole"], {"no_base": 1, "base_unavailable": 1})
        self.assertEqual(metric(office, "layer_deltas_computed_total"), 0)
