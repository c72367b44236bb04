"""The history of a rollout, dry runs, and the released revision at new machines (docs/fleet/rollouts.md)."""

import json
import random
import shutil
from concurrent.futures import ThreadPoolExecutor

from dates import at_date_of
from full_stores import FullStores
from harness import ROOT, token_table, wait_until
from layer_updates import APP, Link, builds
from rollouts import RolloutScenario, hours, pins, progress, site_of
from sites import SiteScenario
from upstreams import Image, ModuleProxy

RELEASES = ROOT / "Tests/Data/releases"


class RevisionScenario(FullStores, RolloutScenario):
    def release(self, image, *words):
        self.source.add("app", "v1", image)
        return self.create(*words)

    def rollout(self, verb, *words, check=True):
        return self.hq.command("rollout", verb, "till", *words, check=check)

    def history(self, field):
        return [entry.get(field) for entry in json.loads(self.rollout("history", "--json").stdout)["revisions"]]

    def activates(self, site, revision):
        wait_until(lambda: progress(self.hq, site).get("active_revision") == revision, f"{site} has {revision}", 40)


class History(RevisionScenario):
    def test_a_revision_that_only_canaries_get_is_released_when_wait_returns(self):
        self.office(Image("0"))
        self.shop("shop-a")
        for number in range(1, 4):
            self.release(Image(str(number)), "--canary", "shop-a")
            self.rollout("wait", "--timeout", "40s")
            self.assertEqual(self.history("outcome")[-1], "released")

    def test_authors_changes_and_outcomes_survive_a_restart(self):
        proxy, first = self.serve(ModuleProxy()), Image("1")
        self.office(first, Image("extra"), more=f'[go]\nupstreams = "{proxy.url}"\n' + token_table("ci", "deployer"))
        self.hq.write(".netrc", "machine 127.0.0.1 login ci password edgenode_ci\n")
        sources = "--from", f"{APP}:v1", "--from", f"{APP}:v2", "--from", "lib.test/a@v1.0.0"
        self.assertRegex(self.rollout("create", *sources, "--to", "shop-*", "--url", self.hq.url).stdout, "lib.test/a +v1.0.0")
        self.source.add("app", "v1", Image("2"))
        text = self.rollout("create", "--from", f"{APP}:v1", "--to", "shop-*", "--canary", "shop-a").stdout
        for line in f"changed +{APP}:v1 +{first.digest[:19]} -> ", f"dropped +{APP}:v2", "dropped +lib.test/a +v1.0.0":
            self.assertRegex(text, line)
        self.release(Image("3"), "--canary", "shop-a")
        self.assertEqual(self.history("outcome"), ["released", "withdrawn", "candidate"])
        self.rollout("promote")
        self.release(Image("4"))
        self.rollout("rollback")
        self.restart(self.hq)
        self.assertEqual(self.history("outcome"), ["superseded", "withdrawn", "superseded", "rolled_back", "released"])
        self.assertEqual(self.history("promoted_by"), [None, None, "command", None, None])
        self.assertRegex(self.rollout("history", "--url", self.hq.url).stdout, r"1 .* token ci +superseded +yes +3 added")
        self.assertIn(f"{APP}:v1@{first.digest}", self.rollout("show", "--revision", "1").stdout)
        self.assertIn("no such revision", self.rollout("show", "--revision", "9", check=False).stderr)
        self.expect(self.hq.ask("GET", "/api/v1/rollouts/till"), 401)

    def test_a_dry_run_predicts_the_traffic_and_changes_nothing(self):
        old, new = builds(added=300_000)
        self.office(old)
        shop = self.shop("shop-a")
        self.assertGreater(self.create("--dry-run")["estimate"]["wan_bytes"], len(old.layer))
        self.assertEqual(pins(self.hq), [])
        self.create()
        self.activates("shop-a", 1)
        plan = self.release(new, "--dry-run")
        self.assertEqual((plan["revision"], self.history("revision")), (2, [1]))
        self.assertEqual([change["new"] for change in plan["diff"]["changes"]], [new.digest])
        self.assertGreater(plan["estimate"]["plain_bytes"], len(new.layer))
        before = shop.link.count
        self.create()
        self.activates("shop-a", 2)
        # The link also carries the site's reports.
        share = (shop.link.count - before) / plan["estimate"]["wan_bytes"]
        self.assertGreater(share, 0.95)
        self.assert_budget(share, 1.55)

    def test_two_operators(self):
        self.office(Image("a"))
        for number in range(3):
            canary = ["--canary", "shop-a"] if number == 2 else []
            self.release(Image(str(number + 1)), "--if-revision", str(number), *canary)
        for words in ["create", "--from", f"{APP}:v1", "--to", "*"], ["promote"], ["rollback"]:
            stale = self.rollout(*words, "--if-revision", "2", check=False)
            self.assertEqual((stale.returncode, "is at revision 3" in stale.stderr), (1, True), stale.stderr)
        with ThreadPoolExecutor() as pool:
            texts = sorted(pool.map(lambda _: self.rollout("rollback").stdout, range(2)))
        self.assertIn("created revision 4 of till with the content of revision 2", texts[0])
        self.assertNotIn("--to", texts[0])
        self.assertIn("already rolled back", texts[1])
        self.assertIn(Image("2").digest[:19], texts[1])
        for _ in range(2):
            self.rollout("rollback", "--revision", "1")
        self.assertEqual(self.history("restores"), [None, None, None, 2, 1])

    def test_a_withdrawn_build_does_not_return_silently(self):
        good, bad = Image("good"), Image("bad")
        self.office(good)
        shop = self.shop("shop-a")
        self.activates("shop-a", self.create()["revision"])
        changes = self.release(bad, "--canary", "shop-a", "--canary-time", "1h")["diff"]["changes"]
        self.assertIn(("--canary-time", "1h"), [(change["name"], change["new"]) for change in changes])
        wait_until(lambda: "60 minutes of canary time left" in self.rollout("status").stdout, "the canary time runs")
        self.assertIn("the head office's own tags stay", self.rollout("rollback").stderr)
        self.assertEqual(self.history("canary_seconds"), [None, 3600, None])
        plan = self.create("--dry-run")
        self.assertIn("revision 2, which was withdrawn", plan["notes"][0])
        self.assertEqual([change["kind"] for change in plan["diff"]["changes"]], ["image"])
        # Revision 4 is no rollback, so only the signed list tells the site about revision 2.
        for revision in 3, 4:
            self.activates("shop-a", revision)
            refused = shop.command("rollout", "rollback", "till", check=False)
            self.assertEqual((refused.returncode, "add --revision 2" in refused.stderr), (1, True), refused.stderr)
            self.assert_runs(shop, "v1", good)
            self.release(good)
        self.assertIn("only return to revision 2", shop.command("rollout", "rollback", "till", "--revision", "1", check=False).stderr)
        for words, image in (["--revision", "2"], bad), (["--revision", "2"], bad), ([], bad), (["--revision", "4"], good):
            shop.command("rollout", "rollback", "till", *words)
            self.assert_runs(shop, "v1", image)

    def test_a_canary_that_matches_no_site_is_explained_once(self):
        self.office(Image("1"))
        created = self.rollout("create", "--from", f"{APP}:v1", "--to", "*", "--canary", "shop-a,shop-b")
        self.assertIn("use --canary 'shop-a' --canary 'shop-b'", created.stderr)
        self.assertEqual(self.rollout("wait", "--timeout", "12s", check=False).stderr.count("no site matches --canary"), 1)

    @at_date_of("rollout-withdrawn")
    def test_stored_formats_open(self):
        for fixture, field, values in (
            ("rollout/office", "author", [None]),
            ("rollout-withdrawn", "canary_seconds", [None, 3600, None]),
            ("rollout-history", "author", ["command", "command"]),
        ):
            self.hq = self.node()
            data = self.hq.folder / "data"
            self.hq.configure(f'[node]\ndata_dir = "{data}"\n[[registry.upstream]]\nname = "registry.test"\nurl = "http://127.0.0.1:1"\n')
            shutil.copytree(RELEASES / fixture, data)
            self.hq.start()
            self.assertEqual(self.history(field), values)
            self.assertNotIn("corrupt", self.hq.log)
        self.hq.stop()
        (data / "fleet/drafts.json").unlink()
        self.hq.start()
        self.assertEqual(self.history("outcome"), ["released", "candidate"])


class NewMachines(RevisionScenario):
    def test_only_a_new_machine_ignores_the_window(self):
        good, window = Image("good"), ["--window", hours(3, 4)]
        self.office(good)
        existing = self.shop("shop-a")
        wait_until(lambda: site_of(self.hq, "shop-a"), "the first report")
        wait_until(lambda: list(existing.folder.rglob("initial.json")), "the first reply")
        existing.stop()
        self.create(*window)
        existing.start()
        self.reaches("shop-a", "waiting", "for the window")
        self.shop("shop-b")
        self.reaches("shop-b", "complete")
        self.release(Image("untested"), *window, "--canary", "shop-b", "--canary", "shop-c")
        canary = self.shop("shop-c")
        self.reaches("shop-a", "waiting", "released revision 1: waiting for the window")
        for name in "shop-b", "shop-c":
            self.assertEqual(self.reaches(name, "waiting", "for the window")["active_revision"], 1)
        self.assert_runs(canary, "v1", good)

    def test_the_candidate_is_not_served_while_the_released_revision_downloads(self):
        good, untested = Image("good", random.Random(1).randbytes(3_000_000)), Image("untested")
        self.office(good)
        self.create("--window", hours(3, 4))
        for image in Image("withdrawn"), untested:
            self.release(image, "--canary", "shop-a")
        limit = '[bandwidth]\nrate = "1 Mbit/s"\n'
        # The first pull arrives before the reply to the first report.
        slow = self.serve(Link(self.hq))
        slow.delay, slow.port = 0.2, slow.listener.getsockname()[1]
        shop = self.shop("shop-b", more=limit, parent=slow)
        self.assertEqual(self.digest(shop, "v1"), good.digest)
        slow.delay = 0
        self.assertNotIn("active_revision", self.reaches("shop-b", "waiting", "released revision 1"))
        self.assertEqual(self.digest(shop, "v1"), good.digest)
        shop.configure(shop.text.replace(limit, "") + self.trust())
        self.restart(shop)
        self.activates("shop-b", 1)
        self.cut(shop)
        self.assert_runs(shop, "v1", good)
        self.restore(shop)
        self.rollout("promote")
        self.activates("shop-b", 3)
        self.assert_runs(shop, "v1", untested)
        self.rollout("rollback")
        self.assertEqual(self.digest(self.shop("shop-c", more=limit), "v1"), good.digest)

    def test_a_site_behind_a_regional_parent_catches_up_with_a_missed_release(self):
        self.office(Image("1"))
        shop = self.shop("shop-b", parent=self.shop("region"))
        self.create()
        self.activates("shop-b", 1)
        shop.stop()
        self.release(Image("2"))
        self.release(Image("3"), "--canary", "shop-a")
        shop.start()
        self.activates("shop-b", 2)
        self.assert_runs(shop, "v1", Image("2"))


class Enrolled(SiteScenario, RevisionScenario):
    def test_a_replaced_machine_gets_the_released_hosted_image(self):
        hq = self.head_office()
        name = f"{hq.host}/site/till:stable"
        self.enrolled_shop("shop-b").stop()
        for build, words in ("good", []), ("untested", ["--canary", "shop-a"]):
            self.expect(hq.push("site/till", "stable", Image(build), hq.ci), 201)
            text = self.rollout("create", "--from", name, "--to", "shop-*", "--window", hours(3, 4), *words).stdout
        for output in text, self.rollout("show").stdout:
            self.assertIn(f"changed  {name}", output)
        shop = self.join(self.site("replace", "shop-b")["token"], "spare")
        self.assertEqual(self.digest(shop, "stable", "site/till"), Image("good").digest)
        self.activates("shop-b", 1)
        hq.stop()
        self.assert_runs(shop, "stable", Image("good"), "site/till")
