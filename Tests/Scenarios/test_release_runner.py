"""`edgenode rollout run` runs each revision at a site, and canaries wait for it (docs/fleet/rollouts.md)."""

import json
import os
import shutil
import subprocess
import time

from dates import at_date_of
from full_stores import data_directory
from harness import ROOT, wait_until
from layer_updates import APP
from requirements import OLDER, needs_older, needs_root
from rollouts import RolloutScenario, fleet, progress
from runners import start_runner
from upstreams import Image

RELEASED = ROOT / "Tests/Data/releases/runners"
IMAGES = [Image("first"), Image("second")]


def runs(node):
    """The revisions for which the program has started."""
    file = node.folder / "runs"
    return [int(line.split()[1]) for line in file.read_text().splitlines()] if file.exists() else []


class RunnerScenario(RolloutScenario):
    def wait(self, node, *options):
        return node.command("rollout", "wait", "till", "--timeout", "60s", *options, check=False)

    def assert_succeeds(self, result):
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def assert_fails(self, result, message):
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        self.assertIn(message, result.stderr)

    def assert_not_promoted(self):
        # The head office checks its canaries every second.
        time.sleep(1.5)
        self.assertFalse(fleet(self.hq)["rollouts"][0]["promoted"])


class Runner(RunnerScenario):
    def test_a_canary_waits_for_its_program_and_stops_a_crashing_build(self):
        self.office(*IMAGES)
        canary, other = self.shop("shop-a"), self.shop("shop-b")
        runner = start_runner(self, canary)
        self.assertEqual(start_runner(self, canary).wait(), 69)
        self.assertIn("stop it first", canary.command("rollout", "run", "till", "--retire", check=False).stderr)
        runner.kill()
        runner.wait()
        self.restart(canary)
        self.create("--canary", "shop-a")
        self.reaches("shop-a", "waiting", "for the runner")
        self.assert_not_promoted()

        start_runner(self, canary)
        self.assert_succeeds(self.wait(self.hq))
        self.assertEqual((canary.folder / "runs").read_text(), f"till 1 {APP}:v1@{IMAGES[0].digest}\n")
        self.assert_fails(self.wait(self.hq, "--run"), "no runner is known at shop-b")
        self.assert_succeeds(self.wait(self.hq, "--run", "--at-least", "1"))

        (canary.folder / "crash").touch()
        self.create("--canary", "shop-a", source=f"{APP}:v2")
        self.assert_fails(self.wait(self.hq), "stopped at the canary shop-a: the program exited with status 3: no database")
        run = progress(self.hq, "shop-a")["run"]
        self.assertEqual((run["state"], run["exit_status"], len(run["output"])), ("failed", 3, 399))
        self.assert_not_promoted()
        self.assertEqual(progress(self.hq, "shop-b")["active_revision"], 1)
        self.assert_fails(self.wait(other, "--timeout", "1s"), "not complete on this node")

        (canary.folder / "crash").unlink()
        canary.command("rollout", "run", "till", "--retry")
        self.reaches("shop-b", "complete")
        self.hq.command("rollout", "rollback", "till")
        self.assert_succeeds(self.wait(self.hq, "--run", "--at-least", "1"))
        self.assertEqual(runs(canary), [1, 2, 2, 3])

    def test_a_site_waits_for_the_run_of_its_own_rollback(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        start_runner(self, shop)
        for revision in 1, 2:
            self.create(source=f"{APP}:v{revision}")
            wait_until(lambda count=revision: len(runs(shop)) == count, f"revision {revision} runs")
            self.assert_succeeds(self.wait(shop, "--run"))
        shop.command("rollout", "rollback", "till")
        self.assert_succeeds(self.wait(shop, "--run"))
        self.assertEqual(runs(shop), [1, 2, 1])

    @at_date_of("runners")
    def test_the_released_formats_open(self):
        signer = (RELEASED / "signer.txt").read_text().strip()
        office, shop = self.node(), self.node()
        for node, folder, name in (office, "office", "hq"), (shop, "site", "shop-a"):
            shutil.copytree(RELEASED / folder, data_directory(node))
            node.configure(f'[node]\nname = "{name}"\n[fleet]\ntrusted_keys = ["{signer}"]\n')
            node.start()
        expected = {"state": "failed", "exit_status": 3, "output": "no database"}
        self.assertEqual(progress(office, "shop-a")["run"], expected)
        self.assertEqual(json.loads(shop.command("rollout", "status", "till", "--json").stdout)["progress"]["run"], expected)


class Faults(RunnerScenario):
    def test_results_survive_restarts_and_a_dead_link(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        block = shop.folder / "block"
        block.touch()
        runner = start_runner(self, shop)
        self.create()
        wait_until(lambda: progress(self.hq, "shop-a").get("run") == {"state": "running"} and runs(shop), "the program runs")
        runner.terminate()
        self.assertEqual(runner.wait(), 0)
        runner = start_runner(self, shop)
        wait_until(lambda: runs(shop) == [1, 1], "an interrupted program runs again")

        self.cut(shop)
        shop.stop()
        block.unlink()
        wait_until(lambda: "waiting for the node" in (shop.folder / "runner.log").read_text(), "the program ends")
        shop.start()
        self.assert_succeeds(self.wait(shop, "--run"))
        runner.kill()
        runner.wait()
        self.restart(shop)
        start_runner(self, shop)
        self.restore(shop)
        self.assert_succeeds(self.wait(self.hq, "--run"))

        self.create(source=f"{APP}:v2")
        self.assert_succeeds(self.wait(self.hq, "--run"))
        self.cut(shop)
        (shop.folder / "crash").touch()
        shop.command("rollout", "rollback", "till")
        wait_until(lambda: "the active revision 1 has failed" in shop.command("status", check=False).stdout, "a local rollback runs")
        self.assertEqual(runs(shop), [1, 1, 2, 1])

    def test_a_timeout_fails_and_a_retired_runner_no_longer_counts(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        runner = start_runner(self, shop, "--timeout", "300ms", script="echo starting; sleep 60")
        self.create("--canary", "shop-a")
        self.assert_fails(self.wait(self.hq), "the program did not finish: timed out after 300ms")
        runner.terminate()
        runner.wait()
        shop.command("rollout", "run", "till", "--retire")
        self.assertNotIn("run", self.reaches("shop-a", "complete"))
        self.assertEqual(start_runner(self, self.hq).wait(), 64)

    def test_a_program_that_keeps_being_interrupted_fails(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        self.create()
        for _ in range(3):
            start_runner(self, shop, script="kill -9 $PPID").wait(60)
        start_runner(self, shop)
        self.reaches("shop-a", "failed", "interrupted 3 times")
        self.assertEqual(runs(shop), [])

    @needs_root
    def test_the_program_stays_root_beside_an_unprivileged_node(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        shop.stop()
        subprocess.run(["chown", "-R", "nobody", shop.folder], check=True)
        shop.start()
        start_runner(self, shop, script="id -u >ids; id -ru >>ids")
        self.create()
        self.assert_succeeds(self.wait(self.hq, "--run"))
        self.assertEqual((shop.folder / "ids").read_text().split(), ["0", "0"])
        self.assertEqual([path for path in data_directory(shop).rglob("*") if os.lstat(path).st_uid == 0], [])

    @needs_older
    def test_an_older_head_office_waits_for_the_program_and_sees_its_failure(self):
        self.source, self.hq = self.registry(*IMAGES), self.node()
        self.hq.program = OLDER
        self.hq.configure(self.upstream(self.source))
        self.hq.start()
        shop = self.shop("shop-a")
        for name in "block", "crash":
            (shop.folder / name).touch()
        start_runner(self, shop)
        self.create("--canary", "shop-a")
        self.reaches("shop-a", "waiting", "for the program")
        self.assert_not_promoted()
        (shop.folder / "block").unlink()
        self.reaches("shop-a", "failed", "status 3: no database")
        self.assert_not_promoted()
