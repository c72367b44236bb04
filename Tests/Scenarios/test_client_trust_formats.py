"""The stored tokens, logins, ledger and enrollment of Tests/Data/releases/member-trust still work."""

import re

from client_nodes import enrollment
from client_protocol import SELF, Proof, SimulatedTill, Token, proof_of
from cluster import copy_data
from dates import at_date_of
from harness import ROOT
from member_trust import TrustScenario, raw_key
from networks import isolate
from requirements import needs_root

FIXTURE = ROOT / "Tests/Data/releases/member-trust"


def stored(name: str) -> str:
    return (FIXTURE / name).read_text().strip()


@needs_root
@at_date_of("member-trust")
class Stored(TrustScenario):
    def setUp(self) -> None:
        # The tokens and the enrollment name port 4901.
        isolate(self)
        super().setUp()
        self.two = self.member("n2", self.table)
        del self.two.ask
        copy_data(FIXTURE / "member", self.two)
        self.two.environment |= {"container": "other", "EDGENODE_NODE_LISTEN": "127.0.0.1:4901", "EDGENODE_CLUSTER_LISTEN": "127.0.0.2:4891"}
        self.two.start()

    def test_the_ledger_connects_a_client_node_to_a_member_that_it_has_never_met(self) -> None:
        till = self.new_till()
        till.environment["container"] = "other"
        copy_data(FIXTURE / "till", till)
        client = SimulatedTill("till-1", profile=enrollment(till)["profile"])
        self.assertNotIn(raw_key(self.two), client.known)
        till.start()
        self.assert_pulls(till, self.two)
        for name, status in ("login", 200), ("stolen-login", 410):
            self.expect(client.ask(self.two, "GET", SELF, headers={"Authorization": "Bearer " + stored(name)}), status)

        # The member derives the same CA key as before, and shows the same vouchers.
        chain = re.findall(r"-----BEGIN.*?END CERTIFICATE-----\n", (FIXTURE / "certificate.pem").read_text(), re.DOTALL)
        earlier = Proof(chain, client.tag)
        self.assertEqual(proof_of(self.two, client.tag).vouchers, earlier.vouchers)
        client.authorities[self.two] = earlier.authority
        self.assertTrue(client.trusts(self.two))

    def test_both_versions_of_the_token_admit_a_machine(self) -> None:
        tokens = [Token(stored(name)) for name in ("token-1", "token-2")]
        self.assertEqual([token.version for token in tokens], [1, 2])
        for token in tokens:
            self.assert_pulls(self.till(token.text, f"till-{token.version}"), self.two)

        # The stored revocation list ends the part of the first token that release 0.6.0 reads.
        client = self.admitted(tokens[1].text, self.two)
        self.expect(client.join(Token(tokens[0].text, legacy=True), self.two), 403)
