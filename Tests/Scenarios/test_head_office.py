"""A head office with an inventory: restored from a backup, and replicated between two nodes."""

import contextlib
import json
import re
import shutil
import ssl
import sys
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from dates import at_date_of
from harness import ROOT, wait_until
from ports import free_port
from rollouts import FAST, fleet, key_of, pins, progress, site_of
from runners import start_runner
from sites import SiteScenario, ask_tls
from upstreams import Image

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_join import JOIN, join_request
from bench.simulated_site import SimulatedSite

TILL = "site/till"
BUILDS = {number: Image(f"build {number}") for number in range(1, 5)}
FIXTURES = ROOT / "Tests/Data/releases/fleet-replicas"


def data(node):
    return next(node.folder.rglob("node.key")).parent


def rollout(office, verb, *words, name="till"):
    return json.loads(office.command("rollout", verb, name, *words, "--json").stdout)


def revisions(office):
    return {summary["name"]: summary["revision"] for summary in fleet(office)["rollouts"]}


def sites(office):
    return [site["name"] for site in fleet(office)["sites"]]


def has_certificate(node):
    with contextlib.suppress(ssl.SSLError):
        return node.ask("GET", "/healthz").status == 200
    return False


class OfficeScenario(SiteScenario):
    def release(self, office, build, *words, name="till", tag="stable"):
        self.expect(office.push(TILL, tag, BUILDS[build], self.hq.ci), 201)
        return rollout(office, "create", "--from", f"{TILL}:{tag}", "--to", "*", *words, name=name)

    def completes(self, office, site, name="till"):
        try:
            wait_until(lambda: progress(office, site, name).get("state") == "complete", f"{site} is complete", 30)
        except AssertionError as error:
            raise AssertionError(f"{error}: {site_of(office, site)}\n{office.log}") from None

    def assert_serves(self, shop, build):
        self.assertEqual(self.expect(shop.ask("GET", f"/v2/{TILL}/manifests/stable"), 200).body, BUILDS[build].manifest)

    def shows(self, node, text):
        wait_until(lambda: text in " ".join(node.command("status", check=False).stdout.split()), text, 30)


class Restored(OfficeScenario):
    def test_the_fleet_goes_on(self):
        hq = self.head_office()
        shop, offline = self.enrolled_shop("shop-a"), self.enrolled_shop("shop-b")
        self.release(hq, 1)
        self.completes(hq, "shop-b")
        offline.stop()
        self.release(hq, 2)
        self.release(hq, 4, name="ended", tag="other")
        self.completes(hq, "shop-a", "ended")
        hq.command("backup", backup := hq.folder / "backup")
        rollout(hq, "remove", name="ended")
        self.release(hq, 4, name="later", tag="other")
        self.release(hq, 3)
        self.completes(hq, "shop-a")

        hq.stop()
        shutil.rmtree(data(hq))
        shutil.rmtree(hq.folder / "conf.d")
        self.assertIn("restored the site list", hq.command("restore", backup).stderr)
        hq.start()
        wait_until(lambda: len(fleet(hq)["recovery"]["pending"]) == 3, "the shop returns the lost lists", 30)
        hq.command("fleet", "approve", "--all")
        self.assertEqual(revisions(hq), {"till": 3, "later": 1})
        self.completes(hq, "shop-a")
        self.assert_serves(shop, 3)
        hq.wait_for_log_match(f"push its lost images again .*{BUILDS[3].digest}")
        self.assertEqual(progress(hq, "shop-b")["state"], "pending")
        self.assertEqual(hq.command("rollout", "wait", "till", "--timeout", "1s", check=False).returncode, 1)
        self.assertNotEqual(hq.command("rm", "--yes", f"{TILL}@{BUILDS[1].digest}", check=False).returncode, 0)

        self.assertFalse(self.release(hq, 3)["changed"])
        self.assertEqual(rollout(hq, "rollback")["revision"], 4)
        offline.start()
        hq.command("rollout", "wait", "till", "--timeout", "30s")
        for node in shop, offline:
            self.assert_serves(node, 2)

    def test_retention_waits_for_the_sites(self):
        hq = self.head_office()
        shop = self.enrolled_shop("shop-a")
        self.enrolled_shop("shop-b").stop()
        for build in 1, 2, 3:
            self.expect(hq.push(TILL, f"v{build}", BUILDS[build], hq.ci), 201)
        hq.command("backup", backup := hq.folder / "backup")
        rollout(hq, "create", "--from", f"{TILL}:v1", "--to", "*")
        self.completes(hq, "shop-a")
        shop.stop()
        hq.stop()
        shutil.rmtree(data(hq))
        hq.command("restore", backup)
        hq.write("conf.d/setup.toml", (hq.folder / "conf.d/setup.toml").read_text() + "[[registry.hosted.retention]]\nkeep_last = 1\n")

        def tags_after_gc():
            hq.command("gc", check=False)
            return json.loads(hq.ask("GET", f"/v2/{TILL}/tags/list", hq.ci).body)["tags"]

        def preview():
            return hq.command("retention", "--dry-run", "--json", check=False).stdout

        hq.command("gc", check=False)
        hq.start()
        self.assertEqual(tags_after_gc(), ["v1", "v2", "v3"])
        self.assertIn("shop-a, shop-b may run", preview())
        shop.start()
        wait_until(lambda: '"shop-b may run' in preview(), "shop-a reports", 30)
        hq.command("retention", "--forget", "shop-b")
        self.assertEqual(tags_after_gc(), ["v1", "v3"])

    def test_a_restore_keeps_later_changes_and_repairs_a_corrupt_inventory(self):
        hq = self.head_office()
        self.add_site("closed")
        hq.command("backup", backup := hq.folder / "backup")
        self.site("remove", "closed")
        self.add_site("opened")
        hq.stop()
        hq.command("restore", backup)
        hq.start()
        self.assertEqual(sites(hq), ["opened"])

        (data(hq) / "fleet/inventory.jsonl").write_text("corrupt\n")
        self.assertEqual(hq.command("backup", backup, check=False).returncode, 65)
        self.assertIn("site list was not restored: stop the node", hq.command("restore", backup).stderr)
        hq.stop()
        hq.command("restore", backup)
        hq.start()
        self.assertEqual(sites(hq), ["closed"])
        self.assertEqual((data(hq) / "fleet/inventory.jsonl.corrupt").read_text(), "corrupt\n")

    def test_the_setup_file_and_the_pins_return(self):
        hq = self.head_office()
        self.release(hq, 1)
        setup, pinned = hq.folder / "conf.d/setup.toml", pins(hq)
        self.assertTrue(pinned)
        original, extra = setup.read_text(), hq.write("conf.d/extra.toml", "")
        notes = hq.command("backup", backup := hq.folder / "new/parent/backup").stderr
        self.assertIn(f"{hq.folder}/cluster.toml, {extra}\n", notes)
        self.assertNotIn("warning", notes)
        self.assertIn("inside the data directory", hq.command("backup", data(hq) / "backup").stderr)

        hq.stop()
        shutil.rmtree(data(hq))
        setup.write_text("# edited\n")
        self.assertIn("differs, and is kept", hq.command("restore", backup).stderr)
        self.assertEqual(setup.read_text(), "# edited\n")
        hq.start()
        self.shows(hq, "restore its [[registry.hosted]]")
        setup.unlink()
        hq.command("restore", backup)
        self.assertEqual(setup.read_text(), original)
        hq.command("reload")
        wait_until(lambda: pins(hq) == pinned, "the pins return", 30)
        wait_until(lambda: not re.search("PROBLEM.*failed to pin", hq.command("status").stdout), "the problem ends")

    @at_date_of("fleet-replicas")
    def test_the_released_setup_file_is_restored_with_the_identity(self):
        for more, options, is_restored in ("", [], True), ("", ["--no-identity"], False), ('[[registry.hosted]]\nname = "site"\n', [], False):
            node = self.node()
            node.configure(more)
            with tarfile.open(FIXTURES / "backup-setup.tar.gz") as archive:
                archive.extractall(node.folder)
            notes = node.command("restore", node.folder / "backup", *options).stderr
            self.assertEqual((node.folder / "conf.d/setup.toml").exists(), is_restored, notes)
            if not is_restored:
                self.assertIn("edgenode setup", Path(re.search(r"the saved file is (.*)", notes)[1]).read_text())

    @at_date_of("fleet-replicas")
    def test_the_released_backup_is_restored(self):
        hq = self.node()
        hq.configure('[[registry.hosted]]\nname = "site"\n')
        with tarfile.open(FIXTURES / "backup.tar.gz") as archive:
            archive.extractall(hq.folder)
        hq.command("restore", hq.folder / "backup")
        shutil.copyfile(FIXTURES / "unreported-sites.json", data(hq) / "store/unreported-sites.json")
        hq.start()
        self.assertEqual([hq.command("retention", "--forget", "shop-a", check=False).returncode for _ in range(2)], [0, 64])
        self.assertEqual(sites(hq), ["shop-a"])
        self.assertEqual(rollout(hq, "rollback")["details"]["images"][0]["digest"], BUILDS[1].digest)


class Replicated(OfficeScenario):
    def setUp(self):
        """Follows docs/fleet/sites.md."""
        hq = self.head_office(FAST)
        hq.stop()
        hq.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        settings = (hq.folder / "conf.d/setup.toml").read_text().replace(".hosted]]\n", ".hosted]]\nreplicas = 2\n")
        hq.write("conf.d/setup.toml", f'{settings}[registry]\nhosts = ["{hq.host}"]\n')
        hq.command("cluster", "init", "--zone", "office", "--role", "private", "--role", "rollout", "--role", "issuer")
        hq.start()

    def member(self, name, *roles):
        node = self.node()
        del node.environment["EDGENODE_NODE_LISTEN"]
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        node.configure(f'[node]\nname = "{name}"\nlisten = ["127.0.0.1:{free_port()}"]\n{FAST}')
        shutil.copytree(self.hq.folder / "conf.d", node.folder / "conf.d")
        token = self.hq.command("cluster", "invite", "--zone", "office", *(f"--role={role}" for role in roles)).stdout
        node.command("join", "-", stdin=token)
        node.ask = partial(ask_tls, node)
        node.start()
        return node

    def test_either_node_applies_a_sites_scope(self):
        one, two = self.hq, self.member("hq-2", "private", "rollout")
        shop = self.enrolled_shop("shop-a", "--scope", "rollouts")
        login = "Bearer " + (data(shop) / "site/login.token").read_text().strip()
        wait_until(lambda: "rollouts" in two.command("site", "list").stdout, "the scope is replicated", 30)
        wait_until(lambda: has_certificate(two), "the member has a certificate")
        for build in 1, 2:
            self.release(one, build)
        self.expect(one.push(TILL, "stable", BUILDS[3], one.ci), 201)
        for office in one, two:
            statuses = [office.ask("GET", f"/v2/{TILL}/blobs/{BUILDS[build].layer_digest}", login).status for build in (1, 2, 3)]
            self.assertEqual(statuses, [200, 200, 403])
        one.write("conf.d/scope.toml", '[access]\nsite_scope = "rollouts"\n')
        one.command("reload")
        self.shows(one, 'set access.site_scope = "rollouts" there too')

    def test_simultaneous_changes_and_a_join_are_on_both_nodes_when_they_return(self):
        offices = self.hq, self.member("hq-2", "private", "rollout")
        secret = self.add_site("shop-a")
        wait_until(lambda: self.site("set", "shop-a", "--label", "a=0")["not_replicated_to"] == [], "the nodes are connected", 30)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda office, label: office.command("site", "set", "shop-a", "--label", label), offices, ("a=1", "b=1")))
        self.expect(self.hq.ask("POST", JOIN, body=join_request(SimulatedSite("one"), secret)), 200)
        for office in reversed(offices):
            (site,) = json.loads(office.command("site", "list", "--json").stdout)["sites"]
            self.assertEqual((site["labels"], [node["name"] for node in site["nodes"]]), (["a=1", "b=1"], ["one"]))
            self.assertNotIn("is lost", office.log)

    def test_a_new_node_gets_the_problems_of_a_site_that_is_off(self):
        def codes(office):
            nodes = site_of(office, "shop-a").get("nodes", [])
            return [problem["code"] for node in nodes for problem in node.get("health", {}).get("active_problems", [])]

        shop = self.enrolled_shop("shop-a", more=f'[keep]\nimages = ["{self.hq.host}/site/a:1", "{self.hq.host}/site/b:1"]\n')
        wait_until(lambda: codes(self.hq) == ["keep_image_missing"] * 2, "the problems arrive")
        shop.stop()
        second = self.member("hq-2", "private", "rollout")
        wait_until(lambda: codes(second) == codes(self.hq), "the report is replicated", 60)

    def test_a_site_polls_one_node_and_is_online_at_both(self):
        self.hq.write("conf.d/log.toml", "[log]\nrequests = true\n")
        self.hq.stop()
        self.hq.start()
        offices = [self.hq, self.member("hq-2", "private", "rollout")]
        shop = self.enrolled_shop("shop-a")

        def requests(office):
            return office.log.count("/api/v1/fleet/poll")

        def only_one_is_polled():
            before = [requests(office) for office in offices]
            # Longer than a site stays online without a poll.
            time.sleep(5)
            polled = [office for office, count in zip(offices, before, strict=True) if requests(office) > count]
            return len(polled) == 1 and polled

        wait_until(lambda: all("/api/v1/fleet/sync" in office.log for office in offices), "the site reports to both")
        (active,) = wait_until(only_one_is_polled, "the site polls one node", 40)
        self.assertEqual([site_of(office, "shop-a")["state"] for office in offices], ["ok", "ok"])
        (standby,) = [office for office in offices if office is not active]
        active.stop()
        before = requests(standby)
        wait_until(lambda: requests(standby) > before + 3, "the site polls the other node", 20)
        self.assertNotEqual(site_of(standby, "shop-a")["state"], "offline", shop.log)

    def test_either_node_runs_the_fleet(self):
        one = self.hq
        shop, offline = self.enrolled_shop("shop-a"), self.enrolled_shop("shop-b")
        self.release(one, 1)
        one.command("rollout", "wait", "till", "--timeout", "30s")
        offline.stop()
        two = self.member("hq-2", "private", "rollout")
        self.completes(two, "shop-b")
        self.assertEqual((sites(one), sites(two)), (["shop-a", "shop-b"],) * 2)
        wait_until(lambda: f":{two.port}" in shop.command("status").stdout, "the shop knows both nodes", 30)
        wait_until(lambda: has_certificate(two), "the second node has its certificate")

        def guarded(office, build):
            self.expect(office.push(TILL, f"v{build}", BUILDS[build], one.ci), 201)
            words = "--from", f"{TILL}:v{build}", "--to", "none", "--if-revision", "0"
            return office.command("rollout", "create", "race", *words, check=False).returncode

        with ThreadPoolExecutor() as pool:
            self.assertEqual(sorted(pool.map(guarded, (one, two), (3, 4))), [0, 1])
        rollout(two, "remove", name="race")
        self.release(two, 2, "--canary", "shop-b")
        self.assertEqual(revisions(one), {"till": 2})
        rollout(one, "promote")
        self.assertEqual(rollout(one, "history"), rollout(two, "history"))
        self.assertEqual(pins(one), pins(two))
        self.completes(two, "shop-a")

        one.stop()
        self.shows(two, "not replicated with hq")
        self.assertIn("not replicated", "".join(self.release(two, 3)["notes"]))
        self.completes(two, "shop-a")
        self.assert_serves(shop, 3)
        self.assertEqual(json.loads(two.command("site", "set", "shop-a", "--label", "a=1", "--json").stdout)["not_replicated_to"], ["hq"])
        self.assertIn("node hq yet, which still accepts", two.command("site", "remove", "shop-b").stderr)
        self.assertEqual(rollout(two, "rollback")["revision"], 4)
        two.command("rollout", "wait", "till", "--timeout", "30s")
        self.assert_serves(shop, 2)
        one.start()
        wait_until(lambda: rollout(one, "history") == rollout(two, "history"), "the first node catches up", 30)
        self.assertEqual(sites(one), ["shop-a"])

    def test_neither_node_promotes_a_build_that_fails_at_the_canary(self):
        one, two = self.hq, self.member("hq-2", "private", "rollout")
        shop = self.enrolled_shop("shop-a")
        (shop.folder / "crash").touch()
        start_runner(self, shop)
        self.release(one, 1, "--canary", "shop-a")
        wait_until(lambda: revisions(two) == {"till": 1}, "the rollout is replicated")
        for office in one, two:
            self.assertIn("stopped at the canary", office.command("rollout", "wait", "till", "--timeout", "90s", check=False).stderr)
        wait_until(lambda: f":{two.port}" in shop.command("status", check=False).stdout, "the shop knows both nodes")
        one.stop()
        self.assertFalse(fleet(two)["rollouts"][0]["promoted"])
        (shop.folder / "crash").unlink()
        shop.command("rollout", "run", "till", "--retry")
        wait_until(lambda: fleet(two)["rollouts"][0]["promoted"], "the other node promotes the revision")

    def test_a_new_replica_waits_for_an_offline_canary_outside_the_inventory(self):
        self.expect(self.hq.ask("GET", SimulatedSite("shop-old", interval_ms=300).report(), self.hq.ci), 200)
        self.enrolled_shop("shop-a")
        self.release(self.hq, 1, "--canary", "shop-*")
        wait_until(lambda: site_of(self.hq, "shop-old")["last_seen_seconds"] > 10, "the report is too old to forward", 30)
        two = self.member("hq-2", "private", "rollout")
        self.completes(two, "shop-a")
        self.assertIn("1 of 2 sites complete; canaries first", two.command("rollout", "wait", "till", "--timeout", "1s", check=False).stdout)

    def test_changes_on_disconnected_nodes_get_distinct_numbers(self):
        one, two = self.hq, self.member("hq-2", "private", "rollout")
        self.add_site("shop-a")
        self.release(one, 1)
        wait_until(lambda: revisions(two) == {"till": 1} and (data(two) / "tls/node.crt").exists(), "the replica", 30)
        two.stop()
        first = self.release(one, 2)
        one.stop()
        two.start()
        wait_until(lambda: time.time() > first["details"]["id"] + 1, "the next change is later")
        self.assertEqual(self.release(two, 3)["revision"], first["revision"])
        one.start()
        wait_until(lambda: revisions(one) == revisions(two) == {"till": 3}, "both agree", 30)
        for office in one, two:
            digests = [entry["images"][0]["digest"] for entry in rollout(office, "history")["revisions"]]
            self.assertEqual(digests, [BUILDS[number].digest for number in (1, 2, 3)])
            self.assertIn("has two revisions 2", office.command("alarms", check=False).stdout)

    def test_too_many_rollouts_from_disconnected_nodes_are_reported_until_one_is_removed(self):
        one, two = self.hq, self.member("hq-2", "private", "rollout")
        self.add_site("shop-a")
        for number in range(31):
            self.release(one, 1, name=f"shared-{number}")
        wait_until(lambda: len(revisions(two)) == 31 and (data(two) / "tls/node.crt").exists(), "the replica", 30)
        two.stop()
        self.release(one, 2, name="first")
        one.stop()
        two.start()
        self.release(two, 3, name="second")
        one.start()
        self.shows(one, "rollout second: a node has at most 32 rollouts; remove one first")
        self.shows(two, "rollout first: a node has at most 32 rollouts; remove one first")
        rollout(one, "remove", name="shared-0")
        wait_until(lambda: revisions(one) == revisions(two), "both agree", 30)
        self.assertLessEqual({"first", "second"}, set(revisions(one)))

    def test_a_replica_needs_both_roles_and_the_same_tables(self):
        self.add_site("shop-a")
        other = self.member("other", "rollout")

        def candidates():
            return [candidate["site"] for candidate in fleet(self.hq)["candidates"]]

        wait_until(lambda: candidates() == ["office"], "the member reports as a candidate", 30)
        self.release(self.hq, 1)
        self.assertFalse((data(other) / "fleet/inventory.jsonl").exists())
        self.hq.command("cluster", "grant", key_of(other), "private")
        wait_until(lambda: sites(other) == ["shop-a"] and revisions(other) == {"till": 1}, "the member is a replica", 30)
        wait_until(lambda: not candidates(), "a replica is no candidate", 30)
        other.write("conf.d/z.toml", '[registry]\nhosts = ["other.test"]\n')
        other.command("reload")
        self.shows(self.hq, "sites cannot fail over to other: it hosts other names; give both nodes the same registry.hosts")
        self.hq.command("cluster", "withdraw", key_of(other), "private")
        wait_until(lambda: candidates() == ["office"], "the member is a candidate again", 30)
        self.add_site("shop-b")
        self.release(self.hq, 2)
        self.assertNotIn("shop-b", (data(other) / "fleet/inventory.jsonl").read_text())
