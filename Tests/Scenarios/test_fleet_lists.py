"""How the commands and the pages present a fleet: problems first and grouped, and long lists in parts."""

import html
import os
import pty
import re
import shlex
import subprocess
import sys

from harness import ROOT, token, token_table, wait_until
from layer_updates import APP
from rollouts import RolloutScenario, fleet
from test_office_pages import text_of
from upstreams import Image

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import Problem, Progress, SimulatedSite, offers


class Lists(RolloutScenario):
    def setUp(self):
        super().setUp()
        self.office(Image("a"), Image("b"), more=token_table("operator", "admin"))
        self.create()

    def report(self, site, **progress):
        site.rollouts.clear()
        serial = offers(self.expect(self.hq.ask("GET", site.report()), 200).body)["till"]
        site.rollouts["till"] = Progress(serial, **progress)
        self.expect(self.hq.ask("GET", site.report()), 200)

    def page(self, path):
        return self.expect(self.hq.ask("GET", path, token("operator")), 200)

    def follow(self, page, text):
        return self.page(html.unescape(re.search(f'href="([^"#]*)[^"]*">{text}<', page.body.decode())[1]))

    def rows(self, page):
        return re.findall(r'data-head="site"><a href="/\?site=shop-(\d+)"', page.body.decode())

    def on_terminal(self, *words):
        reader, writer = pty.openpty()
        self.addCleanup(os.close, reader)
        with subprocess.Popen([self.hq.program, *words, "--config", self.hq.folder / "cluster.toml"], env=self.hq.environment, stdout=writer):
            os.close(writer)
            output = b""
            try:
                while part := os.read(reader, 65536):
                    output += part
            except OSError:  # Linux reports the end of a terminal's output as EIO.
                pass
        return output.decode().splitlines()

    def test_problems_are_grouped_and_long_lists_are_paged(self):
        self.create(source=f"{APP}:v2")
        for number in range(100, 170):
            site = SimulatedSite(f"shop-{number}", 86_000_000, ["region=north"], address=f"10.0.{number}.2:4891")
            if number >= 160:
                output = "starting <b>\x1b[2J\nthe till has no database"
                detail = "the program exited with status 3: the till has no database"
                self.report(site, state="failed", detail=detail, active=2, run=("failed", 3, output))
            elif number == 159:
                site.failed_pulls = [("quay.io/<b>:1", "not found", 2)]
                self.report(site, active=2, clients=4, run=("succeeded", None, ""))
            else:
                self.report(site, state="fetching", active=1)
        self.source.answer = lambda request: (503, {}, b"")
        self.hq.ask("GET", f"/v2/{APP}/manifests/absent")
        name = APP.split("/")[-1]

        lines = self.on_terminal("fleet")
        self.assertEqual(lines[:4], [
            "70 sites: 10 with problems, 60 ok",
            ("10 sites: rollout till failed: the program exited with status 3: the till has no database; "
             "fix that cause; the node tries again by itself, but a failed program needs edgenode rollout run till --retry; "
             "if the revision is bad, run edgenode rollout rollback till at the head office"),
            "  shop-160, shop-161, shop-162, shop-163, shop-164 and 5 more", "shop-159: clients failed to pull quay.io/<b>:1: not found",
        ])
        self.assertRegex(lines[6], rf"shop-160 +problem .* failed, active: 2 \({name}:v2\), program failed")
        self.assertEqual(lines[-1], "and 40 more sites (40 ok); add `| less` to see all")
        piped = self.hq.command("fleet").stdout
        self.assertEqual(len(re.findall(r"(?m)^shop-\d+  ", piped)), 70)
        self.assertIn("shop-168, shop-169\n", piped)
        self.assertIn(f"complete, active: 2 ({name}:v2), pulled by 4 clients, program succeeded", piped)
        self.assertEqual(len(fleet(self.hq)["sites"]), 70)
        status = self.hq.command("rollout", "status", "till").stdout
        self.assertRegex(status, rf"(?s)10 sites: failed: .*the till has no.*output at shop-160:\n    starting <b>.*shop-100 +1 \({name}:v1\) +unknown")
        self.assertNotIn("\x1b", status)

        front = self.page("/")
        self.assertRegex(text_of(front), r"70 sites: 10 with problems, 60 ok\. .*the till has no database.*not found This node: .*(Cannot reach|are down)")
        self.assertEqual(self.rows(self.follow(front, "7 more")), [str(number) for number in range(160, 170)])
        first = self.page("/?fleet&state=ok&label=region%3Dnorth&sort=sites.0r")
        self.assertEqual(self.rows(first) + self.rows(self.follow(first, "Next")), [str(number) for number in range(159, 99, -1)])
        for page, count in ("sites.99999999999", 20), ("sites.-1", 50), ("sites.x", 50):
            self.assertEqual(len(self.rows(self.page(f"/?fleet&page={page}"))), count)
        self.assertIn("No site has this problem any more", text_of(self.page("/?fleet&problem=%3Cb%3E")))
        self.assertRegex(text_of(self.page("/?rollout=till")), r"Failures .*the till has no database.* starting <b>.* Sites .* History")
        self.assertRegex(text_of(self.page("/?site=shop-159")), r"2 clients failed to pull.* 4 succeeded.* 10\.0\.159\.2:4891")
        self.assertIn("unknown not reported", text_of(self.page("/?site=shop-100")))
        for path in "/", "/?fleet", "/?rollout=till", "/?site=shop-159", "/?site=shop-160", "/?fleet&problem=%3Cb%3E":
            self.assertNotIn(b"<b>", self.page(path).body)
        for path in "/?fleet", "/?rollout=till", "/?site=shop-159", "/?site=shop-160", "/api/v1/fleet":
            self.assertNotRegex(self.expect(self.hq.ask("GET", path), 200).body.decode(), r":v2|10\.0\.1|database|quay")

    def test_different_facts_take_a_few_lines(self):
        for number in range(100, 140):
            self.report(SimulatedSite(f"shop-{number}", 86_000_000, problems=[Problem("keep_tag_deleted", subject=f"app:{number}")]))
        lines = self.on_terminal("fleet")
        self.assertEqual(lines[1], "40 sites: a tag in use no longer exists upstream")
        self.assertRegex(lines[6], "^  shop-104: app:104 .*deploy another tag$")
        self.assertEqual(lines[7], "  and 35 more of this kind; add `| less` to see all")
        self.assertIn("shop-139: app:139 ", self.hq.command("fleet").stdout)
        self.assertRegex(text_of(self.page("/?fleet")), "app:102 [^:]*deploy another tag 37 more of this kind")
        self.assertEqual(len(self.rows(self.follow(self.page("/"), "37 more of this kind"))), 40)
        self.assertRegex(text_of(self.page("/?site=shop-139")), "app:139 .*deploy another tag")

    def test_the_commands_on_a_rollouts_page_work(self):
        def commands():
            return [shlex.split(line) for line in re.findall("<code>sudo edgenode (.*?)</code>", self.page("/?rollout=till").body.decode())]

        self.assertEqual(commands(), [])
        self.create("--canary", "shop-1", "--canary-time", "30m", source=f"{APP}:v2")
        canary = SimulatedSite("shop-1", 86_000_000)
        self.report(canary, state="fetching")
        self.assertIn("The canary time of 30 min starts when", text_of(self.page("/?rollout=till")))
        self.report(canary, state="failed")
        self.assertEqual([command[1] for command in commands()], ["rollback", "promote"])
        self.assertIn("has failed its trial", text_of(self.page("/?rollout=till")))
        self.report(canary, active=2)
        wait_until(lambda: re.search(r"Canary time left: (29|30) min", text_of(self.page("/?rollout=till"))), "the time runs")
        promote, rollback = commands()
        self.hq.command(*promote)
        self.assertEqual(commands(), [rollback])
        self.assertIn("with the content of revision 1", self.hq.command(*rollback).stdout)
        self.assertEqual(commands(), [])
        self.assertEqual(self.hq.command(*promote, check=False).returncode, 1)
