"""The head office's inventory: tokens, removal, adoption and storage (docs/fleet/sites.md)."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

from dates import at_date_of
from harness import ROOT, wait_until
from rollouts import FAST, fleet, key_of, site_of
from sites import SiteScenario
from upstreams import Image

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_join import JOIN, bearer_token, join_request, secret_of
from bench.simulated_site import SimulatedSite

FIXTURE = ROOT / "Tests/Data/releases/site-inventory"
MANIFEST = "/v2/site/till/manifests/1"


def login(name):
    return "Bearer " + bearer_token(SimulatedSite(name))


class InventoryScenario(SiteScenario):
    def setUp(self):
        self.head_office()
        self.data = next(self.hq.folder.rglob("node.key")).parent
        self.journal = self.data / "fleet/inventory.jsonl"

    def request(self, node, token, **fields):
        return self.hq.ask("POST", JOIN, body=join_request(SimulatedSite(node), token, **fields))

    def enroll(self, node, token, **fields):
        return json.loads(self.expect(self.request(node, token, **fields), 200).body)

    def refused(self, reason, node, token, **fields):
        self.assertIn(reason, self.expect(self.request(node, token, **fields), 400, 403, 409).body.decode())

    def profile(self, node):
        return self.hq.ask("GET", "/api/v1/sites/self", login(node))

    def fails(self, reason, *words):
        result = self.hq.command("site", *words, check=False)
        self.assertNotEqual(result.returncode, 0, result.stdout)
        self.assertIn(reason, result.stderr)

    def nodes(self):
        return {site["name"]: [node["name"] for node in site["nodes"]] for site in self.site("list")["sites"]}

    def restart(self, journal):
        self.hq.stop()
        self.journal.parent.mkdir(exist_ok=True)
        self.journal.write_bytes(journal)
        self.hq.start()


class Tokens(InventoryScenario):
    def test_expiry_and_single_use(self):
        expiring = self.add_site("shop-a", "--valid", "1s")
        once = self.add_site("shop-b", "--single-use")
        self.refused("not signed", "b", once, credentialHash="0" * 64)
        self.refused("invalid node name", "b", once, name="a\nb")
        self.refused("invalid node address", "b", once, address='"]\n:1')
        with ThreadPoolExecutor(8) as pool:
            statuses = list(pool.map(lambda number: self.request(f"b{number}", once).status, range(8)))
        self.assertEqual(sorted(statuses), [200] + [403] * 7)
        winner = f"b{statuses.index(200)}"
        self.assertEqual(self.enroll(winner, once), json.loads(self.profile(winner).body))
        wait_until(lambda: not self.site("list")["tokens"], "the token expires")
        self.refused("has expired", "a", expiring)
        self.refused("enrolled in the site shop-b", winner, self.site("token", "shop-a")["token"])
        self.assertEqual(self.nodes(), {"shop-a": [], "shop-b": [winner]})

    def test_an_imaging_token_only_creates_sites(self):
        self.expect(self.hq.ask("GET", SimulatedSite("shop-manual").report(), self.hq.ci), 200)
        self.add_site("shop-added")
        token = self.add_site("shop-*", "--imaging", "--label", "format=kiosk")
        # A candidate reserves no name.
        self.expect(self.hq.ask("GET", SimulatedSite("shop-2").report(), self.hq.ci), 403)
        first, second = self.enroll("shop-1", token), self.enroll("box", token, site="shop-2")
        self.assertEqual((second["site"]["name"], second["site"]["labels"]), ("shop-2", ["format=kiosk"]))
        self.assertNotEqual(first["secret"], second["secret"])
        self.assertEqual(self.enroll("shop-1", token), first)
        remedy = self.hq.command("site", "remove", "shop-2").stdout.split("sudo edgenode site ")[1].split()
        for name in "shop-added", "shop-1", "shop-2", "shop-manual":
            self.refused("only creates new sites", "thief", token, site=name)
        self.refused("named shop-*", "thief", token)
        self.refused("no longer valid", "box", token, site="shop-3")
        self.assertEqual(self.nodes(), {"shop-1": ["shop-1"], "shop-added": []})
        self.site(*remedy)
        self.refused("was revoked", "thief", token, site="shop-3")
        self.assertEqual(self.site("remove", "shop-1")["valid_imaging_tokens"], [])

    def test_a_token_is_stolen(self):
        self.expect(self.hq.push("site/till", "1", Image("till"), self.hq.ci), 201)
        self.add_site("shop-canary")
        shop = self.enrolled_shop("shop-oslo")
        stolen = self.enroll("thief", shop.token)
        self.expect(self.hq.ask("GET", MANIFEST, login("thief")), 200)
        self.expect(self.hq.upload("site/till", b"x", login("thief")), 403)
        for path in "/api/v1/sites", "/api/v1/fleet":
            self.expect(self.hq.ask("GET", path, login("thief")), 401, 403)
        impostor = SimulatedSite("thief")
        impostor.name = "shop-canary"
        self.hq.ask("GET", impostor.report(), login("thief"))
        self.assertNotIn("last_seen_seconds", site_of(self.hq, "shop-canary"))

        self.assertIn("thief", self.hq.command("site", "revoke", shop.token).stdout)
        self.refused("was revoked", "accomplice", shop.token)
        self.site("remove", "shop-oslo")
        token = self.add_site("shop-oslo")
        self.expect(self.hq.ask("GET", MANIFEST, login("thief")), 401)
        self.refused("removed", "thief", shop.token)
        shop.stop()
        shop.command("join", token)
        shop.start()
        self.expect(shop.ask("GET", MANIFEST), 200)
        self.assertNotEqual(self.enroll("second", token)["secret"], stolen["secret"])

        audit = self.data / "audit.log"
        wait_until(lambda: "join of second" in audit.read_text(), "the audit log has the last join")
        self.assertRegex(audit.read_text(), "(?s)join of thief.*revoke by.*join refused.*remove by")
        for secret in secret_of(token), bearer_token(impostor):
            self.assertNotIn(secret, audit.read_text() + self.hq.log + self.journal.read_text())


class Sites(InventoryScenario):
    def test_a_shop_closes(self):
        self.expect(self.hq.push("site/till", "1", Image("till"), self.hq.ci), 201)
        shop = self.enrolled_shop("shop-oslo")
        self.hq.command("rollout", "create", "till", "--from", f"{self.hq.host}/site/till:1", "--to", "shop-*")
        self.hq.command("rollout", "wait", "till", "--timeout", "90s")
        self.site("remove", "shop-oslo")
        self.expect(self.hq.push("site/till", "2", Image("next"), self.hq.ci), 201)
        self.assertNotEqual(shop.ask("GET", "/v2/site/till/manifests/2").status, 200)
        wait_until(lambda: "refuses" in shop.command("status", check=False).stdout, "the shop shows the refusal")
        self.expect(shop.ask("GET", MANIFEST), 200)
        self.assertEqual(fleet(self.hq)["sites"], [])
        self.assertIn("removed", self.machine("other").command("join", shop.token, check=False).stderr)

    def test_replace_revokes_nodes_and_tokens_and_keeps_the_secret(self):
        old = self.add_site("shop")
        secret = self.enroll("one", old)["secret"]
        self.enroll("two", old)
        self.fails("0 nodes named", "replace", "shop", "--node", "three")
        new = self.site("replace", "shop", "--node", "two")["token"]
        self.assertEqual([self.profile(name).status for name in ("one", "two")], [200, 401])
        self.refused("was revoked", "two", old)
        self.assertEqual(self.enroll("two", new)["secret"], secret)
        self.site("remove", "shop", "--node", "one")
        self.assertEqual(self.nodes(), {"shop": ["two"]})
        self.assertEqual(self.site("replace", "shop")["sites"][0]["state"], "pending")

    def test_settings(self):
        self.enroll("one", self.add_site("shop", "--label", "a=1", "--label", "b=1", "--time-zone", "Europe/Oslo"))
        self.site("set", "shop", "--label", "a=2", "--remove-label", "b", "--certificate-name", "Cache.Shop.Test")
        self.fails("site token shop", "add", "shop")
        self.fails("--imaging", "add", "shop-*")
        self.fails("unknown time zone", "set", "shop", "--time-zone", "Europe")
        self.fails("region=north", "set", "shop", "--label", "north")
        self.fails("https URL", "set", "shop", "--parent", self.hq.url)
        site = json.loads(self.profile("one").body)["site"]
        self.assertEqual((site["labels"], site["timeZone"], site["certificateNames"]), (["a=2"], "Europe/Oslo", ["cache.shop.test"]))
        self.assertNotIn("time_zone", self.site("set", "shop", "--time-zone", "")["sites"][0])
        self.expect(self.hq.ask("POST", "/api/v1/sites", self.hq.ci, '{"action":"add","name":"x"}'), 403)

    def test_adoption(self):
        shop = self.node(f'[node]\nname = "shop-old"\n[upstream]\nparent = "{self.hq.url}"\n{FAST}labels = ["a=1"]\n')
        wait_until(lambda: site_of(self.hq, "shop-old"), "the shop reports")
        self.fails("site adopt shop-old", "add", "shop-old")
        [site] = self.site("adopt", "--all")["sites"]
        self.assertEqual((site["state"], site["labels"], site["nodes"][0]["key"]), ("adopted", ["a=1"], key_of(shop)))
        self.assertEqual(self.site("adopt", "--all")["sites"], [])
        self.expect(self.hq.ask("GET", SimulatedSite("shop-old").report()), 403)
        self.assertIn("upstream.parent_user", self.hq.command("site", "remove", "shop-old").stdout)
        self.add_site("shop-old")
        self.site("adopt", "shop-old", "--node", key_of(shop))
        wait_until(lambda: "last_seen_seconds" in site_of(self.hq, "shop-old"), "the shop reports again")


class Storage(InventoryScenario):
    def test_an_interrupted_append_is_ignored_and_damage_is_preserved(self):
        token = self.add_site("shop")
        self.enroll("one", token)
        self.assertEqual(self.journal.stat().st_mode & 0o777, 0o600)
        self.restart(self.journal.read_bytes() + b'{"format":1,"memb')
        self.enroll("two", token)
        intact = self.journal.read_bytes()
        self.restart(damaged := intact + b'{"format":2}\n')
        self.fails("line 2 is from a later release", "add", "other")
        self.fails("cannot read", "list")
        self.expect(self.request("three", token), 503)
        self.expect(self.profile("one"), 503)
        self.assertEqual(self.journal.read_bytes(), damaged)
        self.restart(intact)
        self.assertEqual(self.nodes(), {"shop": ["one", "two"]})

    @at_date_of("site-inventory")
    def test_the_fixture_merges_to_the_same_state_in_either_order(self):
        lines = (FIXTURE / "inventory.jsonl").read_bytes().splitlines(keepends=True)
        for journal in lines, lines[::-1] * 2:
            self.restart(b"".join(journal))
            self.assertEqual(self.nodes(), {"kiosk-1": ["kiosk-1"], "shop-old": ["shop-old"], "shop-oslo": ["oslo-1"]})
            for name in "replaced", "closed", "rival":
                self.expect(self.profile(name), 401)
            profile = json.loads(self.expect(self.hq.ask("POST", JOIN, body=(FIXTURE / "join.json").read_bytes()), 200).body)
            expected = json.loads((FIXTURE / "profile.json").read_text())
            self.assertEqual((profile["site"], profile["secret"]), (expected["site"], expected["secret"]))
        revoked = self.site("revoke", (FIXTURE / "token").read_text())
        self.assertEqual([node["name"] for node in revoked["joined_nodes"]], ["oslo-1"])
