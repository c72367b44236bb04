"""Backups in a bucket, and backups of a node that has a bucket (docs/hosting/backup.md)."""

import contextlib
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from bucket_nodes import Gateway, is_on_disk
from buckets import S3Server
from harness import wait_until
from requirements import needs_tools
from test_backup import AMD, APP, PLAIN, BackupScenario, hosted, large


def refusal(status, code):
    return status, {"Content-Type": "application/xml"}, f"<Error><Code>{code}</Code></Error>".encode()


@needs_tools("checkers/bin/minio")
class BucketBackupScenario(BackupScenario):
    kind = "minio"

    @classmethod
    def setUpClass(cls):
        cls.s3 = S3Server(cls.kind)
        cls.addClassCleanup(cls.s3.close)

    def setUp(self):
        super().setUp()
        self.prefix = uuid.uuid4().hex[:8]
        self.url = self.url_of(self.prefix)
        self.gateway = self.serve(Gateway(self.s3))

    def url_of(self, prefix):
        return f"s3://{self.s3.name}/{prefix}"

    def office(self, own=None, more="", start=True):
        """`own` is the prefix of the node's `bucket.url`."""
        node = self.node()
        node.environment["TMPDIR"] = str(self.folder)
        node.configure(hosted() + more + self.s3.settings(node, own, port=self.gateway.port))
        if own:
            node.command("bucket", "attach")
        if start:
            node.start()
        return node

    def key(self, digest, prefix=None):
        return f"{prefix or self.prefix}/blobs/{digest.replace(':', '/')}"

    def keys(self, directory):
        return self.s3.keys(f"{self.prefix}/{directory}/")


class Core(BucketBackupScenario):
    def test_a_machine_is_replaced_with_read_access(self):
        old, big = self.office(), large("big", 9 << 20)
        self.fill(old)
        self.push(old, "big", big)
        self.assertIn("5 names", old.command("backup", self.url).stdout)
        self.assertTrue(self.s3.get(self.key(big.layer_digest)) == big.layer)
        old.stop()
        self.gateway.requests.clear()
        self.assertIn("copied 0 of", old.command("backup", self.url).stdout)
        self.assertEqual([request for request in self.gateway.requests if big.layer_digest[7:] in request[1]], [])
        self.assertEqual((self.keys("locks"), list(self.folder.iterdir())), ([], []))

        self.gateway.hook = lambda request: None if request.command == "GET" else refusal(403, "AccessDenied")
        self.assertIn("access is denied", self.fails(old, 77, "backup", self.url))
        new = self.office()
        new.stop()
        self.assertEqual(len(new.command("restore", "--list", self.url).stdout.splitlines()), 2)
        self.assertIn(f"{APP}:prod {PLAIN.digest}", new.command("restore", "--dry-run", self.url).stdout)
        new.command("restore", "--replace-identity", self.url)
        self.assertEqual(new.command("key").stdout, old.command("key").stdout)
        new.start()
        self.serves_all(new)
        self.pulls(new, "big", big)

    def test_names_are_restored_until_keep_deletes_their_snapshot(self):
        node = self.office()
        self.push(node, "prod", PLAIN)
        node.command("backup", self.url)
        self.push(node, "prod", AMD)
        node.command("backup", self.url)
        node.command("restore", "--snapshot", "1", self.url, f"{APP}:prod")
        self.pulls(node, "prod", PLAIN)
        self.delete(node, PLAIN)
        self.assertIn("deleted 2 snapshots", node.command("backup", "--keep", "1", self.url).stdout)
        self.assertEqual(len(self.keys("snapshots")), 1)
        self.assertNotIn(self.key(PLAIN.layer_digest), self.keys("blobs"))
        self.fails(node, 66, "restore", self.url, f"{APP}:prod")
        self.assertIn(AMD.digest, node.command("restore", "--dry-run", self.url).stdout)


@needs_tools("checkers/bin/weed")
class CoreOnSeaweedFS(Core):
    kind = "seaweedfs"


class Format(BucketBackupScenario):
    def test_a_directory_and_a_prefix_can_be_copied_to_each_other(self):
        node = self.office()
        self.fill(node)
        node.command("backup", self.backup)
        for path in self.backup.rglob("*"):
            if path.is_file():
                self.s3.put(f"{self.prefix}/{path.relative_to(self.backup)}", path.read_bytes())
        self.assertRegex(node.command("backup", self.url).stdout, "snapshot 2: .*copied 0 of")
        for key in self.s3.keys(f"{self.prefix}/"):
            (self.folder / key).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / key).write_bytes(self.s3.get(key))
        for location, number in (self.url, "1"), (self.folder / self.prefix, "2"):
            other = self.office()
            other.command("restore", "--snapshot", number, location)
            self.serves_all(other)
        self.assertIn("another key", self.fails(other, 73, "backup", self.url))
        self.assertEqual(self.keys("locks"), [])

    def test_corrupt_objects_are_named_and_replaced(self):
        node, other = self.office(), self.office()
        self.fill(node)
        node.command("backup", self.url)
        self.s3.put(self.key(AMD.layer_digest), AMD.layer[::-1])
        self.s3.delete(self.key(PLAIN.layer_digest))
        for words in ["--dry-run"], []:
            message = self.fails(other, 65, "restore", *words, self.url)
            self.assertIn(f"{self.url_of(self.key(AMD.layer_digest))} is corrupt", message)
            self.assertIn(f"{self.url_of(self.key(PLAIN.layer_digest))} is missing", message)
        self.serves_module(other)
        self.assertIn("copied 1 of", node.command("backup", self.url).stdout)
        self.assertIn("copied 1 of", node.command("backup", "--verify", self.url).stdout)
        other.command("restore", self.url)
        self.serves_all(other)

    def test_wrong_locations_are_refused(self):
        own = f"{self.prefix}/own"
        node = self.office(own)
        self.push(node, "prod", PLAIN)
        self.s3.put(f"{self.prefix}/photos/cat", b"cat")

        def keys():
            # The node records its settings in its log in the background.
            return [key for key in self.s3.keys(self.prefix) if not key.startswith(f"{own}/log/")]

        before, stranger = keys(), self.office()
        for url in self.url_of(own), self.url_of(f"{own}/cache/backup"):
            self.assertIn("bucket.url", self.fails(node, 73, "backup", url))
        for url in self.url_of(own), f"{self.url}/photos", self.url:
            self.assertIn("not a backup", self.fails(stranger, 73, "backup", url))
            self.assertIn("not a backup", self.fails(stranger, 66, "restore", url))
        self.assertIn("does not exist", self.fails(node, 73, "backup", "s3://absent/backup"))
        self.assertIn("s3://BUCKET", self.fails(node, 64, "backup", "s3://"))
        self.assertEqual(keys(), before)


class Failures(BucketBackupScenario):
    def test_a_slow_backup_renews_its_lock_and_excludes_others(self):
        node, resume = self.office(), threading.Event()
        self.push(node, "prod", large("slow", 2 << 20))
        node.command("backup", self.url)
        slow = large("slower", 4 << 20)
        self.push(node, "next", slow)

        def stall(request):
            if slow.layer_digest[7:] in request.path:
                resume.wait(60)

        self.gateway.hook = stall
        with ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
            stack.callback(resume.set)
            first = pool.submit(node.command, "backup", "--keep", "1", self.url)
            locks = wait_until(lambda: self.keys("locks"), "the backup has its lock", 20)
            self.assertIn("locked", self.fails(node, 69, "backup", self.url))
            self.assertIn("1 name", node.command("restore", "--list", self.url).stdout)
            wait_until(lambda: set(self.keys("locks")) - set(locks), "the lock is renewed", 30)
            self.assertIn("locked", self.fails(node, 69, "backup", self.url))
            self.gateway.requests.clear()
            resume.set()
            self.assertIn("deleted 1 snapshot", first.result().stdout)
        changes = [(verb, path) for verb, path, _ in self.gateway.requests if verb != "GET" and "/snapshots/" in path]
        self.assertEqual([(verb, "X-Amz-Expires=" in path) for verb, path in changes], [("PUT", True), ("DELETE", True)])
        self.s3.put(f"{self.prefix}/locks/lock-all-{int(time.time()) - 600}-1", b"")
        node.command("backup", self.url)
        self.assertEqual(self.keys("locks"), [])

    def test_a_backup_that_may_not_list_leaves_no_lock(self):
        node = self.office()
        self.push(node, "prod", PLAIN)
        node.command("backup", self.url)
        self.gateway.hook = lambda request: refusal(403, "AccessDenied") if "list-type" in request.path else None
        for _ in range(5):
            self.assertIn("access is denied", self.fails(node, 77, "backup", self.url))
            self.assertEqual(self.keys("locks"), [])
        self.gateway.hook = lambda request: None
        node.command("backup", self.url)

    def test_an_outage_is_not_taken_for_corruption(self):
        node = self.office()
        self.push(node, "prod", PLAIN)
        for _ in range(2):
            node.command("backup", self.url)
        self.gateway.hook = lambda request: refusal(503, "SlowDown") if "/snapshots/000001" in request.path else None
        self.assertIn("--keep failed", self.fails(node, 69, "backup", "--keep", "1", self.url))
        self.assertEqual(len(self.keys("snapshots")), 3)
        self.gateway.hook = lambda request: refusal(503, "SlowDown") if "/blobs/" in request.path else None
        self.assertNotIn("corrupt", self.fails(node, 69, "restore", "--dry-run", self.url))


class NodeWithBucket(BucketBackupScenario):
    def test_evicted_layers_are_saved_and_served_without_the_bucket(self):
        node = self.office(f"{self.prefix}-own", '[store]\ncapacity = "64 MiB"\n')
        images = [large(str(number), 12 << 20) for number in range(8)]
        for number, image in enumerate(images):
            self.push(node, f"t{number}", image)
        self.assertLess(sum(is_on_disk(node, image) for image in images), 7)
        self.assertIn("copied 24 of 24", node.command("backup", self.url).stdout)
        node.stop()
        self.assertIn("copied 24 of 24", node.command("backup", self.backup).stdout)
        node.configure(hosted() + self.s3.settings(node, None))
        node.command("restore", self.url)
        node.start()
        for number, image in enumerate(images):
            self.pulls(node, f"t{number}", image)

    def test_a_restore_repairs_a_bucket_and_fills_a_new_one(self):
        own = f"{self.prefix}-own"
        saver = self.office(own)
        saver.stop()
        self.fill(self.office(own))
        self.assertIn("4 names", saver.command("backup", self.url).stdout)
        self.s3.put(self.key(AMD.layer_digest, own), AMD.layer[::-1])
        self.s3.delete(self.key(PLAIN.layer_digest, own))
        self.assertIn(f"not saved: {APP}:prod", self.fails(saver, 1, "backup", self.backup))
        for prefix in own, f"{self.prefix}-new":
            self.office(prefix, start=False).command("restore", "--no-identity", self.url)
            self.serves_all(self.office(prefix))
