"""Reports of nodes that the head office or a site does not know (docs/fleet/rollouts.md)."""

import json
import shutil
import sys
import time

from dates import at_date_of
from harness import ROOT, Node, token, token_table, wait_until
from layer_updates import APP
from rollouts import RolloutScenario, fleet, key_of, site_of
from sites import SiteScenario
from upstreams import Image

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import SYNC, Progress, SimulatedSite, offers

LIST = f"{SYNC}?rollout=till"


def names(office):
    return [site["name"] for site in fleet(office)["sites"]]


def candidates(office):
    return [candidate["site"] for candidate in fleet(office)["candidates"]]


def advice(office):
    findings = json.loads(office.command("doctor", "--offline", "--json", check=False).stdout)
    return " ".join(f"{one['verdict']} {one['text']}: {one['remedy']}" for one in findings if one["subject"] == "fleet")


class UnknownNodes(SiteScenario, RolloutScenario):
    def setUp(self):
        """The rollout has public content, so the access rules would let anyone read its list."""
        self.source = self.registry(Image("1"), Image("2"))
        self.head_office(self.upstream(self.source) + '[access]\ntrusted_proxies = ["127.0.0.5/32"]\n')

    def anonymous(self, path, source="127.0.0.9", node=None):
        return Node.ask(node or self.hq, "GET", path, source=source)

    def test_strangers_change_nothing(self):
        hq = self.hq
        self.create("--refresh", "1s")
        for path in SimulatedSite("shop-far").report(), LIST:
            reply = Node.ask(hq, "GET", path, headers={"X-Forwarded-For": "203.0.113.9"}, source="127.0.0.5")
            self.assertIn(b"requires a login from 203.0.113.9", self.expect(reply, 401, 403).body)
        self.add_site("shop-oslo")
        for number in range(120):
            stranger = SimulatedSite(f"shop-x{number}", rollouts={"till": Progress(int(time.time()) + 1000)})
            self.assertIn(b"site adopt", self.expect(self.anonymous(stranger.report()), 403).body)
        self.expect(self.anonymous(SimulatedSite("shop-oslo").report()), 403)
        self.expect(self.anonymous(LIST), 403)
        self.assertEqual((names(hq), len(candidates(hq))), (["shop-oslo"], 100))
        self.assertNotIn("shop-oslo", candidates(hq))
        self.assertRegex(hq.command("fleet").stdout, r"(?s)get no rollouts.*shop-x119 .*127\.0\.0\.9")
        self.assertNotIn("shop-x", hq.ask("GET", "/metrics", hq.ci).body.decode())
        waited = hq.command("rollout", "wait", "till", "--at-least", "1", "--timeout", "2s", check=False)
        self.assertEqual(waited.returncode, 1)
        self.assertIn("0 of 1 site", waited.stdout)
        self.assertNotIn("newer revision", hq.command("status", check=False).stdout)
        self.assertFalse(self.create()["changed"])
        self.assertEqual(self.site("adopt", "--all")["sites"], [])
        self.add_site("shop-x119")
        self.assertNotIn("shop-x119", candidates(hq))

    def test_a_candidate_gets_rollouts_once_it_is_adopted(self):
        hq = self.hq
        self.add_site("depot")
        self.create()
        shop = self.shop("shop-new", 'labels = ["region=north"]')
        wait_until(lambda: "site adopt shop-new" in shop.command("status", check=False).stdout, "the shop names the remedy")
        self.assertIn("get no rollouts: shop-new", advice(hq))
        self.expect(self.anonymous(SimulatedSite("shop-new").report()), 403)
        self.assertIn("2 nodes report as shop-new", hq.command("site", "adopt", "shop-new", check=False).stderr)
        [site] = self.site("adopt", "shop-new", "--node", key_of(shop))["sites"]
        self.assertEqual((site["labels"], len(site["nodes"])), (["region=north"], 1))
        self.reaches("shop-new", "complete")
        self.assertEqual((candidates(hq), advice(hq)), ([], ""))
        self.expect(self.anonymous(LIST), 403)

    def test_sites_from_before_the_inventory_keep_counting(self):
        hq = self.hq
        self.shop("shop-old")
        self.create()
        self.reaches("shop-old", "complete")
        self.assertRegex(advice(hq), "warning there is no site list.*site adopt --all")
        self.add_site("depot")
        hq.process.terminate()
        hq.process.wait(60)
        hq.start()
        self.create(source=f"{APP}:v2")
        hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertRegex(advice(hq), "warning .* not in the site list: shop-old.*site adopt --all")
        self.expect(self.anonymous(SimulatedSite("shop-old").report()), 403)
        [site] = self.site("adopt", "--all")["sites"]
        self.assertEqual((len(site["nodes"]), advice(hq)), (1, ""))

    @at_date_of("site-reports")
    def test_the_table_of_the_previous_release_keeps_counting(self):
        hq = self.hq
        self.add_site("depot")
        hq.stop()
        folder = next(hq.folder.rglob("inventory.jsonl")).parent
        shutil.copy(ROOT / "Tests/Data/releases/site-reports/fleet/reports", folder)
        hq.start()
        self.create()
        known = SimulatedSite("shop-b", sequence=1000)
        self.assertIn("till", offers(self.expect(self.anonymous(known.report()), 200).body))
        self.expect(self.anonymous(LIST), 200)
        self.assertEqual(names(hq), ["depot", "shop-a", "shop-b"])
        self.assertIn("shop-a, shop-b", advice(hq))
        hq.command("fleet", "forget", "shop-b")
        self.expect(self.anonymous(known.report()), 403)
        self.assertEqual(candidates(hq), ["shop-b"])

    def test_a_site_relays_only_for_nodes_that_log_in(self):
        hq = self.hq
        region = self.enrolled_shop("shop-region", more=token_table("branch"))
        self.create()
        self.reaches("shop-region", "complete")
        self.assertIn(b"only for nodes that log in", self.expect(self.anonymous(SimulatedSite("guest").report(), node=region), 403).body)
        self.expect(self.anonymous(LIST, node=region), 403)

        branch = SimulatedSite("shop-branch")

        def report():
            return self.expect(region.ask("GET", branch.report(), token("branch")), 200)

        self.assertIn("till", offers(report().body))
        self.expect(region.ask("GET", LIST, token("branch")), 200)
        wait_until(lambda: candidates(hq), "the report is relayed")
        self.assertEqual((candidates(hq), names(region)), (["shop-branch"], ["shop-branch"]))
        self.site("adopt", "shop-branch")
        report()
        wait_until(lambda: "last_seen_seconds" in site_of(hq, "shop-branch"), "the branch counts")
