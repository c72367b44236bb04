"""The settings that the head office holds for its sites (docs/fleet/sites.md)."""

import hashlib
import json
import random
import shutil
import time

from dates import at_date_of
from harness import ROOT, wait_until
from layer_updates import build
from sites import SiteScenario
from test_site_inventory import InventoryScenario, SimulatedSite, login
from test_site_join import data

PATH = "/api/v1/sites/settings"
FIXTURE = ROOT / "Tests/Data/releases/site-config"
# A policy rule that is valid only together with the vulnerability database.
NEEDS_DATABASE = 'policy=[{module = "*", deny_vulnerable = true}]'


class Checks(InventoryScenario):
    def layers(self, node):
        profile = json.loads(self.expect(self.profile(node), 200).body)
        return [(layer["origin"], layer["values"]) for layer in profile["additions"]["settings"]]

    def test_changes_are_checked_repeatable_and_audited(self):
        self.add_site("shop-a")
        words = ["config", "shop-a", "--set", "line.rate=8 Mbit/s", "--set", "fleet.platforms=linux/amd64,linux/arm64"]
        expected = {"bandwidth.rate": '"8 Mbit/s"', "fleet.platforms": '["linux/amd64", "linux/arm64"]'}
        self.assertIn('+ bandwidth.rate = "8 Mbit/s"\n', self.hq.command("site", *words, "--dry-run").stdout)
        self.assertEqual([self.site(*words)["changed"] for _ in range(2)], [True, False])
        self.assertEqual(self.site("config", "shop-a")["settings"], expected)
        printed = self.hq.write("printed.toml", self.hq.command("site", "config", "shop-a").stdout)
        self.assertFalse(self.site("config", "shop-a", "--file", printed)["changed"])

        self.fails('did you mean "store.capacity"', "config", "--all", "--set", "store.capasity=1GiB")
        self.fails("node's own configuration", "config", "--all", "--set", "upstream.netrc_file=/etc/netrc")
        self.fails("line 3: bandwidth.rate", "config", "--all", "--file", self.hq.write("bad.toml", '[bandwidth]\n\nrate = "fast"\n'))
        self.enroll("a", self.site("token", "shop-a")["token"])
        for caller in self.hq.ci, login("a"):
            self.expect(self.hq.ask("POST", PATH, caller, '{"all": true, "set": ["log.level=debug"]}'), 401, 403)
        self.assertEqual(self.layers("a"), [("site", expected)])

        self.fails("the file is empty", "config", "shop-a", "--file", self.hq.write("empty.toml", ""))
        reply = self.site("config", "shop-a", "--file", self.hq.write("new.toml", '[log]\nlevel = "debug"\n'))
        self.assertEqual(reply["settings"], {"log.level": '"debug"'})
        audit = self.data / "audit.log"
        wait_until(lambda: "unset fleet.platforms" in audit.read_text(), "the audit log has the last change")
        self.assertEqual(audit.read_text().count("config by"), 2)

        self.site("remove", "shop-a")
        self.enroll("b", self.add_site("shop-a"))
        self.assertEqual(self.layers("b"), [])

    def test_combinations_are_checked(self):
        self.site("config", "--all", "--set", "vulndb.enabled=true")
        self.site("config", "--label", "scan=strict", "--set", NEEDS_DATABASE)
        self.site("config", "--label", "size=small", "--set", "vulndb.enabled=false")
        self.add_site("shop-a", "--label", "scan=strict")
        self.fails("vulndb", "config", "shop-a", "--set", "vulndb.enabled=false")
        self.fails("label scan=strict", "config", "--all", "--unset", "vulndb.enabled")
        self.fails("shop-a would be invalid", "set", "shop-a", "--label", "size=small")
        both = ["--label", "scan=strict", "--label", "size=small"]
        self.fails("shop-b would be invalid", "add", "shop-b", *both)
        self.fails("kiosk-* would be invalid", "add", "kiosk-*", "--imaging", *both)
        self.assertEqual(self.nodes(), {"shop-a": []})

    def test_a_join_with_an_imaging_token_gets_the_settings(self):
        self.site("config", "--label", "format=kiosk", "--set", "store.capacity=5GiB")
        profile = self.enroll("kiosk-1", self.add_site("kiosk-*", "--imaging", "--label", "format=kiosk"))
        self.assertEqual(profile["additions"]["settings"], [{"origin": "label format=kiosk", "values": {"store.capacity": '"5GiB"'}}])

    def test_a_node_of_release_0_4_keeps_its_profile(self):
        profile, node = self.enroll("shop-old", self.add_site("shop-old")), SimulatedSite("shop-old")
        known = {name: value for name, value in profile.items() if name not in ("additions", "ca", "removedNodes", "clientRevocations", "voucher", "formerKeys")}
        digest = hashlib.sha256(json.dumps(known, sort_keys=True, separators=(",", ":")).encode()).digest()[:16]
        self.assertIn(digest, self.expect(self.hq.ask("GET", node.report(), login("shop-old")), 200).body)
        [warning] = self.site("config", "--all", "--set", "log.level=debug")["warnings"]
        self.assertIn("shop-old: the node runs release 0.4.0", warning)
        self.assertIn(digest, self.expect(self.hq.ask("GET", node.report(), login("shop-old")), 200).body)
        self.assertEqual(self.site("show", "shop-old")["sites"][0]["settings"]["nodes"][0]["state"], "unsupported")

    @at_date_of("site-config")
    def test_the_stored_format_opens(self):
        self.restart((FIXTURE / "inventory.jsonl").read_bytes())
        profile = json.loads(self.expect(self.profile("a"), 200).body)
        self.assertEqual(profile["additions"]["settings"], json.loads((FIXTURE / "settings.json").read_text()))


class Fleet(SiteScenario):
    def limit(self, node):
        """In bytes per second."""
        return json.loads(node.command("status", "--json").stdout)["traffic"].get("line_limit")

    def applied(self, name):
        """Waits until the site's node has applied its settings, and returns their values."""

        def values():
            settings = self.site("show", name)["sites"][0]["settings"]
            return settings["nodes"][0]["state"] == "applied" and settings["values"]

        return wait_until(values, f"{name} has applied its settings")

    def test_settings_apply_from_the_join_and_survive_a_restore(self):
        hq = self.head_office()
        self.expect(hq.push("site/till", "1", build(random.Random(1).randbytes(600_000), 1), hq.ci), 201)
        self.site("config", "--all", "--set", "bandwidth.rate=80 Mbit/s")
        self.site("config", "--label", "link=lte", "--set", "bandwidth.rate=8 Mbit/s")
        token = self.add_site("shop-a", "--label", "link=lte", "--label", "region=north")
        [warning] = self.site("config", "--label", "region=north", "--set", "bandwidth.rate=1 Mbit/s")["warnings"]
        self.assertIn("replaces the value of label link=lte", warning)
        hq.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop-a")

        started = time.monotonic()
        first = self.join(token, "a-1")
        self.assertEqual(self.limit(first), 125_000)
        hq.command("rollout", "wait", "till", "--timeout", "120s")
        # A busy machine can only make the download slower.
        self.assertGreater(time.monotonic() - started, 3)
        self.assertEqual(
            [(value["origin"], value.get("replaced_by")) for value in self.applied("shop-a")],
            [("label region=north", None), ("label link=lte", "label region=north"), ("all sites", "label region=north")],
        )

        second = self.enrolled_shop("shop-b", "--label", "link=lte", more='[bandwidth]\nrate = "4 Mbit/s"\n')
        self.assertEqual(self.applied("shop-b")[0]["overridden_by"], ["shop-b-1"])
        self.assertRegex(hq.command("site", "show", "shop-b").stdout, "label link=lte +overridden on shop-b-1")
        self.assertEqual(self.limit(second), 500_000)
        second.stop()
        self.site("config", "shop-b", "--set", "log.level=debug")
        self.assertEqual(self.site("show", "shop-b")["sites"][0]["settings"]["nodes"][0]["state"], "pending")

        self.site("config", "shop-a", "--set", "bandwidth.rate=16 Mbit/s")
        values = self.applied("shop-a")
        self.assertEqual(self.limit(first), 2_000_000)
        hq.stop()
        hq.start()
        hq.command("backup", backup := hq.folder / "backup")
        hq.stop()
        shutil.rmtree(data(hq))
        hq.command("restore", backup)
        first.stop()
        first.start()
        self.assertEqual(self.limit(first), 2_000_000)
        hq.start()
        self.assertEqual(self.applied("shop-a"), values)
