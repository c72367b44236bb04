"""Layers reach a registry over a link that breaks, within the registry's limits and the bandwidth limit."""

import json
import random
import re
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import parse_qs, urlsplit

from cluster import status
from full_stores import FullStores, leave_room
from harness import wait_until
from upstreams import Image, Registry, digest_of, error

APP, MIB = "far.test/app", 1 << 20


def image_of(size, seed=0):
    return Image(f"{size}-{seed}", random.Random(seed).randbytes(size))


class ChunkRegistry(Registry):
    """Accepts uploads in chunks. `breaks` has one entry for each PATCH: the connection breaks after so many bytes."""

    def __init__(self, breaks=(), after_break="discard", refuse=lambda chunks, size: None, announce=None):
        self.breaks, self.after_break, self.refuse, self.announce = iter(breaks), after_break, refuse, announce
        self.sessions, self.patches = {}, []
        super().__init__()

    def read_body(self, request):
        limit = next(self.breaks, None) if request.command == "PATCH" else None
        if limit is None:
            return super().read_body(request)
        path, body = urlsplit(request.path).path, request.rfile.read(min(limit, int(request.headers["Content-Length"])))
        self.patches.append(("broken", int(request.headers["Content-Length"]) / MIB))
        if self.after_break == "keep":
            self.sessions[path].append(body)
        elif self.after_break == "forget":
            del self.sessions[path]
        raise ConnectionError

    def sizes(self, outcome):
        """The sizes of the PATCH requests with that outcome, in MiB."""
        return [size for kind, size in self.patches if kind == outcome]

    def progress(self, path, status):
        return status, {"Location": path, "Range": f"0-{max(0, sum(map(len, self.sessions[path])) - 1)}"}, b""

    def answer(self, request):
        url, method = urlsplit(request.path), request.command
        if "/blobs/uploads/" not in url.path:
            return super().answer(request)
        if method == "POST":
            path = url.path + str(uuid.uuid4())
            self.sessions[path] = []
            return 202, {"Location": path, **({"OCI-Chunk-Min-Length": self.announce} if self.announce else {})}, b""
        if (chunks := self.sessions.get(url.path)) is None:
            return error(404, "BLOB_UPLOAD_INVALID")
        if method == "GET":
            return self.progress(url.path, 204)
        if method == "DELETE":
            del self.sessions[url.path]
            return 204, {}, b""
        if method == "PUT":
            if refusal := self.refuse([len(chunk) for chunk in chunks], None):
                return refusal
            blob = b"".join(self.sessions.pop(url.path)) + request.body
            if parse_qs(url.query)["digest"] != [digest_of(blob)]:
                return error(400, "DIGEST_INVALID")
            self.blobs[url.path[4:].split("/blobs/")[0], digest_of(blob)] = blob
            return 201, {}, b""
        refusal = self.refuse([len(chunk) for chunk in chunks], len(request.body))
        if int(request.headers.get("Content-Range", "0-").split("-")[0]) != sum(map(len, chunks)):
            refusal = error(416, "BLOB_UPLOAD_INVALID")
        self.patches.append(("refused" if refusal else "accepted", len(request.body) / MIB))
        if refusal:
            return refusal
        chunks.append(request.body)
        return self.progress(url.path, 202)


def minimum_of_5_mib(chunks, size):
    """A small chunk may be the last, so only the request after it can be refused."""
    return error(400, "BLOB_UPLOAD_INVALID") if size and chunks and chunks[-1] < 5 * MIB else None


class PushUploads(FullStores):
    def start(self, more="", **behavior):
        self.registry = self.serve(ChunkRegistry(**behavior))
        self.table = self.registry.table("far.test", 'push = ["anyone"]')
        self.site = self.node(self.table + more)

    def deliver(self, image, tag="1", repository="app"):
        reply = self.expect(self.site.push(f"far.test/{repository}", tag, image), 201)
        wait_until(lambda: self.registry.digest(repository, tag) == image.digest, "the image arrives")
        self.assertTrue(self.registry.blobs[repository, image.layer_digest] == image.layer)
        self.assertNotIn("no progress", self.site.log)
        return reply

    def test_the_announced_minimum_is_respected(self):
        self.start(breaks=[MIB], refuse=minimum_of_5_mib, announce=5 * MIB)
        self.deliver(image_of(8 * MIB))
        self.assertEqual(self.registry.patches, [("broken", 8), ("accepted", 5), ("accepted", 3)])

    def test_an_unannounced_minimum_restarts_the_upload_with_larger_chunks(self):
        self.start(breaks=[MIB] * 2, refuse=minimum_of_5_mib)
        self.deliver(image_of(18 * MIB))
        self.assertEqual(self.registry.sizes("refused"), [4])
        self.assertEqual(self.registry.sizes("accepted"), [4, 16, 2])
        self.assertFalse(self.registry.sessions)

    def test_small_chunks_that_are_refused_only_at_the_end(self):
        def refuse(chunks, size):
            is_small = size is None and any(chunk < 5 * MIB for chunk in chunks[:-1])
            return error(400, "SIZE_INVALID") if is_small else None

        self.start(breaks=[MIB], refuse=refuse)
        self.deliver(image_of(6 * MIB))
        self.assertEqual(self.registry.sizes("accepted"), [3, 3, 6])

    def test_a_registry_that_accepts_only_one_request_for_each_layer(self):
        def refuse(chunks, size):
            return error(405, "UNSUPPORTED") if size and chunks else None

        self.start(breaks=[MIB], after_break="keep", refuse=refuse)
        self.deliver(image_of(6 * MIB))
        self.assertEqual(self.registry.patches, [("broken", 6), ("refused", 5), ("accepted", 6)])

    def test_chunks_grow_again_up_to_the_registrys_maximum(self):
        def refuse(chunks, size):
            return error(416, "BLOB_UPLOAD_INVALID") if size and size > 4 * MIB else None

        self.start(breaks=[None, MIB], refuse=refuse)
        # Evicting nearly all of the 48 MiB also grows the logs of the store's databases.
        leave_room(self.site, 12 * MIB)
        self.deliver(image_of(44 * MIB))
        self.assertEqual(self.registry.sizes("refused"), [44])
        self.assertEqual(self.registry.sizes("accepted"), [2] * 4 + [4] * 9)

    def test_a_gateway_that_limits_the_size_of_requests(self):
        self.start(refuse=lambda chunks, size: (413, {}, b"<html>") if size and size > 2 * MIB else None)
        self.assertNotIn("Warning", self.deliver(image_of(8 * MIB)).headers)
        self.assertEqual(self.registry.sizes("accepted"), [2] * 4)

    def test_an_upload_that_advances_between_breaks_raises_no_alarm(self):
        self.start(breaks=[MIB] * 2, after_break="keep")
        self.deliver(image_of(4 * MIB))
        self.assertEqual(self.registry.patches, [("broken", 4), ("broken", 3), ("accepted", 2)])

    def test_an_upload_that_makes_no_progress_raises_an_alarm_and_backs_off(self):
        # Each request is received in full, so the number of attempts does not depend on socket buffers.
        self.start(breaks=[8 * MIB] * 100, after_break="forget", announce=8 * MIB)
        image, later = image_of(4 * MIB), Image("later")
        self.expect(self.site.push(APP, "1", image), 201)
        wait_until(lambda: "makes no progress" in self.site.log, "the alarm")
        self.assertIn(image.layer_digest, self.site.command("alarms", check=False).stdout)
        self.assertIn(f"{APP}:1 makes no progress", self.site.command("status", check=False).stdout)
        self.assertNotIn(APP.encode(), self.site.ask("GET", "/api/v1/status").body)
        # Further pushes do not repeat the upload, and other repositories are not delayed.
        self.assertIn("queued", self.expect(self.site.push(APP, "2", later), 201).headers["Warning"])
        self.assertNotIn("Warning", self.expect(self.site.push("far.test/other", "1", later), 201).headers)
        self.assertEqual(self.registry.patches, [("broken", 4)] * 3)
        self.registry.breaks = iter(())
        self.site.command("reload")
        wait_until(lambda: self.registry.digest("app", "2"), "the later push arrives", seconds=50)
        self.assertEqual(self.registry.digest("app", "1"), image.digest)

    def test_cancelling_a_stalled_push_lets_the_later_ones_proceed(self):
        self.start(breaks=[8 * MIB] * 100, after_break="forget", announce=8 * MIB)
        self.expect(self.site.push(APP, "1", image_of(4 * MIB)), 201)
        wait_until(lambda: "makes no progress" in self.site.log, "the alarm")
        self.expect(self.site.push(APP, "2", Image("later")), 201)
        self.assertEqual([problem["code"] for problem in status(self.site)["active_problems"]], ["queued_push_stalled"])
        self.site.command("rm", "--yes", f"{APP}:1")
        wait_until(lambda: self.registry.digest("app", "2"), "the later push arrives", seconds=40)
        self.assertEqual(status(self.site)["active_problems"], [])
        self.assertEqual(len(self.registry.patches), 3)

    def test_all_pushes_together_keep_to_the_bandwidth_limit(self):
        self.start('[bandwidth]\nrate = "1 MiB/s"\n')
        # One layer is sent as a stream, and the other with the request that completes its upload.
        images = {"large": image_of(2 * MIB, 1), "small": image_of(MIB, 2)}
        start = time.monotonic()
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: self.deliver(images[name], repository=name), images))
        self.assertGreater(time.monotonic() - start, 2.6)

    def test_a_reload_lifts_the_bandwidth_limit(self):
        self.start('[bandwidth]\nrate = "64 kbit/s"\n')
        with ThreadPoolExecutor() as pool:
            delivery = pool.submit(self.deliver, image_of(4 * MIB))
            wait_until(lambda: self.registry.sessions, "the upload starts")
            self.site.configure(self.table)
            self.site.command("reload")
            delivery.result()

    def test_a_long_queue_is_delivered_in_order_and_retains_shared_layers(self):
        self.start()
        self.registry.down = True
        images = [Image(str(number), b"shared layer") for number in range(30)]
        for number, image in enumerate(images):
            self.expect(self.site.push(APP, f"t{number % 7}", image), 201)
        self.site.stop()
        self.site.start()
        self.assertEqual(self.site.ask("GET", f"/v2/{APP}/manifests/t1").body, images[29].manifest)

        def hook(request):
            # The registry loses the shared layer after each push, so that the node needs it every time.
            if request.command == "PUT" and "/manifests/" in request.path:
                self.registry.blobs.pop(("app", images[0].layer_digest))
                order.append(request.body)

        # No reload here: it would interrupt the delivery if the node has already retried.
        order, self.registry.hook, self.registry.down = [], hook, False
        wait_until(lambda: self.registry.digest("app", "t1") == images[29].digest, "the last push arrives")
        self.assertEqual(order, [image.manifest for image in images])

        def metric(name):
            return re.search(rf"^{name}\S* (\d+)", self.site.ask("GET", "/metrics").body.decode(), re.MULTILINE)[1]

        wait_until(lambda: metric("edgenode_registry_pushes_waiting") == "0", "the queue is empty")

    def test_a_reload_repeats_only_the_push_that_it_interrupts(self):
        self.start()
        self.registry.down = True
        images = [Image(str(number)) for number in range(5)]
        for image in images:
            self.expect(self.site.push(APP, "1", image), 201)

        def hook(request):
            if request.command != "PUT" or "/manifests/" not in request.path:
                return None
            order.append(request.body)
            reply = self.registry.answer(request)
            if len(order) == 3:
                # The registry has stored the manifest, and withholds its response until the node has given up.
                self.site.command("reload")
                wait_until(lambda: len(order) > 3, "the node continues")
            return reply

        order, self.registry.hook, self.registry.down = [], hook, False
        wait_until(lambda: self.registry.digest("app", "1") == images[4].digest, "the last push arrives")
        self.assertEqual(order, [images[number].manifest for number in (0, 1, 2, 2, 3, 4)])
        self.assertNotIn("refused", self.site.log)

    def test_tags_are_all_delivered_or_refused(self):
        self.start()
        image, tags = Image("tags"), sorted(f"t{number}" for number in range(70))
        self.expect(self.site.push(APP, f"{image.digest}?tag=" + "&tag=".join(tags), image), 201)
        wait_until(lambda: self.registry.digest("app", tags[-1]), "the last tag arrives")
        too_many = "&tag=".join(f"x{number}" for number in range(3000))
        self.expect(self.site.put(APP, f"{image.digest}?tag={too_many}", image), 414)
        self.assertEqual(json.loads(self.site.ask("GET", f"/v2/{APP}/tags/list").body)["tags"], tags)
