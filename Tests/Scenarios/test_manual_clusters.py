"""Runs the examples of docs/clusters.md."""

import itertools
import re

from chapters import ChapterScenario
from harness import wait_until

ONE_FILE, ONE_COMMAND = "Use one file on all machines", "Join with one command on each machine"
MOVE = "Move to a new cluster"
ZONES, REMOVE, TLS = "Zones and cluster roles", "Remove or replace a member", "Enable TLS in a cluster"


def token_in(output):
    return {"JOIN_TOKEN": re.search(r"edgenode-join-v1:\S+", output)[0]}


def alive(node):
    return sorted(re.findall(r"(?m)^(edge\d) .* alive ", node.run("edgenode peers", check=False)))


class Clusters(ChapterScenario):
    def test_a_cluster_from_its_creation_to_the_loss_of_its_keys(self):
        self.page, site = self.chapter("clusters"), self.site()
        site.prefix, site.numbers = "10.0.0", itertools.count(1)
        site.run("ip address add 10.0.0.254/24 dev lan")
        *self.oslo, self.edge4 = (self.machine(f"edge{number}", site) for number in (1, 2, 3, 4))
        self.edge1 = self.oslo[0]

        self.join_with_commands_and_reset()
        serial = self.create_from_seed_list()
        self.share_content()
        self.add_zone()
        self.replace_keys(serial)
        self.move_to_new_cluster()

    def join_with_commands_and_reset(self):
        output = self.page.run(self.edge1.run, ONE_COMMAND, 0)
        self.page.run(self.oslo[1].run, ONE_COMMAND, 1, token_in(output))
        for node in self.oslo[:2]:
            node.run("systemctl stop edgenode && find /var/lib/edgenode -mindepth 1 -delete && rm /etc/edgenode/conf.d/lan.toml")

    def create_from_seed_list(self):
        """Returns the serial of the token."""
        for node in self.oslo:
            node.run("cat >/etc/edgenode/cluster.toml", self.page.file(ONE_FILE))
        output = self.page.run(self.edge1.run, ONE_FILE, 0)
        for node in self.oslo[1:]:
            node.put("join.token", self.edge1.get("join.token"))
        for node in self.oslo:
            self.page.run(node.run, ONE_FILE, 1)
        for index in 0, 1:
            self.page.eventually(self.edge1.run, "Check the cluster", index)
        return re.search(r"cluster revoke (\w+)", output)[1]

    def share_content(self):
        self.page.run(self.edge1.run, "Share private content")
        self.page.run(self.edge4.run, "Point clients at the nodes")
        self.edge4.run("podman --storage-driver vfs pull docker.io/library/nginx:1.27")
        self.page.eventually(self.edge1.run, "Copies")
        for index in 0, 1:
            self.page.run(self.edge1.run, "Trust within a zone", index)

    def add_zone(self):
        self.page.run(self.edge4.run, ZONES, 1, token_in(self.page.run(self.edge1.run, ZONES, 0)))
        self.page.run(self.edge1.run, ZONES, 2)
        wait_until(lambda: "zone oslo" in self.edge4.run("edgenode why nginx:1.27", check=False), "edge4 knows that oslo has the image")
        self.edge4.run("podman --storage-driver vfs --root /tmp/empty pull --tls-verify=false 10.0.0.4:4890/library/nginx:1.27")
        # The measured rates decide how much each source sends, and the attestation follows the pull.
        self.page.eventually(self.edge4.run, "Where a node fetches from", varying=["881 KiB from", "737 KiB from"])

    def replace_keys(self, serial):
        self.page.run(self.edge1.run, REMOVE, 0)
        wait_until(lambda: alive(self.edge1) == ["edge2", "edge3"], "edge4 is disconnected")
        output = self.page.eventually(self.edge1.run, TLS, 0)
        self.page.run(self.edge1.run, TLS, 1, {"REQUEST_ID": re.search(r"--pending (\w+)", output)[1]})

        self.page.run(self.edge4.run, "A node's key")
        self.page.run(self.edge4.run, ZONES, 1, token_in(self.page.run(self.edge1.run, ZONES, 0)))
        wait_until(lambda: alive(self.edge1) == ["edge2", "edge3", "edge4"], "edge4 is back with its new key")
        self.assertIn("nginx:1.27", self.edge4.run("edgenode ls"))

        self.page.run(self.edge1.run, "Save the root key")
        self.oslo[1].put("root.key", self.edge1.get("root.key"))
        self.page.run(self.oslo[1].run, "Restore a saved root key")
        self.oslo[1].run("rm /var/lib/edgenode/cluster/root.key")

        self.page.run(self.edge1.run, "Rotate a cluster's keys")
        self.page.run(self.edge1.run, "A join token", 0, {"TOKEN_SERIAL": serial})
        wait_until(lambda: alive(self.edge1) == ["edge4"], "the token's nodes are disconnected")
        self.page.run(self.edge4.run, REMOVE, 1)

    def move_to_new_cluster(self):
        _, edge2, edge3 = self.oslo
        self.edge1.run("systemctl stop edgenode")
        created = self.page.run(edge2.run, MOVE, 0)
        joined = self.page.run(edge3.run, MOVE, 1, token_in(created))
        for output in created, joined:
            self.assertIn("replaced the token in /etc/edgenode/join.token", output)
        edge3.run("systemctl restart edgenode")
        wait_until(lambda: alive(edge2) == ["edge3"], "the members meet in the new cluster")
        for node in edge2, edge3:
            self.assertNotIn("join.token", node.run("edgenode status", check=False))
