"""A bucket that is unavailable or damaged, and writers that stop while they have a lock."""

import contextlib
import http.client
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import bucket_nodes
import test_bucket
from bucket_nodes import (
    FAST,
    IMMUTABLE,
    MODULE,
    NO_POLL,
    SMALL,
    BucketScenario,
    Gateway,
    await_problem,
    await_saved,
    check,
    copy_of,
    doctor,
    is_on_disk,
    large,
    other_zip,
)
from buckets import Relay
from cluster import status
from harness import freeze, wait_until
from hosted_images import APP
from requirements import needs_tools
from upstreams import Image, Index

QUEUE = FAST + 'when_unreachable = "queue"\n'


def is_segment_write(request):
    return request.command == "PUT" and "/log/records-" in request.path


class Outages(BucketScenario):
    def test_local_content_is_served_and_the_rest_fails_with_the_cause(self):
        relay, first = self.serve(Relay(self.s3.port)), self.office()
        remote = self.push(first, "remote", large("remote"))
        self.expect(self.publish(first), 201)
        node = self.office(port=relay.port)
        local = self.push(node, "local", large("local"))
        relay.state = "down"
        await_problem(node, "is unavailable")
        for _ in "running", "started without the bucket":
            self.assert_pullable(node, local)
            self.assertEqual(self.tags(node), ["local", "remote"])
            for reply in (
                self.layer(node, remote),
                node.ask("GET", f"/{MODULE}/@v/v1.0.0.zip"),
                node.push(APP, "new", Image("new")),
                node.put(APP, "again", local),
                self.publish(node, "v1.1.0"),
                self.remove(node, local),
            ):
                self.assertRegex(self.expect(reply, 503).body, b"unavailable")
            self.office(port=relay.port, node=node)
        self.assertRegex(doctor(node), "PROBLEM s3://.* is unavailable")

        empty = self.office(port=relay.port)
        for path in "manifests/local", f"blobs/{local.layer_digest}", "tags/list", f"referrers/{local.digest}":
            with self.subTest(path):
                self.expect(empty.ask("GET", f"/v2/{APP}/{path}"), 503)
        for path in "@v/v1.0.0.zip", "@v/list", "@latest":
            with self.subTest(path):
                self.expect(empty.ask("GET", f"/{MODULE}/{path}"), 503)
        relay.state = "up"
        for each in node, empty:
            await_saved(each)
            self.assert_pullable(each, local, remote)
            self.assertEqual(self.tags(each), ["local", "remote"])
        self.push(node, "new", Image("new"))

    def test_a_hanging_bucket_does_not_delay_local_content(self):
        relay = self.serve(Relay(self.s3.port))
        node = self.office(port=relay.port)
        image = self.push(node, "v1", large("a"))
        self.expect(self.publish(node), 201)
        relay.state = "silent"
        for _ in "running", "started without the bucket":
            start = time.monotonic()
            self.expect(self.manifest(node, "v1"), 200)
            self.assert_pullable(node, image)
            self.assert_module(node)
            self.assertEqual(self.tags(node), ["v1"])
            self.assertLess(time.monotonic() - start, 5)
            self.office(port=relay.port, node=node)
        start = time.monotonic()
        self.assertIn(b"unavailable", self.expect(node.push(APP, "v2", Image("b")), 503).body)
        self.assertLess(time.monotonic() - start, 25)

    def test_the_status_does_not_claim_that_all_is_saved_before_the_log_is_read(self):
        gateway, requested, released = self.serve(Gateway(self.s3)), threading.Event(), threading.Event()
        self.addCleanup(released.set)
        node = self.office(port=gateway.port)
        self.push(node, "v1", Image("v1"))
        node.stop()

        def delay(request):
            if request.command == "GET" and "/log/records-" in request.path:
                requested.set()
                released.wait(60)

        gateway.hook = delay
        node.start()
        self.assertTrue(requested.wait(30))
        self.assertIn("waiting for its log", check(node)["summary"])
        released.set()
        await_saved(node)

    def test_queued_changes_survive_a_restart_and_a_full_store(self):
        relay = self.serve(Relay(self.s3.port))
        node = self.office(QUEUE, relay.port, SMALL)
        old = self.push(node, "old", Image("old"))
        self.assertIsNone(self.expect(node.put(APP, "old", old), 201).headers["Warning"])
        relay.state = "down"
        self.assertIn("queued", self.expect(self.publish(node), 201).headers["Warning"])
        self.assertIn("queued", self.expect(self.remove(node, old), 202).headers["Warning"])
        queued = []
        for number in range(8):
            if number == 2:
                self.assertRegex(check(node)["summary"], r"unavailable; \d+ names waiting")
                self.office(QUEUE, relay.port, SMALL, node)
            image = large(number, 12 << 20)
            if (reply := node.push(APP, f"v{number}", image)).status != 201:
                break
            self.assertIn("queued", reply.headers["Warning"])
            queued.append(image)
        self.expect(reply, 507)
        self.assertGreater(len(queued), 2)
        self.assertTrue(all(is_on_disk(node, image) for image in queued))
        relay.state = "up"
        await_saved(node)
        self.push(node, "fits", large("fits", 12 << 20))
        node.stop()
        empty = self.office()
        self.assert_pullable(empty, *queued)
        self.assert_module(empty)
        self.assert_deleted(empty, old)

    def test_a_change_is_not_acknowledged_without_its_segment(self):
        gateway, image = self.serve(Gateway(self.s3)), Image("a")
        node = self.office(port=gateway.port, tables=IMMUTABLE)
        gateway.hook = lambda request: (507, {}, b"") if is_segment_write(request) else None
        for _ in "first", "repeated":
            self.expect(node.push(APP, "fixed", image), 503)
            self.expect(self.publish(node), 503)
        gateway.hook = lambda request: None
        self.expect(node.push(APP, "fixed", image), 201)
        self.expect(self.publish(node), 200, 201)
        node.stop()
        empty = self.office()
        self.assertEqual(self.manifest(empty, "fixed").body, image.manifest)
        self.assert_module(empty)

    def test_transient_errors_are_retried(self):
        gateway, image = self.serve(Gateway(self.s3)), large("a", 9 << 20)
        node = self.office(port=gateway.port)
        faults = {
            ("PUT", "/log/records-"): [(503, "SlowDown")] * 5,
            ("PUT", "partNumber=2"): [(400, "RequestTimeout")],
            ("POST", "uploadId="): [(200, "InternalError")],
        }

        def hook(request):
            for (verb, text), replies in faults.items():
                if request.command == verb and text in request.path and replies:
                    code, name = replies.pop()
                    return code, {}, f" <Error><Code>{name}</Code></Error>".encode()
            return None

        gateway.hook = hook
        self.push(node, "v1", image)
        self.assertFalse(any(faults.values()))
        self.assert_pullable(self.office(), image)

    def test_a_push_is_queued_only_with_all_its_blobs(self):
        relay, other, base = self.serve(Relay(self.s3.port)), self.office(FAST + test_bucket.COLLECT), large("base")
        self.push(other, "old", base)
        node, new = self.office(QUEUE, relay.port), Image("new", base.layer)
        self.expect(self.layer(node, base, "HEAD"), 200)
        relay.state = "down"
        self.expect(node.upload(APP, new.config), 201)
        for manifest in new, Index(base):
            self.assertIn(b"cannot be queued", self.expect(node.put(APP, "new", manifest), 503).body)
        self.expect(self.layer(node, base, "HEAD"), 404)
        self.push(node, "new", new)
        self.expect(self.remove(other, base), 202)
        other.command("gc")
        self.assertIsNone(self.s3.get(self.blob_key(base.layer_digest)))
        relay.state = "up"
        await_saved(node)
        self.assert_pullable(self.office(), new)

    def test_a_failed_multipart_upload_is_aborted(self):
        gateway = self.serve(Gateway(self.s3))
        node = self.office(port=gateway.port)
        gateway.hook = lambda request: (500, {}, b"") if "partNumber=2" in request.path else None
        self.expect(node.push(APP, "v1", large("a", 9 << 20)), 503)
        wait_until(lambda: any(verb == "DELETE" and "uploadId" in path for verb, path, _ in gateway.requests), "the abort", 10)
        self.assertEqual(len(self.keys("blobs/")), 1)


class Damage(BucketScenario):
    def test_a_corrupt_or_missing_blob_is_named_and_repaired_by_a_push(self):
        first = self.office()
        corrupt, missing = self.push(first, "corrupt", large("corrupt")), self.push(first, "missing", large("missing"))
        first.stop()
        self.s3.put(self.blob_key(corrupt.layer_digest), corrupt.layer[:-1] + bytes([corrupt.layer[-1] ^ 1]))
        self.s3.delete(self.blob_key(missing.layer_digest))
        node = self.office()
        for image in corrupt, missing:
            with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
                self.assertGreaterEqual(self.layer(node, image).status, 400)
        wait_until(lambda: status(node)["hosted"].get("missing", {}).get("total") == 2, "the status lists both", 10)
        self.assertIn(f"{APP}:corrupt, {APP}:missing", node.command("status").stdout)
        for tag, image in ("corrupt", corrupt), ("missing", missing):
            self.expect(self.layer(node, image, "HEAD"), 404)
            self.push(node, tag, image)
        self.assert_pullable(self.office(), corrupt, missing)

    def test_garbage_collection_finds_a_missing_blob_and_the_node_uploads_its_copy(self):
        node = self.office()
        image = self.push(node, "v1", large("a"))
        self.s3.delete(self.blob_key(image.layer_digest))
        node.command("gc")
        wait_until(lambda: self.s3.get(self.blob_key(image.layer_digest)) == image.layer, "the blob is back", 20)

    def test_a_corrupt_segment_stops_garbage_collection_until_it_is_written_again(self):
        first = self.office()
        image = self.push(first, "v1", large("a"))
        (segment,) = self.keys("log/records-")
        self.push(first, "v2", Image("b"))
        for key in segment, copy_of(segment):
            self.s3.put(key, self.s3.get(key)[:-1])
        second = self.office(FAST + 'collect_after = "0s"\n')
        await_problem(second, f"{segment} is corrupt")
        self.assertIn("is corrupt", second.command("gc", check=False).stderr)
        self.assertEqual(self.tags(second), ["v2"])
        self.assertIn("lost the records of 2 names", self.refused(first, 1, "verify"))
        wait_until(lambda: self.tags(second) == ["v1", "v2"], "the first node writes its records again", 20)
        second.command("bucket", "accept-loss")
        wait_until(lambda: "problem" not in check(second), "the problem ends", 20)
        second.command("gc")
        self.assert_pullable(self.office(), image)

    def test_an_emptied_bucket_is_filled_again(self):
        node = self.office()
        image = self.push(node, "v1", large("a"))
        with bucket_nodes.paused(node):
            self.delete_everything()
        self.assert_filled(image)

    def test_an_emptied_bucket_is_filled_again_although_a_write_of_a_segment_arrives_late(self):
        gateway, writes, is_repairing, is_emptied = self.serve(Gateway(self.s3)), [], threading.Event(), threading.Event()

        def hook(request):
            # The copy is so slow that the node takes it for lost, and writes the segment again.
            if is_segment_write(request):
                writes.append(request.path)
                if len(writes) == 2:
                    is_repairing.set()
                    is_emptied.wait(60)
            elif request.command == "PUT" and "/log/copy-" in request.path:
                is_repairing.wait(60)

        gateway.hook = hook
        node = self.office(port=gateway.port)
        image = self.push(node, "v1", large("a"))
        self.assertEqual(len(writes), 2)
        with bucket_nodes.paused(node):
            self.delete_everything()
            is_emptied.set()
            wait_until(lambda: self.keys("log/records-"), "the late write arrives")
        self.assert_filled(image)

    def delete_everything(self):
        for key in self.keys(""):
            self.s3.delete(key)

    def assert_filled(self, image):
        """The node may write the objects in any order."""
        needed = {f"{self.prefix}/version", *map(self.blob_key, [image.digest, *image.blobs])}
        wait_until(lambda: needed <= set(self.keys("")) and self.keys("log/records-"), "the node fills the bucket again", 30)
        self.assertEqual(self.s3.get(f"{self.prefix}/version"), b"edgenode bucket 1\n")
        self.assert_pullable(self.office(), image)


class Locks(BucketScenario):
    def delay(self, is_wanted):
        """Returns a gateway that keeps the first wanted request, as a paused node would, and a function that sends it."""
        gateway, kept, resume = self.serve(Gateway(self.s3)), [], threading.Event()
        self.addCleanup(resume.set)

        def hook(request):
            if not kept and is_wanted(request):
                kept.append(request)
                resume.wait(60)
                return 503, {}, b""
            # The node does nothing else in the meantime.
            if kept:
                resume.wait(60)
            return None

        def send():
            reply = gateway.answer(kept[0])
            resume.set()
            return reply[0]

        gateway.hook, gateway.kept = hook, kept
        return gateway, send

    def paused_collector(self, writer):
        image = self.push(writer, "v1", large("a"))
        self.expect(self.remove(writer, image), 202)
        gateway, send = self.delay(lambda request: request.command == "DELETE" and image.layer_digest[7:] in request.path)
        collector = self.office(NO_POLL + 'collect_after = "0s"\n', gateway.port)
        with ThreadPoolExecutor(1) as pool:
            pool.submit(collector.command, "gc", check=False)
            wait_until(lambda: gateway.kept, "the collector deletes the layer", 20)
            collector.stop()
            return image, send

    def test_the_late_deletion_of_a_dead_collector_is_refused(self):
        writer = self.office()
        image, send = self.paused_collector(writer)
        start = time.monotonic()
        self.push(writer, "v1", image)
        self.assertTrue(5 < time.monotonic() - start < 18)
        self.assertEqual(send(), 403)
        self.assert_pullable(self.office(), image)


@needs_tools("checkers/bin/weed")
class SeaweedFS(test_bucket.Core, Locks):
    kind = "seaweedfs"


class PausedWriter(BucketScenario):
    delay = Locks.delay

    def test_an_immutable_tag_is_acknowledged_once(self):
        gateway, send = self.delay(is_segment_write)
        other, late, winner = self.office(tables=IMMUTABLE), Image("late"), Image("winner")
        wait_until(lambda: self.keys("log/records-"), "the bucket has the immutable tags")
        paused = self.office(NO_POLL, gateway.port)
        with ThreadPoolExecutor(1) as pool:
            push = pool.submit(paused.push, APP, "fixed", late)
            wait_until(lambda: gateway.kept, "the node writes its segment", 20)
            freeze(paused.process)
            try:
                self.push(other, "fixed", winner)
                self.assertEqual(send(), 403)
            finally:
                paused.process.send_signal(signal.SIGCONT)
            self.expect(push.result(), 409, 503)
        self.expect(paused.put(APP, "fixed", late), 409)
        for node in paused, other, self.office():
            self.assertEqual(self.manifest(node, "fixed").body, winner.manifest)

    def test_a_module_whose_upload_outlasts_the_lock_is_decided_once(self):
        gateway, resume = self.serve(Gateway(self.s3)), threading.Event()
        self.addCleanup(resume.set)
        slow, other = self.office(port=gateway.port), self.office()
        versions = "v1.0.0", "v1.1.0"

        def hook(request):
            if "/blobs/" in request.path:
                resume.wait(9)

        gateway.hook = hook
        with ThreadPoolExecutor(2) as pool:
            contested, uncontested = (pool.submit(self.publish, slow, version) for version in versions)
            wait_until(lambda: len(self.keys("log/lock-")) == 2, "the node has both locks", 5)
            self.expect(other.ask("PUT", f"/{MODULE}/@v/v1.0.0.zip", body=other_zip()), 201)
            resume.set()
            self.expect(contested.result(), 409, 503)
            self.expect(uncontested.result(), 201)
        for node in slow, other, self.office():
            self.assertEqual(node.ask("GET", f"/{MODULE}/@v/v1.0.0.zip").body, other_zip())
            self.assert_module(node, "v1.1.0")
