"""Nodes return to a head office that was restored from an old backup (docs/fleet/backup.md)."""

import base64
import json
import re
import shutil

from dates import at_date_of
from harness import ROOT, wait_until
from ports import free_port
from requirements import PREVIOUS, needs_previous
from rollouts import FAST, fleet, key_of, site_of
from sites import ask_tls
from test_head_office import OfficeScenario, data, sites
from test_site_join import authority, enrollment, is_valid

FIXTURE = ROOT / "Tests/Data/releases/site-receipt"
SELF = "/api/v1/sites/self"


def receipt(node):
    return enrollment(node)["profile"].get("additions", {}).get("receipt")


def refused(office):
    return {node["name"]: node["awaited"] for node in fleet(office).get("refused", [])}


def recovery(office):
    return fleet(office).get("recovery", {})


def pending(office):
    """Returns the IDs of the changes that wait for a decision, by their descriptions."""
    return {change["description"]: change["id"] for change in recovery(office).get("pending", [])}


class RestoreScenario(OfficeScenario):
    def approve(self, count):
        wait_until(lambda: len(pending(self.hq)) == count, f"{count} changes wait", 30)
        self.hq.command("fleet", "approve", "--all")

    def back_up(self):
        self.hq.command("backup", self.hq.folder / "backup")

    def lose_and_restore(self):
        """Returns the notes of `edgenode restore`."""
        hq = self.hq
        hq.stop()
        shutil.rmtree(data(hq))
        notes = hq.command("restore", hq.folder / "backup").stderr
        hq.start()
        return notes

    def wait(self, timeout):
        return self.hq.command("rollout", "wait", "till", "--timeout", timeout, check=False).returncode

    def nodes(self, site):
        return {node["name"]: node.get("returned", False) for node in self.site("show", site)["sites"][0]["nodes"]}

    def is_admitted(self, node):
        return self.hq.ask("GET", SELF, f"Bearer {enrollment(node)['login']}").status == 200

    def settles(self, node):
        """Waits until the node has the receipt that the head office would give it now."""

        def is_current():
            reply = self.hq.ask("GET", SELF, f"Bearer {enrollment(node)['login']}")
            return reply.status == 200 and json.loads(reply.body)["additions"]["receipt"] == receipt(node)

        wait_until(is_current, "the node has the current receipt", 30)


class Receipts(RestoreScenario):
    def test_a_site_returns_to_a_backup_from_before_the_first_site(self):
        hq = self.head_office()
        self.back_up()
        shop = self.enrolled_shop("oslo", "--label", "region=north", "--scope", "rollouts")
        self.release(hq, 1)
        self.completes(hq, "oslo")
        self.settles(shop)
        trusted, before = authority(shop), self.site("show", "oslo")["sites"][0]

        self.assertIn("has access again", self.lose_and_restore())
        wait_until(lambda: self.is_admitted(shop), "the node returns", 30)
        before["nodes"][0]["returned"] = True
        self.approve(1)
        # The machines have the times of their last reports.
        self.assertEqual({**self.site("show", "oslo")["sites"][0], "machines": None}, {**before, "machines": None})
        self.completes(hq, "oslo")
        self.release(hq, 2)
        self.assertEqual(self.wait("30s"), 0)
        self.assert_serves(shop, 2)
        self.assertIn("returned with their receipts: oslo-1 of oslo", hq.command("alarms").stdout)
        self.assertIn("returned with a receipt", hq.command("site", "list").stdout)

        # A new certificate shows that the head office has the key of the CA again.
        version = enrollment(shop)["certificate"]["version"]
        self.site("set", "oslo", "--certificate-name", "127.0.0.9")
        wait_until(lambda: enrollment(shop)["certificate"]["version"] != version, "the certificate is renewed", 30)
        shop.stop()
        shop.start()
        self.assertTrue(is_valid(shop, "localhost", trusted))

    def test_removed_nodes_stay_removed(self):
        hq = self.head_office()
        early, closed, old = (self.enrolled_shop(name) for name in ("early", "closed", "oslo"))
        self.site("remove", "early")
        self.back_up()
        self.site("remove", "closed")
        new = self.join(self.site("replace", "oslo")["token"], "oslo-2")
        self.settles(new)
        trusted = authority(new)
        new.stop()

        self.lose_and_restore()
        self.assertEqual([self.is_admitted(node) for node in (early, closed, old, new)], [False, True, True, False])
        new.start()
        wait_until(lambda: self.is_admitted(new), "the successor returns", 30)
        self.assertEqual([self.is_admitted(node) for node in (early, closed, old)], [False] * 3)
        # The site, and the replaced node with its token.
        self.approve(3)
        self.assertEqual(self.nodes("oslo"), {"oslo-2": True})
        self.release(hq, 1)
        self.assertEqual(self.wait("30s"), 0)
        self.assertEqual((sites(hq), refused(hq)), (["oslo"], {}))
        self.assertTrue(is_valid(new, "localhost", trusted))
        self.assertEqual(self.machine("spare").command("join", old.token, check=False).returncode, 77)

    def test_a_known_node_returns_newer_records(self):
        self.head_office()
        shop = self.enrolled_shop("oslo")
        self.back_up()
        self.site("set", "oslo", "--scope", "rollouts", "--label", "region=north")
        for scope, size in (["--all"], "7GiB"), (["--label", "region=north"], "8GiB"), (["oslo"], "9GiB"):
            self.site("config", *scope, "--set", f"store.capacity={size}")
        self.settles(shop)
        profile = enrollment(shop)["profile"]

        self.lose_and_restore()
        wait_until(lambda: self.site("show", "oslo")["sites"][0]["scope"] == "rollouts", "the scope returns", 30)
        self.approve(4)
        self.settles(shop)
        # The approved records have other versions.
        profile["additions"]["receipt"] = receipt(shop)
        self.assertEqual(enrollment(shop)["profile"], profile)
        self.assertEqual(len(profile["additions"]["settings"]), 3)
        self.assertEqual(self.nodes("oslo"), {"oslo-1": False})
        self.assertEqual(self.hq.command("alarms").stdout, "")

    def test_provisioning_converges_after_a_restore(self):
        hq = self.head_office()
        self.back_up()

        def add(name):
            words = "site", "add", name, "--if-missing", "--token-file", "-", "--label", "region=north", "--json"
            return json.loads(hq.command(*words, stdin=name * 10).stdout)

        def provision(name):
            added = add(name)
            return [added["changed"], json.loads(shops[name].command("join", "-", "--json", stdin=added["token"]).stdout)["changed"]]

        shops = {name: self.join(add(name)["token"], f"{name}-1") for name in ("early", "late")}
        for shop in shops.values():
            self.settles(shop)
        trusted = {name: authority(shop) for name, shop in shops.items()}
        shops["late"].stop()

        self.lose_and_restore()
        wait_until(lambda: self.is_admitted(shops["early"]), "the running node returns", 30)
        for name, shop in shops.items():
            with self.subTest(name):
                self.assertEqual(provision(name), [True, False])
                self.assertFalse(provision(name)[1])
                self.assertEqual(provision(name), [False, False])
                self.join(add(name)["token"], f"{name}-2")
                self.assertEqual(self.nodes(name), {f"{name}-1": True, f"{name}-2": False})
                self.assertEqual(authority(shop), trusted[name])

    def test_changes_after_a_restore_win_over_a_late_receipt(self):
        hq = self.head_office()
        shop = self.enrolled_shop("oslo", "--scope", "rollouts")
        self.site("set", "oslo", "--label", "canary=yes")
        self.site("config", "oslo", "--set", "store.capacity=7GiB")
        self.back_up()
        self.site("set", "oslo", "--scope", "all", "--label", "a=1")
        self.site("set", "oslo", "--label", "b=2")
        self.site("config", "oslo", "--set", "store.capacity=8GiB")
        self.settles(shop)
        shop.stop()

        self.lose_and_restore()
        for words in ("set", "oslo", "--scope", "rollouts"), ("config", "oslo", "--set", "store.capacity=7GiB"):
            self.assertEqual([self.site(*words)["changed"] for _ in range(2)], [True, False])
        self.site("set", "oslo", "--remove-label", "canary")
        shop.start()
        self.approve(2)
        self.settles(shop)
        site = self.site("show", "oslo")["sites"][0]
        self.assertEqual((site["scope"], site["labels"]), ("rollouts", ["a=1", "b=2"]))
        self.assertEqual([value["value"] for value in site["settings"]["values"]], ['"7GiB"'])
        self.assertEqual(hq.command("alarms").stdout, "")

    def test_a_new_receipt_is_saved_and_returned_without_a_reload(self):
        hq = self.head_office()
        shop, closed = (self.enrolled_shop(name) for name in ("oslo", "closed"))
        self.release(hq, 1)
        self.completes(hq, "oslo")
        self.settles(shop)
        self.back_up()
        before, reloads = receipt(shop), shop.log.count("reloaded the configuration")
        self.site("remove", "closed")
        wait_until(lambda: receipt(shop) != before, "the receipt has the removal", 30)
        self.release(hq, 2)
        self.assertEqual(self.wait("30s"), 0)

        self.lose_and_restore()
        wait_until(lambda: not self.is_admitted(closed), "the removal returns", 30)
        self.assertEqual(shop.log.count("reloaded the configuration"), reloads)

    def change_receipt(self, node, text):
        node.stop()
        saved = enrollment(node)
        saved["profile"]["additions"]["receipt"] = text
        (data(node) / "site/identity.copy").unlink()
        (data(node) / "site/enrollment.json").write_text(json.dumps(saved))

    def test_only_a_nodes_own_receipt_admits_it(self):
        hq = self.head_office()
        self.back_up()
        forged, borrowed, genuine = (self.enrolled_shop(name) for name in ("forged", "borrowed", "genuine"))
        self.settles(genuine)
        genuine.stop()
        text = receipt(forged)
        self.change_receipt(forged, text[:200] + ("B" if text[200] == "A" else "A") + text[201:])
        self.change_receipt(borrowed, receipt(genuine))

        self.lose_and_restore()
        forged.start()
        borrowed.start()
        wait_until(lambda: refused(hq) == {"forged-1": False, "borrowed-1": False}, "both are listed", 30)
        self.assertEqual(sites(hq), [])
        hq.command("fleet", "forget", "forged")
        genuine.start()
        wait_until(lambda: self.is_admitted(genuine), "the genuine node returns", 30)
        self.release(hq, 1)
        self.assertEqual(self.wait("30s"), 0)
        self.assertEqual(refused(hq), {"borrowed-1": False})

        statuses = [hq.ask("PUT", SELF, "Bearer edgenode_site_x", b"x", source="127.0.0.7").status for _ in range(61)]
        self.assertEqual(statuses, [401] * 60 + [429])

    def test_a_node_without_a_receipt_holds_up_rollouts_until_it_is_adopted(self):
        self.check_adoption(lambda token: self.join(token, "late-1"), lambda node: self.change_receipt(node, None))

    @needs_previous
    def test_a_node_of_the_previous_release_is_adopted(self):
        def join(token):
            node = self.machine("late-1")
            node.program = PREVIOUS
            node.command("join", token)
            node.start()
            return node

        self.check_adoption(join, lambda node: node.stop())

    def test_a_further_node_of_a_known_site_is_awaited_without_being_named(self):
        hq = self.head_office()
        first = self.enrolled_shop("oslo")
        self.release(hq, 1)
        self.back_up()
        late = self.join(first.token, "oslo-2")
        wait_until(lambda: len(site_of(hq, "oslo")["nodes"]) == 2, "the second node reports")
        for node in first, late:
            self.change_receipt(node, None)

        self.lose_and_restore()
        for node in first, late:
            node.start()
        wait_until(lambda: "1 node claiming a known site" in hq.command("alarms").stdout, "the alarm", 60)
        self.shows(hq, "rollouts wait for them: 1 node claiming a known site")
        self.shows(late, "refuses this node's reports")
        wait_until(lambda: "restore_seconds_left" not in fleet(hq), "the sites have had the time to report", 60)
        self.assertEqual(self.wait("1s"), 1)
        self.assertIn("unverified node", str(site_of(hq, "oslo")["rollouts"]["till"]))
        text = hq.command("fleet").stdout
        self.assertIn("1 refused node claiming a known site", text)
        for hidden in "oslo-2", key_of(late), "adopt":
            self.assertNotIn(hidden, text + json.dumps(fleet(hq)))

        self.site("adopt", "oslo", "--node", key_of(late))
        self.assertEqual(self.wait("60s"), 0)
        self.assertNotIn("hidden_awaited", fleet(hq))

    def check_adoption(self, join, stop):
        hq = self.head_office()
        self.enrolled_shop("oslo")
        self.release(hq, 1)
        self.back_up()
        late = join(self.add_site("late"))
        self.completes(hq, "late")
        trusted = authority(late)
        stop(late)

        self.lose_and_restore()
        late.start()
        self.assertEqual(self.wait("6s"), 1)
        self.assertEqual((refused(hq), site_of(hq, "late")["state"]), ({"late-1": True}, "problem"))
        self.shows(hq, "rollouts wait for them: late-1 of late")
        wait_until(lambda: "late-1 of late" in hq.command("alarms").stdout, "the alarm", 30)
        self.assertIn(b"late-1 is refused", hq.ask("GET", "/?fleet", hq.ci, headers={"Accept": "text/html"}).body)
        self.assert_serves(late, 1)
        late.stop()
        hq.stop()
        hq.start()
        self.assertEqual((refused(hq), site_of(hq, "late")["state"]), ({"late-1": True}, "problem"))
        late.start()

        remedy = re.search(r"edgenode site (adopt late --node [^,\s]+)", " ".join(hq.command("fleet").stdout.split()))[1]
        self.assertIn(key_of(late), remedy)
        self.site(*remedy.split())
        self.release(hq, 2)
        self.assertEqual(self.wait("30s"), 0)
        self.assert_serves(late, 2)
        self.assertEqual(refused(hq), {})
        self.assertTrue(is_valid(late, "localhost", trusted))


class TwoNodes(RestoreScenario):
    def node(self, configuration=None):
        node = super().node(configuration)
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        return node

    def test_both_issue_one_receipt_which_a_backup_from_before_the_second_opens(self):
        one, two = self.head_office(FAST), self.node()
        self.back_up()
        del two.environment["EDGENODE_NODE_LISTEN"]
        two.configure(f'[node]\nname = "hq-2"\nlisten = ["127.0.0.1:{free_port()}"]\n{FAST}')
        two.start()
        two.command("join", json.loads(one.command("setup", "--add-node", "127.0.0.1", "--json").stdout)["token"])
        shop = self.enrolled_shop("oslo")
        login = f"Bearer {enrollment(shop)['login']}"

        def agree():
            replies = [ask_tls(office, "GET", SELF, login) for office in (one, two)]
            receipts = {json.loads(reply.body)["additions"]["receipt"] if reply.status == 200 else None for reply in replies}
            # The second byte is the number of head office nodes that can open the receipt.
            return receipts == {receipt(shop)} and base64.urlsafe_b64decode(receipt(shop)[:4])[1] == 2

        wait_until(agree, "both nodes issue the receipt that the site has", 60)
        two.stop()
        shutil.rmtree(one.folder / "conf.d")
        self.lose_and_restore()
        wait_until(lambda: self.is_admitted(shop), "the node returns", 30)


@at_date_of("site-receipt")
class Released(RestoreScenario):
    def test_the_released_receipt_opens_only_with_its_head_offices_key(self):
        hq = self.head_office()
        request, login = (FIXTURE / "request").read_bytes(), f"Bearer {(FIXTURE / 'login.token').read_text()}"
        self.expect(hq.ask("PUT", SELF, login, request), 401)
        hq.stop()
        folder = data(hq)
        (folder / "identity.copy").unlink()
        shutil.copyfile(FIXTURE / "node.key", folder / "node.key")
        (folder / "fleet").mkdir(exist_ok=True)
        shutil.copyfile(FIXTURE / "refused-nodes.json", folder / "fleet/refused-nodes.json")
        hq.start()
        self.expect(hq.ask("PUT", SELF, login, request), 401)
        hq.command("fleet", "recover")
        self.expect(hq.ask("PUT", SELF, login, request[:40] + bytes([request[40] ^ 1]) + request[41:]), 401)
        profile = json.loads(self.expect(hq.ask("PUT", SELF, login, request), 200).body)
        self.assertEqual((profile["site"]["labels"], profile["ca"]), (["region=north"], "head-office"))
        self.assertEqual([layer["values"] for layer in profile["additions"]["settings"]], [{"store.capacity": '"7GiB"'}])
        self.assertEqual(self.nodes("oslo"), {"oslo-2": True})
        self.assertNotIn("failed to read", hq.log)
