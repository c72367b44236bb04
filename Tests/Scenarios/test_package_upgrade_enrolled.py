"""A head office and two shops, set up as the tutorial of 0.4.0 says, are upgraded with docs/fleet/upgrade.md while their tills pull."""

import re

from enrolled_upgrade import EnrolledUpgrade
from harness import wait_until
from machines import recipe
from requirements import PREVIOUS, needs_previous
from site_tutorial import in_parallel
from upgrades import FLEET_OLDER_VERSIONS, FLEET_PAGE, back_up_and_upgrade, version_of


@needs_previous
class UpgradeByHand(EnrolledUpgrade):
    def setUp(self):
        self.set_up_fleet("243caf47", PREVIOUS, "0.4.0")

    def upgrade_office(self):
        back_up_and_upgrade(self, self.office, self.new)

    def upgrade_shops(self):
        for shop in self.shops:
            for node in shop.nodes:
                back_up_and_upgrade(self, node, self.new)
                shop.puller.note_restart(node)
                self.wait_for_pulls()

    def check_upgrade(self, first, second):
        for step in first, second:
            self.wait_for_pulls()
            step()
            self.release_as_delta()
            self.assert_served_offline(len(self.image_ids))
        wait_until(lambda: self.fleet() == [("ok", version_of(self.new))] * 3, "the sites report the new version", seconds=180)
        self.office.run(recipe(FLEET_PAGE, "Finish the upgrade"))
        for shop in self.shops:
            shop.puller.finish()

        # The steps after the upgrade: Oslo's CA key moves to the head office, and each till runs the clients' command again.
        oslo = self.shops[0]
        move, doctor, show = recipe(FLEET_OLDER_VERSIONS, "Move a site's CA key to the head office").splitlines()
        self.assertIn("site CA", oslo.nodes[0].run(doctor, check=False))
        served = "curl -fsSk https://127.0.0.1:4890/client-config/ca.crt"
        shared = oslo.nodes[0].run(served)
        self.office.run(move)
        wait_until(lambda: oslo.nodes[0].run(served) != shared, "the node serves its new certificate", seconds=180)
        self.assertNotIn("site CA", oslo.nodes[0].run(doctor, check=False))
        for shop in self.shops:
            shop.till.run(re.search(r"curl .*", shop.nodes[0].run(show))[0])
        self.release_as_delta()
        self.assert_served_offline_after_restart(len(self.image_ids))

    def assert_served_offline_after_restart(self, version):
        for shop in self.shops:
            shop.cut_link()
        for node in self.nodes:
            node.run("sudo systemctl restart edgenode")
        in_parallel(lambda shop: self.assert_served(shop.till, version, self.image_ids[version]), self.shops)


class HeadOfficeFirst(UpgradeByHand):
    def test_tills_of_the_previous_release_keep_pulling(self):
        self.check_upgrade(self.upgrade_office, self.upgrade_shops)


class SitesFirst(UpgradeByHand):
    def test_tills_of_the_previous_release_keep_pulling(self):
        self.check_upgrade(self.upgrade_shops, self.upgrade_office)
