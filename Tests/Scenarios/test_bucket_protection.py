"""Nodes that share only a bucket see each other's protections, and can undo each other's deletions."""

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

    def test_an_undelete_outlasts_the_garbage_collection_of_another_node(self):
        gateway = self.serve(Gateway(self.s3))
        settings = self.s3.settings(self.node(), self.prefix, 'collect_after = "0s"\n', gateway.port)
        holder, restorer, collector = self.cluster(3, hosted("replicas = 1") + settings)
        image = self.push(holder, "1", large("1"))
        self.delete(holder, image.digest)
        holder.command("gc")
        remaining = []

        def collect_before_the_first_lock(request):
            if request.command == "PUT" and "/log/lock-" in request.path:
                gateway.hook = lambda request: None
                remaining.append(len(self.keys("blobs/")))
                collector.command("gc")
                remaining.append(len(self.keys("blobs/")))

        gateway.hook = collect_before_the_first_lock
        restorer.command("undelete", f"{APP}:1")
        self.assertEqual(remaining, [3, 0])
        holder.stop()
        self.assert_pullable(restorer, image)

    def test_an_undelete_replaces_a_corrupt_blob_with_the_copy_of_a_peer(self):
        holder, restorer = self.cluster(2, hosted("replicas = 1") + self.s3.settings(self.node(), self.prefix))
        image = self.push(holder, "1", large("1"))
        self.delete(holder, image.digest)
        key = self.blob_key(image.layer_digest)
        self.s3.put(key, bytes(len(self.s3.get(key))))
        holder.stop()
        self.assertIn("edgenode restore", self.refused(restorer, 1, "undelete", f"{APP}:1"))
        holder.start()
        self.wait_for_peers([holder, restorer])
        restorer.command("undelete", f"{APP}:1")
        holder.stop()
        self.assert_pullable(restorer, image)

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
