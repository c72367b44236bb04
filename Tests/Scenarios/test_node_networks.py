"""Nodes with a host firewall, or with an interface that leads to no other node (docs/reference/clusters.md)."""

import base64
import json
from functools import partial

from client_nodes import enrollment
from harness import wait_until
from requirements import V060, needs_v060
from test_discovery import Switch

NAT_ADDRESS = "10.0.2.15"
# What ufw and firewalld admit with the ports of docs/install.md.
FIREWALL = """nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; policy drop; }
    add rule inet wall in iif lo accept; add rule inet wall in ct state established,related accept
    add rule inet wall in tcp dport { 4890, 4891 } accept; add rule inet wall in udp dport 4891 accept'"""


class Members(Switch):
    def member(self, number, program=None):
        node = self.machine(f"n{number}", f"10.9.0.{number}", program)
        node.environment["EDGENODE_NODE_LISTEN"] = "0.0.0.0:4890"
        return node


class SameFirstAddress(Members):
    def virtual_machine(self, number):
        """The first interface is behind the hypervisor's NAT, as under Vagrant."""
        node = self.member(number)
        node.host.run(f"ip link add nat index 2000 type veth peer hypervisor; ip link set nat up; ip address add {NAT_ADDRESS}/24 dev nat")
        node.host.run("ip address flush dev eth0; ip link add lan index 2001 link eth0 type macvlan; ip link set lan up")
        node.host.run(f"ip address add 10.9.0.{number}/24 dev lan")
        return node

    def join_token(self, node):
        return base64.urlsafe_b64decode(node.command("cluster", "invite").stdout.strip().partition(":")[2] + "==")

    def expect_second_addresses(self, nodes):
        expected = [f"10.9.0.{number}:4890" for number in (1, 2)]

        def client_token(node):
            invitation = json.loads(node.command("cluster", "invite", "--client", "--json").stdout)
            return sorted(invitation["addresses"]) == expected and invitation["token"]

        # The till may join through either member, and each finds out by itself that its first address is shared.
        token, _ = (wait_until(partial(client_token, node), "the client token lists the second interfaces", 30) for node in nodes)
        self.assertIn(b"10.9.0.1:4891", self.join_token(nodes[0]))
        self.assertNotIn(NAT_ADDRESS.encode(), self.join_token(nodes[0]))
        till = self.machine("till", "10.9.0.50")
        till.command("join", "-", "--no-configure", stdin=token)
        self.assertEqual(sorted(enrollment(till)["addresses"]), expected)

    def test_with_a_seed_list(self):
        nodes = [self.virtual_machine(number) for number in (1, 2)]
        for node in nodes:
            self.configure(node, 'seeds = ["10.9.0.1:4891", "10.9.0.2:4891"]')
        self.cluster(nodes)
        self.expect_second_addresses(nodes)

    def test_with_a_token_of_the_first_node(self):
        nodes = [self.virtual_machine(number) for number in (1, 2)]
        self.join(nodes[0], nodes[1:])
        self.assertIn(b"10.9.0.1:4891", self.join_token(nodes[0]))
        self.start(nodes)
        self.meet(nodes)
        self.expect_second_addresses(nodes)


class Firewalls(Members):
    def expect_discovery(self, program=None):
        nodes = [self.member(1, program), self.member(2)]
        tills = [self.machine(f"till-{number}", f"10.9.0.{number}") for number in (50, 51)]
        for node in nodes + tills:
            node.host.run(FIREWALL)
        self.cluster(nodes)
        token = nodes[0].command("cluster", "invite", "--client").stdout
        tills[0].command("join", "-", "--no-configure", stdin=token)
        tills[0].start()
        for number, node in enumerate(nodes, 101):
            node.stop()
            self.move(node, f"10.9.0.{number}")
        nodes[0].start()
        wait_until(lambda: "10.9.0.101:4890" in enrollment(tills[0])["addresses"], "the till has found the node", 60)
        tills[1].command("join", "-", "--no-configure", stdin=token)
        nodes[1].start()
        self.meet(nodes)

    def test_members_and_client_nodes_find_new_addresses(self):
        self.expect_discovery()

    @needs_v060
    def test_with_a_member_of_060(self):
        self.expect_discovery(V060)
