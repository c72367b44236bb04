"""The commands, pages and metrics agree with what has happened: savings, rollbacks, tokens and access."""

import json
import os
import re
import shlex

from client_nodes import ClientNodeScenario
from harness import Scenario, token, token_table, wait_until
from layer_updates import APP, metric
from rollouts import FAST, RolloutScenario, key_of, site_of
from test_site_inventory import InventoryScenario
from upstreams import Image, Server

MIB = 1 << 20


def text_of(node, path):
    return " ".join(re.sub("<[^>]*>", " ", node.ask("GET", path).body.decode()).split())


def site_metric(office, name, site):
    found = re.search(rf'^edgenode_site_{name}\{{site="{site}"\}} (\d+)$', office.ask("GET", "/metrics").body.decode(), re.MULTILINE)
    return int(found[1]) if found else None


class Savings(RolloutScenario):
    def test_content_for_other_zones_counts_once(self):
        image = Image("app", os.urandom(MIB))
        upstream = self.upstream(self.registry(image))
        only_depot = 'zone_order = ["depot"]'
        self.hq, depot, shop = self.zones(("office", only_depot, upstream), ("depot", "", upstream + FAST), ("shop", only_depot, upstream + FAST))
        self.hq.command("cluster", "grant", key_of(self.hq), "rollout")
        depot.command("warm", f"{APP}:v1")
        for node in self.hq, shop:
            wait_until(lambda node=node: json.loads(node.command("why", f"{APP}:v1", "--json").stdout)["holders"], "the holder is known")
        for node in self.hq, shop, shop, shop, shop:
            self.pull(node, "v1", image)

        # The depot has fetched the layer once and sent it twice.
        traffic = json.loads(depot.command("status", "--json").stdout)["traffic"]
        self.assertAlmostEqual(traffic["bytes_saved"] / MIB, 1, delta=0.2)
        self.assertAlmostEqual(traffic["bytes_to_other_zones"] / MIB, 2, delta=0.1)
        self.assertAlmostEqual(traffic["link_bytes"] / MIB, 3, delta=0.2)
        self.assertAlmostEqual(metric(depot, "other_zones_served_bytes_total") / MIB, 2, delta=0.1)
        self.assertRegex(depot.command("status").stdout, r"saved +\d+ KiB of 2[\d.]* MiB served to clients and other zones")
        self.assertRegex(depot.command("top", "--count", "1").stdout, r"saved \d+ KiB")
        self.assertRegex(text_of(depot, "/"), r"[\d.]+ KiB of WAN traffic saved")

        self.create(to="*")
        for site, saved in ("depot", 1), ("shop", 3):
            wait_until(lambda site=site, saved=saved: abs((site_metric(self.hq, "saved_bytes", site) or 0) / MIB - saved) < 0.3, f"{site} has reported")
        self.assertRegex(self.hq.command("fleet").stdout, r"depot .* 3[\d.]* MiB in \S+ +\d+ KiB")
        # The shop's clients have got 4 MiB, for which the layer has crossed the WAN twice.
        total = re.search(r"([\d.]+) MiB saved 4.0 MiB served at sites", text_of(self.hq, "/?fleet"))
        self.assertAlmostEqual(float(total[1]), 2, delta=0.4)


class Rollbacks(RolloutScenario):
    def test_a_site_that_was_rolled_back_has_a_problem_until_it_follows_again(self):
        self.office(Image("1"), Image("2"))
        shop = self.shop("shop-a")
        for tag in "v1", "v2":
            revision = self.create(source=f"{APP}:{tag}")["revision"]
            wait_until(lambda revision=revision: self.reaches("shop-a", "complete")["active_revision"] == revision, "it is active")
        shop.command("rollout", "rollback", "till")
        self.reaches("shop-a", "rolled_back")
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "problem")
        self.assertEqual(site_metric(self.hq, "problems", "shop-a"), 1)
        self.assertIn("rollout till was rolled back at the site", text_of(self.hq, "/?site=shop-a"))
        self.assertEqual(self.hq.command("rollout", "wait", "till", "--timeout", "100ms", check=False).returncode, 1)

        remedy = re.search(r"roll back all sites with edgenode (.*)", self.hq.command("fleet").stdout)[1]
        self.hq.command(*shlex.split(remedy))
        self.hq.command("rollout", "wait", "till")
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "ok")


class Tokens(InventoryScenario):
    def test_a_used_token_is_not_pending(self):
        used, _ = self.add_site("shop-a"), self.add_site("shop-b")
        self.enroll("a", used)
        text = self.hq.command("site", "list").stdout
        self.assertRegex(text, r"PENDING TOKEN .*\n\w+ +shop-b +reusable +0 .*\n\nUSED TOKEN .*\n\w+ +shop-a +reusable +1 ")
        self.assertNotIn("PENDING", self.hq.command("site", "show", "shop-a").stdout)
        self.assertEqual([token["uses"] for token in self.site("list")["tokens"]], [1, 0])


class Audiences(Scenario):
    def test_why_names_those_who_may_pull_a_hosted_image(self):
        hosted = '[[registry.hosted]]\nname = "{}"\npush = ["users"]\npull = ["{}"]\n'
        node = self.node(token_table("ci", "deployer") + hosted.format("closed", "users") + hosted.format("open", "anyone"))
        for registry, audience, anonymous in ("closed", "users", 401), ("open", "everybody", 200):
            self.expect(node.push(f"{registry}/app", "1", Image("a"), token("ci")), 201)
            self.expect(node.ask("GET", f"/v2/{registry}/app/manifests/1"), anonymous)
            for name in "app", "app:1", "app:2":
                self.assertRegex(node.command("why", f"{registry}/{name}").stdout, rf"granted to +{audience}\n")


class Unknowns(Scenario):
    def test_an_unreadable_store_is_not_shown_as_empty(self):
        node = self.node("")
        status = json.loads(node.ask("GET", "/api/v1/status").body)
        problem = {"code": "store_unreadable", "severity": "fatal", "subject": "", "facts": {}, "text": "cannot read the store", "remedy": ""}
        status["node"] |= {"not_ready_because": problem["text"], "active_problems": [problem]}
        broken = self.serve(Server())
        broken.answer = lambda request: (200, {"Content-Type": "application/json"}, json.dumps(status).encode())
        for command in ["status"], ["top", "--count", "1"]:
            self.assertRegex(node.command(*command, "--url", broken.url, check=False).stdout, r"\nstore +unknown\n")


class ClientNodeTraffic(ClientNodeScenario):
    def test_only_a_member_calls_its_traffic_wan(self):
        till = self.till(self.seed_list_site())
        for node, said, unsaid in (till, "network traffic", "WAN"), (self.members[0], "WAN traffic", "network traffic"):
            for text in node.command("status", check=False).stdout, text_of(node, "/"):
                self.assertRegex(text, f"(?i){said}")
                self.assertNotIn(unsaid, text)
