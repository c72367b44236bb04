"""A head office and two shops, set up with the package and the tutorial of an earlier release, whose tills pull in a loop."""

import json

from machines import build_package, check_out
from puller import Puller, pull_commands
from site_tutorial import MODULE, REPOSITORY, SiteTutorial, in_parallel
from tutorials import Tutorial
from upgrades import status, version_of

# The size of a file in every release, which is large enough for a second transfer to show in a link's byte count.
NOISE_SIZE = 3_000_000


class EnrolledUpgrade(SiteTutorial):
    def set_up_fleet(self, commit, program, version, has_client_node=False):
        """Oslo has one node and Bergen has two. Both have the first release. `has_client_node` applies to Oslo's till."""
        source = check_out(self, commit)
        self.set_up_head_office(Tutorial("head-office-and-sites", source), build_package(self, source, program))
        self.assertEqual(version_of(self.package).partition("+")[0], version)
        self.new = build_package(self)
        self.shops = [self.open_shop("shop-oslo", 1, has_client_node), self.open_shop("shop-bergen", 2)]
        self.nodes = [node for shop in self.shops for node in shop.nodes]
        for shop in self.shops:
            shop.client_nodes = [shop.till] if "CLIENT_TOKEN" in shop.values else []
        self.ci.run(f"head -c {NOISE_SIZE} /dev/urandom >/opt/noise")
        self.image_ids = {1: self.release("Roll out a release", 1, {"usr/bin/bash": "opt/noise"})}
        for shop in self.shops:
            shop.till.run("useradd -m pulls")
            shop.puller = Puller(self, shop.till, pull_commands(f"{REPOSITORY}:1", f"{MODULE}@v1.1.0"))

    def wait_for_pulls(self):
        in_parallel(lambda shop: shop.puller.wait_for_pull(), self.shops)

    def deltas(self):
        return [sum(status(node)["traffic"]["layers"]["deltas"] for node in shop.nodes) for shop in self.shops]

    def release_as_delta(self):
        version, before = len(self.image_ids) + 1, self.deltas()
        self.ci.run(f"sh release.sh {version}")
        self.image_ids[version] = self.pushed_id(version)
        self.assertEqual(self.deltas(), [count + 1 for count in before])

    def assert_served_offline(self, version):
        for shop in self.shops:
            shop.cut_link()
        in_parallel(lambda shop: self.assert_served(shop.till, version, self.image_ids[version]), self.shops)
        self.wait_for_pulls()
        for shop in self.shops:
            shop.restore_link()

    def sites(self):
        return json.loads(self.office.run("sudo edgenode fleet --json"))["sites"]

    def fleet(self):
        """Returns the site's state and the version for each node."""
        return [(site["state"], node["health"]["version"]) for site in self.sites() for node in site["nodes"]]
