"""Devices without a login cannot steer a rollout (docs/fleet/client-nodes.md)."""

import json
import shutil
import sys
import time

from dates import at_date_of
from harness import ROOT, token, token_table, wait_until
from rollouts import progress, site_of
from sites import ask_tls
from test_observed_clients import TILL, ClientsScenario, Release, platforms
from test_site_inventory import InventoryScenario, login
from test_site_join import data
from upstreams import Image, Registry, error

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import Progress, SimulatedSite, offers

GUEST, OUTSIDER = "192.168.50.7", "198.51.100.7"
EXCLUSION = 'access.rule=[{content = "*", who = "network:192.168.50.0/24", grant = "public"}]'


class GuestScenario(ClientsScenario):
    def configure(self, assignment: str) -> None:
        self.site("config", "shop-a", "--set", assignment)
        wait_until(lambda: self.site("show", "shop-a")["sites"][0]["settings"]["nodes"][0]["state"] == "applied", "the settings apply")

    def declare(self, architecture: str, source: str, more: str = "") -> None:
        self.assertEqual(self.get(f"/client-config/refresh?name=device&platform=linux/{architecture}{more}", source), 200)

    def stored(self, tag: str) -> list[str]:
        listed = platforms(self.shop, tag)
        return [name for name in ("arm64", "riscv64", "s390x") if f"linux/{name}" in listed]


class Guests(GuestScenario):
    def test_callers_that_may_not_pull_have_no_effect(self) -> None:
        self.configure(EXCLUSION)
        # Before the first release, the node cannot tell a guest from a client.
        self.declare("riscv64", GUEST)
        first = self.release("1")
        for source in GUEST, OUTSIDER:
            self.declare("s390x", source, "&refresh=no&applied=failed")
            self.assertEqual(self.pull(first.digest, source), 401)
        self.release("2", "--canary", "shop-a")
        self.assertEqual(self.stored("2"), [])
        self.assertEqual(self.pull("typo"), 404)
        wait_until(lambda: self.health()["failed_pulls"], "the till's failure is reported")
        self.assertEqual([pull["name"] for pull in self.health()["failed_pulls"]], ["site/till:typo"])
        self.assertEqual((site_of(self.hq, "shop-a")["state"], progress(self.hq, "shop-a")["clients"]), ("ok", 0))

    def test_a_guest_adds_no_platform_through_a_neighbor(self) -> None:
        self.configure(EXCLUSION)
        self.declare("s390x", GUEST)
        neighbor = self.join(self.shop.token, "shop-a-2")
        wait_until(lambda: "shop-a-1" in neighbor.command("peers").stdout, "the nodes have met")
        # A node asks its neighbors every four report intervals.
        time.sleep(3)
        self.release("1")
        self.assertNotIn("linux/s390x", platforms(neighbor, "1"))

    def test_a_login_makes_a_caller_a_client(self) -> None:
        rule = '[[access.rule]]\ncontent = "oci/site"\nwho = "token:till"\ngrant = "private"\n'
        self.shop.write("cluster.toml", (self.shop.folder / "cluster.toml").read_text() + token_table("till") + token_table("visitor") + rule)
        self.shop.command("reload")
        first = self.release("1")
        for name, path in ("visitor", "/client-config/refresh?platform=linux/s390x"), ("till", f"/v2/site/till/manifests/{first.images['arm64'].digest}"):
            self.expect(ask_tls(self.shop, "GET", path, token(name), source=OUTSIDER if name == "till" else "198.51.100.8"), 200)
        self.release("2")
        self.assertEqual(self.stored("2"), ["arm64"])

    def test_the_head_office_advises_a_rollout_before_a_wider_scope(self) -> None:
        self.site("set", "shop-a", "--scope", "rollouts")
        self.expect(self.hq.push("site/payroll", "1", Image("payroll"), self.hq.ci), 201)
        self.release("1")
        self.assertEqual(self.get("/v2/site/payroll/manifests/1"), 403)
        shown = wait_until(lambda: "payroll" in (text := self.hq.command("fleet", check=False).stdout) and text, "the failure is reported")
        self.assertRegex(shown, "outside the site's scope; if the site needs it, roll it out.* all devices .*--allow oci/site/payroll\n")
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "ok")


class Platforms(GuestScenario):
    def test_many_devices_do_not_displace_a_platform(self) -> None:
        first = self.release("1")
        self.assertEqual(self.pull(first.images["arm64"].digest), 200)
        for number, name in enumerate(["s390x", "riscv64"] * 3):
            self.declare(name, f"10.9.0.{100 + number}")
            self.assertEqual(self.pull(first.images[name].digest, f"10.9.0.{100 + number}"), 200)
        self.release("2")
        self.assertEqual(self.stored("2"), ["arm64", "s390x"])
        wait_until(lambda: "leave out linux/riscv64" in self.health().get("problem", ""), "the site warns")

    def test_a_platform_that_does_not_fit_fails_no_revision(self) -> None:
        self.configure("store.capacity=64MiB")
        large = bytes(65 << 20)
        first = self.release("1", s390x=large)
        self.assertEqual(self.pull(first.images["arm64"].digest), 200)
        self.declare("s390x", "10.9.0.100")

        def warns() -> bool:
            self.assertEqual(progress(self.hq, "shop-a")["state"], "complete")
            return "lacks the clients' platform linux/s390x (not enough space" in self.health().get("problem", "")

        wait_until(warns, "the site warns")
        second: Release = self.release("2", "--canary", "shop-a", s390x=large)
        self.hq.stop()
        self.assertEqual(self.get(f"/v2/site/till/blobs/{second.images['arm64'].layer_digest}", TILL), 200)

    def test_a_platform_that_the_registry_cannot_serve_stops_no_canary(self) -> None:
        registry, release = self.serve(Registry()), Release("1")
        for image in [*release.images.values(), release]:
            registry.add("till", "1", image)
        broken = release.images["s390x"].layer_digest
        registry.hook = lambda request: error(503, "UNAVAILABLE") if broken in request.path else None
        self.hq.write("cluster.toml", (self.hq.folder / "cluster.toml").read_text() + registry.table("registry.test"))
        self.hq.command("reload")
        self.declare("s390x", TILL, "&registry=docker.io")
        self.hq.command("rollout", "create", "till", "--to", "shop-*", "--canary", "shop-a", "--from", "registry.test/till:1")
        self.hq.command("rollout", "wait", "till", "--timeout", "120s")
        wait_until(lambda: "lacks the clients' platform linux/s390x" in self.health().get("problem", ""), "the site warns")
        registry.hook = lambda request: None
        wait_until(lambda: "linux/s390x" not in self.health().get("problem", ""), "the platform is fetched", 60)
        self.hq.stop()
        self.assertEqual(self.get(f"/v2/registry.test/till/blobs/{broken}"), 200)

    @at_date_of("platform-claims")
    def test_the_stored_claims_apply(self) -> None:
        self.shop.stop()
        shutil.copy(ROOT / "Tests/Data/releases/platform-claims/clients.json", data(self.shop) / "fleet")
        self.shop.start()
        self.release("1")
        self.assertEqual(self.stored("1"), ["arm64", "s390x"])


class OlderSites(InventoryScenario):
    """Release 0.5.0 reports a failure if the only device that it has seen may not pull the revision."""

    def test_their_failure_neither_stops_a_canary_nor_advises_a_rule(self) -> None:
        node = SimulatedSite("shop-a")
        self.enroll("shop-a", self.add_site("shop-a"))
        self.expect(self.hq.push("site/till", "1", Image("1"), self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop-*", "--canary", "shop-a")

        def report() -> bytes:
            return self.expect(self.hq.ask("GET", node.report(), login("shop-a")), 200).body

        detail = f'installed, but the access rules let no known client, such as {GUEST}, pull site/till:1; on that node, add an [[access.rule]] with grant = "private"'
        entry = node.rollouts["till"] = Progress(offers(report())["till"], "failed", detail=detail, active=1, run=("running", None, ""))
        node.failed_pulls = [("site/payroll:1", "hq responded: it is outside the scope of site shop-a; run: edgenode site set shop-a --allow oci/site/payroll", 1)]
        report()
        self.assertEqual(progress(self.hq, "shop-a")["state"], "waiting")
        entry.run = None
        report()
        wait_until(lambda: json.loads(self.hq.command("fleet", "--json").stdout)["rollouts"][0]["promoted"], "the revision is promoted", 30)
        self.assertNotRegex(self.hq.command("fleet", "--json").stdout, "access.rule|--allow")
