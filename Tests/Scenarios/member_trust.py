"""Members and real client nodes for the scenarios about whom a client node trusts (Sources/Node/client-nodes.md)."""

import json
from functools import partial

from client_nodes import (
    accept_legacy_clients,
    data_directory,
    enrollment,
    member_in_use,
)
from client_protocol import SELF, SimulatedTill, Token, unbase64url
from cluster import wait_for_states
from harness import PROGRAM, Node, wait_until
from ports import free_port
from rollouts import key_of
from sites import ask_tls
from test_client_authority import AuthorityScenario
from test_site_agreement import reset_clock, set_clock
from upstreams import Image, Registry

DAY = 86_400


def raw_key(node: Node) -> bytes:
    return unbase64url(key_of(node).partition(":")[2])


def outage(till: Node) -> str:
    """The problem with which a client node says why it uses no member, or an empty text."""
    report = json.loads(till.command("status", "--json", check=False).stdout)["node"]
    return "".join(json.dumps(problem) for problem in report.get("active_problems") or [] if problem["code"] == "client_site_unreachable")


def advice(node: Node) -> str:
    """The remedies with which `doctor` offers `secure-clients`."""
    findings = json.loads(node.command("doctor", "--json", check=False).stdout)
    return "\n".join(finding["remedy"] for finding in findings if "secure-clients" in (finding.get("remedy") or ""))


def restart(node: Node, program: str = PROGRAM) -> None:
    node.stop()
    node.program = program
    node.start()


def take_address(node: Node, former: Node) -> None:
    """Restarts a node on the client port of another, which it stops. Client nodes do not broadcast on loopback."""
    former.stop()
    node.environment["EDGENODE_NODE_LISTEN"] = former.environment["EDGENODE_NODE_LISTEN"]
    restart(node, node.program)


def separate(*members: Node) -> None:
    """Stops the members, and gives them cluster ports at which they do not find each other."""
    for member in members:
        member.stop()
        member.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"


class TrustScenario(AuthorityScenario):
    """Only the members can reach `self.source`, so a client node gets a new image only through one of them."""

    def setUp(self) -> None:
        self.source = self.serve(Registry())
        self.table = self.source.table("registry.test")

    def founder(self, *options: str, program: str = PROGRAM, legacy: bool = False, days: int = 0) -> Node:
        """Starts `n1` in a new cluster. It has created the cluster and its reusable `join_token` with a clock that is `days` off."""
        node = self.member("n1", self.table)
        del node.ask
        node.program = program
        if days:
            set_clock(node, days * DAY)
        node.command("cluster", "init", *options)
        if legacy:
            accept_legacy_clients(node)
        node.join_token = node.command("cluster", "invite", "--reusable", *options).stdout.strip()
        reset_clock(node)
        node.start()
        return node

    def invited(self, inviter: Node, name: str, *options: str, program: str = PROGRAM) -> Node:
        """Starts a further member, and waits until the two see each other and the inviter has saved that."""
        node = self.member(name, self.table)
        del node.ask
        node.program, node.join_token = program, inviter.command("cluster", "invite", *options).stdout.strip()
        node.command("join", "-", stdin=node.join_token)
        node.start()
        wait_for_states(inviter, **{name: "alive"})
        wait_for_states(node, **{inviter.name: "alive"})
        key, state = raw_key(node), data_directory(inviter) / "cluster/state"
        wait_until(lambda: state.exists() and key in state.read_bytes(), f"{inviter.name} has saved {name}")
        return node

    def backdated(self, join_token: str, days: int) -> Node:
        """Starts a machine that has joined with a clock that is `days` off. Its registry is `node.source`."""
        source = self.serve(Registry())
        node = self.member("finder", source.table("registry.test"))
        del node.ask
        node.source = source
        self.assertIn("expired", node.command("join", "-", stdin=join_token, check=False).stderr)
        set_clock(node, days * DAY)
        node.command("join", "-", stdin=join_token)
        node.start()
        return node

    def site_node(self, token: str, name: str, program: str = PROGRAM) -> Node:
        node = self.member(name)
        node.program, node.ask = program, partial(ask_tls, node)
        node.command("join", token)
        node.start()
        return node

    def client_token(self, issuer: Node, at: Node | None = None, *options: str) -> str:
        """Returns a token whose only address is that of the member `at`, or else of its issuer."""
        return issuer.command("cluster", "invite", "--client", "--address", f"127.0.0.1:{(at or issuer).port}", *options).stdout

    def site_client_token(self, at: Node, site: str = "shop") -> str:
        return self.site("token", site, "--client", "--address", f"127.0.0.1:{at.port}")["token"]

    def admitted(self, token: str, member: Node, name: str = "simulated", legacy: bool = False) -> SimulatedTill:
        """Waits until the member has the vouchers and keys for the token, and joins there."""
        till, parsed = SimulatedTill(name), Token(token, legacy)
        if not legacy:
            till.tag, till.known = parsed.tag, set(parsed.known)
            wait_until(lambda: till.trusts(member), f"a key of the token vouches for {member.name}")
        wait_until(lambda: till.join(parsed, member).status == 200, f"{member.name} admits {name}")
        return till

    def failed_join(self, token: str, exit_status: int, program: str = PROGRAM) -> str:
        till = self.new_till("late")
        till.program = program
        result = till.command("join", "-", "--no-configure", stdin=token, check=False)
        self.assertEqual(result.returncode, exit_status, result.stdout + result.stderr)
        return result.stderr

    def new_image(self) -> tuple[str, Image]:
        """Publishes an image that no node has, and returns the path of its manifest too."""
        tag = str(len(self.source.manifests))
        image = Image(tag)
        self.source.add("app", tag, image)
        return f"/v2/registry.test/app/manifests/{tag}", image

    def assert_pulls(self, till: Node, through: Node) -> None:
        path, image = self.new_image()
        wait_until(lambda: till.ask("GET", path).body == image.manifest, f"{till.name} pulls a new image")
        self.assertEqual(member_in_use(till), through.port)

    def assert_refuses(self, till: Node, reason: str) -> None:
        """Checks that the client node uses none of the members that are up."""
        path, _ = self.new_image()

        def is_reported() -> bool:
            self.expect(till.ask("GET", path), 404, 502, 503)
            return reason in outage(till)

        wait_until(is_reported, f"{till.name} reports: {reason}")

    def wait_for_addresses(self, till: Node, *members: Node) -> None:
        expected = {f"127.0.0.1:{member.port}" for member in members}
        wait_until(lambda: expected <= set(enrollment(till)["addresses"]), f"{till.name} has saved the members' addresses")

    def wait_for_status(self, till: SimulatedTill, member: Node, expected: int) -> None:
        wait_until(lambda: till.ask(member, "GET", SELF).status == expected, f"{member.name} answers {till.name} with {expected}")
