"""A cluster of real nodes on loopback, each with an address of its own."""

import json
import shutil

from harness import Scenario, wait_until
from ports import free_network


def status(node):
    return json.loads(node.ask("GET", "/api/v1/status").body)["node"]


def alive_peers(node):
    return sum(peer["state"] == "alive" for peer in status(node).get("peers") or [])


def trust(node):
    """Returns whether their zone trusts the members that `node` knows, including itself, in the order of their names."""
    report = json.loads(node.command("peers", "--json").stdout)
    return [member["trust"] for member in sorted([report, *report["peers"]], key=lambda member: member["name"])]


def copy_data(fixture, node):
    """Gives a node the data directory of a fixture, whose modes Git does not keep."""
    data = shutil.copytree(fixture, node.folder / ".local/share/edgenode")
    for path in data.rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)


def wait_for_states(node, **states):
    """Waits until `node` reports these states for the named peers. A count of alive peers cannot tell which one is down."""

    def is_reported():
        return states.items() <= {peer.get("name"): peer["state"] for peer in status(node).get("peers") or []}.items()

    wait_until(is_reported, f"the peers are {states}")


class ClusterScenario(Scenario):
    def cluster(self, count, configuration, program=None):
        """Starts `count` nodes with the role `private`, and waits until all see each other.

        `node.base` is the part of a node's configuration that a later `node.configure` must keep.
        """
        network = free_network()
        nodes = [self.node() for _ in range(count)]
        for number, node in enumerate(nodes, 1):
            node.program = program or node.program
            node.base = f'[node]\nname = "n{number}"\n[cluster]\nlisten = "{network}.{number}:22891"\n'
            node.configure(node.base + configuration)
        nodes[0].command("cluster", "init", "--role", "private")
        token = nodes[0].command("cluster", "invite", "--reusable", "--role", "private").stdout
        for node in nodes[1:]:
            node.command("join", "-", stdin=token)
        for node in nodes:
            node.start()
        self.wait_for_peers(nodes)
        return nodes

    def wait_for_peers(self, nodes):
        wait_until(lambda: all(alive_peers(node) == len(nodes) - 1 for node in nodes), "the nodes see each other")
