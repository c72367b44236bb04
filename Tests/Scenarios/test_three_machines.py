"""Whatever a client has pulled through one node, the site serves during an outage, also after it has lost any one node."""

import re
from pathlib import Path

from requirements import LATEST, needs_latest
from site_cache import SiteCache, set_firewall
from site_tutorial import PIN, in_parallel
from tutorials import Tutorial


class Cluster(SiteCache):
    def create_cluster(self):
        self.tutorial = Tutorial("three-machines")
        in_parallel(self.install, self.nodes)
        output = self.tutorial.run(self.nodes[0].run, "Create the cluster")
        self.values = {f"NODE_{number}": node.address for number, node in enumerate(self.nodes, 1)}
        self.values["JOIN_TOKEN"] = re.search(r"echo (\S+) \|", output)[1]

    def join(self, node):
        return self.tutorial.run(node.run, "Join the other machines", 0, self.values)

    def configure_client(self):
        self.wait_for_members()
        for index in 0, 1:
            self.tutorial.run(self.client.run, "Point the client at the nodes", index, self.values)
        # The general script skips a containerd that only docker uses.
        urls = "&".join(f"url=http://{node.address}:4890" for node in self.nodes)
        self.client.run(f"curl -fsS 'http://{self.nodes[0].address}:4890/client-config/containerd?{urls}' | sh")


class ThreeMachines(Cluster):
    """Follows docs/tutorials/three-machines.md."""

    def test_each_survivor_serves_real_clients_during_an_outage(self):
        self.create_cluster()
        first, *others = self.nodes
        for node in others:
            self.join(node)
        self.configure_client()
        self.tutorial.run(first.run, "Join the other machines", 1)
        self.use_only(first)
        self.tutorial.run(self.client.run, "Pull an image", 0)
        self.fill_through_first_node()
        self.tutorial.run(first.run, "Pull an image", 1)

        self.site.cut_link()
        self.assert_survives_each_loss()

        set_firewall(self.client)
        for index, machines in enumerate([self.nodes, [first], [self.client]]):
            for machine in machines:
                self.tutorial.run(machine.run, "Pull during an outage", index)
        first.run("systemctl start edgenode")
        self.site.restore_link()
        self.assert_serves(self.nodes[1])
        self.assert_crossed_once()

        set_firewall(self.client)
        self.tutorial.run(self.client.run, "Clean up", 0, self.values)
        in_parallel(lambda node: self.tutorial.run(node.run, "Clean up", 1), self.nodes)
        self.tutorial.assert_finished()


class EnrolledSite(SiteCache):
    """Follows docs/tutorials/head-office-and-sites.md as far as a shop with three nodes."""

    def test_each_survivor_serves_real_clients_during_an_outage(self):
        self.tutorial = Tutorial("head-office-and-sites")
        office = self.boot("hq", self.wan)
        self.internet.names["hq.corp.example"] = office.address
        in_parallel(self.install, [office, *self.nodes])
        self.tutorial.run(office.run, "Set up the head office")
        values = {"SITE_TOKEN": re.search(r"echo (\S+) \|", self.tutorial.run(office.run, "Add a site", 0))[1]}
        for node in self.nodes:
            output = self.tutorial.run(node.run, "Add a site", 1, values)
        self.wait_for_members()
        values["SITE_PIN"], values["NODE_ADDRESS"] = re.search(rf"{PIN} https://(\S+):4890", output).groups()
        self.tutorial.run(self.client.run, "Add a till", 2, values)
        self.fill_through_first_node()

        self.site.cut_link()
        self.assert_survives_each_loss()
        self.assert_crossed_once()


@needs_latest
class MixedVersions(Cluster):
    def test_a_node_of_the_last_release_shares_content_and_does_not_hinder_copies(self):
        self.create_cluster()
        first, second, older = self.nodes
        self.join(second)
        older.put("older", Path(LATEST).read_bytes())
        older.run(f"""
            install older /usr/bin/edgenode && rm older
            printf '[node]\\nlisten = ["0.0.0.0:4890"]\\n' >/etc/edgenode/conf.d/lan.toml
            echo {self.values["JOIN_TOKEN"]} | edgenode join - && systemctl start edgenode""")
        self.configure_client()
        # The older node cannot report on its content, and has none yet.
        self.fill_through_first_node(unknown=["edge3"])

        self.site.cut_link()
        self.lose(first)
        self.assert_serves(second)
        self.site.restore_link()
        self.assert_serves(older)
        self.site.cut_link()
        self.lose(second)
        self.assert_serves(older)
        self.assert_crossed_once()
