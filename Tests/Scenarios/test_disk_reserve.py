"""Rollbacks, settings and diagnostics while another program keeps the disk full (docs/fleet/reference/nodes.md#the-reserve)."""

import contextlib
import json
import subprocess
import threading

from full_stores import MIB, data_directory, enter_mount_namespace, mount_disk
from harness import wait_until
from requirements import needs_root
from rollouts import progress, site_of
from runners import start_runner
from sites import SiteScenario
from upstreams import Image


class RunawayLog(threading.Thread):
    """Fills a node's disk, and takes each block that becomes free."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.path = data_directory(node) / "runaway.log"
        self.is_full, self.ended = threading.Event(), threading.Event()
        self.start()
        assert self.is_full.wait(120)

    def run(self):
        with open(self.path, "wb", buffering=0) as log:
            while not self.ended.is_set():
                try:
                    log.write(bytes(MIB))
                except OSError:
                    self.is_full.set()
                    self.ended.wait(0.002)

    def end(self):
        self.ended.set()
        self.join()
        with contextlib.suppress(FileNotFoundError):
            self.path.unlink()


@needs_root
class FullDisk(SiteScenario):
    def node(self, configuration=None):
        node = super().node()
        self.mount(node)
        return node

    def mount(self, node):
        mount_disk(self, node, 96 * MIB)

    def setUp(self):
        super().setUp()
        self.head_office()
        self.repository = f"{self.hq.host}/site/till"
        self.shop = self.enrolled_shop("shop")
        start_runner(self, self.shop)
        self.good = self.release(1)
        self.bad = self.release(2)

    def release(self, number):
        image = Image(number)
        self.expect(self.hq.push(self.repository, "stable", image, self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--from", f"{self.repository}:stable", "--to", "shop")
        self.wait_for_run(number)
        return image

    def wait_for_run(self, revision):
        def has_run():
            now = progress(self.hq, "shop")
            return (now.get("state"), now.get("active_revision"), now.get("run", {}).get("state")) == ("complete", revision, "succeeded")

        wait_until(has_run, f"revision {revision} has run")

    def fill(self, node):
        log = RunawayLog(node)
        self.addCleanup(log.end)
        return log

    def serves(self, image):
        reply = self.shop.ask("GET", f"/v2/{self.repository}/manifests/stable")
        return reply.status == 200 and reply.body == image.manifest

    def runs(self):
        return [line.split("@")[1] for line in (self.shop.folder / "runs").read_text().splitlines()]

    def test_a_rollback_and_diagnostics_work_while_both_disks_are_full(self):
        self.fill(self.shop)
        self.fill(self.hq)
        self.hq.command("rollout", "rollback", "till")
        self.wait_for_run(3)
        self.assertTrue(self.serves(self.good))
        self.assertEqual(self.runs(), [self.good.digest, self.bad.digest, self.good.digest])

        doctor = self.hq.command("site", "doctor", "shop", "--offline", check=False).stdout
        self.assertRegex(doctor, r"(warning|PROBLEM) +disk +0 B of")
        self.assertIn("rollout till, revision 3: complete", self.hq.command("site", "logs", "shop").stdout)
        self.hq.command("site", "alarms", "shop", "--seen")

    def test_a_rollback_at_the_site_outlasts_a_crash_and_the_full_disk(self):
        self.hq.stop()
        log = self.fill(self.shop)
        self.shop.stop()
        self.shop.start()
        self.shop.command("rollout", "rollback", "till")
        self.assertTrue(self.serves(self.good))
        wait_until(lambda: self.runs()[2:] == [self.good.digest], "the program runs the earlier build")

        self.shop.process.kill()
        self.shop.process.wait()
        self.shop.start()
        self.assertFalse(self.serves(self.bad))
        wait_until(lambda: self.serves(self.good), "the tag is switched again")
        log.end()
        self.shop.stop()
        self.shop.start()
        self.assertFalse(self.serves(self.bad))
        wait_until(lambda: self.serves(self.good), "the tag stays")
        self.assertEqual(len(self.runs()), 3)

    def test_settings_and_labels_arrive(self):
        self.fill(self.shop)
        self.fill(self.hq)
        for seconds in 70, 80, 90:
            self.site("config", "shop", "--set", f"limits.idle_timeout={seconds}s")

            def is_applied(seconds=seconds):
                saved = data_directory(self.shop) / "fleet/settings.json"
                return saved.exists() and f"{seconds}s" in json.dumps(json.loads(saved.read_text())["confirmed"])

            wait_until(is_applied, f"the timeout of {seconds} s is confirmed")
        self.site("set", "shop", "--label", "ring=early")
        self.hq.command("rollout", "create", "kiosk", "--from", f"{self.repository}:stable", "--to", "ring=early")
        wait_until(lambda: progress(self.hq, "shop", "kiosk").get("state") == "complete", "the label takes effect")
        self.assertEqual(site_of(self.hq, "shop")["labels"], ["ring=early"])


class ReservedForRoot(FullDisk):
    """The shop's node is not root, as with the package. ext4 gives it none of the blocks that become free."""

    def setUp(self):
        super().setUp()
        self.assertEqual((data_directory(self.shop) / "fleet/active.json").owner(), "nobody")

    def mount(self, node):
        enter_mount_namespace()
        image, disk = node.folder / "disk", data_directory(node)
        disk.mkdir(parents=True)
        subprocess.run(["/usr/sbin/mkfs.ext4", "-q", "-b4096", "-m10", image, "96M"], check=True, capture_output=True)
        subprocess.run(["mount", "-o", "loop", image, disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)

    def machine(self, name, more=""):
        node = super().machine(name, more)
        data_directory(node).chmod(0o700)
        subprocess.run(["chown", "-R", "nobody:", node.folder], check=True)
        return node
