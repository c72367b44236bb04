"""Nodes that share only a bucket see each other's protections, and can undo each other's deletions."""

import time

from bucket_nodes import IMMUTABLE, BucketScenario, Gateway, await_saved, large
from harness import wait_until
from hosted_images import APP, hosted, rule


class Protection(BucketScenario):
    def test_a_pin_reaches_a_new_node_and_its_removal_reaches_a_stopped_one(self):
        first = self.office()
        images = [self.push(first, tag, large(tag)) for tag in "12"]
        first.command("pin", f"{APP}:*")
        first.stop()
        second = self.office()
        self.delete(second, images[0].digest, 409)
        second.command("unpin", f"{APP}:*")
        self.delete(second, images[0].digest)
        second.command("pin", f"{APP}:*")
        first.start()
        wait_until(lambda: self.tags(first) == ["2"], "the deletion arrives")
        self.assertNotIn("undid", first.log)

    def test_a_new_node_undoes_a_deletion_until_it_is_purged(self):
        first = self.office()
        image = self.push(first, "1", large("1"))
        self.delete(first, image.digest)
        first.command("gc")
        first.stop()
        second = self.office()
        second.command("undelete", f"{APP}:1")
        self.assert_pullable(second, image)
        self.delete(second, image.digest)
        second.command("gc", "--purge")
        self.assertFalse(self.keys("blobs/"))
        self.refused(second, 1, "undelete", f"{APP}:1")

    def test_other_rules_pause_retention(self):
        strict = self.office(tables=IMMUTABLE)
        for tag in "12":
            self.push(strict, tag, large(tag))
        lenient = self.office(tables=hosted(rule("keep_last = 1")))
        wait_until(lambda: "retention is paused" in lenient.command("status", check=False).stdout, "the rules differ")
        await_saved(strict)
        strict.stop()
        self.assertIn("differ", self.refused(lenient, 1, "retention"))
        self.assertEqual(self.tags(lenient), ["1", "2"])


class UndeleteFromAPeer(BucketScenario):
    """Only the disk of `holder` has an intact copy of the deleted image."""

    def setUp(self):
        super().setUp()
        self.gateway = self.serve(Gateway(self.s3))
        settings = self.s3.settings(self.node(), self.prefix, 'collect_after = "0s"\n', self.gateway.port)
        self.holder, self.restorer, self.collector = self.nodes = self.cluster(3, hosted("replicas = 1") + settings)
        self.image = self.push(self.holder, "1", large("1", 900_000))
        self.delete(self.holder, self.image.digest)
        self.key = self.blob_key(self.image.layer_digest)

    def assert_restores(self):
        self.restorer.command("undelete", f"{APP}:1")
        self.holder.stop()
        self.assert_pullable(self.restorer, self.image)

    def test_another_node_collects_garbage_before_the_write(self):
        self.holder.command("gc")
        blobs = []

        def collect_before_the_first_write(request):
            if request.command == "PUT" and "/log/lock-" in request.path and "/log/lock-all-" not in request.path:
                self.gateway.hook = lambda request: None
                blobs.append(len(self.keys("blobs/")))
                self.collector.command("gc")
                blobs.append(len(self.keys("blobs/")))

        self.gateway.hook = collect_before_the_first_write
        self.assert_restores()
        self.assertEqual(blobs, [3, 0])

    def test_the_copy_in_the_bucket_is_corrupt(self):
        self.s3.put(self.key, bytes(len(self.s3.get(self.key))))
        self.holder.stop()
        self.assertIn("edgenode restore", self.refused(self.restorer, 1, "undelete", f"{APP}:1"))
        self.holder.start()
        self.wait_for_peers(self.nodes)
        self.assert_restores()

    def test_the_upload_takes_longer_than_a_call(self):
        self.holder.command("gc")
        self.assertFalse(self.keys("blobs/"))
        self.gateway.hook = lambda request: time.sleep(12) if request.command == "PUT" and self.key in request.path else None
        self.assert_restores()

    def test_the_peer_has_a_pending_upload_of_the_layer(self):
        path = f"/v2/site/other/blobs/uploads/?digest={self.image.layer_digest}"
        self.expect(self.holder.ask("POST", path, body=self.s3.get(self.key)), 201)
        self.s3.delete(self.key)
        self.assert_restores()
