"""Updated layers cross the WAN as deltas (docs/bandwidth.md)."""

import contextlib
import gzip
import http.client
import random
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dates import at_date_of
from full_stores import FullStores
from harness import basic, token, token_table, wait_until
from layer_updates import (
    APP,
    TAR,
    Link,
    UpdateScenario,
    below,
    build,
    builds,
    changed,
    layers,
    metric,
    program,
)
from upstreams import Image, Server, descriptor, digest_of

CLUSTER_PARENT = below("cluster")
HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\npull = ["anyone"]\n'


def command(*words):
    return lambda tar: subprocess.run(words, input=tar, stdout=subprocess.PIPE, check=True).stdout


def grant(name):
    return f'{token_table(name)}[[access.rule]]\ncontent = "oci/{APP}"\nwho = "token:{name}"\ngrant = "private"\n'


class ParentByURL(FullStores, UpdateScenario):
    def start(self, old, new, more=""):
        self.source = self.registry(old, new)
        self.office = self.node(self.upstream(self.source))
        self.shop, self.link = self.site(self.office, more)
        self.pull(self.shop, "v1", old)

    def test_encoders(self):
        for name, options in {
            "zlib": {},
            "GNU gzip": {"compress": command("gzip", "-n")},
            "zstd": {"compress": command("zstd", "-q"), "kind": "+zstd"},
            "uncompressed": {"compress": bytes, "kind": ""},
        }.items():
            with self.subTest(name):
                old, new = builds(**options)
                self.start(old, new)
                self.assertLess(self.update(self.shop, self.link, new), 0.03)
                self.assertIn("layer deltas", self.shop.command("status").stdout)

    def test_new_data_that_a_layer_has_twice_is_sent_once(self):
        data, weights = program(4_500_000), random.Random(3).randbytes(150_000)
        new = build(weights + data + weights, 2)
        self.start(build(data, 1), new, '[bandwidth]\nrate = "1 Gbit/s"\n')
        self.assertLess(self.update(self.shop, self.link, new) * len(new.layer), 1.3 * len(weights))

    def test_zstd_that_libzstd_does_not_reproduce(self):
        def frames(tar):
            parts = (tar[start : start + 400_000] for start in range(0, len(tar), 400_000))
            skippable = bytes.fromhex("502a4d18 04000000") + b"note"
            return skippable.join(map(command("zstd", "-q", "-5"), parts))

        for name, compress in ("level 12", command("zstd", "-q", "-12")), ("several frames", frames):
            with self.subTest(name):
                old, new = builds(compress=compress, kind="+zstd")
                self.start(old, new, '[bandwidth]\nrate = "1 Gbit/s"\n')
                self.assertLess(self.update(self.shop, self.link, new), 0.5)

    def test_one_delta_serves_all_sites_and_survives_a_restart(self):
        old, new = builds()
        self.start(old, new)
        sites = [(self.shop, self.link), *(self.site(self.office) for _ in range(3))]
        for shop, _ in sites:
            self.pull(shop, "v1", old)
        with ThreadPoolExecutor(3) as pool:
            shares = list(pool.map(lambda site: self.update(*site, new), sites[:3]))
        self.assertLess(max(shares), 0.03)
        self.assertEqual(metric(self.office, "layer_deltas_computed_total"), 1)
        self.office.stop()
        self.office.start()
        self.assertLess(self.update(*sites[3], new), 0.03)
        self.assertEqual(metric(self.office, "layer_deltas_computed_total"), 0)

    def test_a_chain_passes_the_delta_down(self):
        old, new = builds()
        self.start(old, new)
        till, link = self.site(self.shop)
        self.pull(till, "v1", old)
        self.assertLess(self.update(till, link, new), 0.03)
        self.assert_delta(self.shop)
        self.assertEqual(metric(self.shop, "layer_deltas_computed_total"), 0)

    def test_the_parent_fetches_a_base_that_it_lacks(self):
        old, new = builds()
        self.start(old, new)
        self.replace_office()
        self.assertLess(self.update(self.shop, self.link, new), 0.03)

    def test_a_deduplicated_base_is_used(self):
        data = program(3_000_000)
        # Deduplication compares files with the same path.
        images = [build(data, 1), build(changed(data), 1), build(changed(data, 100), 2)]
        source = self.registry(images[0], images[2], images[1])
        store = '[store]\ndeduplicate_after = "0s"\n'
        office = self.node(store + self.upstream(source))
        shop, link = self.site(office, store)
        self.pull(shop, "v1", images[0])
        self.pull(shop, "v3", images[1])
        for node in office, shop:
            # Deduplication begins shortly after a start.
            node.stop()
            node.start()
        for node in office, shop:
            wait_until(lambda node=node: metric(node, "store_folded_total") == 2, "the builds are deduplicated")
        self.assertLess(self.update(shop, link, images[2]), 0.03)

    def test_whole_layers_are_counted_by_reason(self):
        old, _ = builds()
        # A delta of compressible data can be small enough to count as a saving, even without a useful base.
        noise = random.Random(3).randbytes(1_500_000)
        unrelated, foreign = build(noise, 2), build(noise, 2, command("zstd", "-q", "--long=27"), "+zstd")
        # These are too small for an exchange of chunks, and the requests weigh more.
        small = [build(data, 1) for data in (noise[:30_000], changed(noise[:30_000]))]
        for reason, base, image, limit in (
            ("base_unavailable", *small, 1.25),
            ("unrelated", old, unrelated, 1.03),
            ("unknown_encoder", old, foreign, 1.03),
        ):
            with self.subTest(reason):
                self.start(base, image)
                if reason == "base_unavailable":
                    del self.source.blobs["app", base.layer_digest]
                    self.replace_office()
                self.assertLess(self.update(self.shop, self.link, image), limit)
                self.assertEqual(layers(self.shop)["whole"], {"no_base": 1, reason: 1})
                self.assertIn(f"{reason}: 1", self.shop.command("status").stdout)

    def test_a_parent_without_space_for_the_layer_relays_it(self):
        self.fills_stores = False
        data = random.Random(1).randbytes(66 << 20)
        old, new = (build(tar, 1, lambda tar: gzip.compress(tar, 0)) for tar in (data, changed(data)))
        self.start(old, new)
        self.office.stop()
        self.link.node = self.node('[store]\ncapacity = "64 MiB"\n' + self.upstream(self.source))
        self.shop.stop()
        self.shop.configure(below(self.link.url) + "[bandwidth]\nmetered = true\n")
        self.shop.start()
        self.source.requests.clear()
        self.assertLess(self.update(self.shop, self.link, new), 1.03)
        self.assertEqual(layers(self.shop)["whole"], {"no_space": 1})
        self.assertEqual([path for _, path, _ in self.source.requests if old.layer_digest in path], [])

    def test_an_absurd_layer_size_in_a_manifest_does_no_harm(self):
        old, new = builds(compress=bytes, kind="")
        lie = Image("2", new.layer, layers=[{**descriptor(new.layer, TAR), "size": 2**63 - 1}])
        self.start(old, lie)
        self.source.add("app", "v3", new)
        self.pull(self.office, "v3", new)
        self.expect(self.shop.ask("GET", f"/v2/{APP}/manifests/v2"), 200)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.shop.port, timeout=60)) as connection:
            connection.request("GET", f"/v2/{APP}/blobs/{new.layer_digest}")
            self.assertEqual(connection.getresponse().read(100_000), new.layer[:100_000])
        self.pull(self.shop, "v1", old)

    def test_either_node_can_turn_deltas_off(self):
        old, new = builds()
        off = "[bandwidth]\ndeltas = false\n"
        self.start(old, new, off)
        self.assertGreater(self.update(self.shop, self.link, new), 1)
        self.assertEqual(layers(self.shop)["whole"], {"disabled": 2})
        self.start(old, new)
        self.office.configure(off + self.upstream(self.source))
        self.office.command("reload")
        self.assertGreater(self.update(self.shop, self.link, new), 1)
        self.assertEqual(layers(self.shop)["whole"], {"no_base": 1, "source_has_no_deltas": 1})

    def test_a_metered_link_recompresses_a_first_pull(self):
        old, new = builds()
        self.start(old, new, "[bandwidth]\nmetered = true\n")
        self.assertLess(self.link.count, 0.9 * len(old.layer))

    def test_a_registry_is_never_asked_for_a_delta(self):
        old, new = builds()
        self.start(old, new)
        self.pull(self.office, "v2", new)
        self.assertEqual([path for _, path, _ in self.source.requests if "_deltas" in path], [])


class Faults(FullStores, UpdateScenario):
    def setUp(self):
        self.old, self.new = builds(added=600_000)
        self.source = self.registry(self.old, self.new)
        self.office = self.node(self.upstream(self.source))
        self.shop, self.link = self.site(self.office)
        self.pull(self.shop, "v1", self.old)
        self.blob = f"/v2/{APP}/blobs/{self.new.layer_digest}"

    def interrupt(self, meanwhile):
        """Cuts the link in the middle of the delta, and checks that little is transferred twice."""
        before, pool = self.link.count, self.enterContext(ThreadPoolExecutor(1))
        self.link.budget, self.link.delay = before + 300_000, 0.01
        pulling = pool.submit(self.pull, self.shop, "v2", self.new)
        wait_until(lambda: self.link.is_down, "half of the delta has arrived")
        time.sleep(1)
        client_survives = meanwhile()
        self.link.budget = None
        if client_survives:
            pulling.result()
        self.pull(self.shop, "v2", self.new)
        self.assertLess(self.link.count - before, 600_000 + 0.04 * len(self.new.layer))
        self.assert_delta(self.shop, at_most=0.4)

    def test_the_link_is_cut(self):
        self.interrupt(lambda: True)

    def test_the_receiver_is_killed(self):
        self.interrupt(lambda: self.shop.stop() or self.shop.start())

    def test_the_sender_is_killed_and_loses_its_deltas(self):
        def restart():
            self.office.stop()
            for delta in (self.office.folder).rglob("*.delta"):
                delta.unlink()
            self.office.start()
            return True

        self.interrupt(restart)

    def test_a_client_gets_bytes_while_the_delta_is_prepared(self):
        base_may_come = threading.Event()
        self.addCleanup(base_may_come.set)

        def stall(request):
            if request.command == "GET" and request.path.split("?")[0].endswith(self.old.layer_digest):
                request.send_response(200)
                request.send_header("Content-Length", str(len(self.old.layer)))
                request.end_headers()
                request.wfile.write(self.old.layer[:100_000])
                base_may_come.wait(25)
                request.wfile.write(self.old.layer[100_000:])
                raise ConnectionError

        self.source.hook = stall
        # Otherwise the site would ask for chunks after a second.
        self.shop.configure(below(self.link.url) + '[bandwidth]\nrate = "1 Gbit/s"\n')
        self.shop.command("reload")
        self.replace_office()
        self.expect(self.shop.ask("GET", f"/v2/{APP}/manifests/v2"), 200)
        connection = http.client.HTTPConnection("127.0.0.1", self.shop.port, timeout=20)
        self.addCleanup(connection.close)
        connection.request("GET", self.blob)
        response = connection.getresponse()
        first = response.read(300)
        self.assertEqual(metric(self.link.node, "layer_deltas_computed_total"), 0)
        base_may_come.set()
        self.assertTrue(first + response.read() == self.new.layer)
        self.assert_delta(self.shop, at_most=0.4)

    def test_a_bad_delta_falls_back_to_the_layer(self):
        self.pull(self.shop, "v2", self.new)
        [delta] = [path.read_bytes() for path in self.office.folder.rglob("*.delta")]
        middle = len(delta) // 2
        for name, bad in {
            "a flipped bit": delta[:middle] + bytes([delta[middle] ^ 1]) + delta[middle + 1 :],
            "truncated": delta[:middle],
            "noise": random.Random(4).randbytes(5000),
            "oversized": delta + bytes(4_000_000),
            "a huge frame": b"\x01\xff\xff\xff\x7f",
        }.items():
            with self.subTest(name):
                next(self.office.folder.rglob("*.delta")).write_bytes(bad)
                shop, _ = self.site(self.office)
                self.pull(shop, "v1", self.old)
                self.pull(shop, "v2", self.new)
                self.assertEqual(layers(shop)["whole"], {"no_base": 1, "failed": 1})
                self.assertLess(shop.peak_memory, 200)

    def test_an_earlier_release_sends_the_layer(self):
        def earlier_release(request):
            if "/_deltas/" in request.path:
                return 404, {}, b""
            reply = self.office.ask(request.command, request.path)
            return reply.status, dict(reply.headers), reply.body

        parent = self.serve(Server())
        parent.hook = earlier_release
        shop = self.node(below(parent.url))
        self.pull(shop, "v1", self.old)
        self.pull(shop, "v2", self.new)
        self.assertEqual(layers(shop)["whole"], {"no_base": 1, "source_has_no_deltas": 1})


class Access(FullStores, UpdateScenario):
    def test_a_private_layer_from_a_parent_with_tls_and_a_token(self):
        old, new = builds()
        source = self.registry(old, new, logins=[basic("node", "secret")])
        office, shop = self.node(), self.node()
        certificate, key = office.folder / "certificate.pem", office.folder / "key.pem"
        request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=office -addext subjectAltName=IP:127.0.0.1"
        subprocess.run(
            ["openssl", *request.split(), "-out", certificate, "-keyout", key], check=True, capture_output=True
        )
        tls = f'[tls]\ncertificate_file = "{certificate}"\nprivate_key_file = "{key}"\n'
        login = f'user = "node"\npassword_file = "{office.write("password", "secret")}"'
        office.configure(tls + grant("shop") + self.upstream(source, login))
        office.start()
        link = self.serve(Link(office))
        shop.configure(
            f'[upstream]\nparent = "{link.url.replace("http:", "https:")}"\nca_files = ["{certificate}"]\n'
            f'parent_token_file = "{shop.write("token", "edgenode_shop")}"\n'
            '[[registry.upstream]]\nname = "registry.test"\n' + grant("builder")
        )
        shop.start()
        self.pull(shop, "v1", old, token("builder"))
        self.assertLess(self.update(shop, link, new, login=token("builder")), 0.03)
        self.assert_delta(shop)
        self.expect(shop.ask("GET", f"/v2/{APP}/blobs/{new.layer_digest}"), 401)
        path = f"/v2/{APP}/_deltas/{new.layer_digest}?base={old.layer_digest}&format=2&end=10"
        self.expect(shop.ask("GET", path), 401)
        self.expect(shop.ask("GET", path, token("builder")), 200)

    def test_a_delta_uses_only_layers_that_the_client_may_read(self):
        old, new = builds()
        source = self.registry(old, new, logins=[basic("node", "secret")])
        source.add("public/app", "v2", new)
        office = self.node()
        login = f'user = "node"\npassword_file = "{office.write("password", "secret")}"'
        office.configure(grant("shop") + self.upstream(source, login))
        office.start()
        for tag, image in ("v1", old), ("v2", new):
            self.pull(office, tag, image, token("shop"))
        self.pull(office, "v2", new, repository="registry.test/public/app")

        def status(repository, base, login=None):
            path = f"/v2/{repository}/_deltas/{new.layer_digest}?ns=registry.test&base={base}&after=0"
            return office.ask("GET", path, login)

        available, base_unavailable = b"\x02", b"\x03\x01"
        self.assertEqual(status("app", old.layer_digest, token("shop")).body[:1], available)
        self.assertEqual(status("public/app", f"app@{old.layer_digest}", token("shop")).body[:1], available)
        # The delta is cached now.
        self.expect(status("app", old.layer_digest), 401)
        for base in old.layer_digest, f"app@{old.layer_digest}", digest_of(b"unknown"):
            self.assertEqual(status("public/app", base).body, base_unavailable)
            path = f"/v2/public/app/_deltas/{new.layer_digest}?ns=registry.test&base={base}&end=10"
            self.expect(office.ask("GET", path), 503)
        self.expect(status("public/app", "no-digest"), 400)


class Cluster(FullStores, UpdateScenario):
    def test_a_parent_in_the_cluster_and_a_base_on_a_neighbour(self):
        old, new = builds()
        office = ("office", "parent = true", self.upstream(self.registry(old, new)))
        _, first, second = self.zones(office, *[("shop", "copies = 1", CLUSTER_PARENT)] * 2)
        self.pull(second, "v1", old)
        self.pull(first, "v2", new)
        self.assert_delta(first)
        self.pull(second, "v2", new)
        self.assertEqual(layers(second)["deltas"], 0)
        self.assertLess(metric(first, 'received_bytes_total{from="parent"}'), 0.05 * len(new.layer))

    def test_a_peer_in_another_zone(self):
        old, new = builds()
        source = self.registry(old, new)
        office, shop = self.zones(("office", "", self.upstream(source)), ("shop", "", self.upstream(source)))
        self.pull(shop, "v1", old)
        self.pull(office, "v1", old)
        self.pull(office, "v2", new)
        source.down = True
        # The layer is stored last, and can be announced in a later round than its manifest.
        for part in f"manifests/{new.digest}", *(f"blobs/{digest}" for digest in new.blobs):
            wait_until(lambda part=part: shop.ask("GET", f"/v2/{APP}/{part}").status == 200, "gossip has spread")
        self.pull(shop, new.digest, new)
        self.assert_delta(shop)

    def test_replicas_between_zones(self):
        old, new = builds()
        office, shop = self.zones(*[(zone, "", HOSTED + "replicas = 2\n") for zone in ("office", "shop")])
        for tag, image in ("v1", old), ("v2", new):
            self.assertIsNone(self.expect(shop.push("site/app", tag, image), 201).headers["Warning"])
        self.assert_delta(office)
        shop.stop()
        self.pull(office, "v2", new, repository="site/app")

    def test_hosted_replicas_behind_a_parent(self):
        old, new = builds()
        first, second = self.zones(*[("office", "", HOSTED + "replicas = 2\n")] * 2)
        shop, link = self.site(second, '[[access.rule]]\ncontent = "oci/site"\nwho = "anyone"\ngrant = "private"\n')
        self.expect(first.push("site/app", "v1", old), 201)
        self.pull(shop, "v1", old, repository="site/app")
        self.expect(first.push("site/app", "v2", new), 201)
        first.stop()
        self.assertLess(self.update(shop, link, new, repository="site/app"), 0.03)


class Bundles(FullStores, UpdateScenario):
    def setUp(self):
        super().setUp()
        self.old, self.new = builds()
        source = self.registry(self.old, self.new)
        self.office, self.ship = self.node(self.upstream(source)), self.node(self.upstream(source))
        self.pull(self.ship, "v1", self.old)
        self.pull(self.office, "v1", self.old)
        self.pull(self.office, "v2", self.new)
        source.blobs.clear()
        self.inventory, self.bundle = self.ship.folder / "inventory", self.office.folder / "bundle"
        self.ship.command("inventory", "-o", self.inventory)
        self.trust = ["--trust", self.office.command("key").stdout.split()[0]]

    def export(self, *options):
        result = self.office.command("export", "-o", self.bundle, "--inventory", self.inventory, *options, f"{APP}:v2")
        return self.bundle.read_bytes(), result.stderr

    def test_a_bundle_carries_a_delta(self):
        whole, _ = self.export()
        self.assertTrue(whole.startswith(b"edgenode bundle 1\n"))
        data, report = self.export("--deltas")
        self.assertIn("1 layer delta saved", report)
        self.assertLess(len(data), 0.03 * len(whole))
        self.ship.command("import", *self.trust, self.bundle)
        self.pull(self.ship, "v2", self.new)

    def test_stopped_nodes(self):
        self.office.stop()
        self.ship.stop()
        self.assertLess(len(self.export("--deltas")[0]), 0.03 * len(self.new.layer))
        self.ship.command("import", *self.trust, self.bundle)
        self.ship.start()
        self.pull(self.ship, "v2", self.new)

    def test_a_corrupt_delta_or_a_missing_base_is_reported(self):
        data, _ = self.export("--deltas")
        position = data.index(bytes.fromhex(self.new.layer_digest[7:])) + 200
        self.bundle.write_bytes(data[:position] + bytes([data[position] ^ 1]) + data[position + 1 :])
        result = self.ship.command("import", *self.trust, self.bundle, check=False)
        self.assertIn("cannot be rebuilt from its delta", result.stderr)
        self.bundle.write_bytes(data)
        self.ship.command("rm", "--yes", f"{APP}:v1")
        result = self.ship.command("import", *self.trust, self.bundle, check=False)
        self.assertIn(f"{self.old.layer_digest} is not cached", result.stderr)
        self.assertNotEqual(result.returncode, 0)
        self.export()
        self.ship.command("import", *self.trust, self.bundle)
        self.pull(self.ship, "v2", self.new)


@at_date_of("layer-delta")
class ReleasedBundle(FullStores, UpdateScenario):
    def test_a_bundle_of_format_2_is_imported(self):
        folder = Path(__file__).parents[1] / "Data/releases/layer-delta"
        base = Image("base", (folder / "base.gz").read_bytes())
        node = self.node(self.upstream(self.registry(base)))
        self.pull(node, "v1", base)
        key = (folder / "site.bundle").read_bytes().split()[4].decode()
        node.command("import", "--trust", key, folder / "site.bundle")
        digest = (folder / "target.txt").read_text().strip()
        self.assertEqual(digest_of(self.expect(node.ask("GET", f"/v2/{APP}/blobs/{digest}"), 200).body), digest)


class Pushes(FullStores, UpdateScenario):
    def start(self, hosted=HOSTED):
        self.office = self.node(hosted)
        self.link = self.serve(Link(self.office))
        self.shop = self.node(f'[[registry.upstream]]\nname = "site"\nurl = "{self.link.url}"\npush = ["anyone"]\n')

    def push(self, tag, image):
        before = self.link.count
        self.expect(self.shop.push("site/app", tag, image), 201)
        wait_until(lambda: self.office.ask("GET", f"/v2/site/app/manifests/{tag}").status == 200, "the push arrives")
        self.pull(self.office, tag, image, repository="site/app")
        return (self.link.count - before) / len(image.layer)

    def test_a_push_goes_up_as_a_delta(self):
        old, new = builds()
        self.start()
        self.assertGreater(self.push("v1", old), 1)
        self.assertLess(self.push("v2", new), 0.03)
        self.assert_delta(self.shop)

    def test_a_registry_without_deltas_gets_the_layer(self):
        old, new = builds()
        self.start("[bandwidth]\ndeltas = false\n" + HOSTED)
        self.push("v1", old)
        self.assertLess(self.push("v2", new), 1.03)
        self.assertEqual(layers(self.shop)["whole"], {"no_base": 1, "source_has_no_deltas": 1})

    def test_a_bad_delta_is_refused(self):
        self.start()
        delta, target = gzip.compress(b"no delta"), digest_of(b"layer")
        self.expect(self.office.upload("site/app", delta), 201)
        self.expect(self.office.ask("POST", f"/v2/site/app/_deltas/{target}?upload={digest_of(delta)}"), 400)
        self.expect(self.office.ask("HEAD", f"/v2/site/app/blobs/{target}"), 404)
