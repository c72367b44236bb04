"""Sites and clusters from release 0.6.0 accept its client credentials until `secure-clients` is run (docs/upgrade.md)."""

import itertools
import time

from client_nodes import enrollment
from client_protocol import SELF, SimulatedTill, Token
from harness import PROGRAM, Node, wait_until
from member_trust import DAY, TrustScenario, advice, restart, take_address
from requirements import V060, needs_root, needs_v060
from rollouts import FAST, wait_until_ok
from test_released_fleet import ReleasedFleet
from test_site_agreement import set_clock
from test_site_join import enrollment as site_enrollment


def has_changed_over(till: Node) -> bool:
    return {"trust", "signedLogin"} <= enrollment(till).keys()


def wait_until_secured(till: Node) -> None:
    wait_until(lambda: not enrollment(till)["trust"]["acceptsLegacy"], f"{till.name} no longer accepts the shared CA")


class Cluster(TrustScenario):
    def test_a_new_cluster_is_secured_from_the_start(self) -> None:
        member = self.founder()
        self.assertEqual(Token(self.client_token(member)).version, 2)
        self.assertEqual(advice(member), "")
        self.assertIn("already refuses", member.command("cluster", "secure-clients").stdout)

    def test_an_expired_join_token_loses_its_power_with_the_command(self) -> None:
        member = self.founder(legacy=True, days=-30)
        own = self.client_token(member)
        till, current = self.till(own), self.admitted(own, member)
        finder = self.backdated(member.join_token, days=-30)
        token = self.client_token(finder, member, "--valid", "60d")
        visitor = self.admitted(token, member, "visitor", legacy=True)
        self.assertIn("sudo edgenode cluster secure-clients", advice(member))

        member.command("cluster", "secure-clients")
        wait_until(lambda: not visitor.trusts(member), "the member no longer presents the shared CA")
        self.refuses(current.ask(member, "GET", SELF, headers={"Authorization": visitor.login}), 401, "not valid here")
        self.expect(current.join(Token(token, legacy=True), member), 403)
        self.assertEqual((advice(member), Token(self.client_token(member)).version), ("", 2))
        # The signed part of an earlier token still works.
        self.assert_pulls(self.till(own, "till-2"), member)

        wait_until_secured(till)
        self.assert_pulls(till, member)
        take_address(finder, member)
        self.assertTrue(visitor.trusts(finder))
        self.assert_refuses(till, "no known member vouches")


@needs_root
class StoredFleet(ReleasedFleet, TrustScenario):
    version = "0.6.0"

    def test_the_client_node_changes_over_and_the_token_ends_with_the_command(self) -> None:
        token = Token(self.tokens["client"], legacy=True)
        till = self.unpack(self.node(), "till-1")
        till.write("cluster.toml", f'[node]\nname = "till-1"\n{FAST}')
        till.name, before = "till-1", enrollment(till)
        old = SimulatedTill("till-1", profile=before["profile"], legacy=True)

        # The token was valid for seven days.
        hq, member = self.released_office(), self.released_node("oslo-1", "127.0.0.1", port=4901)
        set_clock(member, token.issued + DAY - int(time.time()))
        restart(member)
        till.start()
        wait_until(lambda: has_changed_over(till), "the till has changed over")
        wait_until(lambda: "voucher" in site_enrollment(member)["profile"], "the member has fetched its voucher")
        self.expect(old.refresh(member), 200)
        late = self.till(token.text, "till-2")
        self.assertTrue(has_changed_over(late))
        self.assertIn("site secure-clients shop-oslo", advice(member))
        self.assertIn("site secure-clients '*'", advice(hq))
        self.assertTrue(self.site("show", "shop-oslo")["sites"][0]["accepts_legacy_clients"])

        self.assertEqual(self.site("secure-clients", "*")["secured_sites"], ["depot", "shop-oslo"])
        wait_until(lambda: not old.trusts(member), "the member no longer presents the shared CA")
        self.assertIn("create a new client token", self.failed_join(token.text, 69))
        self.assertEqual((advice(hq), advice(member)), ("", ""))
        self.assertNotIn("accepts_legacy_clients", self.site("show", "shop-oslo")["sites"][0])
        for client in till, late:
            wait_until_secured(client)
            restart(client)
            wait_until(lambda client=client: client.ask("GET", "/v2/site/tools/manifests/1").status == 200, "the till pulls")
        self.assertEqual(enrollment(till)["key"], before["key"])
        current = SimulatedTill("till-1", profile=enrollment(till)["profile"])
        self.refuses(current.ask(member, "GET", SELF, headers={"Authorization": old.login}), 401, "not valid here")


class MixedScenario(TrustScenario):
    def till_with(self, program: str, token: str, name: str) -> Node:
        till = self.new_till(name)
        till.program = program
        till.command("join", "-", "--no-configure", stdin=token)
        self.start_till(till)
        return till

    def check_every_mix(self, tokens: list[str], old: Node, new: Node) -> list[Node]:
        """With each token, a client node of each release joins at each member, and then uses the other.

        Returns those client nodes, stopped. The tokens must have the addresses of both members.
        """
        tills = []
        for first, second in (old, new), (new, old):
            second.stop()
            mixes = enumerate(itertools.product((V060, PROGRAM), tokens), len(tills))
            group = [self.till_with(program, token, f"till-{number}") for number, (program, token) in mixes]
            for till in group:
                self.assert_pulls(till, first)
            second.start()
            first.stop()
            for till in group:
                self.assert_pulls(till, second)
                till.stop()
            first.start()
            tills += group
        return tills

    def check_securing(self, tills: list[Node], old_token: str, new_token: str, secure: list[str], operator: Node) -> None:
        """Upgrades all client nodes but the first, and runs the command. `self.members` are upgraded."""
        behind, *others = tills
        for till in others:
            restart(till)
            wait_until(lambda till=till: has_changed_over(till), f"{till.name} has changed over")
            till.stop()
        self.assertIn(" ".join(secure[:2]), advice(operator))
        legacy = SimulatedTill(behind.name, profile=enrollment(behind)["profile"], legacy=True)
        operator.command(*secure)
        wait_until(lambda: not any(map(legacy.trusts, self.members)), "no member presents the shared CA")
        self.assertEqual(advice(operator), "")

        one, two = self.members
        two.stop()
        for till in others:
            till.start()
            self.assert_pulls(till, one)
            wait_until_secured(till)
            till.stop()
        self.assertIn("create a new client token", self.failed_join(old_token, 69))
        self.assert_pulls(self.till(new_token, "later"), one)

        # A client node that has missed the change must join again.
        for program in V060, PROGRAM:
            restart(behind, program)
            self.assert_refuses(behind, "127.0.0.1")
        behind.stop()
        behind.command("join", "-", "--no-configure", stdin=new_token)
        behind.start()
        self.assert_pulls(behind, one)


def addresses_of(*members: Node) -> list[str]:
    return [word for member in members for word in ("--address", f"127.0.0.1:{member.port}")]


@needs_v060
class MixedCluster(MixedScenario):
    def token_with_both_addresses(self, issuer: Node) -> str:
        def token() -> str:
            text = issuer.command("cluster", "invite", "--client").stdout
            return text if len(Token(text, legacy=True).addresses) == 2 else ""

        return wait_until(token, f"{issuer.name} knows the other member's address")

    def test_every_mix_works_until_the_command(self) -> None:
        old = self.founder(program=V060)
        new = self.invited(old, "n2", program=V060)
        self.members = [old, new]
        restart(new)
        tokens = [self.token_with_both_addresses(member) for member in self.members]
        tills = self.check_every_mix(tokens, old, new)

        restart(old)
        self.wait_for_members()
        self.admitted(tokens[1], old)
        self.check_securing(tills, *tokens, ["cluster", "secure-clients"], old)
        self.assertIn("later release", self.failed_join(self.client_token(old), 64, V060))

    def test_a_login_outlasts_its_signer_at_a_member_that_is_upgraded_later(self) -> None:
        old = self.founder(program=V060)
        new = self.invited(old, "n2", program=V060)
        self.members = [old, new]
        restart(new)
        token = self.token_with_both_addresses(old)
        old.stop()
        till = self.till(token)
        self.assertTrue(has_changed_over(till))
        old.start()
        new.stop()
        old.command("cluster", "revoke", "n2")
        self.assert_pulls(till, old)
        restart(old)
        self.assert_pulls(till, old)


@needs_v060
class MixedSite(MixedScenario):
    def test_every_mix_works_until_the_command(self) -> None:
        hq = self.head_office(self.table)
        restart(hq, V060)
        node_token = self.add_site("shop")
        self.members = old, new = [self.site_node(node_token, f"shop-{number}", program) for number, program in enumerate((V060, PROGRAM), 1)]
        self.wait_for_members()
        old_token = self.site("token", "shop", "--client", *addresses_of(old, new))["token"]
        tills = self.check_every_mix([old_token], old, new)

        restart(hq)
        new_token = self.site("token", "shop", "--client", *addresses_of(old, new))["token"]
        tills += self.check_every_mix([new_token], old, new)

        restart(old)
        self.admitted(new_token, old)
        self.check_securing(tills, old_token, new_token, ["site", "secure-clients", "shop"], hq)

    def test_a_node_of_a_new_site_serves_client_nodes_once_it_is_upgraded(self) -> None:
        self.head_office(self.table)
        node = self.site_node(self.add_site("shop"), "shop-1", V060)
        token = self.site_client_token(node)
        self.assertIn("upgrade the site's nodes", self.failed_join(token, 69))
        wait_until_ok(self.hq, "shop")
        restart(node)
        self.admitted(token, node)
        self.assert_pulls(self.till(token), node)
