"""A head office and two shops, set up as the tutorial of 0.4.0 says, are upgraded with docs/upgrade.md while their tills pull."""

import json
import re
import threading
import time
from collections import namedtuple

from harness import wait_until
from machines import build_package, check_out, recipe
from requirements import PREVIOUS, needs_previous
from site_tutorial import MODULE, REPOSITORY, SiteTutorial, in_parallel
from test_package_upgrade import PAGE, status, upgrade, version_of
from tutorials import Tutorial

Pull = namedtuple("Pull", "start end error")
# Each pull starts from an empty cache. containerd and the user of go are not those of `assert_served`.
PULLS = f"""
    ctr -n loop image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {REPOSITORY}:1
    ctr -n loop image rm --sync {REPOSITORY}:1
    docker pull {REPOSITORY}:1
    docker rmi {REPOSITORY}:1
    su -l pulls -c 'go clean -modcache && go mod download {MODULE}@v1.1.0'"""


class Puller(threading.Thread):
    """Pulls the first release again and again on a till."""

    def __init__(self, case, till):
        super().__init__()
        self.till, self.pulls, self.stopping = till, [], threading.Event()
        till.run("useradd -m pulls")
        self.start()
        case.addCleanup(self.stop)

    def run(self):
        while not self.stopping.wait(0.5):
            start, error = time.monotonic(), None
            try:
                self.till.run(PULLS)
            except AssertionError as failure:
                error = str(failure)[-600:]
            self.pulls.append(Pull(start, time.monotonic(), error))

    def wait_for_pull(self):
        now = time.monotonic()
        wait_until(lambda: any(pull.start > now for pull in self.pulls), "the till pulls")

    def stop(self):
        self.stopping.set()
        self.join()


@needs_previous
class EnrolledUpgrade(SiteTutorial):
    def setUp(self):
        source = check_out(self, "243caf47")
        self.set_up_head_office(Tutorial("head-office-and-sites", source), build_package(self, source, PREVIOUS))
        self.assertRegex(version_of(self.package), r"^0\.4\.0")
        self.new = build_package(self)
        self.shops = [self.open_shop("shop-oslo", 1), self.open_shop("shop-bergen", 2)]
        self.nodes = [node for shop in self.shops for node in shop.nodes]
        self.image_ids = {1: self.release("Roll out a release", 1)}
        for shop in self.shops:
            shop.puller, shop.restarts = Puller(self, shop.till), []

    def wait_for_pulls(self):
        for shop in self.shops:
            shop.puller.wait_for_pull()

    def upgrade_office(self):
        self.office.run("rm edgenode_*.deb")
        upgrade(self, self.office, self.new)

    def upgrade_shops(self):
        for shop in self.shops:
            for node in shop.nodes:
                node.run("rm edgenode_*.deb")
                start = time.monotonic()
                upgrade(self, node, self.new)
                shop.restarts.append((start, time.monotonic()))
                self.wait_for_pulls()

    def deltas(self):
        return [sum(status(node)["traffic"]["layers"]["deltas"] for node in shop.nodes) for shop in self.shops]

    def release_as_delta(self):
        """CI keeps the package of 0.4.0."""
        version, before = len(self.image_ids) + 1, self.deltas()
        self.ci.run(f"sh release.sh {version}")
        self.image_ids[version] = self.ci.run(f"docker inspect -f '{{{{.Id}}}}' {REPOSITORY}:{version}").strip().removeprefix("sha256:")
        self.assertEqual(self.deltas(), [count + 1 for count in before])

    def assert_served_offline(self, version):
        for shop in self.shops:
            shop.cut_link()
        in_parallel(lambda shop: self.assert_served(shop.till, version, self.image_ids[version]), self.shops)
        self.wait_for_pulls()
        for shop in self.shops:
            shop.restore_link()

    def fleet(self):
        sites = json.loads(self.office.run("sudo edgenode fleet --json"))["sites"]
        return [(site["state"], node["health"]["version"]) for site in sites for node in site["nodes"]]

    def assert_pulls_failed_only_during_restarts(self, shop):
        shop.puller.stop()
        failed = [pull for pull in shop.puller.pulls if pull.error]
        print(f"{len(failed)} of {len(shop.puller.pulls)} rounds of pulls failed at a shop with {len(shop.nodes)} nodes")
        self.assertEqual([pull for pull in failed if not any(pull.start < end and start < pull.end for start, end in shop.restarts)], [])

    def check_upgrade(self, first, second):
        for step in first, second:
            self.wait_for_pulls()
            step()
            self.release_as_delta()
            self.assert_served_offline(len(self.image_ids))
        wait_until(lambda: self.fleet() == [("ok", version_of(self.new))] * 3, "the sites report the new version", seconds=180)
        self.office.run(recipe(PAGE, "Upgrade a head office and its sites"))
        for shop in self.shops:
            self.assert_pulls_failed_only_during_restarts(shop)

        # The steps after the upgrade: Oslo's CA key moves to the head office, and each till runs the clients' command again.
        oslo = self.shops[0]
        move, doctor, show = recipe("docs/reference/older-versions.md", "Move a site's CA key to the head office").splitlines()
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


class HeadOfficeFirst(EnrolledUpgrade):
    def test_tills_of_the_previous_release_keep_pulling(self):
        self.check_upgrade(self.upgrade_office, self.upgrade_shops)


class SitesFirst(EnrolledUpgrade):
    def test_tills_of_the_previous_release_keep_pulling(self):
        self.check_upgrade(self.upgrade_shops, self.upgrade_office)
