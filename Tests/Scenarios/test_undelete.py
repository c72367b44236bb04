"""A deletion can be undone until it is purged, and retention asks before it empties a repository."""

import json
import os

from cluster import status
from hosted_images import APP, DeletionScenario, hosted, referrer, rule, signature_tag
from upstreams import Image, Index, Registry, module_zip


class Undelete(DeletionScenario):
    def test_an_image_returns_whole_at_any_node_after_gc_and_a_restart(self):
        nodes = self.cluster(3, hosted("replicas = 2"))
        platform = Image("platform", os.urandom(300_000))
        index = self.push(nodes[0], "1", Index(platform), platform)
        parts = [self.push(nodes[0], None, referrer("a", index)), self.push(nodes[0], signature_tag(index), Image("b"))]
        withdrawn = self.push(nodes[0], None, referrer("withdrawn", index))
        self.delete(nodes[0], withdrawn.digest)
        for node, name in zip(nodes, (f"{APP}:1", f"{APP}@{index.digest}", APP), strict=True):
            nodes[0].command("rm", "--yes", f"{APP}:1")
            for other in nodes:
                other.command("gc")
            self.expect(node.ask("GET", f"/v2/{APP}/blobs/{platform.layer_digest}"), 404)
            node.stop()
            node.start()
            self.wait_for_peers(nodes)
            self.assertIn(f"can restore {APP}:1\n", node.command("undelete").stdout)
            self.assert_deleted(node, index)
            node.command("undelete", name)
            self.assertEqual([self.tags(other) for other in nodes], [["1", signature_tag(index)]] * 3)
            self.assert_pullable(node, index, platform, *parts)
            self.assert_deleted(node, withdrawn)
        self.assertIn("is not a deleted name", self.refused(nodes[0], 1, "undelete", f"{APP}:1"))

    def test_a_clients_deletions_are_undone_within_the_quota_and_without_moving_a_tag(self):
        node = self.node(hosted('quota = "3MB"'))
        old = self.push(node, "1", Image("old", os.urandom(2_000_000)))
        self.delete(node, old.digest)
        self.expect(node.ask("DELETE", f"/v2/{APP}/blobs/{old.layer_digest}"), 202)
        big = self.push(node, "big", Image("big", os.urandom(2_000_000)))
        new = self.push(node, "1", Image("new"))
        self.assertIn("quota exceeded", self.refused(node, 1, "undelete", APP))
        self.delete(node, big.digest)
        node.command("undelete", f"{APP}@{old.digest}")
        self.assert_pullable(node, old)
        self.assertEqual(node.ask("GET", f"/v2/{APP}/manifests/1").body, new.manifest)

    def test_a_tag_that_the_deletion_had_not_seen_returns_only_if_it_is_reported(self):
        first, second = nodes = self.cluster(2, hosted("replicas = 2"))
        cases = {f"{APP}-{n}": Image(str(n)) for n in range(3)}
        for repository, image in cases.items():
            self.expect(first.push(repository, "1", image), 201)
        second.stop()
        for repository, image in cases.items():
            self.expect(first.push(repository, "unseen", image), 201)
        first.stop()
        second.start()
        for repository, image in cases.items():
            self.expect(second.ask("DELETE", f"/v2/{repository}/manifests/{image.digest}"), 202)
        first.start()
        self.wait_for_peers(nodes)

        for (repository, image), suffix, tags in zip(
            cases.items(), (":1", "@{}", ""), (["1"], ["1", "unseen"], ["1", "unseen"]), strict=True
        ):
            with self.subTest(suffix):
                report = json.loads(first.command("undelete", "--json", repository + suffix.format(image.digest)).stdout)
                self.assertEqual(sorted(name.split(":")[1] for name in report["restored"] if "@" not in name), tags)
                for node in nodes:
                    self.assertEqual(json.loads(node.ask("GET", f"/v2/{repository}/tags/list").body)["tags"], tags)

    def test_a_module_returns_until_it_is_purged(self):
        node = self.node('[[go.hosted]]\nmodules = ["corp.test/*"]\npush = ["anyone"]\n')
        path, archive = "/corp.test/lib/@v/v1.0.0.zip", module_zip("corp.test/lib", "v1.0.0")
        self.expect(node.ask("PUT", path, body=archive), 201)
        node.command("rm", "corp.test/lib")
        node.stop()
        node.command("gc")
        node.command("undelete", "corp.test/lib")
        node.start()
        self.assertEqual(self.expect(node.ask("GET", path), 200).body, archive)
        node.command("rm", "corp.test/lib")
        node.command("gc", "--purge")
        self.assertIn("edgenode restore", self.refused(node, 1, "undelete", "corp.test/lib@v1.0.0"))
        self.expect(node.ask("GET", path), 404, 410)

    def test_only_a_push_takes_the_space_of_the_oldest_deletion(self):
        registry = self.serve(Registry())
        node = self.node('[store]\ncapacity = "64MiB"\n' + registry.table("far.test") + hosted())
        images = {tag: Image(tag, os.urandom(18_000_000)) for tag in "1234"}
        for tag, image in images.items():
            self.delete(node, self.push(node, tag, image).digest)
        mirrored = Image("mirrored", os.urandom(30_000_000))
        registry.add("app", "1", mirrored)
        self.assert_pullable(node, mirrored, repository="far.test/app")
        self.assertIn(f"cannot restore {APP}:1", self.refused(node, 1, "undelete", APP))
        self.assertEqual(self.tags(node), ["2", "3", "4"])
        self.assert_pullable(node, images["2"])

    def test_a_restored_build_does_not_displace_newer_ones(self):
        node = self.node(hosted(rule("keep_last = 2")))
        for tag in "123":
            self.push(node, tag, Image(tag))
        node.command("retention")
        self.assertIn("may delete them again", node.command("undelete", APP).stderr)
        node.command("retention")
        self.assertLessEqual({"2", "3"}, set(self.tags(node)))


class Confirmation(DeletionScenario):
    def fill(self, node, tags):
        for tag in tags:
            self.push(node, tag, Image(tag))

    def test_deleting_most_of_a_repository_is_confirmed_once_for_each_set_of_rules(self):
        node = self.node(hosted(rule("keep_last = 2")))
        self.fill(node, "12345")
        self.assertIn("needs confirmation", node.command("retention", "--dry-run").stdout)
        self.assertIn("3 of its 5 images", node.command("gc").stderr)
        self.assertIn("retention --yes", self.refused(node, 1, "retention"))
        self.assertEqual((len(self.tags(node)), len(status(node)["alarms"])), (5, 1))
        self.assertEqual([problem["code"] for problem in status(node)["active_problems"]], ["retention_deletion_unconfirmed"])
        node.command("retention", "--yes")
        self.assertEqual(status(node)["active_problems"], [])
        self.fill(node, "678")
        node.command("gc")
        self.assertEqual(self.tags(node), ["7", "8"])

        node.configure(hosted(rule("keep_last = 0")))
        node.command("reload")
        for tags in ("abc", "def"):
            self.fill(node, tags)
            self.refused(node, 1, "retention")
            node.command("retention", "--yes")
            self.assertEqual(self.tags(node), [])

    def test_minutes_are_not_taken_for_months(self):
        node = self.node(hosted(rule('tags = ["a"]\nkeep_pushed_within = "6m"') + rule('tags = ["b"]\nkeep_last = 0')))
        self.assertIn('for months, write "180d"', node.command("config", "check").stderr)
        self.fill(node, "ab")
        self.assertIn("meant as months", self.refused(node, 1, "retention"))
        node.command("retention", "--yes")
        self.assertEqual(self.tags(node), ["a"])
