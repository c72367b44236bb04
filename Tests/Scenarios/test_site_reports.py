"""Which reports the head office believes: the inventory, clones, replaced machines and wrong clocks."""

import shutil
import subprocess
import sys
import time
import uuid
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from cluster import ClusterScenario
from dates import at_date_of
from harness import PROGRAM, ROOT, wait_until
from requirements import needs_root
from rollouts import FAST, RolloutScenario, fleet, hours, key_of, progress, site_of
from sites import SiteScenario
from upstreams import Image

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import Progress, SimulatedSite, offers

TILL = "site/till"


def data(node):
    return next(node.folder.rglob("node.key")).parent


def copy_disk(original, copy):
    shutil.copytree(data(original), copy.folder / data(original).relative_to(original.folder), ignore=shutil.ignore_patterns("*.sock"))


def give_machine_id(node):
    """Runs the node in a mount namespace with an /etc/machine-id of its own."""
    file = node.write("machine-id", uuid.uuid4().hex + "\n")
    script = f'mount --bind {file} /etc/machine-id && exec {PROGRAM} "$@"'
    node.program = node.write("edgenode", f"#!/bin/sh\nexec unshare --mount sh -c '{script}' sh \"$@\"\n")
    node.program.chmod(0o700)


def metrics(node):
    return node.ask("GET", "/metrics").body.decode()


def wait(office, timeout="1s"):
    return office.command("rollout", "wait", "till", "--timeout", timeout, check=False)


def is_promoted(office):
    return fleet(office)["rollouts"][0]["promoted"]


class Enrolled(SiteScenario, RolloutScenario):
    def setUp(self):
        self.head_office()
        self.expect(self.hq.push(TILL, "1", Image("1"), self.hq.ci), 201)

    def release(self, *words, to="shop-*"):
        self.create(*words, source=f"{TILL}:1", to=to)

    def report(self, site):
        return self.hq.ask("GET", site.report(), self.hq.ci)

    def claim(self, site, state):
        site.rollouts["till"] = Progress(offers(self.expect(self.report(site), 200).body)["till"], state)
        self.report(site)

    def test_only_a_sites_own_keys_speak_for_it(self):
        self.add_site("shop-oslo", "--label", "region=north")
        bergen = SimulatedSite("shop-bergen")
        self.expect(self.report(bergen), 403)
        self.site("adopt", "shop-bergen")
        bergen.name, bergen.labels = "shop-oslo", ["region=north"]
        self.release("--canary", "region=north")
        self.claim(bergen, "complete")
        self.reaches("shop-bergen", "complete")
        self.assertEqual(site_of(self.hq, "shop-bergen")["labels"], [])
        self.assertIn(b"not enrolled in the site shop-oslo", self.expect(self.report(SimulatedSite("shop-oslo")), 403).body)
        result = wait(self.hq, "2s")
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stdout, r"(?s)1 of 2 sites complete; canaries first.*no node has joined")

        self.release("--canary", "shop-bergen")
        self.claim(bergen, "waiting")
        self.reaches("shop-bergen", "pending", "differs from the site list")

    def test_a_new_site_outside_the_inventory_passes_no_canary(self):
        self.release("--canary", "shop-new")
        time.sleep(1)
        stranger = SimulatedSite("shop-new")
        self.expect(self.report(stranger), 200)
        self.add_site("shop-oslo")
        self.claim(stranger, "complete")
        self.reaches("shop-new", "pending", "outside the site list")
        self.assertIn("ok (not enrolled)", self.hq.command("fleet").stdout)
        self.assertFalse(is_promoted(self.hq))
        self.release("--canary", "shop-n*")
        self.claim(stranger, "complete")
        wait_until(lambda: is_promoted(self.hq), "a site that was known before passes")
        self.assertIn("plain pulls would take 90 MiB", self.hq.command("rollout", "status", "till").stdout)

    def test_a_site_that_lost_its_canary_label_does_not_install_the_candidate(self):
        shop = self.enrolled_shop("shop-oslo", "--label", "ring=first")
        shop.stop()
        self.site("set", "shop-oslo", "--label", "ring=last")
        self.release("--canary", "ring=first")
        shop.start()
        self.assertNotIn("active_revision", self.reaches("shop-oslo", "waiting", "for the canary"))

    def test_a_removed_site_protects_no_images(self):
        self.enrolled_shop("shop-oslo", more=f'[keep]\nimages = ["{TILL}:1"]\n')

        def is_protected():
            return "shop-oslo" in self.hq.command("rm", "--dry-run", "--json", TILL, check=False).stdout

        wait_until(is_protected, "the site protects its image")
        self.site("remove", "shop-oslo")
        self.assertEqual(fleet(self.hq)["sites"], [])
        wait_until(lambda: not is_protected(), "the protection ends")

    @needs_root
    def test_a_disk_image_is_cloned(self):
        original, copy = self.machine("box"), self.machine("box")
        for node in original, copy:
            give_machine_id(node)
        original.command("join", self.add_site("shop-oslo"))
        original.start()
        wait_until(lambda: site_of(self.hq, "shop-oslo")["state"] == "ok", "the original reports")
        original.stop()
        copy_disk(original, copy)
        copy.start()
        self.release()
        self.reaches("shop-oslo", "pending", "is cloned")
        wait_until(lambda: "complete" in copy.command("rollout", "list").stdout, "the copy has the release")
        self.hq.process.terminate()
        self.hq.process.wait(60)
        self.hq.start()
        self.assertEqual(wait(self.hq).returncode, 1)
        self.assertIn("run edgenode join --new-key with a new token on the copy", self.hq.command("fleet").stdout)

        copy.stop()
        copy.command("join", self.add_site("shop-bergen"))
        copy.start()
        self.reaches("shop-bergen", "complete")
        self.assertFalse(site_of(self.hq, "shop-oslo")["nodes"][0]["cloned"])
        self.assertEqual(progress(self.hq, "shop-oslo")["state"], "pending")
        original.start()
        self.assertEqual(wait(self.hq, "60s").returncode, 0)

    def test_a_window_opens_in_each_sites_time_zone(self):
        for name, zone in ("shop-sydney", "Australia/Sydney"), ("shop-oslo", "Europe/Oslo"):
            self.enrolled_shop(name, "--time-zone", zone)
        now = datetime.now(ZoneInfo("Australia/Sydney"))
        self.release("--window", "-".join(f"{now + timedelta(minutes=offset):%H:%M}" for offset in (-10, 10)))
        self.reaches("shop-sydney", "complete")
        self.reaches("shop-oslo", "waiting", "for the window")
        self.assertEqual(site_of(self.hq, "shop-oslo")["nodes"][0]["time_zone"], "Europe/Oslo")


class ConfiguredByHand(RolloutScenario, ClusterScenario):
    def clone(self, original, more=""):
        """Stops the original, and starts a copy of it."""
        wait_until(lambda: site_of(self.hq, "shop-a"), "the original reports")
        original.stop()
        copy = self.node()
        copy_disk(original, copy)
        copy.configure(original.text + self.trust() + more)
        copy.start()
        return copy

    def test_a_new_key_does_not_pass_an_offline_nodes_canary(self):
        self.office(Image("1"))
        real = self.shop("shop-a", 'labels = ["ring=first"]')
        wait_until(lambda: site_of(self.hq, "shop-a"), "the canary reports")
        real.stop()
        self.create("--canary", "ring=first")
        self.shop("other", 'site = "shop-a"\nlabels = ["ring=first"]')
        self.reaches("shop-a", "pending", f"fleet forget {key_of(real)}")
        self.assertIn("0 of 1 site complete; canaries first", wait(self.hq).stdout)
        self.hq.command("fleet", "forget", key_of(real))
        wait_until(lambda: is_promoted(self.hq), "the replacement passes")

    def test_a_key_under_two_site_names_counts_twice(self):
        self.office(Image("1"))
        self.clone(self.shop("shop-a"), 'site = "shop-b"\n')
        self.create()
        self.reaches("shop-b", "complete")
        self.assertIn("1 of 2 sites", wait(self.hq).stdout)
        self.assertIn("now reports as shop-b", self.hq.command("fleet").stdout)
        self.assertIn("forgot 1 node", self.hq.command("fleet", "forget", "shop-a").stdout)
        self.assertEqual(wait(self.hq).returncode, 0)

    @needs_root
    def test_a_recreated_pod_is_neither_a_clone_nor_a_second_site(self):
        self.office(Image("1"))
        pod = self.shop("0123456789ab")
        wait_until(lambda: fleet(self.hq)["sites"], "the container reports")
        pod.environment["KUBERNETES_SERVICE_HOST"] = "127.0.0.1"
        for name in "cache-x7k2p", "cache-m4q9z":
            pod.stop()
            pod.environment["EDGENODE_NODE_NAME"] = name
            give_machine_id(pod)
            pod.start()
            wait_until(lambda name=name: site_of(self.hq, name), "the pod reports")
        self.assertEqual([(site["name"], site["nodes"][0]["cloned"]) for site in fleet(self.hq)["sites"]], [(name, False)])

    def test_two_processes_are_clones_but_a_restart_is_not(self):
        self.office(Image("1"))
        original = self.shop("shop-a")
        copy = self.clone(original)
        self.create()
        self.reaches("shop-a", "complete")
        self.assertIn('edgenode_site_cloned{site="shop-a"} 0', metrics(self.hq))
        original.start()
        self.reaches("shop-a", "pending", "is cloned")
        copy.stop()
        self.assertEqual(wait(self.hq).returncode, 1)
        self.assertIn('edgenode_site_cloned{site="shop-a"} 1', metrics(self.hq))
        self.hq.command("fleet", "forget", key_of(original))
        self.reaches("shop-a", "complete")

    @at_date_of("site-reports")
    def test_a_stored_table_keeps_its_clones(self):
        office = self.node("")
        office.stop()
        shutil.copytree(ROOT / "Tests/Data/releases/site-reports/fleet", data(office) / "fleet", dirs_exist_ok=True)
        office.start()
        nodes = {site["name"]: site["nodes"][0] for site in fleet(office)["sites"]}
        self.assertEqual({name: node["cloned"] for name, node in nodes.items()}, {"shop-a": True, "shop-b": False})
        self.assertEqual(nodes["shop-b"]["time_zone"], "Europe/Oslo")

    def test_a_wrong_clock_is_shown_and_opens_no_window(self):
        self.office(Image("1"))
        shop = self.shop("shop-a")
        self.create("--window", hours(11, 13))
        self.reaches("shop-a", "waiting", "for the window")
        library = shop.folder / "clock.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/cluster/clock.c"], check=True)
        shop.environment.update(LD_PRELOAD=str(library), CLOCK_OFFSET=str(12 * 3600))
        self.restart(shop)
        wait_until(lambda: "is 12 hours ahead" in self.hq.command("fleet").stdout, "the skew is shown")
        self.assertRegex(metrics(self.hq), r'clock_skew_seconds{site="shop-a"} 43\d\d\d')
        self.assertEqual(wait(self.hq, "2s").returncode, 1)
        self.create("--window", hours(-1, 1))
        self.reaches("shop-a", "complete")

    def test_a_revoked_member_is_forgotten_once_its_site_has_another_node(self):
        office, old, _ = self.cluster(3, f'{FAST}site = "shop-a"\n')
        office.command("cluster", "grant", key_of(office), "rollout")

        def names():
            return [node["name"] for node in site_of(office, "shop-a").get("nodes", [])]

        wait_until(lambda: names() == ["n2", "n3"], "both nodes report")
        old.stop()
        office.command("cluster", "revoke", "n2")
        wait_until(lambda: names() == ["n3"], "the revoked node is forgotten")

    def test_a_refused_node_does_not_hide_the_others_behind_a_regional_parent(self):
        self.office(Image("1"))
        region = self.shop("region")
        wait_until(lambda: site_of(self.hq, "region"), "the parent reports")
        self.hq.command("site", "adopt", "region")
        for name in "region", *(f"shop-{number}" for number in range(20)):
            self.expect(region.ask("GET", SimulatedSite(name).report()), 200)
        wait_until(lambda: len(fleet(self.hq)["candidates"]) == 20, "the other reports arrive")
        self.hq.command("site", "adopt", "shop-19")
        self.expect(region.ask("GET", SimulatedSite("shop-19", sequence=1).report()), 200)
        wait_until(lambda: "last_seen_seconds" in site_of(self.hq, "shop-19"), "an adopted site counts")
        wait_until(lambda: "refuses the reports of region" in region.log, "the refusal is logged")
        self.assertEqual(len(site_of(self.hq, "region")["nodes"]), 1)
