"""Whatever a client has pulled through one node, the site serves during an outage, also after it has lost any one node."""

import re
from pathlib import Path

from harness import wait_until
from machines import recipe
from requirements import LATEST, needs_latest
from site_cache import DOCKER_IMAGE, SiteCache, module, set_firewall
from site_tutorial import PIN, in_parallel
from tutorials import Tutorial
from used_site import Docker, UsedSite


class Cluster(SiteCache):
    def install_nodes(self):
        self.tutorial = Tutorial("three-machines")
        in_parallel(self.install, self.nodes)

    def configure_client(self):
        self.wait_for_members()
        self.tutorial.run(self.client.run, "Point the client at the nodes")
        # The general script skips a containerd that only docker uses.
        urls = "&".join(f"url=http://{node.address}:4890" for node in self.nodes)
        self.client.run(f"curl -fsS 'http://{self.nodes[0].address}:4890/client-config/containerd?{urls}' | sh")


class ThreeMachines(Cluster, UsedSite):
    """Follows docs/tutorials/three-machines.md on machines that have been in use."""

    more_modules = (*UsedSite.more_modules, ("github.com/google/uuid@v1.6.0", module("github.com/google/uuid", {"uuid.go": "package uuid\n"})))

    def in_project(self, commands):
        return self.client.run(f"cd hello\n{commands}")

    def test_each_survivor_serves_real_clients_during_an_outage(self):
        self.install_nodes()
        first, second, third = self.nodes
        token = re.search(r"echo (\S+) \|", self.tutorial.run(first.run, "Create the cluster"))[1]
        in_parallel(lambda node: self.tutorial.run(node.run, "Join the other machines", 0, {"JOIN_TOKEN": token}), [second, third])
        self.configure_client()
        self.configure_builder()
        self.tutorial.run(first.run, "Join the other machines", 1)
        self.use_only(first)
        self.assertIn("Already exists", self.tutorial.run(self.client.run, "Pull an image and a module", 0))
        self.wait_until_safe(images=1, modules=1)
        self.tutorial.run(first.run, "Pull an image and a module", 1)
        self.fill_through_first_node()

        self.site.cut_link()
        set_firewall(self.client)
        self.tutorial.run(self.in_project, "Pull the cable", 1)
        first.run("ip link set eth0 down")
        self.lose(first)
        wait_until(lambda: re.search("edge1 .* dead", second.run("edgenode peers")), "edge2 misses edge1", 120)
        self.tutorial.run(second.run, "Lose a node", 0)
        self.tutorial.run(self.in_project, "Lose a node", 1)
        first.run(f"ip link set eth0 up && ip route add default via {self.site.prefix}.254")
        self.bring_back(first)
        self.assert_survives_each_loss()

        self.site.restore_link()
        self.assert_serves(second)
        self.assert_fetches(Docker(), DOCKER_IMAGE)
        for node in self.nodes:
            self.tutorial.run(node.run, "Pull the cable", 0)
        self.tutorial.run(self.in_project, "Pull the cable", 1)
        self.assert_crossed_once()

        set_firewall(self.client)
        self.tutorial.run(self.client.run, "Clean up", 0)
        for index in 1, 2:
            in_parallel(lambda node, index=index: self.tutorial.run(node.run, "Clean up", index), self.nodes)
        self.tutorial.assert_finished()


class SeedList(Cluster):
    """Creates the cluster with the seed list of docs/clusters.md, which the tutorial names for configuration management."""

    def test_the_survivors_serve_real_clients_during_an_outage(self):
        self.install_nodes()
        first, *others = self.nodes
        configuration, create, start = (recipe("docs/clusters.md", "Use one file on all machines", index) for index in (0, 1, 2))
        for number, node in enumerate(self.nodes, 1):
            configuration = configuration.replace(f"10.0.0.{number}:", f"{node.address}:")
        first.run(create)
        for node in others:
            node.put("join.token", first.get("join.token"))
        for node in self.nodes:
            node.run("cat >/etc/edgenode/cluster.toml", configuration)
        in_parallel(lambda node: node.run(start), self.nodes)
        self.configure_client()
        self.fill_through_first_node()

        self.site.cut_link()
        self.lose(first)
        for node in others:
            self.assert_serves(node)
        self.assert_crossed_once()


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
        self.install_nodes()
        first, second, older = self.nodes
        create, join = (recipe("docs/clusters.md", "Join with one command on each machine", index) for index in (0, 1))
        token = re.search(r"echo (\S+) \|", first.run(create))[1]
        second.run(join.replace("JOIN_TOKEN", token))
        older.put("older", Path(LATEST).read_bytes())
        older.run(f"""
            install older /usr/bin/edgenode && rm older
            printf '[node]\\nlisten = ["0.0.0.0:4890"]\\n' >/etc/edgenode/conf.d/lan.toml
            echo {token} | edgenode join - && systemctl start edgenode""")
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
