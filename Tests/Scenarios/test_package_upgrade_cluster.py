"""Three nodes with a seed list, set up as the manual of 0.5.0 says, are upgraded with docs/upgrade.md while a till pulls."""

import json
import re

from harness import wait_until
from internet import FILE_SIZE
from machines import build_package, check_out, recipe
from puller import Puller, pull_commands
from requirements import LATEST, needs_latest
from site_cache import DOCKER_IMAGE, SiteCache, set_firewall
from site_tutorial import GO, in_parallel
from tutorials import Tutorial
from upgrades import PAGE, change_package, upgrade, version_of

PULLS = pull_commands(f"docker.io/library/{DOCKER_IMAGE}", "example.com/base@v1.2.0")
LIBRARIES = "libisal2 libpsl5 libsodium23 libsqlite3-0"


@needs_latest
class SeedListCluster(SiteCache):
    """`self.till` pulls in a loop from all nodes, and `self.client` checks one node at a time. Both keep the settings of 0.5.0."""

    def setUp(self):
        super().setUp()
        source = check_out(self, "508b56a8")
        self.new, self.package = self.package, build_package(self, source, LATEST)
        self.assertRegex(version_of(self.package), r"^0\.5\.0")
        self.tutorial, self.old_page = Tutorial("head-office-and-sites", source), source / "docs" / "manual-setup.md"
        self.create_cluster()
        self.till = self.boot("till2", self.site)
        self.till.run(f"ln -s {GO}/bin/go /usr/bin/go; systemctl start docker; useradd -m pulls")
        self.configure(self.client, "root")
        self.configure(self.till, "pulls")

    def old_recipe(self, heading, index=0):
        """The manual advises addresses instead of names if the DNS server is beyond the link."""
        return re.sub(r"edge(\d)", lambda name: self.nodes[int(name[1]) - 1].address, recipe(self.old_page, heading, index))

    def create_cluster(self):
        first, *others = self.nodes
        in_parallel(self.install, self.nodes)
        _, create, invite, join, _ = self.old_recipe("Create a cluster by hand").split("\n\n")
        first.run(f"{create}\n{invite}")
        for node in others:
            node.put("token", first.get("token"))
            node.run(join)
        settings, restart = (self.old_recipe("List the seeds and accept clients", index) for index in (0, 1))
        for node in self.nodes:
            # On a new machine, apt has installed these as dependencies.
            node.run(f"apt-mark auto {LIBRARIES}; cat >/etc/edgenode/conf.d/office.toml", settings)
            node.run(restart.splitlines()[0])
        self.wait_for_members()

    def configure(self, till, user):
        nodes, go, containers = self.old_recipe("Point clients at the nodes").splitlines()
        till.run(f"su -l {user}", f"{nodes}\n{go}")
        # The general script skips a containerd that only docker uses.
        till.run("\n".join([nodes, containers, containers.replace("client-config", "client-config/containerd"), "systemctl reload docker"]))

    def fill(self):
        """All content is on the first node. A node of 0.5.0 makes no copies, so the till also pulls its share through the second."""
        self.assert_serves(self.nodes[0])
        set_firewall(self.till, output=f"ip daddr {self.nodes[0].address} ip protocol tcp reject with tcp reset")
        self.till.run("\n".join(PULLS.values()))
        set_firewall(self.till)

    def test_tills_of_release_050_keep_pulling(self):
        first, second, third = self.nodes
        self.fill()
        downloads, received = self.internet.downloads(), self.site.received_bytes()
        puller = Puller(self, self.till, PULLS)

        for node in self.nodes:
            puller.wait_for_pull()
            node.run(recipe(PAGE, "Upgrade from 0.5.0"))
            upgrade(self, node, self.new)
            puller.note_restart(node)
            node.run("apt autoremove -y")
            self.wait_for_members()
            self.assert_serves(first)
        self.trust_members()
        self.wait_until_all_survives(first, unknown=())
        self.site.cut_link()
        puller.wait_for_pull()
        # The till would wait 30 s for each connection to the lost node.
        with puller.between_pulls:
            self.assert_survives_each_loss()
        self.site.restore_link()
        puller.wait_for_pull()
        self.assert_nothing_crossed(downloads, received)

        # The first node has the root key, and returns with an empty cache.
        change_package(self, first, self.package, "Go back to the previous version")
        puller.note_restart(first)
        self.wait_for_members()
        # Release 0.5.0 downloads what the till asks for until it knows what its peers have.
        self.wait_for_inventories(first)
        puller.wait_for_pull()
        downloads, received = self.internet.downloads(), self.site.received_bytes()
        self.assert_serves(first)
        puller.finish()
        # Two of the three nodes were always running.
        self.assertEqual([pull for pull in puller.pulls if pull.error], [])
        self.assert_nothing_crossed(downloads, received)

        self.assert_new_image_crosses_once([second, third, first])

    def assert_nothing_crossed(self, downloads, received):
        """The arguments are earlier readings of the upstream's and the link's counters."""
        self.assertEqual(dict(self.internet.downloads() - downloads), {})
        print(f"the link carried {self.site.received_bytes() - received} bytes", flush=True)
        self.assertLess(self.site.received_bytes() - received, FILE_SIZE)

    def wait_for_inventories(self, node):
        def report(member):
            return json.loads(member.run("edgenode peers --json"))

        def is_current():
            known = sorted(peer["holds"] for peer in report(node)["peers"])
            return known == sorted(report(other)["holds"] for other in self.nodes if other is not node)

        wait_until(is_current, f"{node.name} knows what its peers have")

    def trust_members(self):
        def warnings():
            return [node.name for node in self.nodes if "edgenode cluster trust" in node.run("edgenode doctor", check=False)]

        self.assertTrue(warnings())
        self.nodes[0].run(recipe(PAGE, "Trust in a cluster of 0.5.0"))
        wait_until(lambda: not warnings(), "no node asks for `cluster trust`")

    def assert_new_image_crosses_once(self, nodes):
        image, received = self.internet.add_image("nginx:1.28"), self.site.received_bytes()
        for node in nodes:
            self.use_only(node)
            output = self.client.run("docker image prune -af; docker pull nginx:1.28")
            self.assertEqual(output.count("Pull complete"), 2, output)
            self.assertIn(f"Digest: {image.digest}", output)
        self.assertIn(self.site.received_bytes() - received, range(2 * FILE_SIZE, 3 * FILE_SIZE))
