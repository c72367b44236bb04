"""Upgrades a head office and its sites as release 0.4.0 left them (Tests/Data/releases/0.4.0-fleet/README.md)."""

import json
import tarfile
from functools import partial

from harness import ROOT, basic, wait_until
from layer_updates import build, changed, layers, program
from networks import isolate
from requirements import needs_root
from rollouts import FAST, progress, site_of
from sites import SiteScenario, ask_tls
from test_site_join import data, is_valid
from upstreams import digest_of

RELEASED = ROOT / "Tests/Data/releases/0.4.0-fleet"
TOKENS = json.loads((RELEASED / "tokens.json").read_text())


@needs_root
class Upgrade(SiteScenario):
    def setUp(self):
        # The nodes have saved each other's ports.
        isolate(self)

    def unpack(self, node, name):
        with tarfile.open(RELEASED / f"{name}.tar.gz") as archive:
            archive.extractall(node.folder)
        return node

    def released_shop(self, number):
        """Starts a node of shop-oslo. `node.ca` is what its clients trust."""
        node = self.unpack(self.machine(f"oslo-{number}"), f"oslo-{number}")
        node.ca = (data(node) / "site/tls/ca.crt").read_text()
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.{number}:4891"
        node.start()
        return node

    def released_office(self):
        self.hq = hq = self.unpack(self.node(), "hq")
        hq.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:4890"
        hq.configure('[node]\nname = "hq"\n')
        hq.ca, hq.ask = (data(hq) / "tls/ca.crt").read_text(), partial(ask_tls, hq)
        hq.start()
        return hq

    def assert_serves(self, node, name, login=None):
        repository, tag = name.split(":")
        manifest = json.loads(self.expect(node.ask("GET", f"/v2/{repository}/manifests/{tag}", login), 200).body)
        for blob in manifest["config"], *manifest["layers"]:
            reply = self.expect(node.ask("GET", f"/v2/{repository}/blobs/{blob['digest']}", login), 200)
            self.assertEqual(digest_of(reply.body), blob["digest"])
        self.assertTrue(is_valid(node, "localhost", node.ca))

    def test_the_fleet_keeps_its_content_logins_and_trust(self):
        shops = [self.released_shop(1), self.released_shop(2)]
        for shop in shops:
            self.assert_serves(shop, "site/till:2")

        hq, ci = self.released_office(), basic("ci", TOKENS["ci"])
        for name in "site/till:1", "site/till:2", "site/lab:1":
            self.assert_serves(hq, name, ci)
        self.expect(hq.ask("GET", "/api/v1/status", basic("any", TOKENS["admin"])), 200)
        self.assertIn("region=north", hq.command("site", "show", "shop-oslo").stdout)

        image = build(changed(changed(program(700_000)), added=100), 3)
        self.expect(hq.push("site/till", "3", image, ci), 201)
        hq.command("rollout", "create", "till", "--from", "site/till:3", "--to", "shop-*")
        hq.command("rollout", "wait", "till", "--timeout", "120s")
        self.assertEqual(progress(hq, "shop-oslo")["active_revision"], 3)
        self.assertGreater(sum(layers(shop)["deltas"] for shop in shops), 0, [layers(shop) for shop in shops])
        for shop in shops:
            # The default scope of 0.4.0 is all hosted content.
            for name in "site/till:3", "site/lab:1":
                self.assert_serves(shop, name)

        kiosk = self.unpack(self.node(), "kiosk-1")
        kiosk.configure(f'[registry]\n[node]\nname = "kiosk-1"\n[upstream]\nparent = "http://localhost:4890"\n{FAST}site = "kiosk"\n')
        kiosk.start()
        wait_until(lambda: site_of(hq, "kiosk").get("last_seen_seconds", 60) < 2, "the site that is not adopted still counts")
        self.assertIn("site adopt", hq.command("doctor", check=False).stdout)
