"""The head office shows every problem of a site, each with its remedy (docs/fleet/rollouts.md)."""

import json
import re
import shutil
import sys

from dates import at_date_of
from full_stores import data_directory
from harness import PROGRAM, ROOT, Scenario, wait_until
from ports import free_port
from requirements import LATEST, needs_latest
from rollouts import RolloutScenario, site_of, wait_until_ok
from test_distributed_settings import RoutedScenario, SettingsScenario
from test_hosted_health import flip_bit, large_image
from test_office_pages import text_of

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import Problem, SimulatedSite

FIXTURE = ROOT / "Tests/Data/releases/reported-problems"
MISSPELLED = ["site/kisok:1", "site/tlil:1"]


def health(office, site="shop"):
    return next((node.get("health", {}) for node in site_of(office, site).get("nodes", [])), {})


def reported(office, site="shop"):
    return health(office, site).get("active_problems", [])


def identities(problems):
    return [(problem["code"], problem["subject"]) for problem in problems]


def at_node(node):
    return json.loads(node.command("status", "--json", check=False).stdout)["node"]["active_problems"]


class ThreeProblems(RoutedScenario):
    def keep(self, *images):
        return "keep.images=" + json.dumps([f"{self.hq.host}/{image}" for image in images])

    def shows(self, count):
        """Waits until the node has this many problems, and allows the head office only a moment more."""
        wait_until(lambda: len(at_node(self.shop)) == count, f"the node has {count} problems", 60)
        wait_until(lambda: identities(reported(self.hq)) == identities(at_node(self.shop)), "the report arrives", 10)
        return reported(self.hq)

    def test_all_are_shown_with_their_remedies_and_each_clears(self):
        self.shop = self.join(self.token, "shop-1")
        self.configure(self.keep(*MISSPELLED))
        self.reaches("applied")
        self.configure(f"upstream.proxy=http://127.0.0.1:{free_port()}")
        self.reaches("reverted")
        problems = self.shows(3)
        self.assertEqual([problem["code"] for problem in problems], ["keep_image_missing"] * 2 + ["settings_reverted"])
        self.assertEqual(site_of(self.hq, "shop")["state"], "problem")
        # The older head offices' single sentence is the newest problem.
        self.assertIn("went back", health(self.hq)["problem"])
        views = self.hq.command("fleet").stdout, self.shown()
        for problem in problems:
            self.assertIn("edgenode site config", problem["remedy"])
            for view in views:
                self.assertRegex(view, problem["text"].split(":")[0])
                self.assertIn(f"; {problem['remedy']}\n", view)

        self.configure(unset=["upstream.proxy"])
        self.assertEqual([problem["code"] for problem in self.shows(2)], ["keep_image_missing"] * 2)
        self.configure(self.keep(MISSPELLED[1]))
        self.assertIn(MISSPELLED[1], self.shows(1)[0]["subject"])
        self.configure(unset=["keep.images"])
        self.shows(0)
        wait_until_ok(self.hq, "shop")


class Alarms(SettingsScenario):
    def test_a_repaired_layer_is_a_dated_alarm_and_no_problem(self):
        self.head_office()
        shop = self.enrolled_shop("shop")
        image = large_image("a")
        self.roll_out(image)
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        flip_bit(shop, image)
        shop.command("verify", check=False)
        wait_until(lambda: health(self.hq).get("alarm_details"), "the alarm arrives")

        def is_ok_with_alarm():
            """The alarm can arrive before the node reports that it is repairing the revision."""
            site = site_of(self.hq, "shop")
            return site["state"] == "ok" and re.match(r"\d{4}-.*corrupt", site["nodes"][0]["health"]["problem"])

        wait_until(is_ok_with_alarm, "the site is ok, and shows the dated alarm")
        for view in self.hq.command("fleet").stdout, self.shown():
            self.assertRegex(view, r"alarm at \d{4}-\d\d-\d\dT[\d:]+Z: .*corrupt")
            self.assertIn("sudo edgenode site alarms shop --seen\n", view)

        self.assertIn("corrupt", self.hq.command("site", "alarms", "shop").stdout)
        self.assertIn("corrupt", shop.command("alarms").stdout)
        self.assertIn("corrupt", self.hq.command("site", "alarms", "shop", "--seen").stdout)
        self.assertEqual(shop.command("alarms").stdout, "")
        wait_until(lambda: health(self.hq)["alarms"] == 0, "the head office shows no alarm", 20)
        self.assertIn("(no alarms)", self.hq.command("site", "alarms", "shop").stdout)


class Lists(Scenario):
    def test_problems_are_grouped_by_code_with_the_most_severe_first(self):
        office = self.node("")
        for number in range(10, 18):
            problems = [Problem("keep_tag_deleted", "error", f"secret:{min(number, 16)}")]
            if number == 10:
                problems += [Problem("from_the_future", "fatal", "<b>\x1b[2J", {"size": "7"}), Problem("slow", "warning")]
            self.expect(office.ask("GET", SimulatedSite(f"shop-{number}", problems=problems).report()), 200)
        self.expect(office.ask("GET", SimulatedSite("shop-20", problems=[Problem("slow", "warning")]).report()), 200)

        lines = office.command("fleet").stdout.splitlines()
        self.assertEqual(lines[0], "9 sites: 8 with problems, 1 ok")
        self.assertRegex(lines[1], r"^shop-10: from_the_future, size: 7, subject: <b>\\u001b\[2J; upgrade")
        self.assertEqual(lines[2], "8 sites: a tag in use no longer exists upstream")
        self.assertRegex("\n".join(lines[3:6]), r"^  2 sites: secret:16 .*deploy another tag\n    shop-16, shop-17\n  shop-10: secret:10 ")
        self.assertRegex(lines[11], "^2 sites: warning: slow")

        metrics = office.ask("GET", "/metrics").body.decode()
        self.assertIn('edgenode_site_problems{site="shop-10"} 2\n', metrics)
        self.assertIn('edgenode_site_problems{site="shop-20"} 0\n', metrics)
        self.assertIn('edgenode_site_problem{site="shop-20",code="slow",severity="warning"} 1\n', metrics)
        self.assertIn("a tag in use no longer exists upstream", text_of(office.ask("GET", "/?fleet")))
        for path in "/", "/?fleet", "/?site=shop-10", "/api/v1/fleet":
            self.assertNotRegex(self.expect(office.ask("GET", path), 200).body.decode(), "secret:|<b>")

    @at_date_of("reported-problems")
    def test_the_stored_reports_open(self):
        office = self.node()
        shutil.copytree(FIXTURE / "office", data_directory(office))
        office.configure("")
        office.start()
        for name, expected in json.loads((FIXTURE / "problems.json").read_text()).items():
            found = [{key: problem[key] for key in expected[0]} for problem in health(office, "shop-a")[name]]
            self.assertEqual(found, expected)


@needs_latest
class Release050(RolloutScenario):
    KEEP = '[keep]\nimages = ["site/kisok:1", "site/tlil:1"]\n'

    def run_with(self, node, program):
        node.stop()
        node.program = program
        node.start()

    def test_its_head_office_shows_one_problem_and_saves_all(self):
        self.hq = self.node()
        self.hq.program = LATEST
        self.hq.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        self.hq.configure(self.upstream(self.registry()))
        self.hq.start()
        shop = self.shop("shop", more=self.KEEP)
        wait_until(lambda: "is in use but not stored" in health(self.hq).get("problem", ""), "the problem arrives")
        self.assertEqual(site_of(self.hq, "shop")["state"], "problem")
        wait_until(lambda: len(at_node(shop)) == 2, "the node has both problems")
        table = data_directory(self.hq) / "fleet/reports"

        def saved():
            self.hq.process.terminate()
            self.hq.process.wait(60)
            self.hq.start()
            return table.read_bytes().count(b"keep_image_missing") == 2

        wait_until(saved, "the table has both problems")
        shop.stop()
        self.run_with(self.hq, PROGRAM)
        self.assertEqual([problem["code"] for problem in reported(self.hq)], ["keep_image_missing"] * 2)

    def test_its_regional_parent_passes_all_problems_on(self):
        self.office()
        region = self.shop("region")
        self.run_with(region, LATEST)
        self.shop("shop", more=self.KEEP, parent=region)
        wait_until(lambda: len(reported(self.hq)) == 2, "both problems arrive")

    def test_its_site_has_one_problem_or_an_alarm(self):
        image = large_image("a")
        self.office(image)
        shop = self.shop("shop-a", more=self.KEEP)
        self.run_with(shop, LATEST)
        wait_until(lambda: identities(reported(self.hq, "shop-a")) == [("unclassified", "")], "the sentence arrives")
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "problem")
        self.assertRegex(self.hq.command("fleet").stdout, "shop-a: keep: .* is in use but not stored")

        shop.configure(shop.text.replace(self.KEEP, "") + self.trust())
        self.run_with(shop, LATEST)
        self.create()
        self.reaches("shop-a", "complete")
        flip_bit(shop, image)
        shop.command("verify", check=False)
        wait_until(lambda: health(self.hq, "shop-a").get("alarm_details"), "the alarm arrives")
        wait_until_ok(self.hq, "shop-a")
        self.assertRegex(self.hq.command("fleet").stdout, r"shop-a: alarm at [\dT:-]+Z: .*corrupt.*alarms --seen on that node")
