"""Logins of people: the commands, the pages, revocation, and real clients (docs/access.md)."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import urllib.request
from http.cookiejar import CookieJar
from urllib.error import HTTPError

from cluster import alive_peers
from crashes import REPORTING
from dates import SHIFT, at_date_of
from harness import PROGRAM, ROOT, basic, token, token_table, wait_until
from identity_provider import (
    ROOT_TOKEN,
    SITE,
    IdentityScenario,
    Provider,
    bearer,
    decode,
    encode,
    rule,
)
from ports import free_port
from requirements import needs_root, needs_tools
from upstreams import ModuleProxy

DEVELOPERS = rule("*", "group:corp/developers")
PREFIX = "Bearer edgenode_sso_"


def browser():
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(CookieJar()))
    opener.addheaders = [("Accept", "text/html")]
    return opener


def visit(opener, request, data=None):
    """Returns the status, URL and text of the last response."""
    try:
        response = opener.open(request, data, timeout=60)
    except HTTPError as error:
        response = error
    with response:
        return response.status, response.url, response.read().decode()


class LoginScenario(IdentityScenario):
    def setUp(self):
        self.home = self.node().folder
        self.environment = {"PATH": f"{self.home}:/usr/bin:/bin", "HOME": str(self.home), **REPORTING, **SHIFT}
        (self.home / "docker-credential-edgenode").symlink_to(PROGRAM)
        (self.home / "edgenode").symlink_to(PROGRAM)

    def user(self, *words, stdin="", check=True):
        """Runs a program as the person who logs in."""
        result = subprocess.run(words, env=self.environment, cwd=self.home, input=stdin, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(result.returncode == 0, check, result.stdout + result.stderr)
        return result

    def log_in_by_browser(self, open_page, *words):
        with subprocess.Popen(["edgenode", "login", *words], env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            try:
                self.assertIn("open this page", process.stderr.readline())
                self.assertIn("close this page", open_page(process.stderr.readline().strip())[2])
                output, errors = process.communicate(timeout=60)
            finally:
                process.kill()
        self.assertEqual(process.returncode, 0, errors)
        return output

    def saved(self, node):
        reply = json.loads(self.user("docker-credential-edgenode", "get", stdin=f"127.0.0.1:{node.port}\n").stdout)
        return basic(reply["Username"], reply["Secret"])


class Commands(LoginScenario):
    def test_the_device_flow_gives_a_login_that_outlasts_an_outage(self):
        provider = self.serve(Provider())
        node = self.site('[access]\nstatus = "viewer"\n' + provider.table('role = "viewer"') + DEVELOPERS)
        provider.device_replies = ["access_denied"]
        self.assertIn("access_denied", self.user("edgenode", "login", node.url, check=False).stderr)
        missing = self.user("docker-credential-edgenode", "get", stdin=node.url, check=False)
        self.assertEqual(missing.stdout, "credentials not found in native keychain\n")
        self.user("edgenode", "status", "--url", node.url, check=False)

        provider.device_replies = ["authorization_pending"]
        result = self.user("edgenode", "login", node.url, "--also", "shop.test:4890")
        self.assertIn("WXYZ-1234", result.stderr)
        self.assertIn("logged in as corp/alice", result.stdout)
        self.wait_for_audit(node, "login", "corp/alice")
        self.assertEqual((self.home / ".config/edgenode/logins.json").stat().st_mode & 0o777, 0o600)
        self.user("edgenode", "status", "--url", node.url)
        hosts = [f"127.0.0.1:{node.port}", "shop.test:4890"]
        self.assertEqual(sorted(json.loads(self.user("docker-credential-edgenode", "list").stdout)), hosts)
        pattern = "".join(rf"https://{host}\n\nAuthorization: {PREFIX}[\w-]+\n\n" for host in hosts)
        self.assertRegex(self.user("edgenode", "credentials", "go").stdout, rf"\A{pattern}\Z")

        login, provider.down = self.saved(node), True
        self.restart(node)
        self.expect(self.read(node, login), 200)
        session = bearer(json.loads(node.ask("GET", "/v2/token", login).body)["token"])
        self.expect(self.read(node, session), 200)
        self.user("edgenode", "logout", "--url", node.url)
        self.assertEqual(self.user("edgenode", "credentials", "go").stdout, "")
        for header in login, session:
            self.assert_refused(node, header, "revoked")
        self.restart(node)
        self.assert_refused(node, login, "revoked")

    def test_the_browser_flow_ignores_a_reply_to_another_login(self):
        provider = self.serve(Provider())
        node = self.site(provider.table() + DEVELOPERS)

        def open_page(page):
            port = re.search(r"redirect_uri=.*?%3a(\d+)%2f", page)[1]
            visit(browser(), f"http://127.0.0.1:{port}/callback?code=x&state=y")
            return visit(browser(), page)

        self.assertIn("corp/alice", self.log_in_by_browser(open_page, node.url, "--browser"))
        self.expect(self.read(node, self.saved(node)), 200)
        self.assertIn("https", self.user("edgenode", "login", "http://edge.test", check=False).stderr)

    def test_what_cannot_become_or_stay_a_login(self):
        provider = self.serve(Provider())
        node = self.site(provider.table() + DEVELOPERS)
        login = self.log_in(node, provider.id_token(tenant="shop"))
        many = provider.id_token(roles=list(range(1000)))
        for header, status in (bearer(provider.token()), 403), (bearer(many), 403), (login, 401), (ROOT_TOKEN, 401), (None, 401):
            self.expect(node.ask("POST", "/api/v1/login", header), status)
        changed = decode(login.removeprefix(PREFIX)).replace(b"alice", b"carol")
        self.assert_refused(node, PREFIX + encode(changed), "invalid")
        self.assert_refused(self.node(provider.table()), login, "login_keys")

        self.reconfigure(node, provider.table('claims = { tenant = "sh*", groups = "developers" }') + DEVELOPERS + SITE)
        self.expect(self.read(node, login), 200)
        self.reconfigure(node, provider.table('claims = { tenant = "bank" }'))
        self.assert_refused(node, login, "its claim tenant")
        self.reconfigure(node, self.serve(Provider()).table())
        self.assert_refused(node, login, "with the issuer")
        self.reconfigure(node, '[access]\nlogin_lifetime = "2s"\n' + provider.table())
        brief = self.log_in(node, provider.id_token())
        self.expect(node.ask("GET", "/v2/", brief), 200)
        wait_until(lambda: b"expired" in node.ask("GET", "/v2/", brief).body, "the login expires", 10)


class Pages(IdentityScenario):
    def test_a_browser_signs_in(self):
        provider = self.serve(Provider())
        node = self.site('[access]\nstatus = "viewer"\n' + provider.table('operators = ["group:corp/developers"]') + DEVELOPERS)
        self.expect(node.ask("GET", "/"), 401)
        opener = browser()
        self.assertEqual(visit(opener, node.url)[:2], (200, node.url + "/"))
        self.assertIn("site/app", visit(opener, node.url + "/?find=")[2])
        provider.down = True
        for path in "/scan", "/api/v1/status", "/metrics":
            self.assertEqual(visit(opener, node.url + path)[:2], (200, node.url + path))
        self.assertEqual(visit(opener, node.url + "/v2/site/app/manifests/1")[0], 401)
        alarms = node.url + "/api/v1/alarms?until=2000-01-01T00:00:00.000Z"
        for headers, status in ({"Origin": node.url}, 200), ({"Origin": "http://127.0.0.1:1"}, 403), ({}, 401):
            self.assertEqual(visit(opener, urllib.request.Request(alarms, b"", headers))[0], status)

        status, _, text = visit(browser(), node.url)
        self.assertEqual(status, 503)
        self.assertIn("/?login=password", text)
        self.assertIn("Basic", self.expect(node.ask("GET", "/?login=password", headers={"Accept": "text/html"}), 401).headers["WWW-Authenticate"])

        # The reply to one browser's login does not sign in another browser.
        provider.down = False
        start = self.expect(node.ask("GET", "/login"), 303)
        self.assertIn("HttpOnly", start.headers["Set-Cookie"])
        self.assertEqual(visit(browser(), start.headers["Location"])[0], 403)


class Revocation(IdentityScenario):
    def test_members_accept_and_revoke_the_logins_of_the_issuer(self):
        provider = self.serve(Provider())
        office, shop = self.cluster(2, provider.table() + SITE)
        office.command("tls", "init")
        logins = {name: self.log_in(office, provider.id_token(sub=name)) for name in ("alice", "bob", "carol")}
        wait_until(lambda: shop.ask("GET", "/v2/", logins["alice"]).status == 200, "the member trusts the issuer", 30)
        self.expect(shop.ask("GET", "/v2/", logins["bob"]), 200)
        self.assert_refused(office, self.log_in(shop, provider.id_token()), "login_keys")
        self.expect(shop.ask("DELETE", "/api/v1/login", logins["alice"]), 400)
        self.expect(office.ask("DELETE", "/api/v1/login", logins["alice"]), 200)
        office.command("logout", "--user", "corp/bob")
        self.assertNotIn(b"bob", decode(office.ask("GET", "/api/v1/oidc/revocations").body.decode().strip()))
        wait_until(lambda: shop.ask("GET", "/v2/", logins["bob"]).status == 401, "the revocations arrive", 60)
        self.assert_refused(shop, logins["alice"], "revoked")

        # A member forgets a node that has left, but not that it has issued logins.
        office.process.send_signal(signal.SIGTERM)
        office.process.wait(60)
        wait_until(lambda: alive_peers(shop) == 0, "the issuer has left")
        shop.process.send_signal(signal.SIGTERM)
        shop.process.wait(60)
        shop.start()
        wait_until(lambda: shop.ask("GET", "/v2/", logins["carol"]).status == 200, "the login counts", 10)
        self.assert_refused(shop, logins["bob"], "revoked")
        shop.command("logout", "--user", "corp/carol")
        self.assert_refused(shop, logins["carol"], "revoked")

    def test_the_logins_of_a_revoked_issuer_end(self):
        provider = self.serve(Provider())
        office, stolen = self.cluster(2, provider.table())
        login = self.log_in(stolen, provider.id_token())
        office.command("cluster", "grant", "n2", "issuer")
        wait_until(lambda: office.ask("GET", "/v2/", login).status == 200, "the login counts", 30)
        office.command("reload")
        wait_until(lambda: any(office.folder.rglob("identity/issuers")), "the issuer is saved", 30)
        office.command("cluster", "revoke", "n2")
        office.command("reload")
        wait_until(lambda: office.ask("GET", "/v2/", login).status == 401, "the login ends", 10)

    def test_keys_come_from_a_cluster_parent(self):
        provider = self.serve(Provider())
        office, shop = self.cluster(2, "")
        office.configure(office.base + "parent = true\n" + provider.table())
        shop.configure(shop.base + '[upstream]\nparent = "cluster"\n' + provider.table('keys_url = "parent"'))
        for node in office, shop:
            self.restart(node)
        login = bearer(provider.token())
        wait_until(lambda: shop.ask("GET", "/v2/", login).status == 200, "the keys arrive", 40)

    def test_a_site_follows_the_revocations_of_its_parent(self):
        provider = self.serve(Provider())
        office = self.node(provider.table() + token_table("viewer") + SITE)
        trust = f'[access]\nlogin_keys = ["{office.command("key").stdout.strip()}"]\n'
        shop = self.node(f'[upstream]\nparent = "{office.url}"\n{trust}' + provider.table('keys_url = "parent"'))
        first, second = (self.log_in(office, provider.id_token()) for _ in range(2))
        self.expect(shop.ask("GET", "/v2/", first), 200)
        self.expect(office.ask("DELETE", "/api/v1/login?user=corp/alice", token("viewer")), 403)
        self.expect(office.ask("DELETE", "/api/v1/login", first), 200)
        shop.command("reload")
        wait_until(lambda: shop.ask("GET", "/v2/", first).status == 401, "the revocation arrives", 40)
        self.expect(shop.ask("GET", "/v2/", second), 200)

        office.stop()
        shop.stop()
        saved = next(shop.folder.rglob("identity/revocations"))
        saved.write_text(saved.read_text()[:-20])
        shop.start()
        for login in first, second:
            self.assert_refused(shop, login, "identity/revocations")
        saved.unlink()
        shop.command("reload")
        self.expect(shop.ask("GET", "/v2/", second), 200)

    @at_date_of("login")
    def test_the_first_formats_open(self):
        released, node = ROOT / "Tests/Data/releases/login", self.node("")
        data = next(node.folder.rglob("node.key")).parent
        shutil.copytree(released / "identity", data / "identity")
        tokens = json.loads((released / "tokens.json").read_text())
        table = '[[access.oidc]]\nname = "corp"\nissuer = "https://idp.test"\nclient_id = "cli"\nkeys_url = "parent"\n'
        self.reconfigure(node, f'[access]\nlogin_keys = ["{tokens["signer"]}"]\n' + table + DEVELOPERS + SITE)
        self.fill(node)
        for name in "login", "id_token":
            self.expect(self.read(node, bearer(tokens[name])), 200)
        for name in "logged_out", "of_revoked_user":
            self.assert_refused(node, bearer(tokens[name]), "revoked")


@needs_tools("checkers/python/oidc_provider_mock")
class MockProvider(LoginScenario):
    """oidc-provider-mock is built on Authlib, and so checks the node's side of the code flow independently."""

    def test_the_command_and_the_page_log_in(self):
        port = free_port()
        issuer = f"http://127.0.0.1:{port}"
        words = [sys.executable, "-B", "-m", "oidc_provider_mock", "--port", str(port)]
        environment = {"PYTHONPATH": str(ROOT / ".cache/checkers/python"), **SHIFT}
        server = subprocess.Popen(words, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

        def add_user():
            self.assertIsNone(server.poll())
            claims = json.dumps({"email": "alice@corp.example", "groups": ["developers"]}).encode()
            try:
                return visit(browser(), urllib.request.Request(issuer + "/users/1", claims, {"Content-Type": "application/json"}, method="PUT"))
            except OSError:
                return None

        self.assertEqual(wait_until(add_user, "the provider serves")[0], 204)
        secret = self.home / "secret"
        secret.write_text("a secret\n")
        table = f'[[access.oidc]]\nname = "corp"\nissuer = "{issuer}"\nclient_id = "edgenode"\nclient_secret_file = "{secret}"\n'
        node = self.site(f'[access]\nstatus = "viewer"\n{table}user_claim = "email"\nrole = "viewer"\n' + DEVELOPERS)
        output = self.log_in_by_browser(lambda page: visit(browser(), page, b"sub=1"), node.url, "--client-secret-file", secret)
        self.assertIn("corp/alice@corp.example", output)
        self.expect(self.read(node, self.saved(node)), 200)

        opener = browser()
        form = visit(opener, node.url)[1]
        self.assertTrue(form.startswith(issuer), form)
        status, _, text = visit(opener, form, b"action=deny")
        self.assertEqual(status, 403, text)
        self.assertEqual(visit(opener, visit(opener, node.url)[1], b"sub=1")[:2], (200, node.url + "/"))


@needs_root
@needs_tools("clients/usr/bin/skopeo", "go")
class RealClients(LoginScenario):
    def test_go_and_skopeo_use_the_login(self):
        if "IN_NAMESPACE" not in os.environ:
            # Real clients get a network that has only loopback.
            words = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", sys.executable, "-B", "-m", "unittest", self.id()]
            self.environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "IN_NAMESPACE": "1", "PYTHONPATH": os.path.dirname(__file__), "EDGENODE": PROGRAM, **REPORTING, **SHIFT}
            self.user(*words)
            return
        provider, node = self.serve(Provider()), self.node()
        rules = DEVELOPERS + rule("*", "anyone", "nothing")
        node.configure(f'[go]\nupstreams = "{self.serve(ModuleProxy()).url}"\n' + provider.table() + rules + SITE)
        node.command("tls", "init")
        node.start()
        self.fill(node)
        host, clients = f"127.0.0.1:{node.port}", ROOT / ".cache/clients"
        libraries = ":".join(str(path) for path in clients.glob("**/lib/*-linux-gnu"))
        self.environment |= {
            "SSL_CERT_FILE": str(next(node.folder.rglob("tls/ca.crt"))), "GOPROXY": f"https://{host}", "GOSUMDB": "off",
            "GOAUTH": "edgenode credentials go", "GOFLAGS": "-modcacherw", "GOTOOLCHAIN": "local", "REGISTRY_AUTH_FILE": str(self.home / "auth.json"),
        }
        (self.home / "auth.json").write_text(json.dumps({"credHelpers": {host: "edgenode"}}))
        go = [max((ROOT / ".cache/go").glob("*/bin/go")), "mod", "download", "corp.test/lib@v1.0.0"]
        skopeo = ["env", f"LD_LIBRARY_PATH={libraries}", clients / "usr/bin/skopeo"]
        inspect = [*skopeo, "inspect", "--raw", f"docker://{host}/site/app:1"]
        self.assertIn("401", self.user(*go, check=False).stderr)
        self.assertIn("restricted", self.user(*inspect, check=False).stderr)
        self.user("edgenode", "login", host)
        self.user(*go)
        self.assertIn("schemaVersion", self.user(*inspect).stdout)

        (self.home / "auth.json").write_text("{}")
        log_in = [*skopeo, "login", "-u", "ci", "--password-stdin", host]
        self.user(*log_in, stdin=provider.token(exp=int(time.time()) - 600), check=False)
        self.user(*log_in, stdin=provider.token(groups=["developers"]))
        self.assertIn("schemaVersion", self.user(*inspect).stdout)
