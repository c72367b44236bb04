"""Members admit, verify and refuse client nodes (docs/client-nodes.md). The tills here only speak the protocol."""

import json
import re
import shutil
import subprocess
from contextlib import closing

from client_nodes import (
    OPEN_TO_CLIENTS,
    ClientNodeScenario,
    accept_legacy_clients,
    data_directory,
)
from client_nodes import enrollment as client_enrollment
from client_protocol import (
    JOIN,
    NODE_REPORT,
    SELF,
    SimulatedTill,
    Token,
    base64url,
    proof_of,
)
from dates import at_date_of
from harness import PROGRAM, ROOT, wait_until
from ports import free_port
from requirements import LATEST, needs_latest
from rollouts import fleet, key_of
from sites import ask_tls
from test_site_join import enrollment
from upstreams import Image, Registry

APP, IMAGE = "/v2/registry.test/app/manifests/1", Image("app")
DAY = 86_400
FIXTURE = ROOT / "Tests/Data/releases/client-trust"


def addresses(profile, field="members"):
    return {member["key"]: member.get("address") for member in profile[field]}


class AuthorityScenario(ClientNodeScenario):
    def upstream_table(self):
        source = self.serve(Registry())
        source.add("app", "1", IMAGE)
        return source.table("registry.test")

    def joined(self, token, member, name="till-1"):
        till = SimulatedTill(name)
        self.expect(till.join(token, member), 200)
        return till

    def refuses(self, reply, status, reason):
        self.assertIn(reason, self.expect(reply, status).body.decode())

    def fails(self, node, reason, *words):
        result = node.command(*words, check=False)
        self.assertNotEqual(result.returncode, 0, result.stdout)
        self.assertIn(reason, result.stderr)

    def wait_for_removal(self, till, member):
        wait_until(lambda: till.ask(member, "GET", SELF).status == 410, f"{member.name} refuses {till.name}")
        self.refuses(till.ask(member, "GET", APP), 401, "was removed")


class Cluster(AuthorityScenario):
    def test_any_member_admits_and_removal_needs_no_new_keys(self):
        self.check_admission_and_removal(Token(self.seed_list_site(3, self.upstream_table())))

    def test_the_same_holds_for_the_protocol_of_release_0_6_0(self):
        self.check_admission_and_removal(Token(self.seed_list_site(3, self.upstream_table(), legacy=True), legacy=True))

    def check_admission_and_removal(self, token):
        one, two, three = self.members
        listeners = {key_of(node): f"127.0.0.1:{node.port}" for node in self.members}

        def invited_addresses():
            return set(Token(one.command("cluster", "invite", "--client").stdout).addresses)

        wait_until(lambda: invited_addresses() == set(listeners.values()), "a token has the addresses of all members")

        # The members have no TLS for other clients, and share no state about a till.
        till, other = self.joined(token, two), self.joined(token, three, "till-2")
        wait_until(lambda: till.refresh(two) and addresses(till.profile) == listeners, "the profile has all members")
        wait_until(lambda: till.key in (data_directory(two) / "audit.log").read_text(), "the join is audited")
        for member in self.members:
            self.assertEqual(self.expect(till.ask(member, "GET", APP), 200).body, IMAGE.manifest)
        self.expect(one.ask("GET", APP), 200)
        self.refuses(one.ask("GET", APP, till.login), 403, "only over TLS")
        self.refuses(one.ask("POST", JOIN, body=till.join_request(token)), 403, "only over TLS")

        # The till has reported to another member than the one with the root key, and one member is off.
        self.expect(till.report(two), 200)
        three.stop()
        with closing(till.connect(two)) as kept:
            self.expect(till.ask(two, "GET", APP, connection=kept), 200)
            wait_until(lambda: one.command("cluster", "revoke", "till-1", check=False).returncode == 0, "the name is found")
            self.wait_for_removal(till, one)
            self.wait_for_removal(till, two)
            self.expect(till.ask(two, "GET", APP, connection=kept), 401)
        self.expect(till.join(token, one), 410)
        three.start()
        self.wait_for_removal(till, three)
        self.expect(other.ask(three, "GET", APP), 200)

        self.check_removed_member(other, three)
        self.check_rotation(other, token)

    def check_removed_member(self, till, removed):
        one = self.members[0]
        one.command("cluster", "revoke", removed.name)
        wait_until(lambda: till.refresh(one) and key_of(removed) in addresses(till.profile, "removedMembers"), "the profile names it")
        self.assertNotIn(key_of(removed), addresses(till.profile))
        wait_until(lambda: not till.trusts(removed), "the revoked member stops answering for the cluster")

    def check_rotation(self, till, token):
        one, two, _ = self.members
        earlier = SimulatedTill(till.name, profile=till.profile, legacy=token.legacy)
        # The command changes nothing while a member is too busy to answer.
        wait_until(lambda: one.command("cluster", "rotate", check=False).returncode == 0, "the keys are rotated")
        if token.legacy:
            wait_until(lambda: till.refresh(two) and till.profile["tag"] != token.tag, "the till has the new tag")
            self.assertNotEqual(till.login, earlier.login)
            wait_until(lambda: till.trusts(one), "both members have the new certificate")
        else:
            wait_until(lambda: all(proof_of(node, token.tag).rotations == [1] for node in (one, two)), "both members show the rotation")
            self.expect(till.refresh(two), 200)
            self.assertEqual((till.tag, till.login, len(till.profile["roster"]["rotations"])), (token.tag, earlier.login, 1))
        self.expect(till.ask(one, "GET", APP), 200)
        self.expect(earlier.ask(one, "GET", APP), 200)
        self.refuses(SimulatedTill("late").join(token, one), 403, "cluster invite --client")

        # Revoking a token also removes its client nodes.
        current = Token(two.command("cluster", "invite", "--client", "--json").stdout, token.legacy)
        new = self.joined(current, one, "till-3")
        one.command("cluster", "revoke", f"> {current.text[:70]}\n> {current.text[70:]}")
        self.wait_for_removal(new, two)
        self.refuses(SimulatedTill("late").join(current, two), 403, "revoked")
        self.expect(till.ask(two, "GET", APP), 200)

    def test_the_operators_certificate_and_access_rules(self):
        node = self.member("n1")
        certificate, key = node.folder / "own.crt", node.folder / "own.key"
        request = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=localhost"]
        subprocess.run(["openssl", *request, "-keyout", key, "-out", certificate], check=True, capture_output=True)
        base = (node.folder / "cluster.toml").read_text() + self.upstream_table()
        base += f'[tls]\ncertificate_file = "{certificate}"\nprivate_key_file = "{key}"\nallow_http = false\n'
        node.write("cluster.toml", base)
        node.command("cluster", "init")
        self.fails(node, "no node is running", "cluster", "invite", "--client")
        node.start()
        self.fails(node, "only for members", "cluster", "invite", "--client", "--role", "private")
        self.fails(node, "invalid address", "cluster", "invite", "--client", "--address", "edge1")
        token = Token(node.command("cluster", "invite", "--client").stdout)

        till = SimulatedTill("till-1")
        trial = json.loads(self.expect(till.join(token, node, dryRun=True), 200).body)
        self.assertEqual((trial["login"], trial.get("signedLogin")), ("", None))
        self.assertNotIn(till.key, (data_directory(node) / "audit.log").read_text())
        self.refuses(till.join(token, node, key=SimulatedTill("other").key), 400, "not signed")
        self.refuses(till.join(token, node, grant=token.grant[:22] + "A" * 8 + token.grant[30:]), 403, "another site or cluster")
        self.refuses(SimulatedTill("<b>").join(token, node), 400, "invalid node name")
        self.refuses(till.ask(node, "POST", JOIN, b"[" * 1000), 400, "JSON object")
        self.expect(till.join(token, node), 200)

        # The login passes the demand for one, and gets only what the rules give to its address.
        guests = '[[access.rule]]\ncontent = ["*"]\nwho = ["network:127.9.0.0/16"]\ngrant = "nothing"\n'
        node.write("cluster.toml", base + "[access]\nrequire_login = true\n" + guests + OPEN_TO_CLIENTS)
        node.command("reload")
        self.expect(ask_tls(node, "GET", APP), 401)
        self.expect(till.ask(node, "GET", APP), 200)
        self.expect(till.ask(node, "GET", APP, source="127.9.0.1"), 403)
        self.refuses(SimulatedTill("guest").join(token, node, source="127.9.0.1"), 403, "127.9.0.1")
        self.joined(token, node, "till-2")
        self.check_wrong_clocks(node, token, till)

    def check_wrong_clocks(self, node, token, till):
        library = node.folder / "clock.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/cluster/clock.c"], check=True)
        for offset, reason in (8 * DAY, "expired at"), (-400 * DAY, "correct the clock"):
            node.stop()
            node.environment.update(LD_PRELOAD=str(library), CLOCK_OFFSET=str(offset))
            node.start()
            self.refuses(SimulatedTill("late").join(token, node), 403, reason)
            self.expect(till.refresh(node), 200)

    def test_nodes_that_could_not_remove_a_client_node_admit_none(self):
        alone = self.member("alone")
        alone.start()
        self.fails(alone, "cluster init --start", "cluster", "invite", "--client")
        listed = self.member("listed")
        secret = listed.write("secret", "A" * 43)
        tables = f'[cluster]\nsecret_file = "{secret}"\n[[cluster.member]]\nkey = "{key_of(listed)}"\n'
        listed.write("cluster.toml", (listed.folder / "cluster.toml").read_text() + tables)
        listed.start()
        self.fails(listed, "no revocation list", "cluster", "invite", "--client")


class SiteAuthorityScenario(AuthorityScenario):
    def client_tokens(self):
        return [token["id"] for token in self.site("list")["tokens"] if token.get("client")]

    def is_listed(self, till):
        return till.key in self.hq.command("site", "show", "shop", "--json").stdout

    def reports(self, till, member):
        self.expect(till.report(member), 200)
        wait_until(lambda: self.is_listed(till), f"the head office knows {till.name}")


class Site(SiteAuthorityScenario):
    def test_admission_and_removal(self):
        hq = self.head_office(self.upstream_table())
        token = Token(self.enrolled_site("shop", 2, "--label", "region=north"))
        one, two = self.members
        self.assertIn(token.id, self.client_tokens())
        self.fails(one, "edgenode site token shop --client", "cluster", "invite", "--client")
        self.fails(hq, "reusable", "site", "token", "shop", "--client", "--single-use")
        shown = one.command("tls", "show").stdout
        self.assertRegex(shown, r"(?s)edgenode clients configure\n.*edgenode site token shop --client\n.*\n  curl .*/client-config \| sudo sh\n")
        till = self.joined(token, one)
        self.reports(till, one)
        self.expect(till.ask(one, "GET", APP), 200)
        hq.command("backup", hq.folder / "backup")

        # The site's nodes need no head office to admit a till.
        hq.stop()
        other = self.joined(token, one, "shop-2")
        self.assertEqual((other.profile["site"], other.profile["labels"]), ("shop", ["region=north"]))
        listeners = {key_of(node): f"127.0.0.1:{node.port}" for node in self.members}
        wait_until(lambda: other.refresh(one) and addresses(other.profile) == listeners, "the profile has both nodes")
        hq.start()
        # The head office may have been killed before it saved the till's report.
        wait_until(lambda: "till-1" in hq.command("site", "show", "shop").stdout, "the head office knows the till")

        two.stop()
        self.assertIn(till.key, hq.command("site", "remove", "shop", "--node", "till-1").stdout)
        self.assertFalse(self.site("remove", "shop", "--node", "till-1", "--if-exists")["changed"])
        self.wait_for_removal(till, one)
        self.expect(other.ask(one, "GET", APP), 200)

        # The second node was off, and the restored head office learns of the removal only from the first.
        hq.stop()
        shutil.rmtree(data_directory(hq))
        hq.command("restore", hq.folder / "backup")
        one.stop()
        one.start()
        self.expect(till.refresh(one), 410)
        hq.start()
        two.start()
        self.wait_for_removal(till, two)

        # A till that has the name of a node does not protect that node, and is told of its removal.
        self.reports(other, one)
        self.assertEqual([node["key"] for node in self.site("remove", "shop", "--node", "shop-2")["revoked_nodes"]], [key_of(two)])
        wait_until(lambda: other.refresh(one) and key_of(two) in addresses(other.profile, "removedMembers"), "the profile names it")
        wait_until(lambda: not other.trusts(two), "the removed node stops answering for the site")
        self.check_token_revocation(token, other, one)

    def check_token_revocation(self, token, till, member):
        silent = self.joined(token, member, "silent")
        self.fails(self.hq, "--client", "site", "remove", "shop", "--node", silent.key)
        self.site("remove", "shop", "--node", silent.key, "--client")
        self.site("revoke", token.id)
        self.assertNotIn(token.id, self.client_tokens())
        wait_until(lambda: SimulatedTill("late").join(token, member, dryRun=True).status == 403, "the token is revoked")
        self.wait_for_removal(silent, member)
        self.expect(till.refresh(member), 200)
        self.site("revoke", token.text, "--with-nodes")
        self.wait_for_removal(till, member)


class SiteAddedAgain(SiteAuthorityScenario):
    def test_its_client_nodes_and_tokens_end(self):
        self.head_office(self.upstream_table())
        old = Token(self.enrolled_site())
        [member] = self.members
        till = self.joined(old, member)
        self.site("remove", "shop")
        wait_until(lambda: not till.trusts(member), "the node stops answering for the site")

        node_token = self.add_site("shop")
        printed = self.hq.command("site", "token", "shop", "--client")
        self.assertIn("no address", printed.stderr)
        member.stop()
        member.command("join", node_token)
        member.start()
        new = self.joined(Token(printed.stdout), member, "till-2")
        self.assertFalse(till.trusts(member))
        self.refuses(new.ask(member, "GET", APP, headers={"Authorization": till.login}), 401, "site token shop --client")
        self.refuses(new.join(old, member), 403, "another site")


class HeadOfficeRunners(AuthorityScenario):
    def test_a_runner_joins_the_head_office_and_follows_two_rotations(self):
        self.check_rotations(legacy=False)

    def test_it_also_renews_its_login_of_release_0_6_0(self):
        self.check_rotations(legacy=True)

    def check_rotations(self, legacy):
        hq = self.head_office(self.upstream_table())
        self.assertRegex(hq.command("tls", "show").stdout, r"cluster init --start\n  sudo edgenode cluster invite --client\n")
        hq.stop()
        hq.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        hq.command("cluster", "init", "--start")
        if legacy:
            accept_legacy_clients(hq)
        hq.start()
        runner = self.till(hq.command("cluster", "invite", "--client").stdout, "runner-1")
        for count in 1, 2:
            tag = client_enrollment(runner)["profile"]["tag"]
            hq.command("cluster", "rotate")
            wait_until(lambda count=count: len(client_enrollment(runner)["trust"]["rotations"]) == count, "the runner has the new root")
            if legacy:
                wait_until(lambda tag=tag: client_enrollment(runner)["profile"]["tag"] != tag, "the runner has renewed its login")
        self.assertEqual(self.expect(runner.ask("GET", APP), 200).body, IMAGE.manifest)
        self.assertIn("edgenode-office-", hq.command("setup", "--add-node", "127.0.0.2").stdout)


@at_date_of("client-trust")
class Released(SiteAuthorityScenario):
    def test_a_new_node_of_the_stored_site_knows_its_client_nodes(self):
        hq = self.head_office()
        hq.stop()
        (data_directory(hq) / "fleet").mkdir(exist_ok=True)
        shutil.copy(FIXTURE / "inventory.jsonl", data_directory(hq) / "fleet")
        hq.start()
        member = self.join(self.site("token", "shop")["token"], "shop-2")
        profiles = {name: json.loads((FIXTURE / name).read_text()) for name in ("profile.json", "removed.json")}
        kept, removed = (SimulatedTill(name, profile=profile, legacy=True) for name, profile in profiles.items())
        login = kept.login
        wait_until(lambda: kept.refresh(member).status == 200, "the node serves the stored client node")
        self.assertEqual(kept.login, login)
        self.expect(removed.refresh(member), 410)


class NoMember(SiteAuthorityScenario):
    """No release takes a client token, key or login for those of a member."""

    def check(self, program):
        token = Token(self.enrolled_site())
        [member] = self.members
        till = self.joined(token, member)
        for node in self.hq, member:
            node.stop()
            node.program = program
            node.start()
        request = {"token": token.grant, "key": till.key, "name": till.name, "credentialHash": "0" * 64}
        signature = till.sign(f"edgenode-site-join-v1\n{token.grant}\n{'0' * 64}".encode())
        body = json.dumps({**request, "signature": base64url(signature)})
        self.refuses(self.hq.ask("POST", "/api/v1/sites/join", body=body), 403, "not known")
        self.expect(self.hq.ask("GET", "/api/v1/sites/self", till.login), 401)
        for node in self.hq, member:
            self.expect(node.ask("GET", till.report_path("shop")), 401, 403, 422)
            self.expect(node.ask("GET", till.report_path("shop", NODE_REPORT), till.login), 401, 403, 422)
        self.assertEqual([node["name"] for site in fleet(self.hq)["sites"] for node in site["nodes"]], ["shop-1"])
        return token

    def test_this_release(self):
        self.head_office()
        self.check(PROGRAM)

    @needs_latest
    def test_release_0_5_0(self):
        self.head_office()
        token = self.check(LATEST)
        old = self.machine("old")
        old.program = LATEST
        for text in token.text, token.text.replace("edgenode-client-", "edgenode-site-"):
            self.assertNotEqual(old.command("join", "-", stdin=text, check=False).returncode, 0)
        self.assertEqual([*data_directory(old).glob("site/enrollment.json"), *data_directory(old).glob("cluster/*")], [])
        self.assertEqual(self.hq.command("site", "list").returncode, 0)


@needs_latest
class MixedSite(SiteAuthorityScenario):
    def test_a_node_of_release_0_5_0_follows_the_profile_and_is_not_offered(self):
        hq = self.head_office(self.upstream_table() + "[log]\nrequests = true\n")
        token = Token(self.enrolled_site("shop", 2))
        new, old = self.members
        old.stop()
        old.program = LATEST
        old.start()
        self.wait_for_members()
        till = self.joined(token, new)
        self.assertEqual(addresses(till.profile), {key_of(new): f"127.0.0.1:{new.port}", key_of(old): None})
        self.assertFalse(till.trusts(old))

        before = enrollment(old)["profile"]["additions"]["receipt"]
        self.site("remove", "shop", "--node", till.key, "--client")
        self.wait_for_removal(till, new)
        wait_until(lambda: enrollment(old)["profile"]["additions"]["receipt"] != before, "the old node has the new profile")

        def count(path):
            return len(re.findall(re.escape(path), hq.log))

        # With unequal hashes, a node would download its profile again after its next reports.
        downloads, polls = count("/api/v1/sites/self"), count("/api/v1/fleet/")
        wait_until(lambda: count("/api/v1/fleet/") > polls + 20, "the nodes have reported or polled again")
        self.assertLessEqual(count("/api/v1/sites/self"), downloads + 1)

        # Its upgrade makes it fetch the removals that it has ignored.
        old.stop()
        old.program = PROGRAM
        old.start()
        wait_until(lambda: till.trusts(old), "the upgraded node serves client nodes")
        self.expect(till.refresh(old), 410)
