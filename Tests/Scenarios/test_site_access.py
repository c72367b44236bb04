"""What CI and enrolled sites may do after `edgenode setup` (docs/access.md)."""

import json
import re
import subprocess

from harness import PROGRAM, basic, token_table, wait_until
from ports import free_port
from rollouts import RolloutScenario
from sites import SiteScenario
from upstreams import Image, Registry


class HeadOffice(SiteScenario):
    def setUp(self):
        self.source = self.serve(Registry([basic("hq", "secret")]))
        for name in "db", "vault":
            self.source.add(name, "1", Image(name))
        password = self.node().write("password", "secret")
        upstream = f'[[registry.upstream]]\nname = "vendor.example"\nurl = "{self.source.url}"\nuser = "hq"\npassword_file = "{password}"\n'
        self.head_office(upstream + '[[go.hosted]]\nmodules = ["corp.example"]\n')
        self.expect(self.hq.push("site/till", "1", Image("1"), self.hq.ci), 201)

    def test_ci_may_push_and_roll_out_and_nothing_else(self):
        hq, runner = self.hq, self.node()
        runner.environment["SSL_CERT_FILE"] = str(runner.write("ca.crt", hq.ask("GET", "/client-config/ca.crt").body.decode()))

        def ci(line, status=0, stdin=""):
            result = subprocess.run([PROGRAM, *line.split()], env=runner.environment, cwd=runner.folder, input=stdin, capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual(result.returncode, status, f"{line}: {result.stdout}{result.stderr}")
            return result.stdout + result.stderr

        login = re.search(r"edgenode (login .*)", hq.setup_output)[1]
        for wrong, status in ("", 65), ("edgenode_wrong", 77), ("password", 77):
            ci(login, status, wrong)
        ci(login, stdin=hq.ci_token + "\r\n")
        self.assertEqual((runner.folder / ".config/edgenode/logins.json").stat().st_mode & 0o777, 0o600)
        (runner.folder / "lib").mkdir()
        runner.write("lib/go.mod", "module corp.example/lib\n")
        ci("publish lib corp.example/lib@v1.0.0")
        self.enrolled_shop("shop-a", more='[go]\n[[policy]]\ntag = "beta"\naction = "deny"\nreason = "no betas"\n')
        create = f"rollout create till --to shop-* --from {hq.host}/site/till:1"
        self.assertEqual(ci(create).count(f"using https://{hq.host}"), 1)
        ci(create + " --from corp.example/lib@v1.0.0")
        ci("rollout wait till --timeout 60s")
        self.assertIn("site/till:1", ci("rollout show till"))
        self.expect(hq.push("site/till", "beta", Image("beta"), hq.ci), 201)
        ci(create + " --from site/till:beta")
        wait_until(lambda: "no betas" in ci("fleet --json"), "CI learns why the site has failed")
        ci("rollout rollback till")
        self.add_site("shop-canary")
        ci(create + " --canary shop-canary")
        ci("rollout promote till")
        self.assertRegex(ci("rollout history till").split("using")[0].splitlines()[-1], "token ci +released")

        settings = runner.write("policy.toml", '[[policy]]\ntag = "latest"\naction = "deny"\nreason = "no"\n')
        for line in "rollout remove till", "fleet forget shop-a", "site add shop-b", "site remove shop-a", f"pins --url https://{hq.host}":
            ci(line, 77)
        self.assertIn("only what it may pull", ci(create + " --from vendor.example/db:1", 77))
        manifest = runner.write("compose.yaml", "services:\n  till:\n    image: site/till:1\n")
        self.assertIn(f"{hq.host}/site/till", ci(f"{create} --from {manifest}", 65))
        hq.write("conf.d/rule.toml", '[[access.rule]]\ncontent = "oci/vendor.example/db"\nwho = "role:deployer"\ngrant = "private"\n')
        hq.command("reload")
        ci(create + " --from vendor.example/db:1")
        for more in f"--settings {settings}", "--from vendor.example/vault:1", "--from vendor.example/vault:1 --dry-run":
            ci(f"{create} {more}", 77)
        hq.command(*create.split(), "--settings", settings)
        for line in create, "rollout rollback till":
            self.assertIn("settings", ci(line, 77))
        self.expect(hq.ask("DELETE", "/v2/site/till/manifests/1", hq.ci), 403)

        admin = basic("any", re.search(r"admin token +(\S+)", hq.setup_output)[1])
        for path in "/", "/?fleet", "/api/v1/fleet", "/api/v1/status", "/metrics":
            self.expect(hq.ask("GET", path), 401)
            self.expect(hq.ask("GET", path, admin), 200)

        # A machine with a stopped node of its own does not fall back to the login.
        ci("gc")
        ci("rollout rollback till", 69)
        self.assertIn("stays valid", ci(f"logout --url https://{hq.host}"))
        ci(f"fleet --url https://{hq.host}", 77)

    def test_an_administrator_warms_and_pins_from_another_machine(self):
        hq, laptop = self.hq, self.node()
        laptop.configure("")
        laptop.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        self.assertIn("sudo edgenode setup", laptop.command("site", "add", "shop-a", check=False).stderr)
        url, token = f"https://{hq.host}", re.search(r"admin token +(\S+)", hq.setup_output)[1]
        laptop.write(".netrc", f"machine localhost login admin password {token}\n")
        self.assertIn("client-config", laptop.command("pins", "--url", url, check=False).stderr)
        laptop.environment["SSL_CERT_FILE"] = str(laptop.write("ca.crt", hq.ask("GET", "/client-config/ca.crt").body.decode()))
        hq.write("conf.d/rule.toml", '[[access.rule]]\ncontent = "oci/vendor.example/db"\nwho = "role:admin"\ngrant = "private"\n')
        hq.command("reload")
        both = ["oci/site/till:1", "oci/vendor.example/db:1"]
        for verb, expected in ("warm", []), ("pin", both), ("unpin", []), ("warm --pin", both):
            laptop.command(*verb.split(), "--url", url, f"{hq.host}/site/till:1", "vendor.example/db:1")
            self.assertEqual(hq.command("pins").stdout.split(), expected)
        hq.stop()
        self.assertIn("node.listen", laptop.command("pins", "--url", url, check=False).stderr)

    def login_of(self, shop):
        files = (path.read_bytes() for path in (shop.folder / ".local/share/edgenode/site").iterdir() if path.is_file())
        return "Bearer " + re.search(rb"edgenode_site_[\w-]+", b" ".join(files))[0].decode()

    def test_a_site_pulls_hosted_content_and_its_rollouts_until_it_is_removed(self):
        hq, shop = self.hq, self.enrolled_shop("shop-a")
        own, other = self.login_of(shop), self.login_of(self.enrolled_shop("depot"))

        def pulls(login):
            return [hq.ask("GET", f"/v2/{name}/manifests/1", login).status == 200 for name in ("site/till", "vendor.example/db", "vendor.example/vault")]

        self.assertEqual(pulls(own), [True, False, False])
        hq.command("rollout", "create", "db", "--from", "vendor.example/db:1", "--to", "shop-*")
        waited = hq.command("rollout", "wait", "db", "--timeout", "60s", check=False)
        self.assertEqual(waited.returncode, 0, waited.stdout)
        self.expect(shop.ask("GET", "/v2/vendor.example/db/manifests/1"), 200)
        self.assertEqual((pulls(own), pulls(other)), ([True, True, False], [True, False, False]))
        self.expect(hq.push("site/till", "2", Image("2"), own), 403)
        for path in "/api/v1/fleet", "/api/v1/rollouts/db", "/metrics":
            self.expect(hq.ask("GET", path, own), 403)

        hq.write("conf.d/depot.toml", '[[registry.hosted]]\nname = "stock"\npush = ["token:ci"]\npull = ["site:depot"]\n')
        hq.command("reload")
        self.expect(hq.push("stock/app", "1", Image("stock"), hq.ci), 201)
        self.assertEqual([hq.ask("GET", "/v2/stock/app/manifests/1", login).status == 200 for login in (own, other)], [False, True])

        rule = '[[access.rule]]\ncontent = "oci"\nwho = "{}"\ngrant = "{}"\n'
        for who, grant, allowed in ("site:shop-*", "nothing", False), ("site:shop-*", "public", False), ("anyone", "nothing", True):
            hq.write("conf.d/rule.toml", rule.format(who, grant))
            hq.command("reload")
            self.assertEqual((pulls(own), pulls(other)), ([allowed, allowed, False], [True, False, False]), (who, grant))

        hq.command("rollout", "create", "db", "--from", "vendor.example/db:1", "--to", "depot")
        self.assertEqual((pulls(own), pulls(other)), ([True, False, False], [True, True, False]))
        wait_until(lambda: "untargeted" in shop.command("status").stdout, "the site learns that it is no target")

        realm = re.search(r'realm="https://[^/]+([^"]+)', hq.ask("GET", "/v2/").headers["WWW-Authenticate"])[1]
        session = "Bearer " + json.loads(hq.ask("GET", realm, own).body)["token"]
        self.assertTrue(pulls(session)[0])
        self.site("remove", "shop-a")
        self.assertEqual(pulls(own) + pulls(session), [False] * 6)


class Setup(RolloutScenario):
    def test_hosted_modules_default_to_the_domain_above_the_name(self):
        for words, more, expected in [
            ("hq.eu.corp.example", "", ["eu.corp.example"]),
            ("example.co.uk", "", ["example.co.uk"]),
            ("10.0.0.1", "", []),
            ("hq.corp.example --no-modules", "", []),
            ("hq.corp.example --modules git.example/team", "", ["git.example/team"]),
            ("hq.corp.example", 'private = ["corp.example"]\n', []),
            ("hq.corp.example", '[go]\nupstreams = "https://athens.corp.example"\n', []),
        ]:
            node = self.node()
            node.configure(more)
            node.command("setup", "--name", *words.split())
            self.assertEqual(re.findall(r'modules = \["(.*)"]', (node.folder / "conf.d/setup.toml").read_text()), expected, words)

    def test_a_site_is_complete_only_while_a_client_may_pull(self):
        self.office(more='[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n')
        self.expect(self.hq.push("site/till", "1", Image("1")), 201)
        shop = self.shop("shop-a", more='[[access.rule]]\ncontent = "oci/site"\nwho = "users"\ngrant = "private"\n')
        self.create(source="site/till:1")
        self.reaches("shop-a", "failed", "no client")
        self.assertRegex(shop.command("doctor", "--offline", check=False).stdout, "PROBLEM.*no client")
        for more, state in (token_table("till"), "complete"), ("", "failed"):
            shop.configure(shop.text + self.trust() + more)
            shop.command("reload")
            self.reaches("shop-a", state)
