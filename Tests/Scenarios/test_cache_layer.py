"""The cache works without hosting and the fleet: scenarios of clusters pass with CacheNode, which links only that layer."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path
from unittest import mock

from client_nodes import enrollment, member_in_use
from harness import PROGRAM, ROOT, Scenario, wait_until
from machines import build_package
from other_programs import run_scenarios
from requirements import needs_root, needs_tools
from story_clients import GO_RELEASE
from test_client_nodes import Tills

CACHE_NODE = str(Path(PROGRAM).resolve().with_name("CacheNode"))


def linked_modules(program):
    """Returns the names of the Swift modules that have code in a program."""
    symbols = subprocess.run(["nm", "--defined-only", "--format=just-symbols", program], capture_output=True, text=True, check=True).stdout
    return {name[: int(length)] for length, name in re.findall(r"(?m)^\$s(\d+)(\w+)", symbols)}


class Program(Scenario):
    def test_it_links_no_target_of_hosting_or_the_fleet(self):
        upper = {folder.name for group in ("Hosted", "Fleet") for folder in (ROOT / "Sources" / group).iterdir() if folder.is_dir()}
        self.assertLessEqual({"Hosting", "FleetModel"}, upper & linked_modules(PROGRAM))
        self.assertEqual(upper & linked_modules(CACHE_NODE), set())

    def test_it_refuses_their_commands_and_settings(self):
        node = self.node()
        node.program = CACHE_NODE
        node.configure("")
        node.command("config", "check")
        for command in "rollout", "backup":
            self.assertEqual(node.command(command, check=False).returncode, 64)
        for table, name in ("[fleet]\nreport = false", "fleet"), ('[[registry.hosted]]\nhost = "registry.test"', "registry.hosted"):
            node.configure(table)
            self.assertIn(name, node.command("config", "check", check=False).stderr)


class Loopback(Scenario):
    @needs_tools(f"go/{GO_RELEASE}", "clients/usr/bin/skopeo")
    def test_real_clients_at_a_seed_list_cluster(self):
        run_scenarios(self, CACHE_NODE, ["test_loopback_cluster"])

    def test_copies_outlast_the_node_that_fetched_them(self):
        run_scenarios(self, CACHE_NODE, ["test_zone_copies.Outage.test_three_nodes_serve_everything_without_the_one_that_fetched_it"])


class ClientNode(Tills):
    def setUp(self):
        super().setUp()
        # These settings are in the fleet's section.
        for module in "sites", "client_nodes":
            self.enterContext(mock.patch(f"{module}.FAST", ""))

    def node(self, *arguments):
        node = super().node(*arguments)
        node.program = CACHE_NODE
        return node

    def test_it_joins_and_pulls_through_the_member_that_is_left(self):
        till = self.till(self.seed_list_site(2, self.public))
        self.pull(till, *self.publish("first"))
        ports = {member.port: member for member in self.members}
        wait_until(lambda: {f"127.0.0.1:{port}" for port in ports} <= set(enrollment(till)["addresses"]), "the till knows both members")
        ports.pop(member_in_use(till)).stop()
        self.pull(till, *self.publish("second"))
        self.assertEqual([member_in_use(till)], list(ports))


@needs_root
class Machines(Scenario):
    def package(self):
        """Replaces the program in edgenode's package, because building one needs a command of the fleet."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        tree, package = folder / "tree", folder / "edgenode_cache.deb"
        subprocess.run(["dpkg-deb", "--raw-extract", build_package(self), tree], check=True)
        (tree / "usr/bin/edgenode").unlink()
        shutil.copy(CACHE_NODE, tree / "usr/bin/edgenode")
        subprocess.run(["dpkg-deb", "-Znone", "--build", tree, package], check=True, capture_output=True)
        return package

    def test_go_containerd_docker_and_podman_during_an_outage(self):
        self.enterContext(mock.patch.dict(os.environ, TEST_PACKAGE=str(self.package())))
        run_scenarios(self, CACHE_NODE, ["test_three_machines.ThreeMachines", "test_three_machines.SeedList"])
