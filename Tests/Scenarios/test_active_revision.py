"""A node repairs and checks its active revision, whatever the newest one does (docs/fleet/rollouts.md#follow-a-rollout)."""

import random
import time

from harness import wait_until
from layer_updates import APP
from rollouts import RolloutScenario, hours, progress, site_of, wait_until_ok
from test_guests import GUEST, GuestScenario
from test_hosted_health import flip_bit, layer_file
from test_observed_clients import ClientsScenario
from upstreams import Image

LOCKOUT = '[[access.rule]]\ncontent = "*"\nwho = "anyone"\ngrant = "nothing"\n'


def problems(office, code):
    """Returns the facts of each problem with this code that shop-a has."""
    reported = [problem for node in site_of(office, "shop-a")["nodes"] for problem in node["health"].get("active_problems", [])]
    return [problem["facts"] for problem in reported if problem["code"] == code]


class Upkeep(RolloutScenario):
    def test_a_fault_is_a_problem_while_the_next_revision_waits(self):
        self.office(Image("a"), Image("b"))
        shop = self.shop("shop-a")
        self.create()
        self.reaches("shop-a", "complete")
        self.create("--window", hours(3, 4), source=f"{APP}:v2")
        self.reaches("shop-a", "waiting", "for the window")

        shop.configure(shop.text + self.trust() + LOCKOUT)
        shop.command("reload")
        (facts,) = wait_until(lambda: problems(self.hq, "active_revision_faulty"), "the site has a problem")
        self.assertIn("no client of shop-a may pull", facts["reason"])
        self.assertEqual((site_of(self.hq, "shop-a")["state"], progress(self.hq, "shop-a")["state"]), ("problem", "waiting"))

        shop.configure(shop.text + self.trust())
        shop.command("reload")
        wait_until_ok(self.hq, "shop-a")

    def test_a_corrupt_layer_is_repaired_during_a_download_and_outside_the_window(self):
        active, slow = (Image(name, random.Random(name).randbytes(size)) for name, size in (("active", 300_000), ("slow", 50_000_000)))
        self.office(active, slow)
        shop = self.shop("shop-a", more='[bandwidth]\nrate = "1 Mbit/s"\n')
        self.create()
        self.reaches("shop-a", "complete")

        def is_repaired():
            file = layer_file(shop, active)
            return file and file.read_bytes() == active.layer

        for source, words, state in (f"{APP}:v1", ["--window", hours(3, 4)], "complete"), (f"{APP}:v2", [], "fetching"):
            self.create(*words, source=source)
            self.reaches("shop-a", state)
            flip_bit(shop, active)
            shop.command("verify", check=False)
            wait_until(is_repaired, "the layer is fetched again")
            self.reaches("shop-a", state)


class Platforms(ClientsScenario):
    def lacks(self, reason):
        def reasons():
            return [facts["reason"] for facts in problems(self.hq, "platform_omitted") if facts["platform"] == "linux/arm64"]

        wait_until(lambda: any(reason in text for text in reasons()), f"the site says: {reason}")
        self.assertEqual((site_of(self.hq, "shop-a")["state"], progress(self.hq, "shop-a")["state"]), ("problem", "complete"))

    def test_a_release_that_is_not_built_for_the_clients_is_a_problem(self):
        self.assertEqual(self.pull(self.release("1").images["arm64"].digest), 200)
        for tag, reason in ("2", "site/till is no longer built for it"), ("3", "none of the images is built for it"):
            self.expect(self.hq.push("site/till", tag, Image(tag), self.hq.ci), 201)
            self.hq.command("rollout", "create", "till", "--to", "shop-*", "--from", f"site/till:{tag}")
            self.hq.command("rollout", "wait", "till", "--timeout", "60s")
            self.lacks(reason)
        self.release("4")
        wait_until_ok(self.hq, "shop-a")

    def test_a_platform_that_the_configuration_leaves_out_is_a_problem(self):
        self.site("config", "shop-a", "--set", 'fleet.platforms=["linux/amd64"]')
        self.assertEqual(self.pull(self.release("1").images["arm64"].digest), 200)
        self.release("2")
        self.lacks("fleet.platforms leaves it out")


class Lockout(GuestScenario):
    def test_a_rule_for_guests_that_covers_the_tills_is_a_lasting_problem(self):
        first = self.release("1")
        for source in GUEST, "10.9.0.77":
            self.assertEqual(self.pull(first.digest, source), 200)

        def exclude(*networks):
            rules = ", ".join(f'{{content = "*", who = "network:{network}", grant = "public"}}' for network in networks)
            self.configure(f"access.rule=[{rules}]")

        exclude("192.168.50.0/24", "10.0.0.0/8")
        wait_until(lambda: problems(self.hq, "active_revision_faulty"), "the site has a problem")
        # The node checks the revision every four report intervals.
        time.sleep(3)
        (facts,) = problems(self.hq, "active_revision_faulty")
        self.assertIn("known clients (10.9.0.77, 192.168.50.7)", facts["reason"])
        self.assertEqual(self.pull(first.digest, "10.9.0.77"), 401)

        exclude("192.168.50.0/24")
        wait_until(lambda: site_of(self.hq, "shop-a")["state"] == "ok", "keeping only the guests out is no problem")
