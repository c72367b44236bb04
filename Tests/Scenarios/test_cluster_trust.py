"""Who is granted the trust of a zone, and what an existing cluster must do to get it (docs/clusters.md)."""

import base64
import json

from cluster import ClusterScenario, alive_peers, copy_data, trust, wait_for_states
from dates import at_date_of
from harness import ROOT, wait_until
from networks import isolate
from ports import free_network
from requirements import needs_root
from sites import SiteScenario
from upstreams import Image, Registry

FIXTURE = ROOT / "Tests/Data/releases/zone-trust"


def warnings(node):
    found = json.loads(node.command("doctor", "--offline", "--json", check=False).stdout)
    return [f"{finding['verdict']}: {finding['text']}; {finding['remedy']}" for finding in found if finding["subject"] == "trust"]


@needs_root
class Invitations(ClusterScenario):
    def setUp(self):
        isolate(self)

    def member(self, number, data=None, more=""):
        node = self.node()
        node.configure(f'[node]\nname = "n{number}"\n[cluster]\nlisten = "127.0.0.{number}:4891"\n{more}')
        if data:
            copy_data(FIXTURE / data / f"n{number}", node)
        return node

    def invited(self, first, number, *options):
        node = self.member(number)
        node.command("join", first.command("cluster", "invite", "--zone", "oslo", *options).stdout.strip())
        node.start()
        wait_for_states(first, **{f"n{number}": "alive"})
        return node

    @at_date_of("zone-trust")
    def test_an_existing_cluster_trusts_its_members_after_one_command(self):
        registry = self.serve(Registry())
        registry.add("app", "1", Image("app"))
        first, second, third = nodes = [self.member(number, "before", registry.table("registry.example")) for number in (1, 2, 3)]
        for node in nodes:
            node.start()
        self.wait_for_peers(nodes)
        self.expect(first.ask("GET", "/v2/registry.example/app/manifests/1"), 200)
        registry.close()
        self.assertNotEqual(second.ask("GET", "/v2/registry.example/app/manifests/1").status, 200)
        self.invited(first, 4)
        self.invited(first, 5, "--untrusted")
        self.assertEqual(trust(first), ["untrusted"] * 4 + ["withheld"])
        self.assertIn("not trusted in their zone: n1, n2, n3, n4;", first.command("peers").stdout)
        (warning,) = warnings(first)
        self.assertRegex(warning, "^warning: the zone oslo does not trust n1, n2, n3, n4: during an outage.*edgenode cluster trust$")

        third.stop()
        self.assertIn("root key", second.command("cluster", "trust", check=False).stderr)
        self.assertRegex(first.command("cluster", "trust").stdout, "(?s)now trusted: n1, n2, n3, n4\n.*skipped n5")
        self.invited(first, 6)
        third.start()
        expected = ["trusted"] * 4 + ["withheld", "trusted"]
        for node in nodes:
            wait_until(lambda n=node: trust(n) == expected, "the members have their new certificates")
        self.assertEqual(warnings(first), [])
        wait_until(lambda: second.ask("GET", "/v2/registry.example/app/manifests/1").status == 200, "a neighbor's tag is served")
        self.assertIn("nothing to change", first.command("cluster", "trust").stdout)

    @at_date_of("zone-trust")
    def test_other_changes_of_a_certificate_keep_the_trust(self):
        first, second, third = nodes = [self.member(number, "after") for number in (1, 2, 3)]
        for node in nodes:
            node.start()
        self.wait_for_peers(nodes)
        expected = ["trusted", "trusted", "withheld"]
        self.assertEqual(trust(first), expected)
        for name in "n2", "n3":
            first.command("cluster", "grant", name, "private")
            self.assertIn("are now: none", first.command("cluster", "withdraw", name, "private").stdout)
        first.command("tls", "init")
        first.command("cluster", "rotate")
        self.assertEqual(trust(first), expected)
        report = json.loads(first.command("peers", "--json").stdout)
        self.assertEqual([member["roles"] for member in (report, *report["peers"])], [["issuer"], [], []])

        first.command("cluster", "trust", "n3")
        first.command("cluster", "trust", "--withdraw", "n2")
        for node in second, third:
            wait_until(lambda n=node: trust(n) == ["trusted", "withheld", "trusted"], "the change spreads")


class MemberList(ClusterScenario):
    def test_doctor_gives_the_line(self):
        node, keys = self.node(), []
        for member in node, self.node(), self.node():
            member.configure("")
            keys.append(member.command("key").stdout.strip())
        secret = node.write("secret", base64.urlsafe_b64encode(bytes(range(32))).decode())
        base = f'[cluster]\nlisten = "{free_network()}.1:22891"\nsecret_file = "{secret}"\n'
        for count, roles, is_reported in (3, "[]", True), (3, '["resolver"]', False), (2, "[]", False):
            node.configure(base + "".join(f'[[cluster.member]]\nkey = "{key}"\nroles = {roles}\n' for key in keys[:count]))
            self.assertEqual(['add "resolver" to `roles`' in warning for warning in warnings(node)], [True] * is_reported)


class Site(SiteScenario):
    def test_the_nodes_of_an_enrolled_site_trust_each_other(self):
        self.head_office()
        token = self.add_site("shop")
        nodes = [self.join(token, f"shop-{number}") for number in (1, 2, 3)]
        wait_until(lambda: alive_peers(nodes[2]) == 2, "the nodes meet")
        self.assertEqual((trust(nodes[2]), warnings(nodes[2])), (["trusted"] * 3, []))
        self.assertEqual(json.loads(nodes[2].command("peers", "--json").stdout)["roles"], ["private"])
