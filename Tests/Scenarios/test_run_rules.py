"""A runner's program starts once for each change of content, inside its window, and again after a retry (docs/fleet/rollouts.md)."""

import json
import shutil

from dates import at_date_of
from full_stores import data_directory
from harness import PROGRAM, ROOT, wait_until
from layer_updates import APP
from machines import recipe
from requirements import LATEST, needs_latest
from rollouts import hours, progress
from runners import PROGRAM as SCRIPT
from runners import start_runner
from test_client_node_link import LinkScenario, rollouts
from test_release_runner import IMAGES, RunnerScenario, runs

RELEASED = ROOT / "Tests/Data/releases/run-retry"
POSTPONING = "[ ! -e busy ] || exit 75\n" + SCRIPT


class RuleScenario(RunnerScenario):
    def settles(self, name, revision, state="succeeded"):
        def is_settled():
            now = progress(self.hq, name)
            return (now.get("active_revision"), now.get("run", {}).get("state")) == (revision, state)

        wait_until(is_settled, f"the program of revision {revision} has {state} at {name}")

    def retry(self):
        return self.hq.command("rollout", "run", "till", "--retry")


class Rules(RuleScenario):
    def test_only_new_content_and_a_retry_start_the_program_and_only_in_the_window(self):
        self.office(*IMAGES)
        canary, other = self.shop("shop-a"), self.shop("shop-b")
        for shop in canary, other:
            start_runner(self, shop)
        self.create()
        self.assert_succeeds(self.wait(self.hq, "--run"))
        (canary.folder / "crash").touch()
        self.create("--canary", "shop-a", source=f"{APP}:v2")
        self.settles("shop-a", 2, "failed")
        self.hq.command("rollout", "rollback", "till")
        self.settles("shop-a", 3, "failed")
        self.settles("shop-b", 3)
        self.assertIn("edgenode rollout run till --retry", self.hq.command("fleet").stdout)

        closed = hours(3, 4)
        self.create("--window", closed)
        self.settles("shop-a", 4, "failed")
        (canary.folder / "crash").unlink()
        self.assertIn(closed, self.retry().stderr)
        self.assertEqual(self.reaches("shop-a", "waiting", f"for the window {closed}")["run"], {"state": "pending", "window": closed})
        self.create("--window", hours(-1, 1), "--to", "kiosk-*")
        self.assert_succeeds(self.wait(self.hq, "--run"))
        self.assertEqual((runs(canary), runs(other)), ([1, 2, 3, 5], [1]))

    @at_date_of("run-retry")
    def test_the_stored_formats_open(self):
        signer = (RELEASED / "signer.txt").read_text().strip()
        office, shop = self.node(), self.node()
        for node, folder, name in (office, "office", "hq"), (shop, "site", "shop-a"):
            shutil.copytree(RELEASED / folder, data_directory(node))
            node.configure(f'[node]\nname = "{name}"\n[fleet]\ntrusted_keys = ["{signer}"]\n')
            node.start()
        # The failure is of an earlier revision with the same content, and the list has a retry.
        self.assertEqual(progress(office, "shop-a")["run"], {"state": "pending", "window": "Sun 03:00-03:01"})
        self.assertEqual(json.loads(shop.command("rollout", "status", "till", "--json").stdout)["progress"]["run"]["state"], "pending")


class Variants(RuleScenario):
    def test_postponed_and_interrupted_runs_wait_for_the_window_and_a_rollback_does_not(self):
        self.office(*IMAGES)
        busy, interrupted = self.shop("shop-a"), self.shop("shop-b")
        (busy.folder / "busy").touch()
        (interrupted.folder / "block").touch()
        start_runner(self, busy, script=POSTPONING)
        runner = start_runner(self, interrupted)
        self.create()
        self.reaches("shop-a", "waiting", "to try again")
        wait_until(lambda: runs(interrupted), "the program runs")
        runner.kill()
        runner.wait()
        (interrupted.folder / "block").unlink()
        self.create("--window", hours(3, 4))
        self.settles("shop-b", 2, "running")
        start_runner(self, interrupted)
        for name in "shop-a", "shop-b":
            self.reaches(name, "waiting", "to run the program")
        (busy.folder / "busy").unlink()
        self.assertIn("in the window", busy.command("rollout", "run", "till", "--retry").stdout)

        new = self.shop("shop-new")
        start_runner(self, new)
        self.settles("shop-new", 2)
        self.assertEqual((runs(busy), runs(interrupted)), ([], [1]))

        self.create(source=f"{APP}:v2")
        self.assert_succeeds(self.wait(self.hq, "--run"))
        self.cut(new)
        new.command("rollout", "rollback", "till")
        wait_until(lambda: runs(new) == [2, 3, 2], "the rollback runs outside the window of revision 2")

    def test_a_retry_reaches_a_site_that_was_offline_and_wait_awaits_the_new_result(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        (shop.folder / "crash").touch()
        start_runner(self, shop)
        self.create()
        self.settles("shop-a", 1, "failed")
        self.retry()
        self.assert_fails(self.wait(self.hq, "--run"), "no database")
        self.assertEqual(runs(shop), [1, 1])

        shop.stop()
        (shop.folder / "crash").unlink()
        self.retry()
        self.reaches("shop-a", "pending", "the retry has not reached shop-a")
        self.create("--to", "kiosk-*", "--settings", self.hq.write("settings.toml", '[bandwidth]\nrate = "90 Mbit/s"\n'))
        self.restart(self.hq)
        shop.start()
        self.assert_succeeds(self.wait(self.hq, "--run"))
        self.retry()
        self.create("--to", "depot")
        self.settles("shop-a", 3)
        self.assertEqual(len(runs(shop)), 3)
        self.assertIn("--url needs --retry", shop.command("rollout", "run", "till", "--retire", "--url", "http://127.0.0.1:1", check=False).stderr)

    def test_a_rollout_that_no_longer_targets_the_site_runs_nothing(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        self.create()
        self.reaches("shop-a", "complete")
        self.create(to="depot")
        wait_until(lambda: rollouts(shop)["till"]["state"] == "untargeted", "the site is no longer targeted")
        start_runner(self, shop)
        self.create()
        self.settles("shop-a", 3)
        self.assertEqual(runs(shop), [3])

    @needs_latest
    def test_release_050_accepts_a_retry_and_its_record_causes_no_run(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        shop.program = LATEST
        self.restart(shop)
        runner = start_runner(self, shop)
        self.create()
        self.assert_succeeds(self.wait(self.hq, "--run"))
        self.retry()
        wait_until(lambda: b'"retry"' in (data_directory(shop) / "fleet/till.rollout").read_bytes(), "the site accepts the list")
        self.assert_succeeds(self.wait(self.hq, "--run"))
        runner.terminate()
        runner.wait()
        shop.program = PROGRAM
        self.restart(shop)
        self.create("--to", "depot")
        self.settles("shop-a", 2)
        self.restart(shop)
        shop.program = LATEST
        start_runner(self, shop)
        self.create(source=f"{APP}:v2")
        self.settles("shop-a", 3)
        self.assertEqual(runs(shop), [1, 3])


class ClientNodes(LinkScenario):
    def state_at_head_office(self, state, detail=""):
        def is_shown():
            now = progress(self.hq, "shop")
            return now.get("state") == state and detail in now.get("detail", "")

        wait_until(is_shown, f"the site is {state} {detail}")

    def test_a_till_waits_for_the_window_and_follows_a_retry(self):
        hq = self.head_office()
        token = self.enrolled_site()
        till = self.till(token)
        start_runner(self, till)
        self.release(1)
        self.has_run(till, 1)
        self.release(2, "--canary", "pilot")
        hq.command("rollout", "rollback", "till")
        self.is_active(till, 3)

        till.stop()
        self.release(2)
        self.is_active(self.members[0], 4)
        closed = hours(3, 4)
        self.release(2, "--window", closed)
        self.is_active(self.members[0], 5)
        till.start()
        self.state_at_head_office("waiting", f"for the window {closed} to run the program on till-1")
        new = self.till(token, "till-2")
        start_runner(self, new)
        self.has_run(new, 5)
        self.assertEqual(runs(till), [1])

        (till.folder / "crash").touch()
        self.release(2)
        self.state_at_head_office("failed", "on till-1")
        (till.folder / "crash").unlink()
        hq.command("rollout", "run", "till", "--retry")
        self.wait(hq, "--run")
        self.assertEqual((runs(till), runs(new)), ([1, 6, 6], [5]))

    def test_a_rollback_at_the_site_runs_outside_the_window(self):
        self.head_office()
        till = self.till(self.enrolled_site())
        start_runner(self, till)
        self.release(1)
        self.has_run(till, 1)
        self.release(1, "--window", hours(3, 4))
        self.is_active(till, 2)
        self.release(2)
        self.has_run(till, 1, 3)
        self.members[0].command("rollout", "rollback", "till")
        self.has_run(till, 1, 3, 2)


class Recipe(RuleScenario):
    def test_the_program_of_the_manual_finds_a_stack_in_the_registry_of_the_company(self):
        self.office(*IMAGES)
        shop = self.shop("shop-a")
        # It requests the manifest as Docker Compose does.
        shop.write("docker", """#!/bin/sh
            reference=$(echo "$@" | sed 's|.* oci://||; s| .*||')
            path=${reference#*/}
            exec curl -fsS --noproxy '*' -o manifest "http://${reference%%/*}/v2/${path%@*}/manifests/${path#*@}"
            """).chmod(0o755)
        self.create()
        for page, heading in ("docs/fleet/rollouts.md", "Install the runner"), ("docs/fleet/client-nodes.md", "Run releases on client nodes"):
            program = recipe(page, heading).split("<<'END'\n")[1].split("\nEND")[0]
            # This node has no certificate.
            program = "\n".join(line for line in program.splitlines() if "SSL_CERT_FILE" not in line)
            program = program.replace("site/stack", APP).replace("localhost:4890", f"127.0.0.1:{shop.port}")
            runner = start_runner(self, shop, script=f"PATH=$PWD:$PATH\n{program}")
            self.assert_succeeds(self.wait(shop, "--run"))
            self.assertEqual((shop.folder / "manifest").read_bytes(), IMAGES[0].manifest)
            (shop.folder / "manifest").unlink()
            runner.terminate()
            runner.wait()
            shop.command("rollout", "run", "till", "--retire")
