"""A site gets what it lacks of a revision in packs (Sources/Fleet/pack-format.md)."""

import http.client
import io
import random
import struct
import threading
import time
import zipfile
from contextlib import closing
from datetime import datetime

from full_stores import MIB, leave_room, mount_disk
from harness import token, token_table, wait_until
from layer_updates import TAR, below, build, changed, layers, program
from requirements import needs_root
from rollouts import FAST, RolloutScenario, hours, progress, site_of
from upstreams import MANIFEST, Image, Server, descriptor, digest_of, error
from wan import WanScenario

PACK = "/api/v1/fleet/pack"
PENDING = b"\1\0\0\0\3"
# The bytes of a TCP and a TLS handshake, and of one report.
NEW_CONNECTION = 7000


def log_time(node, message):
    line = wait_until(lambda: next((line for line in node.log.splitlines() if message in line), None), message)
    return datetime.fromisoformat(line.split()[0]).timestamp()


def small(seed, size=20_000):
    layer = random.Random(seed).randbytes(size)
    return Image(seed, layer, layers=[descriptor(layer, TAR + "+gzip")])


def signature_tag(image):
    return image.digest.replace(":", "-") + ".sig"


def large_signature():
    layer = random.Random(0).randbytes(100_000)
    return Image("signature", layer, layers=[descriptor(layer, "application/vnd.dsse.envelope.v1+json")])


def referrer(seed, image):
    return Image(seed, subject=descriptor(image.manifest, MANIFEST), artifactType="application/x.test")


def frame_ends(pack):
    ends = [0]
    while ends[-1] < len(pack):
        ends.append(ends[-1] + 4 + struct.unpack_from("<I", pack, ends[-1])[0])
    return ends[1:]


def is_for_files(request):
    return request.body[3 + 1 + request.body[3] + 8] == 2


class Relay(Server):
    """An HTTP proxy that buffers. `edit(request, pack)` may return another body, which is cut off if it is shorter."""

    def __init__(self, node):
        self.node, self.edit, self.packs, self.content_bytes = node, lambda request, pack: pack, [], 0
        self.hides_cuts = False
        super().__init__()

    def answer(self, request):
        with closing(http.client.HTTPConnection("127.0.0.1", self.node.port, timeout=120)) as connection:
            connection.request(request.command, request.path, request.body or None, dict(request.headers))
            reply = connection.getresponse()
            body = reply.read()
        headers = {name: value for name, value in reply.getheaders() if name.lower() != "transfer-encoding"}
        if request.path == PACK and reply.status == 200:
            self.packs.append((request.body, body))
            headers["Content-Length"] = len(body)
            body = self.edit(request, body)
            if self.hides_cuts:
                headers["Content-Length"] = len(body)
            request.close_connection = len(body) < headers["Content-Length"]
        if request.path == PACK or self.is_object(request.path):
            self.content_bytes += len(body)
        return reply.status, headers, body

    @staticmethod
    def is_object(path):
        return path.startswith("/v2/") or "/@v/" in path

    def take(self):
        """Returns the number of requests for packs since the last call, and the requests for single objects."""
        paths, self.requests = [path for _, path, _ in self.requests], []
        return paths.count(PACK), [path for path in paths if self.is_object(path)]


class PackScenario(RolloutScenario):
    def relayed_shop(self, more="", start=True):
        self.relay = self.serve(Relay(self.hq))
        shop = self.node()
        shop.configure(f'[node]\nname = "shop-a"\n{below(self.relay.url)}{more}{FAST}{self.trust()}')
        if start:
            shop.start()
        return shop

    def publish(self, images, *options):
        """Adds the images of a dictionary by repository, and creates a revision of them."""
        for name, image in images.items():
            self.source.add(name, "prod", image)
        sources = [word for name in images for word in ("--from", f"registry.test/{name}:prod")]
        self.hq.command("rollout", "create", "till", *sources, "--to", "shop-*", *options)

    def wait(self):
        self.hq.command("rollout", "wait", "till", "--timeout", "100s")

    def assert_runs_offline(self, shop, images):
        self.relay.down = True
        for name, image in images.items():
            self.assert_runs(shop, "prod", image, f"registry.test/{name}")
        self.relay.down = False


class Images(PackScenario):
    def test_a_revision_takes_two_requests_and_unchanged_images_cost_nothing(self):
        self.office()
        shop, data, shared = self.relayed_shop(), program(200_000), b"a layer of several repositories"
        images = {"app": build(data, 1), **{f"tool-{n}": Image(str(n), shared) for n in range(4)}}
        first, late = Image("first signature"), Image("late signature")
        self.source.add("tool-0", signature_tag(images["tool-0"]), first)
        self.publish(images)
        self.wait()
        self.assertEqual(self.relay.take(), (2, []))

        images["app"] = build(changed(data), 2)
        before = self.relay.content_bytes
        self.publish(images)
        self.wait()
        self.assertEqual(self.relay.take(), (2, []))
        self.assertLess(self.relay.content_bytes - before, 3000)
        self.assert_delta(shop)
        self.assertRegex(shop.command("why", "registry.test/app:prod").stdout, r"KiB: \d+ B from \S+ as a delta")
        self.assertNotIn("whole_layers", progress(self.hq, "shop-a"))
        self.assertNotIn("warning", shop.log)

        self.source.add("tool-1", signature_tag(images["tool-1"]), late)
        del images["tool-3"]
        self.publish(images)
        self.wait()
        self.assertEqual(self.relay.take(), (1, []))
        self.assert_runs_offline(shop, images)
        self.relay.down = True
        for name, signature in ("tool-0", first), ("tool-1", late):
            self.pull(shop, signature_tag(images[name]), signature, repository=f"registry.test/{name}")

    def test_private_content_stays_private_and_referrers_arrive(self):
        hosted = '[[registry.hosted]]\nname = "site"\npush = ["token:ci"]\npull = ["token:a"]\n'
        self.office(more=hosted + token_table("ci", "admin") + token_table("a") + token_table("b"))
        image = small("private")
        attached = referrer("sbom", image)
        for reference, content in ("5", image), (attached.digest, attached):
            self.expect(self.hq.push("site/till", reference, content, token("ci")), 201)
        rule = '[[access.rule]]\ncontent = "oci/site"\ngrant = "private"\nwho = "token:till"\n'
        shop = self.relayed_shop(rule + token_table("till"), start=False)
        shop.environment["EDGENODE_UPSTREAM_PARENT_TOKEN_FILE"] = str(shop.write("token", "edgenode_a"))
        shop.start()
        self.create(source="site/till:5")
        self.wait()
        self.assertEqual(self.relay.take(), (2, []))
        self.relay.down = True
        self.pull(shop, "5", image, token("till"), "site/till")
        self.pull(shop, attached.digest, attached, token("till"), "site/till")
        self.expect(shop.ask("GET", f"/v2/site/till/blobs/{image.layer_digest}"), 401, 403)

        for (request, pack), secret in zip(self.relay.packs, (image.manifest, image.layer), strict=True):
            self.assertIn(secret, pack)
            for login in None, token("b"):
                self.assertLess(len(self.expect(self.hq.ask("POST", PACK, login, request), 200).body), 30)
        self.expect(self.hq.ask("POST", PACK, token("a"), request[:-1]), 422)
        self.expect(self.hq.ask("POST", PACK, token("a"), request.replace(b"till", b"tall")), 404)

        self.relay.down = False
        self.expect(self.hq.push("site/other", "1", image, token("ci")), 201)
        self.reaches("shop-a", "complete")
        self.relay.take()
        self.create(source="site/other:1")
        self.wait()
        self.assertEqual(self.relay.take(), (2, []))
        self.assertNotIn(image.layer, self.relay.packs[-1][1])

    def test_private_layers_that_the_site_has_are_confirmed_only_by_the_pack(self):
        self.office(more='[[registry.hosted]]\nname = "site"\npush = ["token:ci"]\npull = ["token:a"]\n' + token_table("ci", "admin") + token_table("a"))
        parts = [f"layer {number}".encode() for number in range(40)]
        image = Image("many", parts[0], layers=[descriptor(part, TAR) for part in parts])
        image.blobs.update({digest_of(part): part for part in parts})
        rule = '[[access.rule]]\ncontent = "oci/site"\ngrant = "private"\nwho = "token:till"\n'
        shop = self.relayed_shop(rule + token_table("till"), start=False)
        shop.environment["EDGENODE_UPSTREAM_PARENT_TOKEN_FILE"] = str(shop.write("token", "edgenode_a"))
        shop.start()
        # The delay leaves time for single requests between the two packs.
        self.relay.edit = lambda request, pack: time.sleep(0.5) or pack
        for repository in "site/first", "site/second":
            self.expect(self.hq.push(repository, "1", image, token("ci")), 201)
            self.create(source=f"{repository}:1")
            self.wait()
            self.assertEqual(self.relay.take(), (2, []))

    def test_a_large_layer_has_its_own_request(self):
        self.office()
        shop, images = self.relayed_shop(), {"app": small("large", 600_000)}
        self.publish(images)
        self.wait()
        self.assertEqual(self.relay.take(), (2, [f"/v2/app/blobs/{images['app'].layer_digest}?ns=registry.test"]))
        self.assert_runs_offline(shop, images)


class Faults(PackScenario):
    def setUp(self):
        super().setUp()
        self.office()
        self.images = {f"app-{n}": small(n) for n in range(6)}
        self.size = sum(len(image.layer) for image in self.images.values())

    def test_a_revision_that_arrives_right_after_an_outage_uses_packs(self):
        shop = self.relayed_shop()
        wait_until(lambda: site_of(self.hq, "shop-a"), "the shop has reported")
        self.relay.down = True
        self.publish(self.images)

        def is_backing_off():
            shop.ask("GET", "/v2/registry.test/unknown/manifests/1")
            return "circuit breaker opened" in shop.log

        wait_until(is_backing_off, "the circuit breaker is open")
        self.relay.take()
        self.relay.down = False
        self.wait()
        self.assertEqual(self.relay.take(), (2, []))
        self.assertNotIn("revision 1: failed", shop.log)

    def test_a_pack_that_is_cut_continues_with_the_missing_entries(self):
        shop, seed = self.relayed_shop(), random.randrange(1 << 32)
        noise = random.Random(seed)

        def cut(request, pack):
            # At any byte of the frame after the first finished item, so that every response makes progress.
            ends = frame_ends(pack)
            first = next(index for index, start in enumerate([0, *ends]) if pack[start + 4] in (2, 4))
            return pack[: noise.randrange(*ends[first : first + 2])] if first + 2 < len(ends) else pack

        self.relay.edit = cut
        self.publish(self.images)
        self.wait()
        packs, objects = self.relay.take()
        self.assertEqual((packs > 10, objects), (True, []), f"seed {seed}")
        self.assert_runs_offline(shop, self.images)

    def test_a_restart_keeps_the_entries_that_have_arrived(self):
        shop, is_cut = self.relayed_shop(), threading.Event()

        def cut(request, pack):
            if not is_for_files(request):
                return pack
            self.relay.down = True
            is_cut.set()
            return pack[: len(pack) * 3 // 4]

        # After an HTTP error, the node may discard the bytes that it has not read yet.
        self.relay.edit, self.relay.hides_cuts = cut, True
        self.publish(self.images)
        self.assertTrue(is_cut.wait(60))
        wait_until(lambda: "failed" in shop.log, "the attempt has ended")
        shop.stop()
        self.relay.edit, self.relay.down, before = lambda request, pack: pack, False, self.relay.content_bytes
        shop.start()
        self.reaches("shop-a", "complete")
        self.assertLess(self.relay.content_bytes - before, self.size / 2)
        self.assert_runs_offline(shop, self.images)

    def test_corrupt_entries_are_fetched_again(self):
        shop, data = self.relayed_shop(), program(200_000)
        self.publish({"app": build(data, 1)})
        self.wait()
        self.relay.take()
        images = {"app": build(changed(data), 2), "tool": small("tool")}

        def corrupt(request, pack):
            ends, pack = frame_ends(pack), bytearray(pack)
            for start, end in zip([0, *ends], ends, strict=False):
                if end - start > 250:
                    pack[end - 100] ^= 1
            return bytes(pack)

        self.relay.edit = corrupt
        self.publish(images)
        self.wait()
        self.assertEqual(sum("/blobs/" in path for path in self.relay.take()[1]), 2)
        self.assertEqual([entry["reason"] for entry in progress(self.hq, "shop-a")["whole_layers"]], ["failed"])
        self.assert_runs_offline(shop, images)

    def test_a_site_waits_for_entries_that_are_not_ready(self):
        shop, image = self.relayed_shop(), small("slow")
        is_waiting = threading.Event()

        def note(request):
            if request.path == PACK and request.body[1] & 1:
                is_waiting.set()

        def delay(request):
            if image.layer_digest in request.path:
                is_waiting.wait(25)

        self.relay.hook, self.source.hook = note, delay
        self.publish({"app": image})
        self.wait()
        self.assertEqual(self.relay.take(), (4, []))
        self.assertTrue(self.relay.packs[1][1].endswith(PENDING))
        self.assertLess(len(self.relay.packs[2][1]), 20)
        self.assert_runs_offline(shop, {"app": image})

    def test_without_packs_all_images_are_looked_up(self):
        shop = self.relayed_shop()
        self.relay.hook = lambda request: (405, {}, b"only GET and HEAD are allowed") if request.path == PACK else None
        self.publish(self.images)
        self.wait()
        self.relay.take()
        self.images["app-0"] = small("new")
        self.publish(self.images)
        self.wait()
        packs, objects = self.relay.take()
        self.assertEqual((packs, {path.split("/")[2] for path in objects}), (1, set(self.images)))
        self.assertTrue(any(signature_tag(self.images["app-0"]) in path for path in objects), objects)
        self.assert_runs_offline(shop, self.images)

    @needs_root
    def test_a_disk_that_fills_during_a_pack(self):
        shop, is_full = self.relayed_shop(start=False), threading.Event()
        disk = mount_disk(self, shop, 64 * MIB)
        shop.start()
        # The relay's threads do not see the mount.
        ballast = self.enterContext(open(disk / "ballast", "wb", buffering=0))

        def fill(request, pack):
            if is_for_files(request) and not is_full.is_set():
                is_full.set()
                ballast.write(bytes(64 * MIB))
            return pack

        self.relay.edit = fill
        self.publish(self.images)
        self.reaches("shop-a", "failed", "space")
        leave_room(shop, 32 * MIB)
        self.reaches("shop-a", "complete")
        self.assert_runs_offline(shop, self.images)


class Retries(PackScenario):
    def setUp(self):
        super().setUp()
        self.office()
        self.shop = self.relayed_shop()

    def assert_has_signature(self, image, signature):
        self.relay.down = True
        self.pull(self.shop, signature_tag(image), signature)

    def test_a_partly_stored_layer_arrives_as_a_delta(self):
        data = program(5_000_000)
        old, new = build(data, 1), build(changed(data), 2)
        self.source.add("app", "next", new)
        stored = threading.Event()

        def cut(request):
            if new.layer_digest not in request.path:
                return None
            if "Range" in request.headers:
                return error(503, "UNAVAILABLE")
            status, headers, body = self.relay.answer(request)
            # The node loses what it has not read when the connection closes.
            request.close_connection, request.finish = True, lambda: stored.wait(60)
            return status, headers, body[:-1000]

        self.relay.hook = cut
        with closing(http.client.HTTPConnection("127.0.0.1", self.shop.port, timeout=60)) as client:
            client.request("GET", f"/v2/registry.test/app/blobs/{new.layer_digest}")
            response = client.getresponse()
            response.read(2_000_000)
            stored.set()
            response.read(len(new.layer))
        self.restart(self.shop)
        self.relay.hook = lambda request: None
        self.publish({"app": old})
        self.wait()
        self.assertTrue(list(self.shop.folder.rglob("*.part")), "the partial download is kept")
        self.relay.take()
        self.publish({"app": new})
        self.wait()
        self.assertEqual(self.relay.take(), (2, []))
        self.assert_delta(self.shop)
        self.assert_runs_offline(self.shop, {"app": new})

    def test_attachments_cross_once_and_within_the_window(self):
        self.publish({"app": small("first")})
        self.wait()
        image, signature = small("second"), small("an archive", 100_000)
        self.source.add("app", signature_tag(image), signature)
        before = self.relay.content_bytes
        self.publish({"app": image}, "--window", hours(3, 4))
        self.reaches("shop-a", "waiting", "for the window")
        self.assertLess(self.relay.content_bytes - before, 10_000)
        self.publish({"app": image}, "--window", hours(-1, 1))
        self.wait()
        self.assertLess(self.relay.content_bytes - before, 140_000)
        self.assertGreater(progress(self.hq, "shop-a")["wan_bytes"], len(image.layer) + len(signature.layer))
        self.assert_has_signature(image, signature)

    def test_a_failed_attempt_keeps_its_attachments(self):
        image, signature = small("app"), large_signature()
        self.source.add("app", signature_tag(image), signature)
        self.source.hook = lambda request: error(404, "BLOB_UNKNOWN") if image.layer_digest in request.path else None
        self.publish({"app": image})
        self.reaches("shop-a", "failed")
        self.assertGreater(self.relay.content_bytes, len(signature.layer))
        self.assert_has_signature(image, signature)

    def sign_installed_image(self):
        """Returns the images of the next revision, and the new signature of `app`."""
        images, signature = {"app": small("app")}, Image("signature")
        self.publish(images)
        self.wait()
        self.source.add("app", signature_tag(images["app"]), signature)
        return {**images, "tool": small("tool")}, signature

    def test_a_new_signature_arrives_although_the_image_pack_fails(self):
        images, signature = self.sign_installed_image()
        self.relay.edit = lambda request, pack: pack if is_for_files(request) else b""
        self.publish(images)
        self.wait()
        self.assert_has_signature(images["app"], signature)

    def test_a_failed_lookup_does_not_count_as_no_new_attachments(self):
        self.source.hook = lambda request: error(500, "UNKNOWN") if "/app/referrers/" in request.path else None
        images = {"app": small("app")}
        self.publish(images)
        self.wait()
        images["tool"] = small("tool")
        count = len(self.relay.packs)
        self.publish(images)
        self.wait()
        self.assertIn(b"\2\0\0\0\2\0", self.relay.packs[count][1], "the pack names the first image")
        self.assert_runs_offline(self.shop, images)


class Modules(PackScenario):
    @staticmethod
    def release(path, version, data):
        output = io.BytesIO()
        with zipfile.ZipFile(output, "w", zipfile.ZIP_DEFLATED) as archive:
            archive.writestr(f"{path}@{version}/go.mod", f"module {path}\n")
            archive.writestr(f"{path}@{version}/data.bin", data)
        return output.getvalue()

    def test_modules_and_their_updates_take_one_request(self):
        hosted = '[go]\nupstreams = "off"\n[[go.hosted]]\nmodules = ["corp.example/*"]\npush = ["token:ci"]\npull = ["anyone"]\n'
        self.office(more=hosted + token_table("ci", "admin"))
        rule = '[go]\n[[access.rule]]\ncontent = "go/*"\ngrant = "private"\nwho = "anyone"\n'
        shop = self.relayed_shop(rule)
        files = {f"corp.example/Lib{n}": program(60_000, n) for n in range(5)}
        for version in "v1.0.0", "v1.0.1":
            zips = {f"/{path.replace('L', '!l')}/@v/{version}.zip": self.release(path, version, data) for path, data in files.items()}
            for route, content in zips.items():
                self.expect(self.hq.ask("PUT", route, token("ci"), content), 201)
            before = self.relay.content_bytes
            self.hq.command("rollout", "create", "till", *[word for path in files for word in ("--from", f"{path}@{version}")], "--to", "shop-*")
            self.wait()
            self.assertEqual(self.relay.take(), (1, []))
            files = {path: changed(data) for path, data in files.items()}
        self.assertLess(self.relay.content_bytes - before, sum(map(len, zips.values())) / 10)
        self.assertEqual(layers(shop)["deltas"], 5)
        self.relay.down = True
        for route, content in zips.items():
            self.assertEqual(digest_of(self.expect(shop.ask("GET", route), 200).body), digest_of(content))


class Enrolled(WanScenario):
    def test_one_changed_image_of_forty_by_satellite(self):
        wan = self.wan()
        site, names = wan.site(), [f"site/service-{n}:1" for n in range(40)]
        for name in names:
            wan.office.publish(name, Image(name, b"shared"))
        wan.office.roll_out("shop", *names)
        self.assertLess(site.line.traffic().replies, 30)
        wan.office.publish("site/service-0:2", image := Image("new"))
        site.line.change(rate=2e6, round_trip=0.6)
        before = site.line.traffic()
        wan.office.roll_out("shop", "site/service-0:2", *names[1:])
        used = site.line.traffic() - before
        seconds = log_time(site.node, "rollout shop, revision 2: complete") - log_time(wan.office, "signed revision 2")
        # The list arrives after 2.5 round trips, and the node then waits 4 seconds before it polls again. If the CPU is too
        # slow for that, the node reports its progress, and the result interrupts the next poll, which closes its connection.
        self.assertLessEqual(used.connections, 0 if seconds < 2.5 * 0.6 + 4 else 1, (seconds, used))
        self.assertTrue(used.replies <= 10 and used.total <= 20_000 + used.connections * NEW_CONNECTION, used)
        self.assertTrue(site.node.serves("site/service-0:2", image))

    def test_three_nodes_fetch_small_layers_once(self):
        wan = self.wan()
        site, images = wan.site(nodes=3), {f"site/app-{n}:1": small(n, 200_000) for n in range(8)}
        for name, image in images.items():
            wan.office.publish(name, image)
        before = site.line.traffic()
        wan.office.roll_out("shop", *images)
        used = site.line.traffic() - before
        self.assertTrue(used.total < 1.2 * 8 * 200_000 and used.replies < 40, used)
        site.line.change(is_up=False)
        for node in site.nodes:
            self.assertTrue(all(node.serves(name, image) for name, image in images.items()))
