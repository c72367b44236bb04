"""Client nodes stop using a member whose trust is withdrawn (Sources/Node/client-nodes.md, "Trust")."""

from client_nodes import enrollment, member_in_use
from client_protocol import Token
from harness import Node, wait_until
from member_trust import TrustScenario, restart, separate, take_address


class Withdrawal(TrustScenario):
    def till_of_second_member(self) -> tuple[Node, Node, Node]:
        """Returns two members, of which the first is off, and a client node that the second has invited and admitted."""
        one = self.founder()
        two = self.invited(one, "n2")
        till = self.till(self.client_token(two))
        self.wait_for_addresses(till, one, two)
        one.stop()
        self.assert_pulls(till, two)
        return one, two, till

    def test_a_client_node_leaves_the_member_and_returns_when_it_is_trusted_again(self) -> None:
        one, two, till = self.till_of_second_member()
        login = enrollment(till)["signedLogin"]
        one.start()
        token = self.client_token(two, one)
        other = self.admitted(token, one)
        self.assertTrue(other.trusts(two))

        one.command("cluster", "trust", "--withdraw", "n2")
        wait_until(lambda: member_in_use(till) == one.port, "the till uses the trusted member")
        self.assert_pulls(till, one)
        wait_until(lambda: not other.trusts(two), "the member stops answering for the cluster")
        self.fails(two, "not trusted in its zone", "cluster", "invite", "--client")

        # The machines that it has admitted stay, but its tokens admit no further ones.
        self.assertEqual(enrollment(till)["signedLogin"], login)
        self.expect(other.refresh(one), 200)
        wait_until(lambda: other.join(Token(token), one).status == 403, "the token is refused")

        one.command("cluster", "trust", "n2")
        wait_until(lambda: other.trusts(two), "the member answers again")
        self.wait_for_addresses(till, two)
        one.stop()
        self.assert_pulls(till, two)

    def test_it_learns_of_the_withdrawal_from_another_member(self) -> None:
        one, two, till = self.till_of_second_member()
        other = self.admitted(self.client_token(two), two)
        separate(one, two)
        two.start()
        self.assert_pulls(till, two)

        # The till asks another member every 20 seconds.
        one.start()
        one.command("cluster", "trust", "--withdraw", "n2")
        wait_until(lambda: enrollment(till)["trust"]["withdrawals"], "the till has saved the withdrawal")
        self.assert_pulls(till, one)

        take_address(two, one)
        self.expect(other.refresh(two), 200)
        restart(till)
        self.assert_refuses(till, "not trusted in its zone")

    def test_revoking_the_member_does_not_restore_its_tokens(self) -> None:
        one = self.founder()
        two = self.invited(one, "n2")
        token = self.client_token(two, one)
        till = self.admitted(token, one)
        one.command("cluster", "trust", "--withdraw", "n2")
        wait_until(lambda: till.refresh(one) and till.profile["roster"]["withdrawals"], "the trust is withdrawn")
        two.stop()
        one.command("cluster", "revoke", "n2")
        wait_until(lambda: till.refresh(one) and "revocations" in till.profile["roster"], "the member is revoked")
        restart(one)
        self.wait_for_status(till, one, 200)
        self.expect(till.join(Token(token), one), 403)

    def test_a_member_that_was_invited_without_the_trust_is_not_offered(self) -> None:
        one = self.founder()
        two = self.invited(one, "n2", "--untrusted")
        till = self.till(self.client_token(one))
        self.assertEqual([member["name"] for member in enrollment(till)["profile"]["members"]], ["n1"])
        take_address(two, one)
        self.assert_refuses(till, "not a node that serves")
