"""The remedies for the problems of a seed-list cluster work as they are printed."""

import shutil
import subprocess
import time

from client_nodes import data_directory
from cluster import alive_peers
from harness import wait_until
from remedies import (
    RemedyScenario,
    command,
    named,
    remedy,
    restart,
    run_printed_join,
    set_key,
    wait_until_cleared,
)
from test_hosted_health import REPLICATED, large_image, layer_file
from test_site_reports import copy_disk
from upstreams import Image


class ClusterRemedies(RemedyScenario):
    def member(self, name, more=""):
        node = super().member(name, more)
        del node.ask
        return node

    def with_seeds(self, count, more=""):
        """Returns nodes that have each other's addresses, and have neither joined nor started."""
        self.members = [self.member(f"n{number}", more) for number in range(1, count + 1)]
        for node in self.members:
            set_key(node, "cluster.seeds", [other.environment["EDGENODE_CLUSTER_LISTEN"] for other in self.members])
        return self.members

    def assert_shares(self, first, *others):
        """The others serve in an outage what only the first node has pulled."""
        self.wait_until_serves(first, "r.test/app", "1", Image("app"))
        self.registry.down = True
        for node in others:
            self.wait_until_serves(node, "r.test/app", "1", Image("app"))


class Joining(ClusterRemedies):
    def test_cluster_seeds_ignored(self):
        first, second = self.with_seeds(2, self.upstream("app"))
        for node in first, second:
            node.start()
        remedy(second, "cluster_seeds_ignored")
        run_printed_join(second, first.command(*command(remedy(first, "cluster_seeds_ignored"), "cluster init")).stdout)
        for node in first, second:
            wait_until_cleared(node, "cluster_seeds_ignored")
        self.assert_shares(first, second)

    def test_join_token_awaited_then_join_token_unusable_and_standalone_join_failed(self):
        first, second, running, new = self.with_seeds(4, self.upstream("app"))
        file = first.folder / "join.token"
        for node in self.members:
            set_key(node, "cluster.join_token_file", str(node.folder / file.name))
        for node in first, second, running:
            node.start()
        init = command(remedy(first, "join_token_awaited"), "cluster init")
        first.command(*init)
        shutil.copy(file, named(remedy(second, "join_token_awaited"), r"token file (\S+) .*copy it from another machine"))
        for node in first, second:
            wait_until_cleared(node, "join_token_awaited")

        # Two machines get the file after its token has expired: one while it runs, and one before its first start.
        first.command(*init, "--valid", "1s")
        time.sleep(2)
        for node in running, new:
            node.write(file.name, file.read_text())
        new.start()
        late = (running, "join_token_unusable"), (new, "standalone_join_failed")
        for node, code in late:
            self.assertIn("create a new token with the `edgenode cluster init`", remedy(node, code))
        first.command(*init)
        for node, code in late:
            node.write(file.name, file.read_text())
            wait_until_cleared(node, code)
        self.assert_shares(second, running, new)


class Clones(ClusterRemedies):
    def test_node_key_shared_and_peer_key_shared(self):
        first, second, copy = self.with_seeds(3, self.upstream("app"))
        first.command("cluster", "init", "--zone", "oslo")
        second.command("join", "-", stdin=first.command("cluster", "invite", "--zone", "oslo").stdout)
        copy_disk(second, copy)
        for node in self.members:
            node.start()
        remedy(first, "peer_key_shared")
        text = remedy(copy, "node_key_shared")

        copy.stop()
        files = named(text, r"stop the node, and remove (.*?) from the data directory").replace(" and", ",").split(", ")
        subprocess.run(["rm", "-rf", *files], cwd=data_directory(copy), check=True)
        copy.command("join", "-", stdin=first.command(*command(text, "cluster invite", ZONE="oslo")).stdout)
        copy.start()
        self.assertIn("or when this node restarts", text)
        for node in first, second:
            restart(node)
        for node in self.members:
            wait_until_cleared(node, "node_key_shared", "peer_key_shared")
        self.assert_shares(second, copy)


class Replicas(ClusterRemedies):
    def test_from_one_node_to_replicas_and_through_the_loss_of_nodes(self):
        first, second, third = self.members = [self.member(f"n{number}", REPLICATED) for number in (1, 2, 3)]
        first.start()
        token = first.command(*command(remedy(first, "replicas_without_cluster"), "cluster init")).stdout
        wait_until_cleared(first, "replicas_without_cluster")
        image = large_image("first")
        self.expect(first.push("site/app", "1", image), 201)

        second.command("join", "-", stdin=first.command("cluster", "invite").stdout)
        second.start()
        text = remedy(second, "replicas_without_role")
        self.assertIn("the cluster role `private`", remedy(first, "hosted_content_under_replicated"))
        wait_until(lambda: alive_peers(first) == 1, "the nodes meet")
        first.command(*command(text, "cluster grant", NODE=second.name))
        wait_until_cleared(second, "replicas_without_role")
        wait_until_cleared(first, "hosted_content_under_replicated")
        wait_until(lambda: layer_file(second, image), "the second node has a replica")

        third.start()
        run_printed_join(third, token)
        wait_until_cleared(third, "replicas_without_cluster", "replicas_without_role")
        self.wait_for_members()
        image = large_image("second")
        self.expect(first.push("site/app", "2", image), 201)

        def holders():
            found = [node for node in self.members if layer_file(node, image)]
            return len(found) == 2 and found

        stopped = wait_until(holders, "the layer has two replicas")
        [witness] = [node for node in self.members if node not in stopped]
        wait_until(lambda: witness.ask("GET", "/v2/site/app/manifests/2").status == 200, "the third node knows the tag")
        for node in stopped:
            node.stop()
        self.assertIn("start or reconnect the other nodes", remedy(witness, "hosted_content_unavailable"))
        for node in stopped:
            node.start()
        wait_until_cleared(witness, "hosted_content_unavailable")
        self.wait_until_serves(witness, "site/app", "2", image)
