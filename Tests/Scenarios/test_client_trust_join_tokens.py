"""An expired or revoked join token gives no power over client nodes (SECURITY.md)."""

from client_nodes import enrollment
from client_protocol import SELF, Token, proof_of
from harness import wait_until
from member_trust import TrustScenario, raw_key, restart, separate, take_address
from upstreams import Image


class Expired(TrustScenario):
    def test_a_backdated_machine_neither_admits_nor_serves_client_nodes(self) -> None:
        member = self.founder(days=-30)
        till = self.till(self.client_token(member))
        own = self.admitted(self.client_token(member), member)
        finder = self.backdated(member.join_token, days=-30)

        # Its tokens and logins work on that machine alone.
        token = self.client_token(finder, member, "--valid", "60d")
        visitor = self.admitted(token, finder, "visitor")
        self.assertEqual(visitor.tag, own.tag)
        self.assertIn("not a node that accepts this token", self.failed_join(token, 69))
        self.refuses(own.join(Token(token), member), 403, "another site or cluster")
        self.refuses(own.ask(member, "GET", SELF, headers={"Authorization": visitor.login}), 401, "not valid here")

        # Its certificate chains to the root, but no member has vouched for its key.
        path, image = self.new_image()
        finder.source.add("app", path.rpartition("/")[2], Image("false"))
        take_address(finder, member)
        self.assertEqual(proof_of(finder, own.tag).certified_keys, [raw_key(finder)])
        self.assertEqual(finder.ask("GET", path).body, Image("false").manifest)
        self.assert_refuses(till, "no known member vouches")
        self.expect(till.ask("GET", path), 404, 502, 503)

        take_address(member, finder)
        self.assert_pulls(till, member)
        self.assertEqual(till.ask("GET", path).body, image.manifest)


class Revoked(TrustScenario):
    def test_its_machine_loses_its_tokens_its_logins_and_the_client_nodes(self) -> None:
        one = self.founder()
        two = self.invited(one, "n2", "--reusable")
        token = self.client_token(two, one)
        signed_by_two = self.admitted(self.client_token(one), two, "signed")
        invited_by_two = self.admitted(token, one, "invited")
        till = self.till(self.client_token(one))
        self.wait_for_addresses(till, one, two)
        self.expect(signed_by_two.refresh(one), 200)

        # The machine never hears of the revocation.
        separate(one, two)
        one.start()
        before = enrollment(till)["trust"].get("revocations")
        one.command("cluster", "revoke", two.join_token)
        for client in signed_by_two, invited_by_two:
            self.wait_for_status(client, one, 410)
        self.refuses(invited_by_two.join(Token(token), one), 403, "revoked")
        wait_until(lambda: enrollment(till)["trust"].get("revocations") != before, "the till has the revocation list")
        self.assert_pulls(till, one)

        take_address(two, one)
        self.expect(signed_by_two.refresh(two), 200)
        restart(till)
        self.assert_refuses(till, "was removed from the site")
