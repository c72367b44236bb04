"""Nodes and commands beside a node of the previous release."""

import os
import subprocess

from harness import PROGRAM, ROOT, wait_until
from layer_updates import APP, builds
from requirements import PREVIOUS, needs_previous, needs_root
from rollouts import RolloutScenario, progress
from upstreams import Image


@needs_previous
class Mixed(RolloutScenario):
    def node(self, configuration=None):
        """Runs the next of `self.programs`."""
        node = super().node()
        node.program = self.programs.pop(0)
        if configuration is not None:
            node.configure(configuration)
            node.start()
        return node

    def test_rollouts_and_deltas_work_in_both_directions(self):
        old, new = builds()
        for office, site in (PREVIOUS, PROGRAM), (PROGRAM, PREVIOUS):
            with self.subTest(office=office):
                self.programs = [office, site]
                self.office(old, new)
                shop = self.shop("shop-a")
                for tag in "v1", "v2":
                    self.create(source=f"{APP}:{tag}", name=tag)
                    self.reaches("shop-a", "complete", rollout=tag)
                self.cut(shop)
                self.assert_runs(shop, "v2", new)
                self.assert_delta(shop)

    def test_candidates_during_an_upgrade_of_the_head_office(self):
        self.programs = [PREVIOUS, PREVIOUS, PROGRAM]
        self.office(Image("1"), Image("2"), Image("3"))
        self.create()
        self.create("--canary", "absent", source=f"{APP}:v2")
        self.hq.program = PROGRAM
        for option in "--dry-run", "--if-revision=1":
            words = ["rollout", "create", "till", "--from", f"{APP}:v3", "--to", "*", option]
            self.assertIn("upgrade it", self.hq.command(*words, check=False).stderr)
        self.restart(self.hq)
        self.assertEqual(self.create("--canary", "shop-a", "--canary-time", "1h", source=f"{APP}:v3")["revision"], 3)
        self.shop("shop-a")
        self.reaches("shop-a", "complete")
        self.shop("shop-b")
        wait_until(lambda: progress(self.hq, "shop-b").get("active_revision") == 1, "the released revision")

    def test_remote_commands_work_in_both_directions(self):
        old, _ = builds()
        for server, client in (PREVIOUS, PROGRAM), (PROGRAM, PREVIOUS):
            with self.subTest(server=server):
                self.programs = [server, client]
                office = self.office(old)
                desk, link = self.site(office)
                desk.command("warm", f"{APP}:v*", "--url", link.url)
                self.assertIn(f"{APP}:v1", desk.command("ls", "--url", link.url).stdout)
                self.source.down = True
                self.assert_runs(office, "v1", old)

    @needs_root
    def test_peers_share_downloads_during_a_rolling_upgrade(self):
        environment = {"PATH": f"/usr/sbin:/sbin:{os.environ['PATH']}", "EDGENODE": PROGRAM, "OLD_EDGENODE": PREVIOUS}
        words = ["timeout", "--kill-after", "20", "600", "scripts/measure-cluster.sh", "upgrade"]
        result = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertIn("4 of 4 upgraded", result.stdout)
