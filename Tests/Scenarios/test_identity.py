"""OIDC tokens, their keys, and rules for networks and client certificates (docs/access.md)."""

import hashlib
import hmac
import http.client
import json
import socket
import ssl
import subprocess
import time

from harness import basic, wait_until
from identity_provider import (
    IMAGE,
    SITE,
    IdentityScenario,
    Key,
    Provider,
    bearer,
    encode,
    key,
    key_set,
    rule,
)
from upstreams import ModuleProxy

EVERY_TOKEN = rule("oci/site", "oidc:corp")


class Tokens(IdentityScenario):
    def test_a_token_is_a_bearer_token_or_a_password_with_any_algorithm(self):
        provider = self.serve(Provider())
        provider.keys += [key(name, name) for name in ("ES256", "ES384", "ES512", "EdDSA")]
        node = self.site(provider.table() + EVERY_TOKEN)
        self.expect(self.read(node, None), 401)
        tokens = [entry.sign(provider.claims()) for entry in provider.keys]
        tokens += [provider.keys[0].sign(provider.claims(), name) for name in ("RS384", "RS512", "PS256", "PS384", "PS512")]
        tokens += [provider.token(aud=["other", "edgenode"]), provider.keys[0].sign(provider.claims(), kid=None)]
        for text in tokens:
            self.assertEqual(self.expect(self.read(node, bearer(text)), 200).body, IMAGE.manifest)
        login = basic("anything", provider.token())
        self.expect(self.read(node, login), 200)
        session = json.loads(self.expect(node.ask("GET", "/v2/token", login), 200).body)["token"]
        self.expect(self.read(node, bearer(session)), 200)

    def test_a_wrong_password_is_refused_if_a_provider_is_the_only_source_of_accounts(self):
        provider = self.serve(Provider())
        node = self.node(provider.table())
        self.expect(node.ask("GET", "/v2/token?account=bob", basic("bob", "wrong")), 401)
        self.expect(node.ask("GET", "/v2/token?account=bob", basic("bob", provider.token())), 200)

    def test_invalid_tokens_are_refused_and_audited(self):
        provider, short = self.serve(Provider()), Key("short", bits=1024)
        provider.keys += [short, key("ES256", "ES256")]
        node = self.site(provider.table('claims = { tenant = ["shop-*"] }') + EVERY_TOKEN)
        good, now, first = provider.claims(tenant="shop-1"), int(time.time()), provider.keys[0]
        self.expect(self.read(node, bearer(first.sign(good))), 200)
        confused = encode({"alg": "HS256", "kid": "first"}) + "." + encode(good)
        header, _, signature = first.sign(good).split(".")
        cases = [
            (first.sign({**good, "exp": now - 120}), "it has expired"),
            (provider.token(tenant="shop-1", exp=None), "it has no expiry"),
            (first.sign({**good, "nbf": now + 600}), "it is not valid yet"),
            (first.sign({**good, "aud": "other"}), "its audience is not edgenode"),
            (first.sign({**good, "iss": "https://other.test"}), "has the issuer"),
            (first.sign({**good, "tenant": "bank"}), "its claim tenant"),
            (provider.token(), "its claim tenant"),
            (first.sign({**good, "sub": ""}), "it lacks the claim sub"),
            (encode({"alg": "none"}) + "." + encode(good) + ".", "none"),
            (confused + "." + encode(hmac.digest(first.public(), confused.encode(), hashlib.sha256)), "HS256"),
            (first.sign(good, crit=["b64"]), "critical header"),
            (first.sign(good, kid="ES256"), "no known key"),
            (key("stranger").sign(good, kid="first", jwk=key("stranger").jwk), "no known key"),
            (short.sign(good), "no known key"),
            (f"{header}.{encode({**good, 'sub': 'admin'})}.{signature}", "no known key"),
            (f"{header}.{encode(good)}.", "no known key"),
            (f"{encode({'alg': 'ES256', 'kid': 'ES256'})}.{encode(good)}.{encode(bytes(64))}", "no known key"),
        ]
        for text, reason in cases:
            with self.subTest(reason=reason):
                self.assertIn(reason, self.expect(self.read(node, bearer(text)), 401).body.decode())
                self.assertIn(reason, self.expect(node.ask("GET", "/v2/token", basic("ci", text)), 401).body.decode())
                for subject in "site/app", "login":
                    self.wait_for_audit(node, "deny", subject, reason)
        self.assertNotIn(signature, json.dumps(self.audit(node)) + node.log)
        deep = encode(b'{"a":' + b"[" * 4000 + b"]" * 4000 + b"}")
        for text in "ey", "ey..", f"{header}.{deep}.{signature}", "edgenode_sso_", "edgenode_sso_" + encode(bytes(200)):
            self.expect(self.read(node, bearer(text)), 401)

    def test_rules_and_roles_name_groups_and_claims(self):
        provider = self.serve(Provider())
        rules = rule("oci/site/team", "group:corp/team-*") + rule("oci/site/mail", "claim:corp/email=*@corp.example")
        rules += rule("oci/site/app", "claim:corp/build.protected=true", "push") + rule("oci/site/users", "users")
        table = provider.table('admins = ["group:corp/platform"]')
        node = self.site('[access]\nstatus = "viewer"\n' + table + rules, ("team", "mail", "app", "users"))
        cases = [
            ({}, set()),
            ({"groups": ["a", "team-till"]}, {"team"}),
            ({"groups": "team-till", "email": "a@corp.example"}, {"team", "mail"}),
            ({"email": "a@corp.example", "email_verified": False}, set()),
            ({"note": "group:corp/team-till", "email=a": "b@corp.example"}, set()),
            ({"build": {"protected": True}}, {"app"}),
            ({"groups": ["platform"]}, {"users"}),
        ]
        for claims, granted in cases:
            login = bearer(provider.token(**claims))
            with self.subTest(claims=claims):
                for name in "team", "mail", "app", "users":
                    self.expect(self.read(node, login, name), 200 if name in granted else 403)
                self.expect(node.push("site/app", "2", IMAGE, login), 201 if "app" in granted else 403)
                self.expect(node.ask("GET", "/api/v1/peers", login), 200 if "users" in granted else 403)

    def test_the_page_of_one_token_is_not_shown_to_another_of_the_same_user(self):
        provider = self.serve(Provider())
        node = self.site(provider.table('role = "viewer"') + rule("oci/site", "group:corp/team"), ["secret-plan"])
        self.assertIn(b"secret-plan", node.ask("GET", "/?find=", bearer(provider.token(groups=["team"]))).body)
        self.assertNotIn(b"secret-plan", self.expect(node.ask("GET", "/?find=", bearer(provider.token())), 200).body)

    def test_unsafe_settings_are_refused(self):
        node = self.node()
        cases = [
            ('issuer = "https://token.actions.githubusercontent.com"\naudiences = ["a"]', "claims"),
            ('issuer = "http://idp.test"\naudiences = ["a"]', "https"),
            ('issuer = "https://idp.test"\naudiences = ["a"]\nkeys_url = "http://idp.test/keys"', "https"),
            ('issuer = "https://idp.test"', "audiences"),
            ('issuer = "https://idp.test"\naudiences = ["a"]\nadmins = ["*"]', "group:corp/"),
            ('issuer = "https://idp.test"\naudiences = ["a"]\nclaim = { a = "b" }', "claim"),
            ('issuer = "https://idp.test"\naudiences = ["a"]\nkeys_file = "/nonexistent/keys"', "/nonexistent/keys"),
        ]
        for settings, word in cases:
            node.configure(f'[[access.oidc]]\nname = "corp"\n{settings}\n')
            result = node.command("config", "check", check=False)
            self.assertNotEqual(result.returncode, 0, settings)
            self.assertIn(word, result.stdout + result.stderr)


class Keys(IdentityScenario):
    def test_keys_outlast_an_outage_and_a_restart(self):
        provider = self.serve(Provider())
        provider.down = True
        node, login = self.site(provider.table() + EVERY_TOKEN), bearer(provider.token())
        self.assertIn("Retry-After", self.expect(self.read(node, login), 503).headers)
        self.assertIn("no token of corp can be checked", node.command("status").stdout)
        provider.down = False
        node.command("reload")
        self.expect(self.read(node, login), 200)
        provider.down = True
        self.restart(node)
        self.expect(self.read(node, login), 200)
        wait_until(lambda: "using the last known keys" in node.command("status").stdout, "the outage shows")

    def test_a_rotation_reaches_a_site_through_its_parent(self):
        provider = self.serve(Provider())
        office = self.site(provider.table() + EVERY_TOKEN)
        shop = self.node(f'[upstream]\nparent = "{office.url}"\n' + provider.table('keys_url = "parent"'))
        old = bearer(provider.token())
        self.expect(shop.ask("GET", "/v2/", old), 200)
        provider.keys = [key("second")]
        new = bearer(provider.token())
        wait_until(lambda: shop.ask("GET", "/v2/", new).status == 200, "the new key arrives", 40)
        # However many tokens name an unknown key, the provider gets one request in 10 seconds.
        self.assertLessEqual(sum(path == "/keys" for _, path, _ in provider.requests), 3)
        for node in office, shop:
            self.assert_refused(node, old, "no known key")
        office.stop()
        self.restart(shop)
        self.expect(shop.ask("GET", "/v2/", new), 200)

    def test_files_of_keys_tell_clusters_with_one_issuer_apart(self):
        node, tables = self.node(), ""
        for name in "first", "second":
            tables += f'[[access.oidc]]\nname = "{name}"\nissuer = "kubernetes"\naudiences = ["edgenode"]\n'
            tables += f'keys_file = "{node.write(name, key_set(key(name)))}"\n' + rule(f"oci/site/{name}", f"oidc:{name}")
        node.configure(tables + SITE)
        node.start()
        self.fill(node, ["first", "second"])
        claims = {"iss": "kubernetes", "sub": "pod", "aud": "edgenode", "exp": int(time.time()) + 600}
        for name, other in ("first", "second"), ("second", "first"):
            login = bearer(key(name).sign(claims))
            self.expect(self.read(node, login, name), 200)
            self.expect(self.read(node, login, other), 403)
        node.write("second", key_set(key("stranger")))
        wait_until(lambda: self.read(node, login, "second").status == 401, "the changed file applies", 30)


class Clients(IdentityScenario):
    def module_proxy(self):
        return f'[go]\nupstreams = "{self.serve(ModuleProxy()).url}"\n'

    def test_rules_name_networks_also_for_cached_responses(self):
        rules = rule("oci/site", "network:127.0.1.0/24") + rule("go", "network:127.0.2.0/24", "nothing")
        node = self.site(self.module_proxy() + '[access]\ntrusted_proxies = ["127.0.1.9"]\n' + rules)
        blob, forwarded = f"/v2/site/app/blobs/{IMAGE.layer_digest}", {"X-Forwarded-For": "192.0.2.7"}
        for _ in range(20):
            for path in blob, "/v2/site/app/manifests/1":
                self.assertIn("private", self.expect(node.ask("GET", path, source="127.0.1.5"), 200).headers["Cache-Control"])
                self.expect(node.ask("GET", path, source="127.0.3.5"), 401)
            reply = self.expect(node.ask("GET", "/a.test/b/@v/v1.0.0.zip", source="127.0.3.5"), 200)
            self.assertNotIn("public", reply.headers["Cache-Control"])
            self.expect(node.ask("GET", "/a.test/b/@v/v1.0.0.zip", source="127.0.2.5"), 401)
            self.expect(node.ask("GET", blob, headers=forwarded, source="127.0.1.5"), 200)
            self.expect(node.ask("GET", blob, headers=forwarded, source="127.0.1.9"), 401)
        inside = {"X-Forwarded-For": "127.0.1.5"}
        self.expect(node.ask("GET", blob, headers=inside, source="127.0.1.9"), 200)
        self.expect(node.ask("GET", blob, headers=inside, source="127.0.3.5"), 401)

    def test_rules_name_client_certificates(self):
        node = self.node()

        def issue(name, *options):
            words = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O={name} -keyout {name}.key -out {name}.crt"
            subprocess.run([*words.split(), *options], cwd=node.folder, check=True, capture_output=True)

        def context(name=None):
            result = ssl.create_default_context(cafile=node.folder / "server.crt")
            if name:
                result.load_cert_chain(node.folder / f"{name}.crt", node.folder / f"{name}.key")
            return result

        def statuses(client, path, session=None):
            """Repeats the request, so that it could come from the response cache."""
            connection, found = http.client.HTTPConnection("127.0.0.1", node.port), set()
            with client.wrap_socket(socket.create_connection(("127.0.0.1", node.port), 30), server_hostname="127.0.0.1", session=session) as secure:
                connection.sock = secure
                for _ in range(4):
                    connection.request("GET", path)
                    response = connection.getresponse()
                    response.read()
                    found.add(response.status)
                self.session = secure.session
            return found

        issue("server", "-addext", "subjectAltName=IP:127.0.0.1")
        for name in "ca", "other":
            issue(name)
        for name, authority, path in ("till", "ca", "shop/till"), ("kiosk", "ca", "kiosk"), ("forged", "other", "shop/till"):
            names = f"subjectAltName=URI:spiffe://corp.example/{path}"
            issue(name, "-CA", f"{authority}.crt", "-CAkey", f"{authority}.key", "-addext", names, "-addext", "basicConstraints=CA:FALSE")
        files = {"certificate_file": "server.crt", "private_key_file": "server.key", "client_ca_file": "ca.crt"}
        tls = "[tls]\nallow_http = true\n" + "".join(f'{name} = "{node.folder / file}"\n' for name, file in files.items())
        rules = rule("oci/site", "cert:spiffe://corp.example/shop/*") + rule("go", "cert:spiffe://corp.example/kiosk", "nothing")
        node.configure(self.module_proxy() + tls + rules + SITE)
        node.start()
        self.fill(node)
        blob, module, till = f"/v2/site/app/blobs/{IMAGE.layer_digest}", "/a.test/b/@v/v1.0.0.zip", context("till")
        for _ in range(3):
            self.assertEqual(statuses(till, blob), {200})
            self.assertEqual(statuses(till, blob, self.session), {200})
            self.assertEqual(statuses(context(), blob), {401})
            self.assertEqual(statuses(context("kiosk"), blob), {403})
        # Each event loop has its own response cache.
        for name, status in [(None, 200)] * 8 + [("kiosk", 403)] * 8:
            self.assertEqual(statuses(context(name), module), {status})
        self.wait_for_audit(node, "deny", "site/app", "certificate spiffe://corp.example/kiosk")
        self.assertRaises(OSError, statuses, context("forged"), blob)

        node.write("ca.crt", (node.folder / "other.crt").read_text())
        node.command("reload")
        self.assertEqual(statuses(context("forged"), blob), {200})
        self.assertRaises(OSError, statuses, till, blob)

    def test_each_address_has_a_request_limit(self):
        node, path = self.node(self.module_proxy() + "[access]\nrequest_rate = 2\n"), "/a.test/b/@v/v1.0.0.zip"
        self.expect(node.ask("GET", path), 200)
        started, served = time.monotonic(), 0
        while (reply := node.ask("GET", path, source="127.0.0.2")).status == 200:
            served += 1
            self.assertLessEqual(served, 21 + 2 * (time.monotonic() - started))
        self.expect(reply, 429)
        self.assertGreaterEqual(served, 20)
        self.expect(node.ask("GET", "/healthz", source="127.0.0.2"), 200)
        self.expect(node.ask("GET", path, source="127.0.0.3"), 200)
        time.sleep(int(reply.headers["Retry-After"]))
        self.expect(node.ask("GET", path, source="127.0.0.2"), 200)
