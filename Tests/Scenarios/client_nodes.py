"""Client nodes as plain processes, at an enrolled site or a seed-list cluster. Everything listens on loopback."""

import base64
import json
import os
from functools import partial

from cluster import alive_peers, status
from harness import wait_until
from ports import free_port
from rollouts import FAST
from sites import SiteScenario, ask_tls

# Lets clients on this machine pull private content from a member of a seed-list cluster.
OPEN_TO_CLIENTS = '[[access.rule]]\ncontent = ["*"]\nwho = ["network:127.0.0.0/8"]\ngrant = "private"\n'


def data_directory(node):
    return node.folder / ".local/share/edgenode"


def enrollment(till):
    return json.loads((data_directory(till) / "client/enrollment.json").read_text())


def accept_legacy_clients(node):
    """Gives a new cluster a secret as release 0.6.0 generates it. Call it before the node starts or invites another."""
    secret = b"old!" + os.urandom(28)
    (data_directory(node) / "cluster/secret").write_bytes(base64.urlsafe_b64encode(secret).rstrip(b"=") + b"\n")


def problems(node):
    """The codes of a node's present problems."""
    return {problem["code"] for problem in status(node).get("active_problems") or []}


def member_in_use(till):
    """The port of the member through which a client node fetches, or None."""
    parent = next(upstream for upstream in status(till)["upstreams"] if upstream.get("is_parent"))
    return int(parent["url"].rstrip("/").rpartition(":")[2]) if parent["is_healthy"] else None


class ClientNodeScenario(SiteScenario):
    """Members keep their ports across restarts, because tokens name them."""

    def member(self, name, more=""):
        """Returns a node that has neither joined nor started. `more` must not have `[node]`, `[cluster]` or `[fleet]`."""
        node = self.machine(name, more)
        node.name, node.port = name, free_port()
        node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{node.port}"
        return node

    def seed_list_site(self, count=1, more="", legacy=False):
        """Starts a cluster without TLS as `self.members`, and returns a client token. With `legacy`, it is as if from 0.6.0."""
        self.members = members = [self.member(f"n{number}", more) for number in range(1, count + 1)]
        members[0].command("cluster", "init", "--role", "private")
        if legacy:
            accept_legacy_clients(members[0])
        token = members[0].command("cluster", "invite", "--reusable", "--role", "private").stdout
        for node in members:
            del node.ask
            if node is not members[0]:
                node.command("join", "-", stdin=token)
            node.start()
        self.wait_for_members()
        return members[0].command("cluster", "invite", "--client").stdout

    def enrolled_site(self, name="shop", count=1, *options, more=""):
        """Adds a site to `self.hq`, starts its nodes `NAME-1`... as `self.members`, and returns a client token."""
        self.members = [self.member(f"{name}-{number}", more) for number in range(1, count + 1)]
        token = self.add_site(name, *options)
        for node in self.members:
            node.command("join", token)
            node.ask = partial(ask_tls, node)
            node.start()
        self.wait_for_members()

        def client_token():
            result = self.hq.command("site", "token", name, "--client", "--json", check=False)
            return result.returncode == 0 and json.loads(result.stdout)["token"]

        return wait_until(client_token, f"the head office knows where {name} is")

    def wait_for_members(self):
        wait_until(lambda: all(alive_peers(node) == len(self.members) - 1 for node in self.members), "the members see each other")

    def new_till(self, name="till-1", more=""):
        """Returns a machine that has neither joined nor started. A closed proxy port keeps it from public upstreams."""
        till = self.node()
        till.name = name
        till.environment["HTTPS_PROXY"] = f"http://127.0.0.1:{free_port()}"
        registry = "" if "[registry]" in more else "[registry]\n"
        go = "" if "[go]" in more else "[go]\n"
        till.write("cluster.toml", f'{registry}{go}[node]\nname = "{name}"\n{more}{FAST}')
        return till

    def till(self, token, name="till-1", more=""):
        """Joins and starts a client node. It does not configure this machine's clients."""
        till = self.new_till(name, more)
        till.join_output = till.command("join", "-", "--no-configure", stdin=token).stdout
        self.start_till(till)
        return till

    def start_till(self, till):
        """Starts a client node, and waits until it has its site's names."""
        till.start()
        wait_until(lambda: json.loads(till.ask("GET", "/api/v1/names").body)["complete"], f"{till.name} has reached its site")
