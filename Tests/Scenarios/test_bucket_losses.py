"""A bucket that loses or changes objects."""

from bucket_nodes import (
    FAST,
    NO_POLL,
    SMALL,
    BucketScenario,
    Gateway,
    await_problem,
    copy_of,
    doctor,
    is_on_disk,
    large,
    paused,
)
from cluster import status
from harness import wait_until
from hosted_images import APP
from upstreams import Image

COLLECT = 'collect_after = "0s"\n'


def await_missing(node, count):
    wait_until(lambda: status(node)["hosted"].get("missing", {}).get("total") == count, f"{count} names are missing", 20)


class Segments(BucketScenario):
    def write(self, node):
        """Returns the segments of a push and of a deletion."""
        self.deleted, self.kept = self.push(node, "deleted", Image("deleted")), large("kept")
        earlier = self.keys("log/records-")
        self.push(node, "kept", self.kept)
        self.expect(self.remove(node, self.deleted), 202)
        return [key for key in self.keys("log/records-") if key not in earlier]

    def assert_whole(self):
        node = self.office(FAST + COLLECT)
        node.command("gc")
        self.assert_deleted(node, self.deleted)
        self.assert_pullable(node, self.kept)

    def test_a_new_node_repairs_segments_from_their_copies(self):
        first = self.office()
        missing, corrupt = self.write(first)
        first.stop()
        self.s3.delete(missing)
        self.s3.put(corrupt, b"damaged")
        self.assertRegex(doctor(first), f"PROBLEM .*{missing} is missing")
        self.assert_whole()
        for key in missing, corrupt:
            self.assertEqual(self.s3.get(key), self.s3.get(copy_of(key)))

    def test_verify_reports_and_repairs_segments(self):
        node = self.office(NO_POLL)
        missing, corrupt = self.write(node)
        self.s3.delete(missing)
        self.s3.put(copy_of(corrupt), b"damaged")
        self.assertEqual(self.refused(node, 1, "verify").count("has been repaired"), 2)
        node.command("verify")

    def test_a_running_node_writes_lost_records_again(self):
        node = self.office()
        segments = self.write(node)
        with paused(node):
            for key in *segments, *map(copy_of, segments):
                self.s3.delete(key)
        wait_until(lambda: len(self.keys("log/records-")) > 1, "the records are back", 20)
        self.assertIn("has lost the records", node.command("alarms").stdout)
        self.assert_whole()

    def test_a_gap_stops_garbage_collection(self):
        for is_restarted in False, True:
            self.prefix += "x"
            first = self.office(NO_POLL)
            segments = self.write(first)
            self.push(first, "later", Image("later"))
            for key in *segments, *map(copy_of, segments):
                self.s3.delete(key)
            node = self.office(FAST + COLLECT)
            self.assertIn("lost segments", self.refused(node, 69, "gc"))
            self.assertIsNotNone(self.s3.get(self.blob_key(self.kept.layer_digest)))
            if is_restarted:
                self.refused(self.office(node=first), 1, "verify")
                node.command("bucket", "accept-loss")
            else:
                # While the command checks the blobs, the node may repair the log by itself. Both raise the alarm.
                first.command("verify", check=False)
                self.assertIn("has lost the records", first.command("alarms").stdout)
            self.assert_whole()

    def test_expired_objects_stop_garbage_collection(self):
        first = self.office()
        segments = self.write(first)
        first.stop()
        for key in f"{self.prefix}/version", *segments, *map(copy_of, segments):
            self.s3.delete(key)
        node = self.office(FAST + COLLECT)
        self.assertIn("lost its oldest objects", self.refused(node, 69, "gc"))
        await_problem(node, "accept-loss")
        self.assertIsNotNone(self.s3.get(self.blob_key(self.kept.layer_digest)))
        self.refused(first, 1, "verify")
        node.command("bucket", "accept-loss")
        self.assert_whole()


class Blobs(BucketScenario):
    def damage(self, node):
        """Pushes two images, and then deletes the layer of one and corrupts that of the other."""
        missing, corrupt = (self.push(node, tag, large(tag, 2 << 20)) for tag in ("missing", "corrupt"))
        self.s3.delete(self.blob_key(missing.layer_digest))
        self.s3.put(self.blob_key(corrupt.layer_digest), corrupt.layer[::-1])
        return missing, corrupt

    def is_intact(self, images):
        return all(self.s3.get(self.blob_key(image.layer_digest)) == image.layer for image in images)

    def test_the_last_good_copy_is_not_evicted(self):
        gateway = self.serve(Gateway(self.s3))
        node = self.office(port=gateway.port, tables=SMALL)
        images, intact = self.damage(node), self.push(node, "intact", large("intact", 9 << 20))
        self.office(port=gateway.port, tables=SMALL, node=node)
        for number in range(9):
            self.push(node, f"v{number}", large(number, 7 << 20))
        self.assertFalse(is_on_disk(node, intact))
        self.assertEqual([path for verb, path, _ in gateway.requests if verb == "GET" and intact.layer_digest[7:] in path], [])
        wait_until(lambda: self.is_intact(images), "the bucket is repaired", 20)

    def test_the_first_push_repairs_an_unknown_loss(self):
        first = self.office()
        for node, asks in (first, True), (self.office(), True), (self.office(), False):
            images = self.damage(first)
            for image in images:
                if not asks or self.layer(node, image, "HEAD").status == 404:
                    self.expect(node.upload(APP, image.layer), 201)
                self.expect(node.put(APP, "again", image), 201)
            self.assertTrue(self.is_intact(images))

    def test_verify_finds_losses_which_a_restart_remembers(self):
        first = self.office()
        images, node = self.damage(first), self.office()
        self.assertIn(f"missing: {APP}:corrupt", self.refused(node, 1, "verify"))
        await_missing(self.office(node=node), 2)
        self.assertEqual(self.refused(first, 1, "verify").count("has been repaired"), 2)
        self.assertTrue(self.is_intact(images))
        self.assertIn("0 damaged", node.command("verify").stdout)
        await_missing(node, 0)

    def test_lifecycle_rules_are_checked(self):
        gateway, replies = self.serve(Gateway(self.s3)), {"versioning=": "<Status>Enabled</Status>"}
        gateway.hook = lambda request: (200, {}, text.encode()) if (text := replies.get(request.path.partition("?")[2])) else None
        node, expiry = self.office(port=gateway.port), "<Expiration><Days>30</Days></Expiration>"
        cleanup = (
            "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
            "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>"
        )
        for state, prefix, action, expected in [
            ("Enabled", "", cleanup, "written$"),
            ("Disabled", "", expiry, "warning .* delete marker"),
            ("Enabled", f"{self.prefix}/cache/", expiry, "warning .* delete marker"),
            ("Enabled", "", "<Transition><Days>9</Days><StorageClass>GLACIER</StorageClass></Transition>", "PROBLEM the lifecycle"),
            ("Enabled", f"{self.prefix}/blobs/sha256/", expiry, 'PROBLEM the lifecycle rule "r"'),
        ]:
            replies["lifecycle="] = f"<Rule><ID>r</ID><Status>{state}</Status><Filter><Prefix>{prefix}</Prefix></Filter>{action}</Rule>"
            self.assertRegex(doctor(node), expected)
        await_problem(self.office(port=gateway.port, node=node), "lifecycle rule")
        self.assertIn("lifecycle rule", node.command("doctor", "--offline", check=False).stdout)
        gateway.hook = lambda request: (403, {}, b"") if "lifecycle" in request.path else None
        self.assertIn("warning the lifecycle rules were not checked", doctor(node))


class Purges(BucketScenario):
    def has_layer(self, image):
        return self.s3.get(self.blob_key(image.layer_digest)) == image.layer

    def assert_restored(self, *images):
        """A node with an empty disk can serve only what the bucket has."""
        self.assert_pullable(self.office(), *images)

    def test_a_purge_keeps_the_last_copy_of_a_shared_layer(self):
        node = self.office(NO_POLL)
        kept = self.push(node, "kept", large("kept"))
        deleted = self.push(node, "deleted", Image("deleted", kept.layer))
        self.expect(self.remove(node, deleted), 202)
        self.s3.delete(self.blob_key(kept.layer_digest))
        node.command("gc", "--purge")
        self.assertIsNone(self.s3.get(self.blob_key(deleted.digest)))
        self.assert_pullable(node, kept)
        node.command("verify", check=False)
        self.assert_restored(kept)

    def test_a_purge_keeps_the_last_copy_of_an_image_that_another_node_has_restored(self):
        first, second = self.office(NO_POLL), self.office()
        image = self.push(first, "1", large("restored"))
        self.expect(self.remove(first, image), 202)
        wait_until(lambda: second.command("undelete", f"{APP}:1", check=False).returncode == 0, "the image is restored")
        second.stop()
        self.s3.delete(self.blob_key(image.layer_digest))
        first.command("gc", "--purge")
        self.assertTrue(is_on_disk(first, image))
        first.command("verify", check=False)
        self.assert_restored(image)

    def test_a_purge_succeeds_if_a_deleted_layer_is_lost_already(self):
        node = self.office()
        image = self.push(node, "1", large("deleted"))
        self.expect(self.remove(node, image), 202)
        self.s3.delete(self.blob_key(image.layer_digest))
        node.command("gc", "--purge")
        self.assertEqual((self.keys("blobs/"), is_on_disk(node, image)), ([], False))
        self.refused(node, 1, "undelete", f"{APP}:1")
        self.assertIn("0 damaged", node.command("verify").stdout)
        self.push(node, "1", image)
        self.assert_restored(image)

    def test_a_purge_stops_if_the_record_of_an_undelete_is_lost(self):
        first = self.office(NO_POLL)
        image = self.push(first, "1", large("restored"))
        self.expect(self.remove(first, image), 202)
        earlier = self.keys("log/records-")
        first.command("undelete", f"{APP}:1")
        lost = [key for key in self.keys("log/records-") if key not in earlier]
        self.push(first, "later", Image("later"))
        with paused(first):
            for key in *lost, *map(copy_of, lost):
                self.s3.delete(key)
            self.assertIn("lost segments", self.refused(self.office(), 69, "gc", "--purge"))
            self.assertTrue(self.has_layer(image))
        first.command("verify", check=False)
        self.assert_restored(image)

    def test_the_writer_repairs_what_was_purged_because_the_newest_segment_was_lost(self):
        first = self.office(NO_POLL)
        self.push(first, "earlier", Image("earlier"))
        second = self.node()
        self.attach(second)
        earlier = self.keys("log/records-")
        image = self.push(first, "1", large("unknown"))
        lost = [key for key in self.keys("log/records-") if key not in earlier]
        with paused(first):
            for key in *lost, *map(copy_of, lost):
                self.s3.delete(key)
            self.office(node=second).command("gc", "--purge")
            self.assertTrue(self.has_layer(image), "collect_after protects a new layer")
            self.office(FAST + COLLECT, node=second).command("gc", "--purge")
            self.assertFalse(self.has_layer(image))
        first.command("gc", "--purge", check=False)
        wait_until(lambda: self.has_layer(image), "the layer is back", 30)
        self.assert_restored(image)

    def test_a_lost_layer_without_another_copy_is_reported_as_missing(self):
        first = self.office()
        image = self.push(first, "1", large("lost"))
        first.stop()
        node = self.office()
        self.s3.delete(self.blob_key(image.layer_digest))
        node.command("gc", "--purge")
        self.assertIn(f"missing: {APP}:1", self.refused(node, 1, "verify"))
        await_missing(node, 1)
        self.push(node, "1", image)
        await_missing(node, 0)
        self.assert_restored(image)
