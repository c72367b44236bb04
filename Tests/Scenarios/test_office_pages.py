"""The text of the head office's pages, and who may read it. test_fleet_pages checks their layout."""

import html
import re
import shlex
import subprocess
import time

from harness import basic
from layer_updates import APP
from rollouts import FAST, RolloutScenario, key_of
from sites import SiteScenario
from upstreams import Image


def text_of(reply):
    assert reply.status == 200, reply.body
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", reply.body.decode().split("</style>")[1])).split())


class AfterSetup(SiteScenario):
    def test_pages_of_hosted_images_and_their_rollout(self):
        hq = self.head_office()
        admin = basic("any", re.search(r"admin token\s+(\S+)", hq.setup_output)[1])
        self.add_site("shop-oslo")
        for tag, options in ("9", []), ("8-fix", ["--canary", "shop-oslo", "--window", "22:00-06:00"]):
            time.sleep(1)
            self.expect(hq.push("site/till", tag, Image(tag), hq.ci), 201)
            hq.command("rollout", "create", "till", "--from", f"{hq.host}/site/till:{tag}", "--to", "shop-*", *options)
        pages = {
            "": ["Logged in as", "No site has reported its traffic"],
            "fleet": ["shop-oslo unknown (not joined) pending active: unknown never"],
            "site=shop-oslo": ["has never reported"],
            "image=site/till": [f"docker pull {hq.host}/site/till:8-fix", "8-fix hosted 20", Image("9").digest],
            "rollout=till": [
                "the others get revision 1", "22:00-06:00", f"dropped {hq.host}/site/till:9", f"added {hq.host}/site/till:8-fix",
                "0 of 1 complete",
            ],
            "rollout=till&revision=1": [Image("9").digest, "Window any time"],
        }
        for query, texts in pages.items():
            self.expect(hq.ask("GET", f"/?{query}"), 401)
            page = text_of(hq.ask("GET", f"/?{query}", admin))
            self.assertNotIn("Log in", page)
            for text in texts:
                self.assertIn(text, page)
        self.assertRegex(
            text_of(hq.ask("GET", "/?rollout=till", admin)),
            r"revision 2 \(till:8-fix\) [^(]* candidate .* revision 1 \(till:9\) [^(]* released",
        )
        self.expect(hq.ask("GET", "/?rollout=till&revision=3", admin), 404)
        self.check_client_commands(hq, admin)
        self.check_client_commands(self.enrolled_shop("shop-bergen"))
        self.assertIn("in sync", text_of(hq.ask("GET", "/?site=shop-bergen", admin)))

    def check_client_commands(self, node, login=None):
        commands = re.findall(r"(curl [^|]+)\|", text_of(node.ask("GET", "/", login)))
        self.assertEqual(len(commands), 2)
        for command in commands:
            self.assertIn("--pinnedpubkey", command)
            script = subprocess.run([*shlex.split(command), "--noproxy", "*"], capture_output=True, text=True, timeout=60, check=True)
            self.assertIn(f"https://127.0.0.1:{node.port}", script.stdout)


class WithMembers(RolloutScenario):
    def test_traffic_to_members_counts_and_content_needs_a_login(self):
        upstream = self.upstream(self.registry(Image("a")))
        self.hq, _ = self.zones(("office", "", upstream), ("shop-a", "", upstream + FAST))
        self.hq.command("cluster", "grant", key_of(self.hq), "rollout")
        self.create()
        self.reaches("shop-a", "complete")
        page = text_of(self.hq.ask("GET", "/"))
        self.assertRegex(page, r"This node sent [\d.]+ \w+ to cluster members")
        self.assertNotIn("Nothing served yet", page)
        page = text_of(self.hq.ask("GET", "/?rollout=till"))
        self.assertRegex(page, r"1 of 1 complete.* sent [\d.]+ \w+ for a plain pull")
        self.assertNotIn(APP, page)
        self.expect(self.hq.ask("GET", "/?rollout=till&revision=1"), 404)
