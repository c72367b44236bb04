"""An uncertain identity grants nothing, and a revocation reports what it has matched (docs/access.md)."""

import hashlib
import json
import shutil
from pathlib import Path
from urllib.parse import urlencode

from dates import at_date_of
from harness import ROOT, Node, basic
from identity_provider import (
    IMAGE,
    SITE,
    IdentityScenario,
    Provider,
    bearer,
    decode,
    encode,
    rule,
)
from provider_profiles import GOOGLE, GUIDS, OKTA, ProfiledProvider
from test_identity_login import DEVELOPERS, PREFIX
from upstreams import ModuleProxy

CLOSED = '[access]\nstatus = "viewer"\n'
NO_CONTRACTORS = rule("oci/site/payments", "group:corp/contractors", "nothing") + rule("oci/site", "oidc:corp")
OVERAGE = {"groups": None, "_claim_names": {"groups": "src1"}}


def is_format_1(login: str) -> bool:
    """Whether nodes of version 0.3.0 accept the login."""
    return "labels" in json.loads(decode(login.removeprefix(PREFIX))[32:-64])


class Uncertain(IdentityScenario):
    def test_forwarded_addresses(self) -> None:
        rules = rule("oci/site/app", ["network:127.0.1.0/24", "network:fd00::/64"])
        rules += rule("oci/site/open", "network:192.0.2.0/24", "nothing") + rule("oci/site/open", "anyone")
        node = self.site('[access]\ntrusted_proxies = ["127.0.1.9", "127.0.1.16/28", "127.0.0.1"]\n' + rules, ["app", "open"])
        inside = ["127.0.1.5:80", "[fd00::1]:80", "[fd00::1]", "fd00::1", "x,\t127.0.1.5, 127.0.1.9:1", "127.0.1.9"]
        outside = ["203.0.113.9:51234", "[2001:db8::1]:443", "127.0.1.5, 203.0.113.9:1"]
        invalid = ["unknown", "", ":", "[", "127.0.1.5,", "127.0.1.5:x", "127.0. 1.5", "127.0.1.5, x, 127.0.1.9", "203.0.113.9" + ", 127.0.1.9" * 16]
        groups = (inside, [200, 200]), (outside, [401, 200]), (invalid, [401, 401])
        cases = [({"X-Forwarded-For": value}, statuses) for values, statuses in groups for value in values]
        cases += [({}, [401, 401]), ({"X-Forwarded-Proto": "https"}, [401, 401]), ({"Forwarded": "for=203.0.113.9"}, [401, 401])]
        paths = [f"/v2/site/{name}/blobs/{IMAGE.layer_digest}" for name in ("app", "open")]
        for headers, statuses in cases * 3:
            # The same request from an insider must not fill the response cache.
            self.expect(node.ask("GET", paths[0], headers=headers, source="127.0.1.5"), 200)
            replies = [node.ask("GET", path, headers=headers, source="127.0.1.9") for path in paths]
            self.assertEqual([reply.status for reply in replies], statuses, headers)
        self.assertIn(b"X-Forwarded-For", replies[1].body)
        self.expect(node.ask("GET", paths[0], source="127.0.1.17"), 200)
        self.expect(node.ask("GET", paths[1], source="127.0.0.1"), 200)

    def test_the_status_hides_messages_from_unknown_groups(self) -> None:
        provider = self.serve(Provider())
        rules = rule("oci/site/payments", "group:corp/contractors", "nothing") + rule("*", "users")
        disabled = self.serve(ProfiledProvider(GOOGLE)).table(name="google")
        node = self.site(disabled + provider.table('role = "viewer"') + rules)
        for groups, is_hidden in (["staff"], False), (["contractors"], True), (None, True):
            status = self.expect(node.ask("GET", "/api/v1/status", bearer(provider.id_token(groups=groups))), 200)
            self.assertEqual(b"google is disabled" not in status.body, is_hidden, status.body)

    def test_the_status_hides_names_from_a_denied_network(self) -> None:
        node = self.node(f'[go]\nupstreams = "{self.serve(ModuleProxy()).url}"\n' + rule("go", "network:127.0.2.0/24", "nothing"))
        self.expect(node.ask("GET", "/a.test/b/@v/v1.0.0.zip"), 200)
        for source, is_shown in ("127.0.3.5", True), ("127.0.2.5", False):
            self.assertEqual(b"a.test/b" in self.expect(node.ask("GET", "/?find=", source=source), 200).body, is_shown, source)

    def test_omitted_groups_are_refused_where_a_rule_names_groups(self) -> None:
        provider = self.serve(Provider())
        office = self.node(provider.table())
        shop = self.node(f'[access]\nlogin_keys = ["{office.command("key").stdout.strip()}"]\n' + provider.table() + NO_CONTRACTORS + SITE)
        for claims in OVERAGE, {"groups": None, "hasgroups": True}:
            login = self.log_in(office, provider.id_token(**claims))
            self.expect(office.ask("GET", "/v2/", login), 200)
            self.assertFalse(is_format_1(login))
            for header in login, bearer(provider.id_token(**claims)):
                self.assert_refused(shop, header, "has omitted")
            self.expect(shop.ask("POST", "/api/v1/login", bearer(provider.id_token(**claims))), 401)

    def test_a_missing_groups_claim_does_not_evade_a_rule(self) -> None:
        provider = self.serve(Provider())
        node = self.site(provider.table() + rule("oci/site", "claim:corp/sub=job") + NO_CONTRACTORS, ["app", "payments"])
        for groups, status in (["staff"], 200), ([], 200), (["contractors"], 403), (None, 403):
            login = self.log_in(node, provider.id_token(groups=groups))
            self.assertEqual(is_format_1(login), groups is not None)
            for header in login, bearer(provider.id_token(groups=groups)):
                self.expect(self.read(node, header), 200)
                reply = self.expect(self.read(node, header, "payments"), status)
        self.assertIn(b"has not reported your groups", reply.body)
        self.expect(self.read(node, bearer(provider.token()), "payments"), 200)

    def test_a_person_in_no_group_is_admitted_if_groups_are_always_sent(self) -> None:
        provider = self.serve(Provider())
        node = self.site(provider.table() + NO_CONTRACTORS, ["payments"])
        login = self.log_in(node, provider.id_token(groups=None))
        self.assertIn(b"Missing groups", self.expect(self.read(node, login, "payments"), 403).body)
        self.reconfigure(node, provider.table("always_sends_groups = true") + NO_CONTRACTORS + SITE)
        self.expect(self.read(node, login, "payments"), 200)
        self.expect(self.read(node, bearer(provider.id_token(groups=["contractors"])), "payments"), 403)
        self.assert_refused(node, bearer(provider.id_token(**OVERAGE)), "has omitted")

    def test_userinfo_groups_are_complete_only_with_a_bound_access_token(self) -> None:
        provider = self.serve(ProfiledProvider(OKTA))
        node = self.site(provider.table() + rule("oci/site/app", "group:corp/developers") + rule("oci/site/app", "oidc:corp", "nothing") + NO_CONTRACTORS, ["app", "payments"])
        body = urlencode({"access_token": provider.access_token})
        for bits in 256, 384, 512:
            bound = encode(hashlib.new(f"sha{bits}", provider.access_token.encode()).digest()[: bits // 16])
            for at_hash, statuses in (bound, [200, 200]), (None, [200, 403]), ("other", [403, 403]):
                token = provider.keys[0].sign(provider.claims(aud="cli", sub=provider.person["sub"], at_hash=at_hash), f"RS{bits}")
                login = bearer(json.loads(self.expect(node.ask("POST", "/api/v1/login", bearer(token), body), 200).body)["token"])
                self.assertEqual([self.read(node, login, name).status for name in ("app", "payments")], statuses, (bits, at_hash))
                self.assertEqual(is_format_1(login), at_hash == bound)

    def test_a_wildcard_admits_no_personal_google_account(self) -> None:
        provider = self.serve(ProfiledProvider(GOOGLE))
        node = self.node(provider.table('claims = { email = ["*@corp.example", "*@till.iam.gserviceaccount.com", "bob@home.example"] }'))
        for claims in {}, {"hd": None, "email": "job@till.iam.gserviceaccount.com"}, {"hd": None, "email": "bob@home.example"}:
            self.expect(node.ask("GET", "/v2/", self.log_in(node, provider.id_token(**claims))), 200)
        self.assert_refused(node, bearer(provider.id_token(hd=None)), "claim hd")
        self.expect(node.ask("POST", "/api/v1/login", bearer(provider.id_token(hd=None))), 401)

    def test_a_google_table_without_a_role_or_tenant_is_disabled(self) -> None:
        provider = self.serve(ProfiledProvider(GOOGLE))
        node = self.node(provider.table('claims = { hd = "corp.example" }'))
        login = self.log_in(node, provider.id_token())
        node.configure(provider.table())
        self.restart(node)
        for header in login, bearer(provider.id_token()):
            self.assert_refused(node, header, "disabled")
        self.expect(node.ask("POST", "/api/v1/login", bearer(provider.id_token())), 401)
        for words in ["config", "check"], ["status"]:
            result = node.command(*words, check=False)
            self.assertIn("is disabled", result.stdout + result.stderr)

    def test_the_token_of_another_application_is_refused(self) -> None:
        provider = self.serve(Provider())
        node = self.node(provider.table())
        for claim in "azp", "appid", "cid", "client_id":
            other = bearer(provider.id_token(aud=["wiki", "cli"], **{claim: "wiki"}))
            self.assert_refused(node, other, "another application")
            self.expect(node.ask("POST", "/api/v1/login", other), 401)
            self.log_in(node, provider.id_token(aud=["wiki", "cli"], **{claim: "cli"}))
        workload = bearer(provider.token(aud=["edgenode", "cli"], azp="ci"))
        self.expect(node.ask("GET", "/v2/", workload), 200)
        self.expect(node.ask("POST", "/api/v1/login", workload), 403)
        self.reconfigure(node, provider.table().replace('["edgenode"]', '["cli"]'))
        self.assert_refused(node, other, "another application")
        result = node.command("config", "check")
        self.assertIn("separate audience", result.stdout + result.stderr)

    def test_shared_issuers_need_a_tenant(self) -> None:
        node = self.node()
        cases = [
            ("accounts.google.com", ['hd = "corp.example"', 'email = "*@corp.example"'], ["", 'hd = "*"', 'email = "*@gmail.com"', 'email = "*corp.example"']),
            ("token.actions.githubusercontent.com", ['sub = "repo:corp/*"'], ['ref = "refs/heads/main"', 'sub = "repo:corp*"']),
            ("gitlab.com/", ['namespace_id = "7"'], ['ref_protected = "true"', 'project_path = ["corp/*", "*/till"]']),
        ]
        for issuer, safe, unsafe in cases:
            for claims in safe + unsafe:
                node.configure(f'[[access.oidc]]\nname = "corp"\nissuer = "https://{issuer}"\nclient_id = "cli"\nrole = "viewer"\nclaims = {{ {claims} }}\n')
                result = node.command("config", "check", check=False)
                self.assertEqual((result.returncode != 0, "other customers" in result.stdout + result.stderr), (claims in unsafe,) * 2, claims)

    def test_the_claims_of_an_unsigned_token_are_not_decoded(self) -> None:
        provider = self.serve(Provider())
        node = self.node(provider.table())

        def ticks() -> int:
            return sum(map(int, Path(f"/proc/{node.process.pid}/stat").read_text().split()[13:15]))

        def cost(value: str, part: int) -> int:
            parts = ['{"alg":"RS256","kid":"first"}', json.dumps(provider.claims()), "signature"]
            parts[part] = f'{parts[part][:-1]},"a":{value}}}'
            before = ticks()
            for _ in range(30):
                self.assert_refused(node, bearer(".".join(encode(text.encode()) for text in parts)), "no known key")
            return ticks() - before

        plain = cost(json.dumps("x" * 11_700), 1)
        for part in 0, 1:
            for value in "[[[[[" + ",".join(["{}"] * 3900) + "]]]]]", "0" + r',"\q":0' * 1650:
                self.assertLess(cost(value, part), 3 * plain + 15)


class Sessions(IdentityScenario):
    def page(self, node: Node, cookie: str, status: int = 200) -> bytes:
        return self.expect(node.ask("GET", "/?find=", headers={"Cookie": f"edgenode_login={cookie}"}), status).body

    def test_the_cookie_is_valid_only_for_pages(self) -> None:
        provider = self.serve(Provider())
        node = self.site(CLOSED + provider.table('role = "admin"') + DEVELOPERS)
        cookie = provider.cookie(node)
        self.assertIn(b"site/app", self.page(node, cookie))
        session = json.loads(node.ask("GET", "/v2/token?scope=repository:site/app:pull", bearer(cookie)).body)["token"]
        for header in bearer(cookie), basic("any", cookie), bearer(session), bearer(cookie + "A" * 32), bearer(cookie.replace("_page_", "_sso_", 1)):
            self.expect(self.read(node, header), 401)
            for method, path in ("GET", "/v2/token"), ("POST", "/api/v1/login"), ("GET", "/api/v1/peers"), ("DELETE", "/api/v1/login?user=corp/alice"):
                self.expect(node.ask(method, path, header), 401)
        self.restart(node)
        self.reconfigure(node, CLOSED + provider.table('role = "viewer"') + SITE)
        self.assertNotIn(b"site/app", self.page(node, cookie))
        node.command("logout", "--user", "corp/alice")
        self.page(node, cookie, 401)

    def test_many_groups_keep_their_effect_at_other_nodes_and_under_new_rules(self) -> None:
        provider = self.serve(Provider())
        groups = [*GUIDS[:100], GUIDS[100].upper(), *(f"department-of-number-{number}" for number in range(99))]
        provider.person["groups"] = [*groups, "team-till", "contractors"]
        table = provider.table('role = "viewer"\nclaims = { groups = "team-*" }')
        rules = rule("oci/site/app", f"group:corp/{groups[100]}") + rule("oci/site/payments", [f"group:corp/{name}" for name in groups]) + SITE
        office = self.node(CLOSED + table + rules)
        settings = CLOSED + f'login_keys = ["{office.command("key").stdout.strip()}"]\n' + table
        shop = self.node(settings + rules)
        self.fill(shop, ["app", "payments"])
        cookie, login = provider.cookie(office), self.log_in(office, provider.id_token())
        self.assertLess(len(cookie), 1000)
        self.assertIn(b"site/payments", self.page(shop, cookie))
        self.expect(self.read(shop, login), 200)
        self.reconfigure(shop, settings + NO_CONTRACTORS + rules)
        self.expect(self.read(shop, login, "payments"), 403)
        self.page(shop, cookie, 401)
        self.assertNotIn(b"site/payments", self.page(shop, provider.cookie(shop)))

    def test_a_revocation_names_its_users_or_fails(self) -> None:
        provider = self.serve(Provider())
        node = self.node(provider.table())
        logins = [self.log_in(node, provider.id_token(sub=f"U{number}", email=f"Person.{number}@Corp.example")) for number in range(3)]
        self.restart(node)
        result = node.command("logout", "--user", "corp/persn.0@corp.example", check=False)
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertIn("corp/U0, corp/U1, corp/U2", result.stderr)
        for number, name in enumerate(["corp/person.0@corp.example", "Corp/u1"]):
            self.assertEqual(node.command("logout", "--user", name).stdout, f"revoked the logins of corp/U{number}\n")
            self.assert_refused(node, logins[number], "revoked")
        self.expect(node.ask("GET", "/v2/", logins[2]), 200)

    def released(self, name: str) -> tuple[Node, dict[str, str]]:
        folder, node = ROOT / "Tests/Data/releases" / name, self.node("")
        shutil.copytree(folder / "identity", next(node.folder.rglob("node.key")).parent / "identity")
        tokens = json.loads((folder / "tokens.json").read_text())
        table = '[[access.oidc]]\nname = "corp"\nissuer = "https://idp.test"\nclient_id = "cli"\nkeys_url = "parent"\nrole = "viewer"\n'
        self.reconfigure(node, CLOSED + f'login_keys = ["{tokens["signer"]}"]\n' + table + rule("*", f"group:corp/{GUIDS[0]}") + SITE)
        self.fill(node)
        return node, tokens

    @at_date_of("login")
    def test_a_login_of_an_earlier_version_is_revoked_although_it_was_not_recorded(self) -> None:
        for is_used in True, False:
            node, tokens = self.released("login")
            if is_used:
                self.page(node, tokens["login"])
            self.assertEqual(node.command("logout", "--user", "corp/ALICE", check=False).returncode, 0 if is_used else 1)
            self.assert_refused(node, bearer(tokens["login"]), "revoked")

    @at_date_of("login-2")
    def test_the_second_formats_open(self) -> None:
        node, tokens = self.released("login-2")
        self.assertIn("corp/U2", node.command("logout", "--user", "corp/bob@corp.example").stdout)
        self.expect(self.read(node, bearer(tokens["login"])), 200)
        for name in "cookie", "reduced_cookie":
            self.assertIn(b"site/app", self.page(node, tokens[name]))
