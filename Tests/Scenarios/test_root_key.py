"""Memberships are renewed where the root key is, and a cluster outlives the loss of that key (docs/clusters.md)."""

import json
import re
import shutil

from client_nodes import OPEN_TO_CLIENTS, data_directory, problems
from client_protocol import unbase64url
from cluster import status, wait_for_states
from dates import at_date_of
from harness import PROGRAM, ROOT, Node, token, token_table, wait_until
from member_trust import DAY
from requirements import V060, needs_v060
from rollouts import key_of
from test_cluster_setup import alive, findings, peers
from test_site_agreement import reset_clock, set_clock
from test_withheld_content import (
    HOST,
    PAYROLL,
    TOOL,
    Withholding,
    forget_owner,
    is_served,
)
from upstreams import Image

EXPIRING, STRICT = "cluster_certificate_expiring", "strict_expiry = true\n"


def root_key(node: Node):
    return data_directory(node) / "cluster/root.key"


def certificate_end(node: Node) -> int:
    return next(entry["expires"] for entry in status(node)["certificates"] if entry["name"] == "cluster")


def standing(node: Node) -> list:
    report = peers(node)
    return [report[key] for key in ("name", "node", "zone", "roles", "trust")]


def refused(node: Node) -> set[str]:
    return {entry["node"] for entry in peers(node)["refused"]}


def token_in(output: str) -> str:
    return re.findall(r"edgenode-join-v1:[\w-]+", output)[0]


class SeedList(Withholding):
    def new_node(self, name: str, more: str = "") -> Node:
        node = self.member(name, more)
        del node.ask
        return node

    def seed_list(self, count: int, cluster: str = "", more: str = "", programs: tuple = ()) -> list[Node]:
        """Starts the README's cluster in the zone oslo. The first node has the root key."""
        self.members = nodes = [self.new_node(f"n{number}", more) for number in range(1, count + 1)]
        seeds = json.dumps([node.environment["EDGENODE_CLUSTER_LISTEN"] for node in nodes])
        for node, program in zip(nodes, programs):
            node.program = program
        for node in nodes:
            table = f'[cluster]\nseeds = {seeds}\njoin_token_file = "{node.folder}/join.token"\n{cluster}'
            node.write("cluster.toml", (node.folder / "cluster.toml").read_text() + table)
        nodes[0].command("cluster", "init", "--zone", "oslo", "--share-private", "--token-file", nodes[0].folder / "join.token")
        self.join_token = (nodes[0].folder / "join.token").read_text()
        for node in nodes:
            node.write("join.token", self.join_token)
            node.start()
        self.wait_for_members()
        return nodes

    def restart_after(self, days: int, *nodes: Node) -> None:
        for node in nodes:
            node.stop()
        for node in nodes:
            set_clock(node, days * DAY)
            node.start()

    def take_root_key(self, node: Node):
        return shutil.move(root_key(node), node.folder / "saved.key")


class Renewal(SeedList):
    def check_renewal(self, *programs: str) -> None:
        first, second, third, revoked = self.seed_list(4, programs=programs)
        first.command("cluster", "grant", "n2", "resolver")
        first.command("cluster", "trust", "--withdraw", "n3")
        first.command("cluster", "revoke", "n4")
        wait_until(lambda: "resolver" in peers(second)["roles"] and peers(third)["trust"] == "withheld", "the changes arrive")
        self.members = members = [first, second, third]
        before, end, revoked_end = [standing(node) for node in members], certificate_end(second), certificate_end(revoked)

        self.restart_after(800, *members, revoked)
        wait_until(lambda: all(certificate_end(node) > end + 790 * DAY for node in members), "the certificates are renewed")
        wait_until(lambda: peers(revoked)["refusedBy"], "the revoked node is still rejected")
        self.assertEqual(certificate_end(revoked), revoked_end)
        self.assertEqual([standing(node) for node in members], before)

        first.command("cluster", "withdraw", "n2", "resolver")
        wait_until(lambda: peers(second)["roles"] == ["private"], "a renewed member's roles change")
        for node in members:
            node.stop()
        third.start()
        self.assertGreater(certificate_end(third), end + 790 * DAY)
        self.assertNotIn(EXPIRING, problems(third))

    def test_members_are_renewed_in_place_unless_revoked(self) -> None:
        self.check_renewal()

    @needs_v060
    def test_members_of_the_previous_release_are_renewed(self) -> None:
        self.check_renewal(PROGRAM, V060, V060)

    def test_a_date_without_an_effect_is_not_reported(self) -> None:
        first, second = self.seed_list(2)
        self.take_root_key(first)
        self.restart_after(800, first, second)
        self.wait_for_members()
        self.assertLess(peers(second)["peers"][0]["expiresInDays"], 0)
        self.assertNotIn(EXPIRING, problems(second))
        self.assertEqual([verdict for verdict, _ in findings(second, "certificate")], ["ok"])
        self.assertNotIn("certificate", second.command("peers").stdout + second.log)

    def test_with_strict_expiry_the_remedy_clears_the_warning(self) -> None:
        first, second = nodes = self.seed_list(2, STRICT)
        saved = self.take_root_key(first)
        self.restart_after(710, *nodes)
        self.wait_for_members()
        wait_until(lambda: all(EXPIRING in problems(node) for node in nodes), "the nodes warn")
        self.assertRegex(second.command("peers").stdout, r"certificate of n1 expires in \d+ days")
        self.assertIn("cluster/root.key", findings(second, "certificate")[0][1])
        shutil.copy(saved, root_key(second))
        wait_until(lambda: not any(EXPIRING in problems(node) for node in nodes), "the warning clears")

        root_key(second).unlink()
        self.restart_after(1500, *nodes)
        wait_until(lambda: refused(second), "the expired members reject each other")
        self.assertIn("without cluster.strict_expiry", findings(first, "certificate")[0][1])
        shutil.copy(saved, root_key(second))
        second.write("cluster.toml", (second.folder / "cluster.toml").read_text().replace(STRICT, ""))
        self.restart_after(1500, second)
        self.wait_for_members()
        wait_until(lambda: EXPIRING not in problems(first), "the expired certificate is renewed")

    def test_a_renewal_does_not_undo_a_withdrawal_that_its_node_has_missed(self) -> None:
        first, second, third = self.seed_list(3)
        shutil.copy(root_key(first), root_key(second))
        membership = data_directory(third) / "cluster/membership"
        earlier = membership.read_bytes()
        second.stop()
        self.restart_after(100, first, third)
        wait_for_states(first, n3="alive")
        first.command("cluster", "withdraw", "n3", "private")
        wait_until(lambda: membership.read_bytes() != earlier, "the member has saved the withdrawal")
        certificate = unbase64url(re.findall(r"certificate (\S+)", membership.read_text())[0])
        wait_until(lambda: certificate in (data_directory(first) / "cluster/state").read_bytes(), "its issuer has saved it")
        for node in first, third:
            node.stop()
        membership.write_bytes(earlier)
        self.restart_after(400, second, third)
        wait_until(lambda: membership.read_bytes() != earlier, "the earlier certificate is renewed")
        self.assertEqual(peers(third)["roles"], ["private"])
        self.restart_after(400, first)
        wait_until(lambda: peers(third)["roles"] == [], "the withdrawal applies")


class SavedKey(SeedList):
    def test_a_survivor_and_then_a_new_machine_invite_and_revoke(self) -> None:
        first, second, third, stolen = self.seed_list(4)
        first.command("cluster", "revoke", "n4")
        wait_until(lambda: peers(second)["revocationList"] == peers(third)["revocationList"] == 1, "the revocation spreads")
        saved = self.take_root_key(first)
        first.stop()
        for words in ["invite"], ["revoke", "n3"], ["rotate"], ["init", "--start"]:
            self.assertIn("cluster init --replace", second.command("cluster", *words, check=False).stderr)

        new = self.new_node("new")
        root_key(new).parent.mkdir(parents=True)
        shutil.copy(saved, root_key(new))
        for words in ["invite"], ["revoke", key_of(first)], ["init"]:
            self.assertIn("is not a member of its cluster", new.command("cluster", *words, check=False).stderr)

        shutil.copy(saved, root_key(second))
        second.command("cluster", "revoke", key_of(first))
        new.command("join", "-", stdin=second.command("cluster", "invite", "--zone", "oslo").stdout)
        root_key(second).unlink()
        new.start()
        wait_until(lambda: alive(new) == ["n2", "n3"], "the new machine meets the survivors")
        new.command("cluster", "revoke", "n3")
        late = self.new_node("late")
        late.command("join", "-", stdin=new.command("cluster", "invite", "--zone", "oslo").stdout)
        late.start()
        wait_until(lambda: alive(late) == ["n2", "new"], "the new machine's token works")
        for node in first, third, stolen:
            self.assert_is_revoked(node, second)

    def test_a_machine_joins_survivors_whose_token_has_expired(self) -> None:
        first, second, third = self.seed_list(3)
        shutil.move(root_key(first), root_key(second))
        first.stop()
        self.restart_after(30, second, third)
        new = self.new_node("new")
        set_clock(new, 30 * DAY)
        new.command("join", "-", stdin=second.command("cluster", "invite", "--zone", "oslo").stdout)
        new.start()
        wait_until(lambda: alive(new) == ["n2", "n3"], "the new machine meets the survivors")

        # This machine dates its join back, and then contacts an old member and the new one.
        for member in second, new:
            stranger = self.new_node("stranger")
            stranger.command("join", "-", stdin=self.join_token)
            set_clock(stranger, 30 * DAY)
            address = member.environment["EDGENODE_CLUSTER_LISTEN"]
            stranger.environment["EDGENODE_CLUSTER_SEEDS"] = address
            stranger.start()
            wait_until(lambda stranger=stranger, member=member: key_of(stranger) in refused(member), f"{member.name} rejects the expired token")
            self.assertEqual(alive(stranger), [])

    def assert_is_revoked(self, node: Node, member: Node) -> None:
        node.stop()
        node.start()
        address = member.environment["EDGENODE_CLUSTER_LISTEN"]
        wait_until(lambda: any(entry["address"] == address and "revoked" in entry["reason"] for entry in peers(node)["refusedBy"]), f"{node.name} is rejected")
        node.stop()

    def check_missed_list(self, count: int) -> None:
        """A new machine revokes `count` tokens before it has met a member, so its list lacks the earlier revocation."""
        first, second, stolen = self.seed_list(3)
        first.command("cluster", "revoke", "n3")
        wait_until(lambda: peers(second)["revocationList"] == 1, "the revocation spreads")
        stolen.stop()
        shutil.move(root_key(first), root_key(second))
        first.stop()
        new = self.new_node("new")
        new.command("join", "-", stdin=second.command("cluster", "invite", "--zone", "oslo").stdout)
        shutil.move(root_key(second), root_key(new))
        for _ in range(count):
            new.command("cluster", "revoke", key_of(first))
        new.start()
        wait_until(lambda: peers(second)["revocationList"] == count + 1, "the lists are merged")
        for node in first, stolen:
            self.assert_is_revoked(node, second)

    def test_a_list_with_the_same_number_is_merged(self) -> None:
        self.check_missed_list(1)

    def test_a_list_with_a_higher_number_is_merged(self) -> None:
        self.check_missed_list(2)


class NewCluster(SeedList):
    def private_source(self) -> str:
        password = self.node().write("password", "secret")
        return self.registry.table(HOST, f'user = "ann"\npassword_file = "{password}"') + OPEN_TO_CLIENTS

    def test_the_survivors_move_with_their_content(self) -> None:
        hosted = token_table("ci") + '[[registry.hosted]]\nname = "own"\nreplicas = 2\npush = ["token:ci"]\n'
        first, second, third = self.seed_list(3, "copies = 1\n", self.private_source() + hosted)
        first.command("cluster", "grant", "n3", "resolver")
        till = self.till(second.command("cluster", "invite", "--client").stdout)
        own = Image("own")
        self.expect(third.push("own/app", "1", own, token("ci")), 201)
        self.cache(third, PAYROLL, self.payroll)
        self.cache(second, TOOL, self.tool)
        wait_until(lambda: "resolver" in peers(third)["roles"], "the role arrives")
        first.stop()
        self.registry.down = True
        earlier = peers(second)["cluster"]

        join_token = token_in(second.command("cluster", "init", "--replace").stdout)
        self.assertEqual(peers(third)["cluster"], earlier)
        self.assertIn("--replace", third.command("join", join_token, check=False).stderr)
        self.assertIn("cluster grant n3 resolver", third.command("join", "-", "--replace", stdin=join_token).stdout)
        self.members = survivors = [second, third]
        self.wait_for_members()
        current = peers(second)["cluster"]
        self.assertNotEqual(current, earlier)
        for node in third, second:
            self.assertEqual([peers(node)[key] for key in ("cluster", "zone", "roles", "trust")], [current, "oslo", ["private"], "trusted"])
            self.assertEqual((node.folder / "join.token").read_text().strip(), join_token)
            self.assertNotIn("join_token_ignored", problems(node))
            for repository, image in (PAYROLL, self.payroll), (TOOL, self.tool), ("own/app", own):
                wait_until(lambda n=node, r=repository, i=image: is_served(n, r, i), f"{node.name} serves {repository}")
        self.expect(second.push("own/app", "2", Image("next"), token("ci")), 201)

        self.assertIn("so it stays", second.command("cluster", "init", "--replace").stdout)
        self.assertIn("cluster leave", second.command("join", "-", "--replace", stdin=self.join_token, check=False).stderr)
        self.assertFalse(json.loads(third.command("join", join_token, "--replace", "--json").stdout)["changed"])
        self.assertEqual([peers(node)["cluster"] for node in survivors], [current, current])

        till.command("join", "-", "--no-configure", stdin=second.command("cluster", "invite", "--client").stdout)
        till.stop()
        self.start_till(till)
        wait_until(lambda: is_served(till, PAYROLL, self.payroll), "the client node pulls")
        second.command("cluster", "revoke", "n3")
        wait_until(lambda: not alive(second), "the new root key revokes")

    def test_a_failure_loses_nothing(self) -> None:
        first, second, third = self.seed_list(3, "copies = 1\n", self.private_source())
        self.cache(third, PAYROLL, self.payroll)
        self.registry.down = True
        earlier = peers(third)["cluster"]
        for node in first, second:
            node.stop()
        output = json.loads(second.command("cluster", "init", "--replace", "--json").stdout)
        elsewhere = second.command("cluster", "invite", "--zone", "bergen").stdout
        self.assertIn("--zone oslo --role private", third.command("join", "-", "--replace", stdin=elsewhere, check=False).stderr)
        set_clock(third, 8 * DAY)
        self.assertIn("expired", third.command("join", output["token"], "--replace", check=False).stderr)
        reset_clock(third)
        self.assertEqual((peers(third)["cluster"], (third.folder / "join.token").read_text()), (earlier, self.join_token))

        third.stop()
        third.command("join", output["token"], "--replace")
        data = data_directory(third)
        (left,) = data.glob("left-cluster-*")
        self.assertEqual((left / "join.token").read_text(), self.join_token)
        # The move is interrupted between its two renames.
        (data / "cluster").rename(data / "next-cluster")
        third.command("ls")
        third.start()
        self.assertEqual(peers(third)["cluster"], output["cluster"])
        self.assert_serves(third, PAYROLL, self.payroll)

        third.stop()
        shutil.rmtree(data / "cluster")
        left.rename(data / "cluster")
        third.start()
        self.assertEqual(peers(third)["cluster"], earlier)
        self.assert_serves(third, PAYROLL, self.payroll)

    def test_content_that_a_join_has_withheld_stays_withheld(self) -> None:
        box, founder = self.new_node("box", self.private_source()), self.new_node("founder")
        box.start()
        self.cache(box, PAYROLL, self.payroll)
        box.stop()
        self.registry.down = True
        founder.command("cluster", "init")
        box.command("join", "-", stdin=founder.command("cluster", "invite").stdout)
        box.start()
        box.command("cluster", "init", "--replace")
        self.assert_refuses(box, PAYROLL, self.payroll)

    @at_date_of("0.7.0/moved-clusters")
    def test_the_released_record_of_a_move_is_read(self) -> None:
        (node,) = self.seed_list(1, more=self.private_source())
        self.cache(node, PAYROLL, self.payroll)
        self.registry.down = True
        record = (ROOT / "Tests/Data/releases/0.7.0/moved-clusters/store-owner.json").read_text()
        (moved,) = json.loads(record)["movedClusters"]
        for cluster, check in (peers(node)["cluster"], self.assert_serves), (moved, self.assert_refuses):
            node.stop()
            forget_owner(node)
            (data_directory(node) / "store-owner.json").write_text(record.replace(moved, cluster))
            node.start()
            check(node, PAYROLL, self.payroll)

    def test_a_key_that_cannot_be_loaded_is_not_lost(self) -> None:
        node = self.new_node("box")
        node.command("cluster", "init")
        root_key(node).chmod(0o644)
        for words in ["invite"], ["init", "--replace"]:
            message = node.command("cluster", *words, check=False).stderr
            self.assertIn("mode 600", message)
            self.assertNotIn("--replace", message)
        self.assertEqual(list(data_directory(node).glob("*-cluster*")), [])


class RepeatedJoin(SeedList):
    def test_a_revoked_node_fails_until_the_remedy_is_followed(self) -> None:
        first, second, third = self.seed_list(3)
        for node in second, third:
            self.assertIn("nothing changed", node.command("join", "-", "--if-missing", stdin=self.join_token).stdout)
        self.assertEqual(alive(first), ["n2", "n3"])
        third.stop()
        for node in second, third:
            first.command("cluster", "revoke", key_of(node))
        fresh = first.command("cluster", "invite", "--zone", "oslo", "--role", "private").stdout
        for node in second, third:
            membership = (data_directory(node) / "cluster/membership").read_bytes()
            for option in "--if-missing", "--replace":
                result = node.command("join", "-", option, stdin=fresh, check=False)
                self.assertEqual(result.returncode, 77, result)
                self.assertRegex(result.stderr, r"(?s)is revoked.*remove cluster.join_token_file.*cluster leave.*delete node.key")
            self.assertEqual((data_directory(node) / "cluster/membership").read_bytes(), membership)

        third.write("cluster.toml", re.sub(r"join_token_file.*\n", "", (third.folder / "cluster.toml").read_text()))
        third.command("cluster", "leave")
        (data_directory(third) / "node.key").unlink()
        third.command("join", "-", "--if-missing", stdin=fresh)
        third.start()
        wait_until(lambda: alive(first) == ["n3"], "the node is a member again")
