"""Three nodes with a seed list, set up as the manual of an earlier release says, are upgraded with docs/upgrade.md while tills pull."""

import json
import re
from collections import Counter

from aged_stores import AgedStores
from attested_images import ARCHITECTURE
from chapters import Chapter
from harness import wait_until
from internet import FILE_SIZE
from machines import build_package, check_out, recipe
from puller import Puller, pull_commands
from requirements import LATEST, V060, needs_latest, needs_v060
from site_cache import DOCKER_IMAGE, SiteCache, set_firewall, status
from site_tutorial import GO, in_parallel
from tutorials import Tutorial
from upgrades import (
    OLDER_VERSIONS,
    PAGE,
    REFERENCE,
    asks_to_secure_clients,
    assert_only_a_new_token_joins,
    back_up_and_upgrade,
    change_package,
    upgrade,
    version_of,
)

PULLS = pull_commands(f"docker.io/library/{DOCKER_IMAGE}", "example.com/base@v1.2.0")
LIBRARIES = "libisal2 libpsl5 libsodium23 libsqlite3-0"


class SeedListCluster(SiteCache):
    """`self.till` pulls in a loop from all nodes, and `self.client` checks one node at a time. Both keep the earlier release's settings."""

    def set_up_release(self, commit, program, version):
        """Makes the earlier release the one that `install` installs, and returns its sources."""
        source = check_out(self, commit)
        self.new, self.package = self.package, build_package(self, source, program)
        self.assertEqual(version_of(self.package).partition("+")[0], version)
        return source

    def boot_till(self, name):
        till = self.boot(name, self.site)
        till.run(f"ln -s {GO}/bin/go /usr/bin/go; useradd -m pulls")
        return till

    def configure_tills(self):
        self.till = self.boot_till("till2")
        self.till.run("systemctl start docker")
        self.configure(self.client, "root")
        self.configure(self.till, "pulls")


@needs_v060
class FullClusterOf060(SeedListCluster):
    """The stores are full and have deduplicated layers. Two client nodes pull in a loop too."""

    def setUp(self):
        super().setUp()
        self.tutorial = Tutorial("three-machines", self.set_up_release("c023cab5", V060, "0.6.0"))
        self.chapter = Chapter("upgrade")
        self.create_cluster()
        self.stores = AgedStores(self, self.internet, self.nodes)
        self.stores.fill()
        self.configure_tills()
        self.old_token = self.client_token()
        self.client_nodes = in_parallel(self.join, [self.boot_till(f"laptop{number}") for number in (1, 2)])

    def create_cluster(self):
        first, *others = self.nodes
        in_parallel(self.install, self.nodes)
        self.tutorial.run(first.run, "Create the cluster")
        for node in others:
            node.put("join.token", first.get("join.token"))
        in_parallel(lambda node: self.tutorial.run(node.run, "Start the nodes with a seed list"), self.nodes)
        self.wait_for_members()

    def configure(self, till, user):
        nodes, containers, go, reload = self.tutorial.blocks["Point the client at the nodes", 0][0].splitlines()
        till.run(f"su -l {user}", f"{nodes}\n{go}")
        # The general script skips a containerd that only docker uses.
        till.run("\n".join([nodes, containers, containers.replace("client-config", "client-config/containerd"), reload]))

    def client_token(self):
        return self.nodes[0].run("edgenode cluster invite --client 2>/dev/null")

    def join(self, laptop):
        self.install(laptop)
        laptop.run("systemctl start docker")
        checksum_key = re.search(r'key = "(.*)"', self.internet.sums.table)[1]
        laptop.run(f"su -l pulls -c 'go env -w GOSUMDB={checksum_key}'")
        print(laptop.run("edgenode join -", self.old_token), flush=True)
        return laptop

    def test_no_pull_fails_and_the_content_stays(self):
        first, laptop = self.nodes[0], self.client_nodes[0]
        self.assert_serves(first)
        self.pullers = [Puller(self, till, PULLS) for till in (self.till, *self.client_nodes)]
        self.wait_for_pulls()
        self.stores.top_up()
        self.stores.assert_full()
        self.stores.assert_deduplicated()

        for machine in *self.nodes, *self.client_nodes:
            upgrade(self, machine, self.new)
            self.resume(machine)
        for machine in first, laptop:
            change_package(self, machine, self.package, PAGE, "Go back to the previous version")
            self.resume(machine)
            upgrade(self, machine, self.new)
            self.resume(machine)
        self.secure_clients()
        # An image that 0.6.0 has cached without its attestation is completed after its next pull.
        self.assert_serves(first)
        self.wait_until_safe()

        self.site.cut_link()
        self.assert_client_nodes_get_the_builds()
        for puller in self.pullers:
            puller.finish()
            self.assertEqual([pull for pull in puller.pulls if pull.error], [])
        self.assert_survives_each_loss()
        self.site.restore_link()

        assert_only_a_new_token_joins(self, laptop, self.old_token, self.client_token())
        laptop.run("\n".join(PULLS.values()))
        self.stores.overflow()

    def wait_for_pulls(self):
        in_parallel(Puller.wait_for_pull, self.pullers)

    def resume(self, machine):
        """Waits until the site is ready for the next restart."""
        for puller in self.pullers:
            puller.note_restart(machine)
        self.wait_for_members()
        self.chapter.eventually(self.nodes[0].run, "Upgrade a cluster")
        self.wait_for_pulls()

    def secure_clients(self):
        self.assertEqual([asks_to_secure_clients(node) for node in self.nodes], [True] * 3)
        self.chapter.run(self.nodes[0].run, "Client nodes of 0.6.0")
        wait_until(lambda: not any(map(asks_to_secure_clients, self.nodes)), "no node asks for `secure-clients`")
        self.wait_for_pulls()

    def wait_until_safe(self):
        """A full zone of 0.6.0 keeps one copy of new content, so the upgraded nodes must make room for the second."""

        def is_safe():
            offline = status(self.nodes[0]).get("offline", {})
            return all(0 < offline.get(kind, {}).get("used", 0) == offline[kind]["safe"] for kind in ("images", "modules"))

        try:
            wait_until(is_safe, "the content in use survives the loss of a node", 180)
        finally:
            print(self.nodes[0].run("edgenode status || true; edgenode ls --site", check=False), flush=True)

    def assert_client_nodes_get_the_builds(self):
        """No client has pulled these images. Their layers come from what 0.6.0 has deduplicated, directly or as the upgraded zone's copies."""

        def pull(laptop):
            for name, image in self.stores.builds.items():
                output = laptop.run(f"docker pull {name}")
                self.assertIn("Pull complete", output)
                self.assertIn(f"Digest: {image.digest}", output)

        in_parallel(pull, self.client_nodes)


@needs_latest
class ClusterOf050(SeedListCluster):
    def setUp(self):
        super().setUp()
        source = self.set_up_release("508b56a8", LATEST, "0.5.0")
        self.tutorial, self.old_page = Tutorial("head-office-and-sites", source), source / "docs" / "manual-setup.md"
        self.create_cluster()
        self.configure_tills()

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
            node.run(recipe(OLDER_VERSIONS, "Upgrade from 0.5.0"))
            back_up_and_upgrade(self, node, self.new)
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
        self.assert_nothing_crossed(downloads + self.attestations(), received)

        # The first node has the root key, and returns with an empty cache.
        change_package(self, first, self.package, REFERENCE, "Go back after a migration")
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

    def attestations(self):
        """Counts one download for each part of the images' attestations. Release 0.5.0 has cached none, and the upgraded nodes add them."""
        paths = Counter()
        for reference, image in self.images.items():
            repository, attestation = f"/v2/library/{reference.partition(':')[0]}", image.attestations[ARCHITECTURE]
            paths.update([f"{repository}/manifests/{attestation.digest}", *(f"{repository}/blobs/{digest}" for digest in attestation.blobs)])
        return paths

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
        self.nodes[0].run(recipe(OLDER_VERSIONS, "Trust in a cluster of 0.5.0"))
        wait_until(lambda: not warnings(), "no node asks for `cluster trust`")

    def assert_new_image_crosses_once(self, nodes):
        image, received = self.internet.add_image("nginx:1.28"), self.site.received_bytes()
        for node in nodes:
            self.use_only(node)
            output = self.client.run("docker image prune -af; docker pull nginx:1.28")
            self.assertEqual(output.count("Pull complete"), 2, output)
            self.assertIn(f"Digest: {image.digest}", output)
        self.assertIn(self.site.received_bytes() - received, range(2 * FILE_SIZE, 3 * FILE_SIZE))
