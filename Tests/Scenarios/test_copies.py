"""A copy is not a new write: reverted stores, caches that become replicas, restores, and logs that lose their end."""

import io
import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

from dates import at_date_of
from harness import ROOT, Node, wait_until
from hosted_images import APP, DeletionScenario, hosted
from requirements import needs_root
from rollouts import RolloutScenario, fleet, pins
from upstreams import Image

MODULES = '[[go.hosted]]\nmodules = ["corp.test"]\npush = ["anyone"]\n'
ZIP = "/corp.test/lib/@v/v1.0.0.zip"
PULLS = '[[access.rule]]\ncontent = "oci/site"\nwho = "anyone"\ngrant = "private"\n'
FIXTURES = ROOT / "Tests/Data/releases/head-office"
OLD, NEW, THIRD = Image("old"), Image("new"), Image("third")


def data(node: Node) -> Path:
    return next(path for path in node.folder.rglob("store") if "snapshot" not in path.parts).parent


def take_snapshot(node: Node) -> None:
    node.stop()
    shutil.copytree(data(node), node.folder / "snapshot", ignore=shutil.ignore_patterns("*.sock"))
    node.start()


def revert(node: Node) -> None:
    node.stop()
    shutil.rmtree(directory := data(node))
    shutil.copytree(node.folder / "snapshot", directory)
    node.start()


def target(node: Node, tag: str) -> str | None:
    reply = node.ask("GET", f"/v2/{APP}/manifests/{tag}", headers={"Cache-Control": "no-cache"})
    return reply.headers["Docker-Content-Digest"]


def alarms(node: Node) -> str:
    return node.command("alarms", check=False).stdout


def module(comment: str) -> bytes:
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr(zipfile.ZipInfo("corp.test/lib@v1.0.0/go.mod"), f"module corp.test/lib // {comment}\n")
    return output.getvalue()


class Reverted(DeletionScenario):
    def release(self, node: Node, image: Image) -> None:
        self.push(node, "v1", image)
        self.expect(node.ask("PUT", ZIP, None, module(image.digest)), 201)

    def assert_first_release_wins(self, node: Node) -> None:
        wait_until(lambda: "tag conflict" in node.log and "version conflict" in node.log, "both alarms", 30)
        wait_until(lambda: target(node, "v1") == OLD.digest, "the released image", 30)
        wait_until(lambda: node.ask("GET", ZIP).body == module(OLD.digest), "the released module", 30)

    def test_a_reverted_replica_does_not_replace_a_release(self) -> None:
        one, two = self.cluster(2, hosted('immutable_tags = ["v*"]\nreplicas = 2') + MODULES + "replicas = 2\n")
        self.push(one, "first", THIRD)
        take_snapshot(one)
        self.wait_for_peers([one, two])
        self.release(one, OLD)
        two.stop()
        revert(one)
        self.release(one, NEW)
        two.start()
        for node in one, two:
            self.assert_first_release_wins(node)

    def test_a_backup_returns_the_release_to_a_single_node(self) -> None:
        node = self.node(hosted('immutable_tags = ["v*"]') + MODULES)
        self.push(node, "first", THIRD)
        take_snapshot(node)
        self.release(node, OLD)
        node.command("backup", node.folder / "backup")
        revert(node)
        self.release(node, NEW)
        node.command("restore", node.folder / "backup")
        self.assert_first_release_wins(node)

    def test_a_restore_by_name_does_not_displace_newer_builds(self) -> None:
        node = self.node(hosted("[[registry.hosted.retention]]\nkeep_last = 2"))
        for tag in "abcd":
            self.push(node, tag, Image(tag))
            if tag == "c":
                node.command("backup", node.folder / "backup")
        for tag in "ab":
            self.expect(node.ask("DELETE", f"/v2/{APP}/manifests/{Image(tag).digest}"), 202)
        self.assertIn("restored 2 names", node.command("restore", node.folder / "backup", APP).stdout)
        self.assertIn("restored 0 names", node.command("restore", node.folder / "backup", APP).stdout)
        self.push(node, "e", Image("e"))
        node.command("retention")
        # The rule also keeps the last two tags that have arrived.
        self.assertEqual(self.tags(node), ["b", "d", "e"])


class HeadOffice(RolloutScenario):
    def setUp(self) -> None:
        self.office(more=hosted())
        self.site = self.shop("shop-a", more=PULLS)
        self.backup = self.hq.folder / "backup"

    def tag(self, tag: str, image: Image) -> None:
        self.expect(self.hq.push(APP, tag, image), 201)

    def roll_out(self, *words: str) -> dict:
        change = self.create(*words, source=f"{APP}:stable")
        self.reaches("shop-a", "complete")
        return change

    def replace_machine(self) -> str:
        self.hq.stop()
        shutil.rmtree(data(self.hq))
        notes = self.hq.command("restore", self.backup).stderr
        self.hq.start()
        return notes

    def test_rollouts_and_their_pins_are_restored(self) -> None:
        for image in OLD, NEW:
            self.tag("stable", image)
            self.roll_out()
        self.hq.command("backup", self.backup)
        self.assertIn("restored revision 2 of rollout till", self.replace_machine())
        self.reaches("shop-a", "complete")
        wait_until(lambda: all(image.digest in "".join(pins(self.hq)) for image in (OLD, NEW)), "the pins", 30)
        self.hq.command("rollout", "rollback", "till")
        self.reaches("shop-a", "complete")
        self.assertEqual(target(self.site, "stable"), OLD.digest)
        self.hq.stop()
        self.assertNotIn("rollout till", self.hq.command("restore", self.backup).stderr)
        self.hq.start()
        self.assertEqual(fleet(self.hq)["rollouts"][0]["revision"], 3)

        drill = self.node()
        drill.configure(hosted())
        self.assertIn("till was not restored", drill.command("restore", "--no-identity", self.backup).stderr)

    def test_only_an_operator_replaces_a_lost_revision(self) -> None:
        self.tag("stable", OLD)
        self.roll_out("--refresh", "1h")
        wait_until((data(self.hq) / "fleet/reports").exists, "the site is saved")
        take_snapshot(self.hq)
        self.tag("stable", NEW)
        self.roll_out("--refresh", "1h")
        revert(self.hq)
        self.reaches("shop-a", "failed", "create the rollout again")
        wait_until(lambda: "sites have a newer" in self.hq.command("status").stdout, "the refresh pauses", 30)
        self.assertEqual(target(self.site, "stable"), NEW.digest)
        change = self.roll_out()
        self.assertEqual(change["revision"], 3)
        self.assertIn("may move back", change["notes"][0])
        self.assertEqual(target(self.site, "stable"), OLD.digest)

    def test_a_site_keeps_the_tags_that_its_parent_has_lost(self) -> None:
        for tag in "stable", "deleted":
            self.tag(tag, OLD)
            self.assertEqual(target(self.site, tag), OLD.digest)
        self.hq.command("backup", self.backup)
        for tag in "stable", "later":
            self.tag(tag, NEW)
            self.assert_runs_fresh(tag, NEW)
        self.replace_machine()
        self.restart(self.site)
        for tag in "stable", "later":
            self.assert_runs_fresh(tag, NEW)
            self.assertEqual(alarms(self.site).count(f"has lost the last push of {APP}:{tag}"), 1)
        self.site.command("rm", f"{APP}:later")
        self.assertIsNone(target(self.site, "later"))
        self.tag("stable", OLD)
        self.assertEqual(target(self.site, "stable"), OLD.digest)
        self.expect(self.hq.ask("DELETE", f"/v2/{APP}/manifests/deleted"), 202)
        self.assertIsNone(target(self.site, "deleted"))

    def assert_runs_fresh(self, tag: str, image: Image) -> None:
        self.assertEqual(target(self.site, tag), image.digest)
        self.assert_runs(self.site, tag, image, APP)

    def test_cached_tags_do_not_become_pushes(self) -> None:
        for tag in "stable", "pulled":
            self.tag(tag, OLD)
        self.roll_out()
        self.assert_runs_fresh("pulled", OLD)
        self.site.command("export", "--include-private", "-o", self.site.folder / "bundle", f"{APP}:pulled")
        self.site.configure(hosted())
        self.restart(self.site)
        self.site.wait_for_log("cached before this node hosted it (2)")
        for reference in ("stable", "pulled", OLD.digest) * 2:
            self.expect(self.site.ask("HEAD", f"/v2/{APP}/manifests/{reference}"), 404)
            self.expect(self.site.ask("GET", f"/v2/{APP}/manifests/{reference}"), 404)
        self.assertIn(" 0 names", self.site.command("backup", self.backup).stdout)
        self.site.command("import", self.site.folder / "bundle")
        self.assert_runs_fresh("pulled", OLD)

    @at_date_of("head-office")
    def test_the_released_backup_is_restored(self) -> None:
        with tarfile.open(FIXTURES / "backup.tar.gz") as archive:
            archive.extractall(self.hq.folder)
        self.assertIn("restored revision 1 of rollout till", self.replace_machine())
        self.assertEqual(fleet(self.hq)["rollouts"][0]["images"], [f"{APP}:stable@{OLD.digest}"])


class Log(DeletionScenario):
    def test_a_lost_end_raises_one_alarm(self) -> None:
        node = self.node(hosted())
        log = data(node) / "store/hosted.log"
        for filler in b"", bytes(200):
            self.push(node, "withdrawn", OLD)
            intact = log.read_bytes()
            self.expect(node.ask("DELETE", f"/v2/{APP}/manifests/withdrawn"), 202)
            node.stop()
            log.write_bytes(intact + filler)
            node.start()
            self.assertIn("has lost its end (missing records: 1)", alarms(node))
            node.stop()
            node.start()
            self.assertNotIn("log of hosted content", node.log)

    def test_an_interrupted_write_is_only_a_warning(self) -> None:
        node = self.node(hosted())
        self.push(node, "v1", OLD)
        node.stop()
        with open(data(node) / "store/hosted.log", "ab") as log:
            log.write(b"ENHL")
        node.start()
        node.wait_for_log("discarded 4 unreadable bytes")
        self.assertNotIn("log of hosted content", alarms(node))

    @at_date_of("head-office")
    def test_the_released_position_is_read(self) -> None:
        node = self.node(hosted())
        node.stop()
        shutil.copy(FIXTURES / "hosted.position", data(node) / "store")
        node.start()
        self.assertIn("has lost its end", alarms(node))

    @needs_root
    def test_a_full_disk_deletes_thousands_of_tags(self) -> None:
        if "HAS_OWN_MOUNTS" not in os.environ:
            words = ["unshare", "--mount", sys.executable, "-B", "-m", "unittest", self.id()]
            subprocess.run(words, env={**os.environ, "HAS_OWN_MOUNTS": "1"}, cwd=Path(__file__).parent, check=True)
            return
        node = self.node()
        (disk := node.folder / "disk").mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=48m,mode=700", "tmpfs", disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)
        node.configure(f'[node]\ndata_dir = "{disk}/data"\n' + hosted())
        node.start()
        self.push(node, None, OLD)
        for start in range(0, 3000, 100):
            query = "&".join(f"tag=build-{number:020}" for number in range(start, start + 100))
            self.expect(node.put(APP, f"{OLD.digest}?{query}", OLD), 201)
        with self.assertRaises(OSError):
            (disk / "ballast").write_bytes(bytes(48 << 20))
        node.command("rm", "--yes", APP)
        self.assertIsNone(target(node, f"build-{2999:020}"))
        node.stop()
        (disk / "ballast").unlink()
        node.start()
        self.assertEqual(self.tags(node), [])
