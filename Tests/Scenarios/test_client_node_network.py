"""A client node on a switch without DNS or a route to anywhere else (Sources/Node/client-nodes.md)."""

import json
import subprocess

from client_nodes import enrollment
from harness import wait_until
from test_discovery import PORT, Switch, received, together

OPEN_TO_LAN = '[[access.rule]]\ncontent = ["*"]\nwho = ["network:10.9.0.0/24"]\ngrant = "private"\n'
MODULE = "corp.example/prices"


class NewAddresses(Switch):
    def configure(self, node, cluster=""):
        hosted = f'[[go.hosted]]\nmodules = ["corp.example"]\nreplicas = 3\n{OPEN_TO_LAN}'
        node.configure(f'[node]\nname = "{node.name}"\n' + ("" if node.name.startswith("till") else hosted))

    def join(self, first, others):
        first.command("cluster", "init", "--role", "private")
        token = first.command("cluster", "invite", "--reusable", "--role", "private").stdout
        together(lambda node: node.command("join", "-", stdin=token), others)

    def versions(self, till):
        """Returns the list of versions that the till serves, and the seconds that it took."""
        command = ["nsenter", f"--net={till.host.path}", "curl", "-s", "--noproxy", "*", "-w", "%{time_total}"]
        *versions, seconds = subprocess.check_output([*command, f"{till.url}/{MODULE}/@v/list"], text=True).split()
        return versions, float(seconds)

    def publish(self, member, version):
        source = member.folder / "prices"
        source.mkdir(exist_ok=True)
        (source / "go.mod").write_text(f"module {MODULE}\n")
        member.command("publish", source, f"{MODULE}@{version}")

    def in_use(self, till, members):
        upstreams = json.loads(till.command("status", "--json", check=False).stdout)["node"]["upstreams"]
        return next((member for member in members if upstreams[0]["is_healthy"] and member.address + ":" in upstreams[0]["url"]), None)

    def move(self, node, address):
        super().move(node, address)
        node.address = address or "none"

    def test_a_till_outlasts_a_dead_member_and_new_addresses(self):
        members = [self.machine(f"n{number}", f"10.9.0.{number}") for number in (1, 2, 3)]
        for member in members:
            member.environment["EDGENODE_NODE_LISTEN"] = "0.0.0.0:4890"
        self.cluster(members)
        token = members[0].command("cluster", "invite", "--client").stdout
        till = self.machine("till-1", "10.9.0.50")
        # Nothing listens there, and the site's nodes are never reached through a proxy.
        till.command("join", "-", "--no-configure", "--proxy", "http://10.9.0.254:3128", stdin=token)
        till.start()
        self.publish(members[0], "v1.0.0")
        wait_until(lambda: self.versions(till)[0] == ["v1.0.0"] and len(enrollment(till)["addresses"]) == 3, "the till knows all members")

        dead = self.in_use(till, members)
        others = [member for member in members if member is not dead]
        self.publish(others[0], "v1.1.0")
        self.move(dead, None)
        versions, seconds = self.versions(till)
        print(f"the first request after a member was switched off took {seconds} s")
        self.assertEqual(versions, ["v1.0.0", "v1.1.0"])
        self.assertIn(self.in_use(till, members), others)

        stranger = self.listen()
        for number, member in enumerate(members, 101):
            self.move(member, f"10.9.0.{number}")
        wait_until(lambda: self.in_use(till, members), "the till has found a member")
        wait_until(lambda: {f"{member.address}:4890" for member in members} <= set(enrollment(till)["addresses"]), "the till has saved them")

        # Anyone can repeat a query, and gets fewer bytes back. A changed query gets no answer.
        query = next(datagram for datagram, (host, _) in received(stranger, 0) if host == till.address)
        stranger.sendto(query[:-1] + bytes([query[-1] ^ 1]), (members[0].address, PORT))
        stranger.sendto(query, (members[0].address, PORT))
        answers = []
        wait_until(lambda: answers.extend(datagram for datagram, source in received(stranger, 0.5) if source[1] == PORT) or answers, "an answer")
        self.assertEqual([len(answer) for answer in answers], [18])
        self.assertEqual(len(query), 32)

        late = self.machine("till-2", "10.9.0.51")
        late.command("join", "-", "--no-configure", stdin=token)
