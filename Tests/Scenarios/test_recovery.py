"""A head office accepts what sites return only during a recovery, and an operator decides on it (docs/fleet/backup.md)."""

import json
import re
import shutil
from functools import partial

from dates import at_date_of
from harness import ROOT, Node, token, token_table, wait_until
from ports import free_port
from rollouts import FAST, progress, site_of
from sites import ask_tls
from test_head_office import data, revisions, rollout, sites
from test_receipts import SELF, RestoreScenario, pending, receipt, recovery
from test_site_join import authority, enrollment
from upstreams import Image

FIXTURE = ROOT / "Tests/Data/releases/recovery"
CAPACITY = 'set store.capacity = "7GiB"'
DAY = 86_400_000


def settings(node: Node) -> dict[str, str]:
    layers = enrollment(node)["profile"]["additions"]["settings"]
    return {key: value for layer in layers for key, value in layer["values"].items()}


def labels(node: Node) -> list[str]:
    return list(enrollment(node)["profile"]["site"]["labels"])


def words(node: Node, *command: str) -> str:
    return " ".join(node.command(*command, check=False).stdout.split())


class RecoveryScenario(RestoreScenario):
    def waits_for(self, count: int) -> dict[str, str]:
        wait_until(lambda: len(pending(self.hq)) >= count, f"{count} changes wait", 40)
        return pending(self.hq)

    def revert(self, snapshot: str) -> None:
        """Replaces the data directory without `edgenode restore`."""
        self.hq.stop()
        shutil.rmtree(folder := self.hq.folder / self.data_path)
        shutil.copytree(self.snapshots / snapshot, folder)
        self.hq.start()

    def take_snapshot(self, name: str) -> None:
        self.hq.stop()
        if not hasattr(self, "snapshots"):
            self.snapshots = self.node().folder
            self.data_path = data(self.hq).relative_to(self.hq.folder)
        shutil.copytree(data(self.hq), self.snapshots / name, ignore=shutil.ignore_patterns("*.sock"))
        self.hq.start()


class Closed(RecoveryScenario):
    def test_a_node_of_a_restored_copy_changes_nothing(self) -> None:
        hq = self.head_office(token_table("op", "operator"))
        oslo, bergen = self.enrolled_shop("oslo"), self.enrolled_shop("bergen")
        self.release(hq, 1)
        self.completes(hq, "oslo")
        self.back_up()
        self.take_snapshot("production")
        oslo.stop()
        bergen.stop()

        # The copy has the address of the head office until its node has everything.
        self.lose_and_restore()
        self.site("config", "--all", "--set", "store.capacity=7GiB")
        self.site("set", "oslo", "--label", "ring=1")
        self.site("remove", "bergen")
        stranger = self.join(self.site("token", "oslo")["token"], "stranger")
        self.release(hq, 2)
        wait_until(lambda: "till" in json.loads(words(stranger, "status", "--json"))["node"].get("site", {}).get("rollouts", {}), "the list", 30)
        self.settles(stranger)
        self.revert("production")
        oslo.start()

        self.shows(hq, "stranger of oslo; if this head office has lost changes, as after a reverted snapshot, run edgenode fleet recover")
        self.assertEqual([self.is_admitted(node) for node in (oslo, bergen, stranger)], [True, True, False])
        self.assertEqual((self.nodes("oslo"), revisions(hq), pending(hq)), ({"oslo-1": False}, {"till": 1}, {}))
        wait_until(lambda: "a copy of its backup is in use" in words(hq, "alarms"), "the alarm", 30)

        # An open recovery admits the node, but its changes reach no other.
        hq.command("fleet", "recover")
        changes = self.waits_for(4)
        self.assertEqual(
            sorted(re.sub(r" with .*", "", text) for text in changes),
            [f"for all sites: {CAPACITY}", "for oslo: set site.label.ring = ring=1", "remove the site bergen", "rollout till: revision 2 for *"],
        )
        self.assertNotIn(b"site/till", self.expect(hq.ask("GET", "/api/v1/fleet", token("op")), 200).body)
        self.settles(oslo)
        self.assertEqual((settings(oslo), labels(oslo), revisions(hq)), ({}, [], {"till": 1}))
        self.assertEqual((self.is_admitted(bergen), sites(hq), site_of(hq, "bergen")["state"]), (False, ["bergen", "oslo"], "problem"))
        self.assertIn("bergen-1 is suspended", progress(hq, "bergen")["detail"])
        self.assertIn("is suspended", self.machine("spare").command("join", bergen.token, check=False).stderr)

        hq.command("fleet", "reject", "--all")
        self.assertTrue(self.is_admitted(bergen))
        self.machine("bergen-2").command("join", bergen.token)
        wait_until(lambda: (settings(stranger), labels(stranger)) == ({}, []), "the node loses the rejected settings", 30)
        self.assertEqual((pending(hq), revisions(hq)), ({}, {"till": 1}))
        self.assert_serves(oslo, 1)

    def test_a_reverted_snapshot_needs_the_command(self) -> None:
        hq = self.head_office()
        oslo, quiet = self.enrolled_shop("oslo"), self.enrolled_shop("quiet")
        self.take_snapshot("old")
        self.site("config", "oslo", "--set", "store.capacity=7GiB")
        late = self.enrolled_shop("late")
        self.release(hq, 1)
        self.assertEqual(self.wait("30s"), 0)
        for node in oslo, late, quiet:
            self.settles(node)
        before = receipt(oslo)

        self.revert("old")
        wait_until(lambda: recovery(hq).get("refused") == ["late-1 of late", "oslo-1 of oslo", "quiet-1 of quiet"], "all are refused", 30)
        for command in ["status"], ["fleet"], ["doctor", "--offline"]:
            self.assertIn("run edgenode fleet recover;", words(hq, *command))
        wait_until(lambda: "run edgenode fleet recover there" in late.log and "run edgenode fleet recover there" in oslo.log, "the nodes say why", 30)
        self.assertEqual((receipt(oslo), settings(oslo), pending(hq)), (before, {"store.capacity": '"7GiB"'}, {}))

        hq.command("fleet", "recover")
        wait_until(lambda: self.is_admitted(late), "the node returns", 60)
        self.waits_for(2)
        wait_until(lambda: "waits for edgenode fleet approve" in progress(hq, "late").get("detail", ""), "the site shows its rollout", 30)
        hq.command("fleet", "approve", "--all")
        hq.command("fleet", "recover", "--close")
        self.assertEqual(self.wait("30s"), 0)
        self.settles(oslo)
        self.assertEqual((recovery(hq), settings(oslo)), ({}, {"store.capacity": '"7GiB"'}))

    def test_the_setting_restores_the_earlier_behavior(self) -> None:
        hq = self.head_office("[fleet]\ntrust_returns = true\n")
        self.take_snapshot("old")
        shop = self.enrolled_shop("oslo")
        self.site("config", "--all", "--set", "store.capacity=7GiB")
        self.release(hq, 1)
        self.completes(hq, "oslo")
        self.settles(shop)
        self.revert("old")
        wait_until(lambda: revisions(hq) == {"till": 1} and "7GiB" in words(hq, "site", "config", "--all"), "all returns", 30)
        self.assertIn("remove fleet.trust_returns", words(hq, "doctor", "--offline"))


class Decisions(RecoveryScenario):
    def test_sites_keep_what_they_have_until_it_is_approved(self) -> None:
        hq = self.head_office()
        oslo = self.enrolled_shop("oslo")
        self.release(hq, 1)
        self.back_up()
        self.site("config", "--all", "--set", "store.capacity=7GiB")
        self.site("set", "oslo", "--label", "ring=1", "--certificate-name", "127.0.0.9")
        self.release(hq, 2)
        self.assertEqual(self.wait("30s"), 0)
        self.settles(oslo)
        before = enrollment(oslo)

        self.assertIn("edgenode fleet approve", self.lose_and_restore())
        changes = self.waits_for(4)
        hq.command("fleet", "recover", "--close")
        hq.stop()
        hq.start()
        self.assertEqual(pending(hq), changes)
        for command in ["status"], ["doctor", "--offline"]:
            self.assertRegex(words(hq, *command), "4 returned changes(;| ->) see edgenode fleet, then run edgenode fleet approve")
        self.assertIn(f"{changes[f'for all sites: {CAPACITY}']} oslo-1 of oslo for all sites: {CAPACITY}", words(hq, "fleet"))
        self.assertIn("edgenode fleet approve", hq.command("rollout", "rollback", "till", check=False).stderr)

        # A new setting arrives meanwhile, which shows that the node has fetched its profile.
        self.site("config", "oslo", "--set", "bandwidth.rate=16 Mbit/s")
        wait_until(lambda: "bandwidth.rate" in settings(oslo), "the new setting arrives", 30)
        self.assertEqual((settings(oslo)["store.capacity"], labels(oslo)), ('"7GiB"', ["ring=1"]))
        self.assertEqual(enrollment(oslo)["certificate"], before["certificate"])
        self.assert_serves(oslo, 2)
        self.assertEqual((self.site("show", "oslo")["sites"][0]["labels"], revisions(hq)), ([], {"till": 1}))

        for arguments in [], ["absent"], ["--all", "absent"]:
            self.assertEqual(hq.command("fleet", "approve", *arguments, check=False).returncode, 64)
        self.assertEqual(hq.command("fleet", "approve", *changes.values()).stdout.count("approved"), 4)
        self.assertEqual(hq.command("fleet", "reject", *changes.values()).stdout, "nothing changed\n")
        self.assertEqual((self.site("show", "oslo")["sites"][0]["labels"], revisions(hq)), (["ring=1"], {"till": 2}))
        self.assertIn("7GiB", words(hq, "site", "config", "--all"))
        self.assertEqual(self.wait("30s"), 0)
        self.assertEqual(recovery(hq), {})

    @at_date_of("recovery")
    def test_the_released_formats_open(self) -> None:
        hq = self.head_office()
        hq.stop()
        shutil.copytree(FIXTURE / "fleet", data(hq) / "fleet", dirs_exist_ok=True)
        hq.start()
        kinds = [change["kind"] for change in recovery(hq)["pending"]]
        self.assertEqual((kinds, site_of(hq, "bergen")["state"]), (["removal", "rollout", "setting"], "problem"))
        self.assertIn("seconds_left", recovery(hq))
        hq.command("fleet", "approve", "--all")
        self.assertEqual((sites(hq), revisions(hq)), (["oslo"], {"till": 1}))
        self.assertIn("7GiB", words(hq, "site", "config", "--all"))


class Strangers(RecoveryScenario):
    """What the nodes of a restored copy get from an open recovery."""

    def switch_to_a_copy(self) -> None:
        self.back_up()
        self.take_snapshot("production")
        self.lose_and_restore()

    def test_a_rejected_removal_gives_the_name_back(self) -> None:
        hq = self.head_office()
        real = self.join(self.site("add", "shop-*", "--imaging")["token"], "shop-a")
        self.settles(real)
        real.stop()
        self.switch_to_a_copy()
        self.site("remove", "shop-a")
        stranger = self.join(self.add_site("shop-a"), "stranger")
        self.settles(stranger)
        self.revert("production")

        hq.command("fleet", "recover")
        self.waits_for(1)
        profile = json.loads(self.expect(hq.ask("GET", SELF, f"Bearer {enrollment(stranger)['login']}"), 200).body)
        self.assertEqual(profile["removedNodes"], [])
        hq.command("fleet", "reject", "--all")
        self.assertEqual((self.is_admitted(real), self.is_admitted(stranger), self.nodes("shop-a")), (True, False, {"shop-a": False}))

    def test_a_new_site_gets_its_wider_scope_only_with_approval(self) -> None:
        hq = self.head_office(options=("--site-scope", "rollouts"))
        self.switch_to_a_copy()
        stranger = self.enrolled_shop("x", "--scope", "all")
        self.settles(stranger)
        self.revert("production")
        self.expect(hq.push("site/secret", "1", Image("secret"), hq.ci), 201)
        pull = partial(hq.ask, "GET", "/v2/site/secret/manifests/1", f"Bearer {enrollment(stranger)['login']}")

        hq.command("fleet", "recover")
        self.assertEqual(list(self.waits_for(1)), ["for x: set scope.mode = all"])
        self.assertEqual((self.is_admitted(stranger), pull().status), (True, 403))
        hq.command("fleet", "approve", "--all")
        self.expect(pull(), 200)

    def test_a_site_does_not_learn_a_returned_nodes_public_address(self) -> None:
        hq = self.head_office()
        real = self.enrolled_shop("oslo")
        # Only the head office and the stranger run from here on, so nothing connects to the address.
        real.stop()
        self.switch_to_a_copy()
        stranger = self.join(real.token, "stranger", more='[cluster]\nadvertise = "203.0.113.9:4891"\n')
        self.settles(stranger)
        self.assertIn(b"203.0.113.9", hq.ask("GET", SELF, f"Bearer {enrollment(real)['login']}").body)
        self.revert("production")

        hq.command("fleet", "recover")
        wait_until(lambda: self.is_admitted(stranger), "the node returns", 60)
        nodes = json.loads(hq.ask("GET", SELF, f"Bearer {enrollment(real)['login']}").body)["site"]["nodes"]
        self.assertEqual({node["name"]: "address" in node for node in nodes}, {"oslo-1": True, "stranger": False})


class Window(RecoveryScenario):
    def days_left_after_restart(self, shift: int = 0) -> float:
        """Restarts the head office as if its clock had moved by `shift` days."""
        self.hq.stop()
        file = data(self.hq) / "fleet/recovery.json"
        if shift:
            saved = json.loads(file.read_text())
            file.write_text(json.dumps({**saved, "counted": saved["counted"] - shift * DAY, "notBefore": 0}))
        self.hq.start()
        if shift:
            wait_until(lambda: json.loads(file.read_text())["millisecondsLeft"] != saved["millisecondsLeft"], "the window is saved", 30)
        return round(float(recovery(self.hq).get("seconds_left", 0)) / 86_400, 1)

    def test_only_a_restore_that_restores_something_opens_it(self) -> None:
        hq = self.head_office()
        self.add_site("oslo")
        self.back_up()
        self.assertEqual(recovery(hq), {})
        self.lose_and_restore()
        for command in ["status"], ["fleet"], ["doctor", "--offline"]:
            self.assertRegex(words(hq, *command), "recovery is open for 168 more hours.* edgenode fleet recover --close")
        self.assertEqual([self.days_left_after_restart(shift) for shift in (0, 2, -30)], [7, 5, 5])
        self.back_up()
        self.assertEqual([self.days_left_after_restart(shift) for shift in (6, 0)], [0, 0])

        # The chart repeats the restore at every start of a pod.
        hq.stop()
        self.assertIn("run edgenode fleet recover", hq.command("restore", hq.folder / "backup").stderr)
        hq.start()
        hq.command("restore", hq.folder / "backup")
        self.assertEqual(self.days_left_after_restart(), 0)

        hq.command("fleet", "recover")
        self.assertEqual(self.days_left_after_restart(), 7)
        hq.command("fleet", "recover", "--close")
        self.assertEqual(self.days_left_after_restart(), 0)
        for name in "recovery.json", "refused-nodes.json":
            (data(hq) / "fleet" / name).write_text("corrupt")
        self.assertEqual(self.days_left_after_restart(), 0)


class TwoNodes(RecoveryScenario):
    def node(self, configuration: str | None = None) -> Node:
        node: Node = super().node(configuration)
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        return node

    def test_both_suspend_and_either_decides(self) -> None:
        one, two = self.head_office(FAST), self.node()
        oslo, bergen = self.enrolled_shop("oslo"), self.enrolled_shop("bergen")
        self.back_up()
        self.site("remove", "bergen")
        self.release(one, 1)
        self.completes(one, "oslo")
        self.settles(oslo)
        bergen.stop()
        self.lose_and_restore()
        changes = self.waits_for(2)

        del two.environment["EDGENODE_NODE_LISTEN"]
        two.configure(f'[node]\nname = "hq-2"\nlisten = ["127.0.0.1:{free_port()}"]\n{FAST}')
        two.start()
        two.command("join", json.loads(one.command("setup", "--add-node", "127.0.0.1", "--json").stdout)["token"])
        wait_until(lambda: pending(two) == changes, "the changes are replicated", 60)
        self.assertEqual(["seconds_left" in recovery(office) for office in (one, two)], [True, False])
        profile = partial(ask_tls, two, "GET", "/api/v1/sites/self", f"Bearer {enrollment(bergen)['login']}")
        self.expect(profile(), 401)
        two.command("fleet", "reject", changes["remove the site bergen"])
        two.command("fleet", "approve", "--all")
        self.expect(profile(), 200)
        wait_until(lambda: (self.is_admitted(bergen), pending(one), revisions(one)) == (True, {}, {"till": 1}), "both agree", 30)


class Keys(RecoveryScenario):
    def test_the_manuals_steps_replace_the_keys(self) -> None:
        hq = self.head_office()
        shop = self.enrolled_shop("oslo")
        self.release(hq, 1)
        self.completes(hq, "oslo")
        folder, before, trusted = data(hq), enrollment(shop), authority(shop)

        hq.stop()
        for pattern in "node.key", "identity.copy", "fleet/drafts.json", "fleet/*.rollout":
            for path in folder.glob(pattern):
                path.unlink()
        hq.start()
        signers = [hq.command("key").stdout.split()[0]]
        self.assertNotEqual(signers, before["profile"]["signers"])
        wait_until(lambda: enrollment(shop)["profile"]["signers"] == signers, "the site trusts only the new key", 30)
        self.assert_serves(shop, 1)
        self.assertEqual(self.release(hq, 2)["revision"], 2)
        self.assertEqual(self.wait("30s"), 0)

        hq.stop()
        shutil.rmtree(folder / "tls")
        hq.command("tls", "init")
        hq.start()
        self.site("remove", "oslo")
        shop.stop()
        shop.command("join", self.add_site("oslo"))
        shop.start()
        after = enrollment(shop)
        self.assertNotEqual(after["authority"], before["authority"])
        self.assertNotEqual(after["profile"]["secret"], before["profile"]["secret"])
        self.assertEqual(rollout(hq, "create", "--from", "site/till:stable", "--to", "oslo")["revision"], 3)
        self.assertEqual(self.wait("30s"), 0)
        self.assertNotEqual(authority(shop), trusted)
        self.assert_serves(shop, 2)
