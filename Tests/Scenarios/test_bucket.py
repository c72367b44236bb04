"""Hosted content and cached layers in a bucket, while the bucket works."""

import contextlib
import http.client
import json
import tarfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from bucket_nodes import (
    FAST,
    IMMUTABLE,
    MODULE,
    NO_POLL,
    SMALL,
    TABLES,
    BucketScenario,
    Gateway,
    await_saved,
    check,
    doctor,
    is_on_disk,
    large,
    other_zip,
)
from cluster import status
from dates import at_date_of
from harness import ROOT, basic, wait_until
from hosted_images import APP, hosted, referrer
from layer_updates import UpdateScenario, below, builds
from upstreams import Image, Index, Registry, digest_of, module_zip

OPEN = '[[access.rule]]\ncontent = ["*"]\nwho = ["anyone"]\ngrant = "private"\n'
COLLECT = 'collect_after = "0s"\n'


class Core(BucketScenario):
    def test_an_empty_disk_serves_all_that_was_acknowledged(self):
        first, big, arm, amd = self.office(), large("big", 17 << 20), Image("arm"), Image("amd")
        index, signature = Index(arm, amd), referrer("signature", big)
        self.push(first, "big", big)
        self.assertTrue(self.s3.get(self.blob_key(big.layer_digest)) == big.layer)
        self.assertEqual(self.s3.get(self.blob_key(big.digest)), big.manifest)
        self.push(first, "multi", index, arm, amd)
        self.push(first, None, signature)
        self.push(first, "v1", arm, repository="site/other")
        self.expect(self.remove(first, self.push(first, "deleted", Image("deleted"))), 202)
        for version in "v1.0.0", "v1.1.0":
            self.expect(self.publish(first, version), 201)
        first.stop()
        self.assertEqual(self.s3.get(self.blob_key(digest_of(module_zip(MODULE)))), module_zip(MODULE))

        # Each of these is the first request that a node gets.
        referrers = self.expect(self.office().ask("GET", f"/v2/{APP}/referrers/{big.digest}"), 200)
        self.assertEqual([entry["digest"] for entry in json.loads(referrers.body)["manifests"]], [signature.digest])
        self.assertEqual(self.office().ask("GET", f"/{MODULE}/@v/list").body, b"v1.0.0\nv1.1.0\n")
        self.assertEqual(json.loads(self.office().ask("GET", f"/{MODULE}/@latest").body)["Version"], "v1.1.0")
        node = self.office()
        part = self.layer(node, big, headers={"Range": "bytes=9000000-9000099"})
        self.assertEqual(self.expect(part, 206).body, big.layer[9_000_000:9_000_100])
        self.assertEqual(self.tags(node), ["big", "multi"])
        self.assertEqual(self.manifest(node, "multi").body, index.manifest)
        self.assertEqual(self.layer(node, arm, "HEAD").headers["Content-Length"], str(len(arm.layer)))
        self.assert_pullable(node, big, index, arm, amd, signature)
        self.assert_deleted(node, Image("deleted"))
        self.assert_module(node)
        self.assertEqual(node.ask("GET", f"/{MODULE}/@v/v1.1.0.mod").body, f"module {MODULE}\n".encode())
        wait_until(lambda: self.catalog(node) == [APP, "site/other"], "the catalog is complete", 20)
        self.assertEqual(check(node), {"name": "bucket", "summary": "available"})
        self.assertRegex(doctor(node), "^ok s3://.* can be listed, read and written$")
        node.command("verify")

    def test_racing_nodes_decide_a_name_once(self):
        nodes = [self.office(NO_POLL, tables=IMMUTABLE) for _ in range(3)]

        def race(number):
            start = threading.Barrier(len(nodes))
            images = [Image(f"{number} {node.port}") for node in nodes]

            def push(node, image):
                self.push(node, None, image)
                start.wait(30)
                return node.put(APP, f"fixed{number}", image).status

            with ThreadPoolExecutor(len(nodes)) as pool:
                statuses = list(pool.map(push, nodes, images))
            self.assertEqual(statuses.count(201), 1, statuses)
            self.assertLess(max(statuses), 500)
            return images[statuses.index(201)]

        winners = [race(number) for number in range(4)]
        for node in *nodes, self.office():
            self.assertEqual([self.manifest(node, f"fixed{number}").body for number in range(4)], [w.manifest for w in winners])
        self.expect(self.publish(nodes[0]), 201)
        self.expect(nodes[1].ask("PUT", f"/{MODULE}/@v/v1.0.0.zip", body=other_zip()), 409)
        self.expect(self.publish(nodes[2]), 200)

    def test_the_log_is_compacted_while_two_nodes_write(self):
        nodes, image = [self.office(), self.office()], Image("a")
        tags = [f"t{number:02}" for number in range(40)]
        self.push(nodes[0], None, image)
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda n: self.expect(nodes[n % 2].put(APP, tags[n], image), 201), range(len(tags))))
        wait_until(lambda: len(self.keys("log/")) < 36, "the segments are merged", 40)
        self.assertEqual(self.tags(self.office()), tags)
        for node in nodes:
            self.assertNotRegex(node.log, "lost records|corrupt")

    def test_garbage_collection_spares_concurrent_pushes(self):
        writer, collector = self.office(FAST + COLLECT), self.office(NO_POLL + COLLECT)
        garbage, images = self.push(writer, "old", large("old")), [large(number) for number in range(8)]
        self.expect(self.remove(writer, garbage), 202)

        def push():
            # Each layer becomes garbage, and is needed again at once.
            for number, image in enumerate(images):
                self.expect(self.remove(writer, self.push(writer, None, image)), 202)
                self.push(writer, f"v{number}", image)

        with ThreadPoolExecutor(1) as pool:
            pushes = pool.submit(push)
            while not pushes.done():
                collector.command("gc")
            pushes.result()
        writer.stop()
        collector.command("gc")
        needed = {self.blob_key(digest) for image in images for digest in (image.digest, *image.blobs)}
        self.assertEqual(set(self.keys("blobs/")), needed)
        self.assert_pullable(self.office(), *images)


class OneNode(BucketScenario):
    def test_a_small_store_evicts_and_fetches_again(self):
        node = self.office(tables=SMALL)
        images = [self.push(node, f"v{number}", large(number, 7 << 20)) for number in range(12)]
        self.assertLess(sum(is_on_disk(node, image) for image in images), 10)
        self.assert_pullable(node, *images, *images)
        self.office(tables=SMALL, node=node)
        self.assert_pullable(node, *images)
        node.command("verify")
        self.assertEqual([name for name in ("missing", "unavailable") if status(node)["hosted"].get(name, {}).get("total")], [])

    def test_existing_content_is_migrated(self):
        node, image, platform = self.node(TABLES), large("a"), Image("platform")
        self.push(node, "v1", image)
        self.push(node, "multi", Index(platform), platform)
        self.expect(self.publish(node), 201)
        self.office(node=node)
        wait_until(lambda: self.keys("log/records-"), "the content is saved", 30)
        await_saved(node)
        node.stop()
        empty = self.office()
        self.assertEqual(self.tags(empty), ["multi", "v1"])
        self.assert_pullable(empty, image, platform)
        self.assert_module(empty)

    def test_a_digest_gives_no_access_from_another_repository(self):
        first, image, pending = self.office(), large("secret"), large("pending")
        self.push(first, "v1", image)
        self.push(first, "v1", Image("other"), repository="site/other")
        self.expect(first.upload(APP, pending.layer), 201)
        node = self.office()
        for hidden in image, pending:
            for method in "HEAD", "GET":
                self.expect(self.layer(node, hidden, method, "site/other"), 404)
            self.expect(node.upload("site/other", hidden.config), 201)
            self.expect(node.put("site/other", "stolen", hidden), 404)
            self.expect(node.ask("POST", f"/v2/site/third/blobs/uploads/?mount={hidden.layer_digest}&from=site/other"), 202)
        self.expect(node.ask("GET", f"/v2/site/other/manifests/{image.digest}"), 404)

    def test_commands_use_the_bucket_while_the_node_is_stopped(self):
        first = self.office()
        kept, removed = self.push(first, "kept", large("kept")), self.push(first, "removed", large("removed"))
        first.stop()
        stopped = self.node()
        self.attach(stopped)
        stopped.configure(TABLES + self.s3.settings(stopped, self.prefix, COLLECT))
        stopped.start()
        self.assertEqual(self.tags(stopped), ["kept", "removed"])
        stopped.stop()
        stopped.command("rm", "--yes", f"{APP}@{removed.digest}")
        stopped.command("gc")
        stopped.command("verify")
        self.assertIsNone(self.s3.get(self.blob_key(removed.layer_digest)))
        node = self.office()
        self.assertEqual(self.tags(node), ["kept"])
        self.assert_pullable(node, kept)

    def test_retention_deletes_from_the_bucket(self):
        node = self.office(tables=hosted('expire_untagged = "7d"\n[[registry.hosted.retention]]\ntags = ["*"]\nkeep_last = 1'))
        for tag in "old", "new":
            self.push(node, tag, Image(tag))
        node.command("retention")
        self.assertEqual(self.tags(self.office()), ["new"])

    def test_recent_garbage_is_kept(self):
        node, image = self.office(), large("a")
        self.expect(self.remove(node, self.push(node, "v1", image)), 202)
        node.command("gc")
        self.assertIsNotNone(self.s3.get(self.blob_key(image.layer_digest)))

    def test_a_site_pulls_through_an_empty_head_office(self):
        first = self.office()
        image = self.push(first, "v1", large("a", 2 << 20))
        self.expect(self.publish(first), 201)
        office = self.office(tables=TABLES.replace("push = ", 'pull = ["anyone"]\npush = '))
        site = self.node(f'[go]\n[upstream]\nparent = ["{office.url}"]\n[[registry.upstream]]\nname = "site"\n{OPEN}')
        self.assertEqual(self.expect(self.manifest(site, "v1"), 200).body, image.manifest)
        self.assert_pullable(site, image)
        self.assert_module(site)

    def test_only_public_layers_are_cached_in_the_bucket(self):
        registry, public, private = self.serve(Registry([basic("ci", "pass")])), large("public"), large("private")
        registry.add("public/app", "v1", public)
        registry.add("private/app", "v1", private)

        def start():
            node = self.node()
            login = f'user = "ci"\npassword_file = "{node.write("password", "pass")}"'
            return self.office('cache_for = "1d"\n', tables=registry.table("far.test", login) + OPEN, node=node)

        def layer_requests():
            return sum(method == "GET" and public.layer_digest in path for method, path, _ in registry.requests)

        first = start()
        self.assert_pullable(first, private, repository="far.test/private/app")
        self.assert_pullable(first, public, repository="far.test/public/app")
        (key,) = wait_until(lambda: self.keys("cache/"), "the layer is copied", 20)
        self.assertEqual(self.s3.get(key), public.layer)
        before, second = layer_requests(), start()
        self.assert_pullable(second, public, repository="far.test/public/app")
        self.assertEqual(layer_requests(), before)
        self.expect(self.layer(second, public, repository="far.test/public/other"), 404)

        self.s3.put(key, bytes(len(public.layer)))
        third = start()
        with contextlib.suppress(http.client.IncompleteRead):
            self.assertNotEqual(self.layer(third, public, repository="far.test/public/app").status, 200)
        self.assert_pullable(third, public, repository="far.test/public/app")
        wait_until(lambda: self.s3.get(key) == public.layer, "the corrupt copy is replaced", 20)
        self.assertEqual(self.keys("cache/"), [key])

    def test_unknown_names_share_listings(self):
        gateway = self.serve(Gateway(self.s3))
        node = self.office(NO_POLL, gateway.port)
        self.push(node, "v1", Image("a"))
        gateway.hook = lambda request: time.sleep(0.2)
        gateway.requests.clear()
        with ThreadPoolExecutor(40) as pool:
            self.assertEqual(set(pool.map(lambda number: self.manifest(node, f"x{number}").status, range(40))), {404})
        self.assertLess(len(gateway.requests), 12)

    @at_date_of("bucket")
    def test_the_first_layout_opens(self):
        with tarfile.open(ROOT / "Tests/Data/releases/bucket/objects.tar.gz") as archive:
            for member in archive:
                self.s3.put(f"{self.prefix}/{member.name}", archive.extractfile(member).read())
        node, image, arm, pending = self.office(tables=IMMUTABLE, attaches=False), Image("image"), Image("arm"), Image("pending")
        self.assertEqual(self.tags(node), ["fixed1", "multi"])
        self.assert_pullable(node, image, arm, Index(arm), referrer("signature", image))
        self.assert_deleted(node, Image("deleted"))
        self.assert_module(node)
        self.expect(node.put(APP, "pending", pending), 201)
        self.expect(node.put(APP, "fixed1", pending), 409)

    def test_another_layout_is_refused(self):
        self.s3.put(f"{self.prefix}/version", b"edgenode bucket 2\n")
        self.assertIn(b"newer edgenode", self.expect(self.office(attaches=False).push(APP, "v1", Image("a")), 503).body)
        self.assertEqual(self.keys(""), [f"{self.prefix}/version"])


class Deltas(BucketScenario, UpdateScenario):
    def test_a_node_that_caches_in_a_bucket_gets_deltas_from_its_parent(self):
        old, new = builds()
        parent = self.node(self.upstream(self.registry(old, new)))
        node = self.office('cache_for = "1d"\n', tables=below(parent.url))
        self.pull(node, "v1", old)
        self.pull(node, "v2", new)
        self.assert_delta(node)
        wait_until(lambda: len(self.keys("cache/")) == 2, "both layers are copied", 20)


class SeveralNodes(BucketScenario):
    def split_push(self, uploader, other):
        image = large("split")
        for blob in image.blobs.values():
            self.expect(uploader.upload(APP, blob), 201)
        self.expect(self.layer(other, image, "HEAD"), 200)
        self.expect(other.put(APP, "latest", image), 201)
        self.assertEqual(self.expect(self.manifest(uploader, "latest"), 200).body, image.manifest)
        self.assert_pullable(other, image)
        self.expect(self.publish(uploader), 201)
        self.assert_module(other)
        self.expect(other.ask("POST", f"/v2/site/copy/blobs/uploads/?mount={image.layer_digest}&from={APP}"), 201)
        return image

    def test_without_a_cluster_new_names_are_served_at_once(self):
        one, two = self.office(NO_POLL), self.office(NO_POLL)
        self.split_push(one, two)
        image = self.push(one, "v2", large("second"))
        self.expect(two.ask("POST", f"/v2/site/copy/blobs/uploads/?mount={image.layer_digest}&from={APP}"), 201)
        self.expect(two.upload("site/copy", image.config), 201)
        self.expect(one.put("site/copy", "v2", image), 201)
        self.assert_pullable(self.office(), image, repository="site/copy")

    def test_garbage_collection_gets_its_turn_among_steady_pushes(self):
        gateway, image = self.serve(Gateway(self.s3)), Image("a")
        writer, collector, done = self.office(port=gateway.port), self.office(FAST + COLLECT), threading.Event()
        garbage = self.push(writer, "old", Image("old"))
        self.expect(self.remove(writer, garbage), 202)
        # The writers keep their locks for most of the time.
        gateway.hook = lambda request: time.sleep(0.4) if request.command == "PUT" and "/records-" in request.path else None

        def push(number):
            self.push(writer, "v1", image, repository=f"site/r{number}")
            while not done.is_set():
                self.expect(writer.put(f"site/r{number}", "v1", image), 201)

        with ThreadPoolExecutor(8) as pool:
            pushes = pool.map(push, range(8))
            try:
                wait_until(lambda: len(self.catalog(writer)) >= 8, "all writers are busy", 30)
                collector.command("gc")
            finally:
                done.set()
            list(pushes)
        self.assertIsNone(self.s3.get(self.blob_key(garbage.layer_digest)))

    def test_without_a_cluster_changes_arrive_with_the_poll(self):
        one, two = self.office(), self.office()
        old, new = self.split_push(one, two), self.push(one, "latest", Image("new"))
        wait_until(lambda: self.manifest(two, "latest").body == new.manifest, "the tag moves", 5)
        self.expect(self.remove(two, old), 202)
        wait_until(lambda: self.manifest(one, old.digest).status == 404, "the deletion arrives", 5)

    def test_in_a_cluster_changes_arrive_at_once(self):
        one, two = self.offices(2)
        old, new = self.split_push(one, two), large("new")
        location = self.expect(one.ask("POST", f"/v2/{APP}/blobs/uploads/"), 202).headers["Location"]
        location = self.expect(two.ask("PATCH", location, body=new.layer[:60_000]), 202).headers["Location"]
        location = self.expect(one.ask("PATCH", location, body=new.layer[60_000:]), 202).headers["Location"]
        self.expect(two.ask("PUT", f"{location}?digest={new.layer_digest}"), 201)
        self.expect(two.upload(APP, new.config), 201)
        self.expect(one.put(APP, "latest", new), 201)
        self.assertEqual(self.manifest(two, "latest").body, new.manifest)
        self.expect(two.put(APP, "fixed", new), 201)
        self.expect(one.put(APP, "fixed", old), 409)
        self.assertEqual(self.tags(one), ["fixed", "latest"])
        self.expect(self.remove(two, old), 202)
        self.assert_deleted(one, old)
        one.stop()
        two.stop()
        self.assert_pullable(self.office(), new)
