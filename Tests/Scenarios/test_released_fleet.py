"""Upgrades a head office with its sites, and a cluster, as each release left them (Tests/Data/releases/README.md)."""

import json
import shutil
import tarfile
from functools import partial
from pathlib import Path

from client_nodes import OPEN_TO_CLIENTS, member_in_use
from cluster import alive_peers, trust
from dates import at_date_of
from harness import ROOT, Scenario, basic, wait_until
from layer_updates import build, changed, layers, program
from networks import isolate
from requirements import needs_root
from rollouts import FAST, key_of, progress, site_of
from runners import start_runner
from sites import SiteScenario, ask_tls
from test_site_join import authority, data, is_valid
from upstreams import Image, digest_of


class ReleasedFleet(SiteScenario):
    version: str
    # The size of the file in site/till:1.
    program_size: int

    def setUp(self):
        # The nodes have saved each other's ports.
        isolate(self)
        self.fixture = ROOT / f"Tests/Data/releases/{self.version}-fleet"
        self.tokens = json.loads((self.fixture / "tokens.json").read_text())

    def unpack(self, node, name):
        with tarfile.open(self.fixture / f"{name}.tar.gz") as archive:
            archive.extractall(node.folder)
        # In a container, a node reports no machine ID. With another ID than the fixture's, it would count as a clone.
        node.environment["container"] = "other"
        return node

    def released_node(self, name, address, port=0):
        """Starts an enrolled node. `node.ca` is what its clients trust."""
        node = self.unpack(self.machine(name), name)
        node.ca = authority(node)
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"{address}:4891"
        node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{port}"
        node.start()
        return node

    def released_shops(self):
        return [self.released_node(f"oslo-{number}", f"127.0.0.{number}") for number in (1, 2)]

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

    def assert_upgrades(self, in_scope):
        """Checks what all fleets have in common. `in_scope` is an image that shop-oslo may pull without a rollout."""
        shops = self.released_shops()
        for shop in shops:
            self.assert_serves(shop, "site/till:2")

        hq, ci = self.released_office(), basic("ci", self.tokens["ci"])
        for name in "site/till:1", "site/till:2", "site/lab:1":
            self.assert_serves(hq, name, ci)
        self.expect(hq.ask("GET", "/api/v1/status", basic("any", self.tokens["admin"])), 200)
        self.assertIn("region=north", hq.command("site", "show", "shop-oslo").stdout)

        image = build(changed(changed(program(self.program_size)), added=100), 3)
        self.expect(hq.push("site/till", "3", image, ci), 201)
        hq.command("rollout", "create", "till", "--from", "site/till:3", "--to", "shop-*")
        hq.command("rollout", "wait", "till", "--timeout", "120s")
        self.assertEqual(progress(hq, "shop-oslo")["active_revision"], 3)
        self.assertGreater(sum(layers(shop)["deltas"] for shop in shops), 0, [layers(shop) for shop in shops])
        for shop in shops:
            for name in "site/till:3", in_scope:
                self.assert_serves(shop, name)

        kiosk = self.unpack(self.node(), "kiosk-1")
        kiosk.configure(f'[registry]\n[node]\nname = "kiosk-1"\n[upstream]\nparent = "http://localhost:4890"\n{FAST}site = "kiosk"\n')
        kiosk.start()
        wait_until(lambda: site_of(hq, "kiosk").get("last_seen_seconds", 60) < 2, "the site that is not adopted still counts")
        self.assertIn("site adopt", hq.command("doctor", check=False).stdout)


@needs_root
@at_date_of("0.4.0-fleet")
class From040(ReleasedFleet):
    version, program_size = "0.4.0", 700_000

    def test_the_fleet_keeps_its_content_logins_and_trust(self):
        # The default scope of 0.4.0 is all hosted content.
        self.assert_upgrades(in_scope="site/lab:1")


@needs_root
@at_date_of("0.5.0-fleet")
class From050(ReleasedFleet):
    version, program_size = "0.5.0", 60_000

    def assert_has_settings(self, node):
        """Checks the settings for all sites, for the label of shop-oslo, and for that site."""
        shown = node.command("config", "show").stdout
        for setting in 'capacity = "20GiB"', 'rate = "80 Mbit/s"':
            self.assertIn(setting, shown)
        self.assertIn(b"use a version", self.expect(node.ask("GET", "/v2/site/tools/manifests/latest"), 403).body)

    def run_in_ci(self, *words):
        """Runs a command on a machine that has only CI's saved login and the head office's CA."""
        ci = self.node()
        ci.configure("")
        ci.environment["SSL_CERT_FILE"] = str(data(self.hq) / "tls/ca.crt")
        (ci.folder / ".config/edgenode").mkdir(parents=True)
        shutil.copy(self.fixture / "logins.json", ci.folder / ".config/edgenode")
        ci.command(*words, "--url", "https://localhost:4890")

    def test_the_fleet_keeps_its_content_logins_and_trust(self):
        self.assert_upgrades(in_scope="site/tools:1")

    def test_the_sites_keep_their_settings_scopes_and_revisions(self):
        shops = self.released_shops()
        for shop in shops:
            self.assert_has_settings(shop)
            self.assert_serves(shop, "site/till:1")

        hq = self.released_office()
        self.assert_serves(self.released_node("depot-1", "127.0.0.3"), "site/lab:1")
        self.expect(shops[0].ask("GET", "/v2/site/lab/manifests/1"), 403)

        self.run_in_ci("rollout", "rollback", "till")
        self.run_in_ci("rollout", "wait", "till", "--timeout", "120s")
        [image] = json.loads(hq.command("rollout", "show", "till", "--json").stdout)["details"]["images"]
        self.assertEqual(image["tag"], "1")

    def test_a_new_node_gets_the_ca_and_the_settings_of_its_site(self):
        self.released_office()
        shop = self.released_node("oslo-1", "127.0.0.1")
        key = key_of(shop)
        shop.command("join", "-", stdin=self.tokens["site"])
        self.assertEqual(key_of(shop), key)

        node = self.join(self.tokens["site"], "oslo-3")
        node.ca = shop.ca
        self.assertEqual(self.site("show", "shop-oslo")["sites"][0]["ca"], "head-office")
        self.assert_serves(node, "site/till:2")
        self.assert_has_settings(node)


@needs_root
@at_date_of("0.6.0-fleet")
class From060(From050):
    version = "0.6.0"

    def released_till(self):
        till = self.unpack(self.node(), "till-1")
        till.write("cluster.toml", f'[node]\nname = "till-1"\n{FAST}')
        till.start()
        return till

    def test_the_client_node_keeps_its_content_login_and_runs(self):
        till = self.released_till()
        self.expect(till.ask("GET", "/v2/site/till/manifests/2"), 200)

        # The till has saved the ports of both nodes, and must find the one that runs.
        hq, _ = self.released_office(), self.released_node("oslo-2", "127.0.0.2", port=4902)
        wait_until(lambda: member_in_use(till) == 4902, "the till uses oslo-2")
        start_runner(self, till)

        def revision():
            machines = {machine["name"]: machine for machine in self.site("show", "shop-oslo")["sites"][0]["machines"]}
            return machines.get("till-1", {}).get("releases", {}).get("till", {}).get("revision")

        image = Image("build 3")
        self.expect(hq.push("site/till", "3", image, basic("ci", self.tokens["ci"])), 201)
        hq.command("rollout", "create", "till", "--from", "site/till:3", "--to", "shop-*")
        wait_until(lambda: revision() == 3, "the till has run revision 3")
        self.assertEqual([line.split()[1] for line in (till.folder / "runs").read_text().splitlines()], ["3"])
        self.assertEqual(self.expect(till.ask("GET", "/v2/site/till/manifests/3"), 200).body, image.manifest)
        self.assertEqual(self.expect(till.ask("GET", f"/v2/site/till/blobs/{image.layer_digest}"), 200).body, image.layer)


@needs_root
@at_date_of("0.7.0-fleet")
class From070(From060):
    version = "0.7.0"


class ReleasedCluster(Scenario):
    fixture: Path

    def setUp(self):
        # The nodes have saved each other's addresses.
        isolate(self)

    def member(self, name, number):
        """Returns a stopped node with the configuration that all machines share, and with its data if the fixture has any."""
        node = self.node()
        for file in (self.fixture / "etc").iterdir():
            node.write(file.name, file.read_text().replace("/etc/edgenode", str(node.folder)))
        node.environment |= {"EDGENODE_NODE_NAME": name, "EDGENODE_CLUSTER_LISTEN": f"127.48.88.{number}:4891", "container": "other"}
        node.environment["EDGENODE_NODE_DATA_DIR"] = str(node.folder / "data")
        if (path := self.fixture / f"data/{name}.tar.gz").exists():
            with tarfile.open(path) as archive:
                archive.extractall(node.folder)
        return node

    def assert_joins(self, third):
        """Checks that the released members keep their trust, and share it and their content with a new one."""
        first, second = self.member("first", 1), self.member("second", 2)
        for node in first, second:
            node.start()
        wait_until(lambda: alive_peers(first) == 1, "the members meet")
        third.start()
        wait_until(lambda: alive_peers(third) == 2, "the new member meets both")
        self.assertEqual(trust(third), ["trusted"] * 3)

        # Only `first` has pulled this tag. The upstream is unreachable, so the answer needs the copy and the trust.
        first.stop()
        path = "/v2/registry.sample.test/library/base/manifests/1"
        expected = self.expect(second.ask("GET", path), 200).body
        wait_until(lambda: third.ask("GET", path).body == expected, "the new member serves the tag")


@needs_root
@at_date_of("0.6.0")
class ClusterFrom060(ReleasedCluster):
    fixture = ROOT / "Tests/Data/releases/0.6.0"

    def test_the_members_keep_their_trust_and_a_new_one_joins(self):
        self.assert_joins(self.member("third", 4))


@needs_root
@at_date_of("0.7.0")
class ClusterFrom070(ReleasedCluster):
    fixture = ROOT / "Tests/Data/releases/0.7.0"

    def client_node(self, name):
        """Returns a stopped node that is not a member, with its data if the fixture has any."""
        node = self.node()
        node.write("cluster.toml", f'[node]\nname = "{name}"\n{FAST}')
        node.environment["container"] = "other"
        if (path := self.fixture / f"{name}.tar.gz").exists():
            with tarfile.open(path) as archive:
                archive.extractall(node.folder)
        return node

    def test_the_members_keep_their_trust_and_a_new_one_joins(self):
        third = self.member("third", 4)
        third.command("join", "-", stdin=(self.fixture / "join.token").read_text())
        self.assert_joins(third)

    def test_the_client_node_keeps_its_login_and_a_new_one_joins(self):
        laptop = self.client_node("laptop")
        laptop.start()
        self.expect(laptop.ask("GET", "/v2/registry.sample.test/library/shell/manifests/1"), 200)

        # `first` has signed the token, and stays off.
        second = self.member("second", 2)
        second.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:4902,127.48.88.2:4890"
        second.start()
        new = self.client_node("laptop-2")
        new.command("join", "-", "--no-configure", stdin=(self.fixture / "client.token").read_text())
        new.start()
        path = "/v2/registry.sample.test/library/tool/manifests/1"
        expected = self.expect(second.ask("GET", path), 200).body
        for node in laptop, new:
            wait_until(lambda node=node: node.ask("GET", path).body == expected, "the client node pulls through second")

    def test_the_client_node_withholds_its_earlier_import_until_it_leaves(self):
        laptop, path = self.client_node("laptop"), "/v2/registry.sample.test/own/draft/manifests/1"
        laptop.start()
        self.assertNotEqual(laptop.ask("GET", path).status, 200)
        laptop.stop()

        laptop.command("leave", "--root", laptop.folder)
        laptop.configure(OPEN_TO_CLIENTS + '[[registry.upstream]]\nname = "registry.sample.test"\nurl = "http://127.48.88.3:5000"\n')
        laptop.start()
        self.assertEqual(self.expect(laptop.ask("GET", path), 200).body, Image("draft").manifest)
