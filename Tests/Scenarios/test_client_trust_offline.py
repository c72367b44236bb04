"""A client node's trust needs no clock, no head office and no member that it has met (Sources/Node/client-nodes.md, "Trust")."""

from client_nodes import enrollment, member_in_use
from client_protocol import Token, proof_of
from harness import wait_until
from member_trust import DAY, TrustScenario, raw_key, restart, take_address
from test_site_agreement import set_clock


class Cluster(TrustScenario):
    def test_the_pin_follows_the_rotations_that_a_client_node_has_missed(self) -> None:
        one = self.founder()
        token = self.client_token(one)
        till, tag = self.till(token), Token(token).tag
        root = enrollment(till)["trust"]["root"]
        till.stop()
        for _ in range(3):
            one.command("cluster", "rotate")

        # Only the fourth root has certified this member.
        two = self.invited(one, "n2")
        known = [raw_key(one)]
        wait_until(lambda: (proof := proof_of(two, tag)) and proof.is_vouched_for_by(known), "the first member vouches for the second")
        take_address(two, one)
        till.start()
        self.assert_pulls(till, two)
        wait_until(lambda: len(enrollment(till)["trust"]["rotations"]) == 3, "the till has saved the rotations")
        self.assertEqual(enrollment(till)["trust"]["root"], root)
        self.assertIn("its keys have changed", self.failed_join(token, 77))

    def test_a_token_works_in_another_zone_while_its_issuer_is_off(self) -> None:
        oslo = self.founder("--zone", "oslo")
        bergen = self.invited(oslo, "n2", "--zone", "bergen")
        token = self.client_token(oslo, bergen)
        self.admitted(token, bergen)
        oslo.stop()
        till = self.till(token)
        self.assert_pulls(till, bergen)
        profile = enrollment(till)["profile"]
        self.assertEqual((profile["site"], [member["name"] for member in profile["members"]]), ("bergen", ["n2"]))


class Site(TrustScenario):
    def test_a_machine_joins_and_changes_members_with_a_wrong_clock_and_no_head_office(self) -> None:
        hq = self.head_office(self.table)
        token = self.enrolled_site("shop", 2)
        images = [self.new_image() for _ in self.members]
        for member in self.members:
            self.admitted(token, member)
            for path, _ in images:
                self.expect(member.ask("GET", path), 200)
        hq.stop()
        for member in self.members:
            restart(member)
        self.wait_for_members()

        till = self.till(token)
        self.wait_for_addresses(till, *self.members)
        for (path, image), years in zip(images, (-20, 20), strict=True):
            used, other = sorted(self.members, key=lambda member: member.port != member_in_use(till))
            used.stop()
            set_clock(till, years * 365 * DAY)
            restart(till)
            wait_until(lambda other=other: member_in_use(till) == other.port, "the till uses the other member")
            wait_until(lambda path=path, image=image: till.ask("GET", path).body == image.manifest, "the till pulls")
            used.start()
