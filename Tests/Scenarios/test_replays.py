"""Copies of a site's requests, and callers that only claim to be a site (SECURITY.md)."""

import re
import sys

from harness import ROOT, Node, wait_until
from rollouts import fleet, site_of
from test_receipts import RestoreScenario
from test_regional_parents import APP, BUILDS, RegionScenario
from test_site_diagnostics import ask

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import SimulatedSite

RELAY = "/api/v1/fleet/relay"
LAYER = f"/v2/{APP}/blobs/{BUILDS[0].layer_digest}"
INVENTED = "Bearer edgenode_site_invented"


def sealed_requests(seen: bytes) -> list[bytes]:
    """Returns the bodies of the sealed requests that are not polls."""
    heads = re.finditer(rb"POST /api/v1/fleet/relay HTTP/1.1\r\n(.*?)\r\n\r\n", seen, re.DOTALL)
    lengths = ((head.end(), re.search(rb"(?i)content-length: (\d+)", head[1])) for head in heads)
    return [seen[start : start + int(length[1])] for start, length in lengths if length]


class Replays(RegionScenario):
    def setUp(self) -> None:
        super().setUp()
        self.office("--site-scope", "rollouts")
        self.region = self.enroll_region()
        self.third = self.enrolled_shop("third")
        self.shop = self.behind(self.region)

    def replay_at_the_third_shop(self) -> None:
        recorded = sealed_requests(bytes(self.link.seen))
        statuses = [Node.ask(self.third, "POST", RELAY, body=body).status for body in recorded]
        self.assertIn(200, statuses)
        self.expect(self.hq.ask("GET", LAYER, self.login(self.third)), 403)

    def test_a_site_that_delivers_copies_does_not_become_a_parent(self) -> None:
        self.release(0)
        self.serves(self.shop, 0)
        self.replay_at_the_third_shop()
        self.expect(self.hq.ask("GET", LAYER, self.login(self.region)), 200)
        self.assertEqual(ask(self.hq, "logs", "shop")["shop-1"]["state"], "answered")

    def test_copies_of_reports_that_the_head_office_has_lost(self) -> None:
        """A crash loses the reports since the last save."""
        table = wait_until(lambda: next(self.hq.folder.rglob("fleet/reports"), None), "the head office saves its reports")
        self.hq.stop()
        saved = table.read_bytes()
        self.hq.start()
        self.link.seen.clear()
        self.release(0)
        self.serves(self.shop, 0)
        self.shop.stop()
        self.hq.stop()
        table.write_bytes(saved)
        self.hq.start()
        self.third.stop()
        self.third.start()
        self.replay_at_the_third_shop()
        self.shop.start()
        wait_until(lambda: self.hq.ask("GET", LAYER, self.login(self.region)).status == 200, "the real parent counts again")


class Claims(RestoreScenario):
    def assert_not_listed(self, stranger: SimulatedSite, login: str | None) -> None:
        self.expect(self.hq.ask("GET", stranger.report(), login, source="127.0.0.9"), 401, 403)
        listed = fleet(self.hq)
        self.assertEqual((listed.get("refused", []), listed["candidates"]), ([], []))
        self.assertEqual(len(site_of(self.hq, "oslo")["nodes"]), 1)
        self.assertNotIn("--node", self.hq.command("fleet").stdout + self.hq.command("status", check=False).stdout)

    def test_an_invented_login_is_not_listed_under_an_enrolled_site(self) -> None:
        self.head_office()
        self.enrolled_shop("oslo")
        self.assert_not_listed(SimulatedSite("oslo"), INVENTED)
        self.assertNotIn("hidden_awaited", fleet(self.hq))
        self.back_up()
        self.lose_and_restore()
        self.assert_not_listed(SimulatedSite("oslo", address="10.0.0.9"), INVENTED)
        self.assertEqual(fleet(self.hq)["hidden_awaited"], 1)
        self.hq.command("fleet", "forget", "*")
        self.assertNotIn("hidden_awaited", fleet(self.hq))
        self.assertEqual(len(site_of(self.hq, "oslo")["nodes"]), 1)

    def test_a_candidate_is_not_listed_under_a_site_that_is_configured_by_hand(self) -> None:
        self.head_office()
        self.expect(self.hq.ask("GET", SimulatedSite("oslo").report()), 200)
        self.add_site("bergen")
        stranger = SimulatedSite("another key")
        stranger.name = "oslo"
        self.assert_not_listed(stranger, None)
