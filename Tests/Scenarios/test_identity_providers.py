"""The whole login at mocks of common providers, and at a real one (docs/reference/single-sign-on.md#provider-recipes)."""

import json
import re
import subprocess
import threading
from collections.abc import Callable
from dataclasses import replace
from urllib.parse import urlencode

from glewlwyd import Glewlwyd
from harness import Node, basic
from identity_provider import IMAGE, SITE, bearer, rule
from ports import free_port
from provider_profiles import (
    DEX,
    ENTRA,
    GITLAB,
    GOOGLE,
    GUIDS,
    KEYCLOAK,
    OKTA,
    SECRET,
    Profile,
    ProfiledProvider,
)
from requirements import needs_tools
from test_identity_login import LoginScenario, browser, visit

CLOSED = '[access]\nstatus = "viewer"\n'


class ProviderScenario(LoginScenario):
    def setUp(self) -> None:
        super().setUp()
        self.port, self.secret = free_port(), self.home / "secret"
        self.secret.write_text(SECRET)

    def redirects(self, node: Node) -> list[str]:
        return [node.url + "/login", f"http://127.0.0.1:{self.port}/callback"]

    def run_login(self, node: Node, open_page: Callable[[str], object], has_secret: bool, *options: str) -> str:
        """Opens each page that the command names, and returns its output."""
        words = ["edgenode", "login", node.url, "--port", str(self.port), *options, *(["--client-secret-file", str(self.secret)] if has_secret else [])]
        output = ""
        with subprocess.Popen(words, env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            timeout = threading.Timer(60, process.kill)
            timeout.start()
            try:
                for line in process.stdout:
                    output += line
                    if device := re.match(r"open (\S+) and enter the code (\S+)", line):
                        open_page(f"{device[1]}?code={device[2]}")
                    elif line.startswith("http"):
                        open_page(line.strip())
                self.assertEqual(process.wait(), 0, output)
            finally:
                timeout.cancel()
                process.kill()
        return output

    def assert_pushes(self, node: Node, login: str) -> None:
        session = json.loads(self.expect(node.ask("GET", "/v2/token", login), 200).body)["token"]
        self.expect(node.push("site/app", "2", IMAGE, bearer(session)), 201)

    def assert_revocable(self, node: Node) -> None:
        node.command("logout", "--user", "corp/alice@corp.example")
        self.assert_refused(node, self.saved(node), "revoked")


class Profiles(ProviderScenario):
    def start(self, profile: Profile, who: str = "group:corp/developers", more: str = "") -> Node:
        self.provider = self.serve(ProfiledProvider(profile))
        secret = f'client_secret_file = "{self.secret}"\n' if profile.token_authentication else ""
        node = self.site(CLOSED + self.provider.table(f'operators = ["{who}"]\n{secret}{more}') + rule("oci/site", who, "push"))
        self.provider.redirects = self.redirects(node)
        return node

    def check_flows(self, node: Node) -> str:
        """Signs in to the pages, and with both flows of the command. Returns the output of its default flow."""
        profile, opener = self.provider.profile, browser()
        self.assertEqual(visit(opener, node.url)[:2], (200, node.url + "/"))
        self.assertIn("site/app", visit(opener, node.url + "/?find=")[2])
        for method, options in (profile.token_authentication, ["--browser"]), (profile.device_authentication, []):
            output = self.run_login(node, lambda page: visit(browser(), page), bool(method), *options)
            self.assert_pushes(node, self.saved(node))
        self.assertEqual("open this page" in output, profile.device_flow != "on", output)
        self.assertNotIn("warning", output)
        self.assertNotIn(self.provider.access_token[:32], node.log + output)
        self.assert_revocable(node)
        return output

    def test_keycloak(self) -> None:
        self.assertIn("groups: developers\n", self.check_flows(self.start(KEYCLOAK)))

    def test_a_refused_device_flow_falls_back_to_the_browser(self) -> None:
        for refusal in "refused", "refused when polled":
            self.assertIn("the flow is off for this client", self.check_flows(self.start(replace(KEYCLOAK, device_flow=refusal))))

    def test_dex(self) -> None:
        self.check_flows(self.start(DEX))

    def test_entra_id_with_200_groups(self) -> None:
        node = self.start(ENTRA, f"group:corp/{GUIDS[-1]}", 'user_claim = "preferred_username"')
        self.assertIn("and 190 more", self.check_flows(node))
        self.assert_pushes(node, basic("any", self.provider.id_token()))

    def test_okta(self) -> None:
        self.check_flows(self.start(OKTA, more='user_claim = "email"'))

    def test_google(self) -> None:
        node = self.start(GOOGLE, "claim:corp/email=alice@corp.example", 'claims = { hd = "corp.example" }')
        self.check_flows(node)
        self.expect(node.ask("POST", "/api/v1/login", bearer(self.provider.id_token(hd=None))), 401)

    def test_gitlab(self) -> None:
        self.check_flows(self.start(GITLAB, "group:corp/corp/till", 'claims = { groups = ["corp", "corp/*"] }'))

    def test_userinfo_counts_only_for_the_same_login(self) -> None:
        node = self.start(OKTA)
        body = urlencode({"access_token": self.provider.access_token})
        for claims, is_down, reason in ({"sub": "bob"}, False, "sub"), ({"at_hash": "other"}, False, "does not belong"), ({}, True, "cannot fetch"):
            self.provider.down = is_down
            grant = json.loads(self.expect(node.ask("POST", "/api/v1/login", bearer(self.provider.id_token(**claims)), body), 200).body)
            self.assertIn(reason, grant["warning"])
            self.expect(self.read(node, bearer(grant["token"])), 403)

    def test_errors_name_their_cause(self) -> None:
        node, opener = self.start(OKTA), browser()
        self.provider.person["nonce"] = "other"
        self.assertIn("belongs to another login", visit(opener, node.url)[2])
        self.secret.write_text("wrong")
        self.assertIn("client authentication failed", visit(opener, node.url)[2])
        self.provider.redirects = []
        state = re.search(r"state=[\w-]+", visit(opener, node.url)[1])[0]
        self.assertIn("not assigned", visit(opener, f"{node.url}/login?{state}&error=access_denied&error_description=not+assigned")[2])
        self.provider.issuer += "/tenant"
        self.assertIn(f"names the issuer {self.provider.issuer}", visit(opener, node.url)[2])
        self.reconfigure(node, self.provider.table())
        self.assertRegex(visit(opener, node.url + "/login")[2], r"/tenant/\.well-known/openid-configuration.*discovery_url")


@needs_tools("glewlwyd/usr/bin/glewlwyd")
class RealProvider(ProviderScenario):
    def test_glewlwyd(self) -> None:
        provider, node = self.serve(Glewlwyd(self.home)), self.site("")
        provider.set_up()
        provider.add_user("alice", "Alice@Corp.example", [*GUIDS[1:], "developers"])
        provider.add_user("bob", "bob@corp.example", ["sales"])
        both = ["code", "device_authorization"]
        for method, flows in ("none", ["code"]), ("client_secret_post", both), ("client_secret_basic", both):
            secret = "" if method == "none" else "a-secret"
            self.secret.write_text(secret)
            provider.add_client(method, flows, self.redirects(node), secret, method)
            table = f'[[access.oidc]]\nname = "corp"\nissuer = "{provider.issuer}"\nclient_id = "{method}"\nscopes = ["openid"]\n'
            table += 'operators = ["group:corp/developers"]\n' + (f'client_secret_file = "{self.secret}"\n' if secret else "")
            self.reconfigure(node, CLOSED + table + rule("oci/site", "group:corp/developers", "push") + SITE)
            opener = browser()
            status, url, text = provider.sign_in("alice", node.url, opener)
            self.assertEqual((status, url), (200, node.url + "/"), text + provider.log.read_text()[-2000:])
            output = self.run_login(node, lambda page: provider.sign_in("alice", page, browser()), bool(secret))
            self.assertEqual("open this page" in output, flows != both, output)
            self.assert_pushes(node, self.saved(node))
        self.assertEqual(provider.sign_in("bob", node.url, browser())[0], 403)
        provider.add_user("carol", "carol@corp.example", [])
        # Without groups in the ID token, the node asks the UserInfo endpoint.
        self.assertEqual(provider.sign_in("carol", node.url, browser())[0], 403)
        self.assertNotIn("UserInfo", node.log)

        provider.close()
        self.assertIn("site/app", visit(opener, node.url + "/?find=")[2])
        self.assert_pushes(node, self.saved(node))
        self.assert_revocable(node)
        self.assertEqual(visit(opener, node.url)[1], node.url + "/login")
