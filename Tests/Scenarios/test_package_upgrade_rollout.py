"""A head office is upgraded by hand and its two shops by a rollout, as docs/fleet/upgrade.md says, while their tills pull."""

import re
from functools import partial

from chapters import Chapter
from enrolled_upgrade import NOISE_SIZE, EnrolledUpgrade
from harness import wait_until
from machines import recipe
from requirements import LATEST, V060, needs_latest, needs_v060
from site_cache import switch_off, switch_on
from site_tutorial import in_parallel
from upgrades import (
    FLEET_PAGE,
    OLDER_VERSIONS,
    asks_to_secure_clients,
    assert_only_a_new_token_joins,
    change_package,
    create_key,
    installed_version,
    opt_in,
    status,
    version_of,
)


class UpgradeByRollout(EnrolledUpgrade):
    def upgrade_fleet(self):
        self.chapter = Chapter("fleet/upgrade")
        # The figures are those of the fleet in test_manual_upgrade.
        self.chapter.compares_figures = False
        self.upgraded = [node for shop in self.shops for node in (*shop.nodes, *shop.client_nodes)]
        public_key = create_key(self.ci)
        for node in self.upgraded:
            opt_in(node, public_key, report_timeout=30)
        self.wait_for_pulls()
        before = [shop.received_bytes() for shop in self.shops]

        change_package(self, self.office, self.new, FLEET_PAGE, "Upgrade the head office")
        self.release_as_delta()
        self.assert_served_offline(2)
        self.roll_out_package()
        self.wait_for_pulls()
        self.assert_only_the_package_crossed(before)

        self.release_as_delta()
        self.assert_served_without_link_and_first_node(3)
        for shop in self.shops:
            shop.puller.finish()
        # One of Bergen's two nodes was always running.
        self.assertEqual([pull for pull in self.shops[1].puller.pulls if pull.error], [])

    def finish_upgrade(self):
        wait_until(lambda: self.fleet() == [("ok", version_of(self.new))] * 3, "the sites report the new version", seconds=180)
        self.chapter.eventually(self.office.run, "Finish the upgrade")
        self.release_as_delta()
        in_parallel(lambda shop: self.assert_served(shop.till, 4, self.image_ids[4]), self.shops)

    def roll_out_package(self):
        """CI signs and publishes. The runners and the upgrade script are those of the earlier release."""
        keys = [node.run("edgenode key") for node in self.upgraded]
        self.ci.run("rm edgenode_*.deb")
        self.ci.put(self.new.name, self.new.read_bytes())
        self.tutorial.run(self.ci.run, "Install the package")
        try:
            for index in range(3):
                self.chapter.run(partial(self.ci.run, timeout=600), "Publish the package and roll it out", index, {"--canary-time 1h": "--canary-time 1s"})
        finally:
            for node in self.upgraded:
                print(node.run("journalctl -u edgenode-run@edgenode"), flush=True)
        for node in self.upgraded:
            self.chapter.eventually(node.run, "If a site fails")
            self.assertEqual([installed_version(node), status(node)["node"]["version"]], [version_of(self.new)] * 2)
        self.assertEqual([node.run("edgenode key") for node in self.upgraded], keys)
        for shop in self.shops:
            for node in *shop.nodes, *shop.client_nodes:
                shop.puller.note_restart(node)
        canary, (first, second) = self.shops[0].puller.restarts[0], sorted(self.shops[1].puller.restarts)
        self.assertEqual([*canary, *first, *second], sorted([*canary, *first, *second]), "the nodes restart one at a time, the canary first")

    def assert_only_the_package_crossed(self, before):
        size = max(map(int, self.ci.run("stat -c %s signed/blobs/sha256/*").split()))
        received = [shop.received_bytes() - count for shop, count in zip(self.shops, before, strict=True)]
        print(f"the links carried {received} bytes, and the package's layer has {size}", flush=True)
        for count in received:
            self.assertIn(count, range(size, size + NOISE_SIZE // 2))

    def assert_served_without_link_and_first_node(self, version):
        lost, survivor = self.shops[1].nodes

        def survives(node):
            figure = status(node)["node"].get("survival") or {}
            return figure and not figure["unknown"] and figure["surviving"] == figure["total"]

        wait_until(lambda: survives(lost) and survives(survivor), "all of Bergen's content survives the loss of a node")
        # A pull that is under way could fail with its node.
        with self.shops[1].puller.between_pulls:
            switch_off(lost)
        self.assert_served_offline(version)
        switch_on(lost)


@needs_v060
class SitesOf060(UpgradeByRollout):
    def test_a_client_node_and_a_till_with_the_script_keep_pulling(self):
        self.set_up_fleet("c023cab5", V060, "0.6.0", has_client_node=True)
        self.upgrade_fleet()
        self.finish_upgrade()

        oslo = self.shops[0]
        members = [self.office, *self.nodes]
        self.assertEqual([asks_to_secure_clients(node) for node in members], [True] * 4)
        self.chapter.run(self.office.run, "Secure the sites' client nodes")
        wait_until(lambda: not any(map(asks_to_secure_clients, members)), "no node asks for `secure-clients`")
        self.release_as_delta()
        self.assert_served_without_link(5)
        output = self.office.run("edgenode site token shop-oslo --client")
        assert_only_a_new_token_joins(self, oslo.till, oslo.values["CLIENT_TOKEN"], re.search(r"edgenode-client-\S+", output)[0])

    def assert_served_without_link(self, version):
        for shop in self.shops:
            shop.cut_link()
            self.assert_served(shop.till, version, self.image_ids[version])
            shop.restore_link()


@needs_latest
class SitesOf050(UpgradeByRollout):
    def test_tills_of_release_050_keep_pulling(self):
        self.set_up_fleet("508b56a8", LATEST, "0.5.0")
        for machine in self.office, *self.nodes:
            machine.run(recipe(OLDER_VERSIONS, "Upgrade from 0.5.0"))
        self.upgrade_fleet()
        self.set_up_tills_again()
        self.finish_upgrade()

    def set_up_tills_again(self):
        """The head office names the tills until they have run the new script."""

        def problems():
            return [{problem["code"] for node in site["nodes"] for problem in node["health"].get("active_problems", [])} for site in self.sites()]

        try:
            wait_until(lambda: problems() == [{"client_script_outdated"}] * 2, "the outdated tills are the only problem")
        finally:
            print(self.office.run("edgenode fleet"), flush=True)
        self.assertEqual(self.fleet(), [("problem", version_of(self.new))] * 3)
        for shop in self.shops:
            print(shop.till.run(re.search(r"curl .*", shop.nodes[0].run("sudo edgenode tls show"))[0]), flush=True)
