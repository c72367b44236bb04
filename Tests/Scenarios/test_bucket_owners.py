"""Who may change a bucket (docs/hosting/hosting.md#share-a-bucket)."""

import tarfile
import time
from concurrent.futures import ThreadPoolExecutor

from bucket_nodes import (
    FAST,
    TABLES,
    BucketScenario,
    await_problem,
    check,
    doctor,
    large,
)
from buckets import Relay
from cluster import status
from dates import at_date_of
from harness import ROOT, wait_until
from hosted_images import APP, hosted
from upstreams import Image, digest_of

COLLECT = FAST + 'collect_after = "0s"\n'
RETENTION = hosted('[[registry.hosted.retention]]\ntags = ["*"]\nkeep_last = 1')


class Owners(BucketScenario):
    def new(self, *arguments, **options):
        return self.office(*arguments, attaches=False, **options)

    def stopped(self, tables=TABLES):
        node = self.node()
        node.configure(tables + self.s3.settings(node, self.prefix, COLLECT))
        return node

    def assert_refused(self, reply):
        self.assertIn(b"edgenode bucket attach", self.expect(reply, 503).body)

    def test_a_prefix_in_use_is_refused(self):
        for number, key in enumerate(["uploads/contract.pdf", "blobs/sha256/" + "0" * 64]):
            self.prefix += str(number)
            self.s3.put(f"{self.prefix}/{key}", b"theirs")
            node = self.new(COLLECT)
            self.assertIn(b"is not empty", self.expect(node.push(APP, "v1", Image("a")), 503).body)
            self.assertIn("is not empty", self.refused(node, 69, "gc"))
            self.assertIn("is not empty", doctor(node))
            self.assertEqual(self.keys(""), [f"{self.prefix}/{key}"])

    def test_only_keys_of_our_own_form_are_deleted(self):
        node = self.new(COLLECT)
        self.push(node, "v1", Image("a"))
        theirs = {f"{self.prefix}/{key}" for key in ("uploads/2024/a.pdf", "verified/b", "blobs/c", "log/records-d", "log/copy-e")}
        for key in theirs:
            self.s3.put(key, b"theirs")
        time.sleep(1.1)
        node.command("gc")
        self.assertEqual(len(self.keys("uploads/")), 1)
        layout = {f"{self.prefix}/oci-layout", self.blob_key(digest_of(b"theirs"))}
        for key in layout:
            self.s3.put(key, b"theirs")
        self.assertIn("OCI layout", self.refused(node, 69, "gc"))
        self.assertLessEqual(theirs | layout, set(self.keys("")))

    def test_another_node_only_reads_until_it_is_attached(self):
        owner, relay = self.new(), self.serve(Relay(self.s3.port))
        old, new = (self.push(owner, tag, Image(tag)) for tag in ("old", "new"))
        settings = COLLECT + 'when_unreachable = "queue"\n', relay.port, RETENTION
        before, staging = self.keys(""), self.new(*settings)
        self.assert_pullable(staging, old, new)
        self.assertEqual(check(staging)["summary"], "available; read-only")
        self.assertIn("bucket attach", staging.command("gc").stderr)
        self.assertIn("bucket attach", staging.command("rm", "--yes", f"{APP}:old", check=False).stderr)
        self.assertIn("does not own", self.refused(staging, 77, "bucket", "accept-loss"))
        for relay.state in "down", "up":
            self.office(*settings, staging)
            self.assert_refused(staging.put(APP, "new", old))
            self.assert_refused(self.remove(staging, old))
        self.assertEqual((self.keys(""), self.tags(staging)), (before, ["new", "old"]))

        name = staging.command("bucket", "attach").stdout.split()[1]
        self.assertIn(f"{name} (this node)", staging.command("bucket", "owners").stdout)
        self.expect(self.remove(staging, old), 202)
        owner.command("bucket", "detach", name)
        self.assert_refused(self.remove(staging, new))
        self.assertIn("not an owner", self.refused(owner, 64, "bucket", "detach", name))
        self.assertIn("last owner", self.refused(owner, 64, "bucket", "detach", owner.command("bucket", "owners").stdout.split()[0]))

    def test_the_status_does_not_advise_deleting_what_others_serve(self):
        self.push(self.new(), "v1", Image("a"))
        staging = self.new(tables=hosted().replace("site", "staging"))
        wait_until(lambda: APP in staging.command("status").stdout, "the status lists the repository", 20)
        self.assertNotIn("edgenode rm", staging.command("status").stdout)

    def test_unrelated_content_is_not_mixed(self):
        staging, owner = self.node(TABLES), self.new()
        own = self.push(staging, "latest", Image("staging"))
        self.push(staging, "own", own)
        self.push(owner, "latest", Image("production"))
        await_problem(self.office(node=staging), "does not use it")
        self.assertEqual((self.manifest(staging, "latest").body, self.tags(owner)), (own.manifest, ["latest"]))
        staging.command("bucket", "attach")
        wait_until(lambda: self.tags(owner) == ["latest", "own"], "the contents are merged", 20)

    def test_one_of_several_new_nodes_claims_the_bucket(self):
        with ThreadPoolExecutor(3) as pool:
            nodes = list(pool.map(lambda _: self.new(), range(3)))
        self.assertEqual(sorted(node.push(APP, "v1", Image("a")).status for node in nodes), [201, 503, 503])

    def test_ownership_passes_to_the_cluster(self):
        node = self.new()
        image = self.push(node, "v1", Image("a"))
        node.stop()
        node.environment["EDGENODE_CLUSTER_LISTEN"] = "127.0.0.1:22891"
        node.command("cluster", "init")
        node.command("rm", "--yes", f"{APP}@{image.digest}")
        self.assertRegex(node.command("bucket", "owners").stdout, r"^cluster-\w{32} \(this node\)\n$")

    def test_a_restore_gives_ownership_only_with_the_identity(self):
        owner = self.new()
        images, backup = [self.push(owner, tag, Image(tag)) for tag in ("old", "new", "newer")], owner.folder / "backup"
        owner.command("backup", backup)
        before, spare = self.keys(""), self.stopped(RETENTION)
        spare.command("restore", "--no-identity", backup)
        spare.start()
        self.assertIn("bucket attach", self.refused(spare, 1, "retention"))
        self.assert_pullable(spare, *images)
        self.assertEqual(self.keys(""), before)
        owner.stop()
        for suffix, options in ("", []), ("-empty", []), ("-claimed", ["--replace-identity"]):
            self.prefix += suffix
            successor = self.stopped()
            if options:
                successor.command("bucket", "attach")
            successor.command("restore", *options, backup)
            successor.start()
            self.expect(self.remove(successor, images[0]), 202)
            self.assertEqual((self.tags(self.new()), len(self.keys("log/owner-"))), (["new", "newer"], 1))

    def test_the_nodes_that_used_a_bucket_without_owners_become_its_owners(self):
        nodes = self.office(), self.office()
        images = [self.push(node, f"v{number}", Image(number)) for number, node in enumerate(nodes)]
        backup, spare = nodes[0].folder / "backup", self.node()
        nodes[0].command("backup", backup)
        spare.configure(TABLES)
        spare.command("restore", "--no-identity", backup)
        # This leaves what 0.3.0 writes.
        for node in nodes:
            node.stop()
            next(node.folder.rglob("bucket.json")).unlink()
        for key in self.keys("log/owner-") + self.keys("log/copy-"):
            self.s3.delete(key)
        for other in self.new(), self.office(node=spare):
            self.assert_refused(self.remove(other, images[0]))
        for node, image in zip(nodes, images, strict=True):
            self.expect(self.remove(self.office(node=node), image), 202)
        self.assertEqual(len(self.keys("log/owner-")), 2)
        wait_until(lambda: len(self.keys("log/copy-")) == len(self.keys("log/records-")), "all segments have copies", 20)

    @at_date_of("bucket-owners")
    def test_the_first_layout_with_owners_opens(self):
        node, self.prefix = self.node(TABLES), "released"
        node.stop()
        data = next(node.folder.rglob("node.key")).parent
        with tarfile.open(ROOT / "Tests/Data/releases/bucket-owners/objects.tar.gz") as archive:
            for member in archive:
                place, name = member.name.split("/", 1)
                if place == "bucket":
                    self.s3.put(f"{self.prefix}/{name}", archive.extractfile(member).read())
                else:
                    (data / name).write_bytes(archive.extractfile(member).read())
        self.office(node=node)
        self.assertEqual(self.tags(node), ["kept", "lost"])
        wait_until(lambda: status(node)["hosted"].get("missing", {}).get("total") == 1, "the loss is known", 20)
        self.push(node, "new", large("new"))
        self.assert_refused(self.new().push(APP, "new", Image("other")))
