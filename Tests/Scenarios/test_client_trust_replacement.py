"""Client nodes outlast the members that they know and that have admitted them, unless one was stolen (SECURITY.md)."""

import shutil

from client_nodes import data_directory, enrollment, problems
from client_protocol import Token, proof_of
from cluster import wait_for_states
from harness import Node, wait_until
from member_trust import TrustScenario, raw_key, take_address
from rollouts import key_of


class Cluster(TrustScenario):
    def successor(self, former: Node, name: str, tag: str) -> Node:
        """Returns a new member that has taken over the root key and the address of a member, and has revoked it."""
        node = self.invited(former, name)
        voucher = raw_key(former), raw_key(node)
        wait_until(lambda: (proof := proof_of(node, tag)) and voucher in proof.vouchers, f"{former.name} vouches for {name}")
        shutil.move(data_directory(former) / "cluster/root.key", data_directory(node) / "cluster")
        take_address(node, former)
        node.command("cluster", "revoke", key_of(former))
        return node

    def test_a_client_node_that_was_off_finds_the_second_generation_of_members(self) -> None:
        one = self.founder()
        token = self.client_token(one)
        till, tag = self.till(token), Token(token).tag
        key = enrollment(till)["key"]
        till.stop()

        three = self.successor(self.successor(one, "n2", tag), "n3", tag)
        till.start()
        self.assert_pulls(till, three)
        # It now knows that the members that have vouched are revoked, and needs them no longer.
        wait_until(lambda: "revocations" in enrollment(till)["trust"], "the till has saved the revocation list")
        till.stop()
        till.start()
        self.assert_pulls(till, three)
        self.assertEqual(enrollment(till)["key"], key)
        self.assert_pulls(self.till(token, "till-2"), three)

    def test_only_a_theft_ends_the_tokens_and_logins_of_a_revoked_member(self) -> None:
        one = self.founder()
        two = self.invited(one, "n2")
        own, token = self.client_token(one), self.client_token(two, one)
        unrelated, signed = self.admitted(own, one, "unrelated"), self.admitted(own, two, "signed")
        self.admitted(token, one)
        till = self.till(token)

        two.stop()
        self.fails(one, "--stolen needs a member", "cluster", "revoke", "--stolen", "--renew")
        one.command("cluster", "revoke", "n2")
        wait_until(lambda: unrelated.refresh(one) and key_of(two) in str(unrelated.profile["removedMembers"]), "the member is revoked")
        self.expect(signed.refresh(one), 200)
        invited = self.admitted(token, one, "invited")
        self.assert_pulls(till, one)

        one.command("cluster", "revoke", "--stolen", key_of(two))
        for client in signed, invited:
            self.wait_for_status(client, one, 410)
        self.assertIn("revoked", self.failed_join(token, 77))
        self.expect(unrelated.refresh(one), 200)
        wait_until(lambda: "client_node_removed" in problems(till), "the till reports its removal")

        till.stop()
        till.command("join", "-", "--no-configure", stdin=own)
        till.start()
        self.assert_pulls(till, one)

    def test_the_same_holds_for_a_member_that_is_revoked_by_its_single_use_token(self) -> None:
        one = self.founder()
        two = self.invited(one, "n2")
        token = self.client_token(one)
        unrelated, signed = self.admitted(token, one, "unrelated"), self.admitted(token, two, "signed")
        two.stop()
        one.command("cluster", "revoke", two.join_token)
        wait_until(lambda: unrelated.refresh(one) and "revocations" in unrelated.profile["roster"], "the member is revoked")
        self.expect(signed.refresh(one), 200)
        one.command("cluster", "revoke", "--stolen", two.join_token)
        self.wait_for_status(signed, one, 410)
        self.expect(unrelated.refresh(one), 200)


class Site(TrustScenario):
    def shop(self) -> tuple[Node, str]:
        """Returns the only node of a new site, and a client token."""
        self.head_office(self.table)
        self.node_token = self.add_site("shop")
        node = self.site_node(self.node_token, "shop-1")
        return node, self.site_client_token(node)

    def replacement(self, former: Node, name: str, *options: str) -> Node:
        former.stop()
        node = self.site_node(self.site("replace", "shop", *options)["token"], name)
        take_address(node, former)
        return node

    def test_only_a_theft_ends_the_logins_of_a_replaced_node(self) -> None:
        one, token = self.shop()
        till, first = self.till(token), self.admitted(token, one, "first")
        till.stop()

        two = self.replacement(one, "shop-1")
        till.start()
        self.assert_pulls(till, two)
        second = self.admitted(token, two, "second")

        # The head office has signed the token, and the first node the logins that stay.
        three = self.replacement(two, "shop-3", "--stolen")
        self.wait_for_status(second, three, 410)
        self.expect(first.refresh(three), 200)
        self.assert_pulls(till, three)
        third = self.admitted(token, three, "third")

        # A theft may be noticed after the replacement. Two of the former nodes had the same name.
        self.fails(self.hq, "use the key of the stolen one", "site", "remove", "shop", "--node", "shop-1", "--stolen")
        self.site("remove", "shop", "--node", key_of(one), "--stolen")
        self.wait_for_status(first, three, 410)
        self.expect(third.refresh(three), 200)

    def test_only_a_theft_ends_the_logins_of_a_removed_node(self) -> None:
        one, token = self.shop()
        two = self.site_node(self.node_token, "shop-2")
        wait_for_states(one, **{"shop-2": "alive"})
        unrelated, signed = self.admitted(token, one, "unrelated"), self.admitted(token, two, "signed")

        two.stop()
        self.site("remove", "shop", "--node", "shop-2")
        wait_until(lambda: unrelated.refresh(one) and key_of(two) in str(unrelated.profile["removedMembers"]), "the node is removed")
        self.expect(signed.refresh(one), 200)

        self.fails(self.hq, "--stolen needs --node", "site", "remove", "shop", "--stolen")
        self.assertIn("must join again", self.hq.command("site", "remove", "shop", "--node", "shop-2", "--stolen").stdout)
        self.wait_for_status(signed, one, 410)
        self.expect(unrelated.refresh(one), 200)
