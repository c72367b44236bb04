"""`edgenode join` with a site token: the settings, cluster and CA that a node gets from its site."""

import contextlib
import http.client
import json
import re
import shutil
import socket
import ssl
import subprocess

from cluster import alive_peers
from dates import at_date_of
from harness import ROOT, basic, token_table, wait_until
from layer_updates import Link, Tunnel
from ports import free_port
from rollouts import key_of, pins
from sites import SiteScenario
from upstreams import Image, Registry

TILL = "/v2/site/till/manifests/1"
REGISTRY_NAME = '[registry]\npublic = false\nhosts = ["hq.corp.example:4890"]\n'


def data(node):
    return node.folder / ".local/share/edgenode"


def enrollment(node):
    return json.loads((data(node) / "site/enrollment.json").read_text())


def authority(node):
    """The CA that the node's clients trust."""
    root = data(node) / "site/tls/root.crt"
    return (root if root.exists() else root.with_name("ca.crt")).read_text()


def is_valid(node, name, ca):
    """Whether a client that trusts only `ca` accepts the node under that name."""
    with socket.create_connection(("127.0.0.1", node.port), 30) as connection:
        try:
            ssl.create_default_context(cadata=ca).wrap_socket(connection, server_hostname=name).close()
        except ssl.SSLCertVerificationError:
            return False
    return True


def serves(node):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return node.ask("GET", TILL).status == 200
    return False


def findings(node, *subjects):
    """The findings of doctor that are not ok, as text."""
    found = json.loads(node.command("doctor", "--json", check=False).stdout)
    return "\n".join(f"{f['verdict']} {f['text']} {f.get('remedy')}" for f in found if f["verdict"] != "ok" and f["subject"] in subjects)


class Join(SiteScenario):
    def head_office(self, more=""):
        hq = super().head_office(more)
        self.expect(hq.push("site/till", "1", Image("till"), hq.ci), 201)
        return hq

    def machine(self, name, more=""):
        node = super().machine(name, more)
        node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        return node

    def refused(self, node, status, *words):
        result = node.command(*words, check=False)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stderr

    def test_a_replaced_machine_serves_the_same_clients(self):
        hq = self.head_office(REGISTRY_NAME)
        old = self.enrolled_shop("shop-oslo")
        ca, command = authority(old), re.search(r"  (curl .*) \| sudo sh", old.join_output)[1]
        hq.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop-*")
        hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertEqual(findings(old, "members", "cluster", "parent", "TLS certificate", "node"), "")

        token = self.site("replace", "shop-oslo")["token"]
        self.assertRegex(findings(old, "site"), "PROBLEM .*rejects this node.*join again")
        old.stop()
        self.refused(hq, 1, "rollout", "wait", "till", "--timeout", "100ms")
        new = self.machine("shop-oslo-1")
        new.environment["EDGENODE_NODE_LISTEN"] = old.environment["EDGENODE_NODE_LISTEN"]
        new.command("join", "-", stdin=token + "\r\n")
        new.start()
        hq.command("rollout", "wait", "till", "--timeout", "60s")

        hq.stop()
        new.stop()
        new.start()
        self.expect(new.ask("GET", f"/v2/site/till/blobs/{Image('till').layer_digest}"), 200)
        self.assertEqual([is_valid(new, name, ca) for name in ("127.0.0.1", "hq.corp.example", "corp.example")], [True, True, False])
        self.assertIn("hq.corp.example", subprocess.check_output(command.split(), text=True, timeout=60, env={}))
        self.assertEqual({f.stat().st_mode & 0o077 for f in (data(new) / "site").rglob("*")}, {0})
        saved = enrollment(new)
        for secret in saved["login"], saved["profile"]["secret"]:
            self.assertNotIn(secret, new.log + hq.log + new.command("config", "show").stdout)

    def test_a_node_with_a_corrupt_enrollment_serves_public_content_and_joins_again(self):
        hub, public = self.serve(Registry()), "/v2/library/base/manifests/1"
        hub.add("library/base", "1", Image("base"))
        hq = self.head_office(f'{REGISTRY_NAME}[[registry.upstream]]\nname = "docker.io"\nurl = "{hub.url}"\n')
        node, proxy = self.enrolled_shop("shop-oslo", more="[go]\n"), self.serve(Registry())
        proxy.hook = lambda request: (502, {}, b"")
        hq.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop-*")
        hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.expect(node.ask("GET", public), 200)
        ca, pinned, invalid = authority(node), pins(node), enrollment(node)
        invalid["profile"]["parents"] = ["htt?s://"]
        file = data(node) / "site/enrollment.json"
        file.write_text("")
        node.command("reload")
        copy = data(node) / "site/identity.copy"
        for damaged in file, copy:
            damaged.write_text("")
        self.assertIn("is corrupt", node.command("reload", check=False).stderr)
        self.expect(node.ask("GET", TILL), 200)

        node.environment["HTTPS_PROXY"] = proxy.url
        for text, has_names in (json.dumps(invalid), True), ("{", False):
            node.stop()
            file.write_text(text)
            copy.write_text("")
            if not has_names:
                (data(node) / "names.json").unlink()
            node.start()
            self.expect(node.ask("GET", public), 200)
            for path in TILL, "/v2/site/other/manifests/1", f"{TILL}?ns=hq.corp.example:4890", "/corp.example/lib/@v/list":
                self.assertGreaterEqual(node.ask("GET", path).status, 400, path)
            self.assertTrue(is_valid(node, "hq.corp.example", ca))
            self.assertIn("enrollment.json: is corrupt", " ".join(node.command("status", check=False).stdout.split()))
            self.assertEqual(pins(node), pinned)
        self.assertEqual({target for _, target, _ in proxy.requests}, {"corrupt-enrollment.invalid:443"})
        self.assertRegex(findings(node, "site"), "PROBLEM .*is corrupt.*edgenode site replace")

        node.command("join", self.site("replace", "shop-oslo", "--node", "shop-oslo-1")["token"])
        hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.expect(node.ask("GET", TILL), 200)
        self.assertTrue(is_valid(node, "hq.corp.example", ca))
        self.assertNotIn("is corrupt", node.command("status", check=False).stdout)

    def test_nodes_follow_the_profile(self):
        self.head_office()
        one = self.enrolled_shop("shop-oslo")
        two = self.join(one.token, "shop-oslo-2")
        wait_until(lambda: alive_peers(one) == alive_peers(two) == 1, "the nodes find each other")
        for node in one, two:
            node.stop()
            node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        for node in one, two:
            node.start()
        wait_until(lambda: alive_peers(one) == alive_peers(two) == 1, "they find each other at new addresses")

        ca = authority(two)
        self.site("set", "shop-oslo", "--certificate-name", "10.9.8.7", "--certificate-name", "oslo.corp.example")
        self.site("remove", "shop-oslo", "--node", "shop-oslo-2")
        wait_until(lambda: is_valid(one, "10.9.8.7", ca) and not alive_peers(one), "both changes apply")
        two.stop()
        two.start()
        wait_until(lambda: "removed from the site" in one.command("peers").stdout, "the removed node is refused")
        wait_until(lambda: "removed from the site" in two.command("peers").stdout, "it learns of the refusal")
        one.wait_for_log("removed from the site")
        self.assertNotIn("cluster.member]]", one.log + two.log + findings(two, "membership", "member", "members"))
        self.assertRegex(findings(one, "TLS certificate"), "not valid for oslo.corp.example .*tls init")
        self.assertIn("CA has changed", one.command("tls", "init").stderr)
        wait_until(lambda: is_valid(one, "oslo.corp.example", authority(one)), "the new name applies")
        self.assertNotIn("restart", one.log)

    def test_a_node_follows_the_extended_ca_of_the_head_office(self):
        hq = self.head_office()
        node = self.enrolled_shop("shop-oslo")
        hq.stop()
        hq.command("tls", "init", "--shared", "registry.corp.example")
        hq.start()
        wait_until(lambda: serves(node), "the node reaches the head office again")
        self.assertEqual((data(node) / "site/head-office.crt").read_text(), (data(hq) / "tls/ca.crt").read_text())

    def test_a_wrong_url_of_the_head_office_can_be_corrected(self):
        hq = self.head_office()
        node = self.enrolled_shop("shop-oslo")
        wrong, right = f"https://127.0.0.1:{free_port()}", f"https://127.0.0.1:{hq.port}"
        for count, (url, kept) in enumerate([(wrong, f"https://{hq.host}"), (right, None)], 1):
            self.site("set", "shop-oslo", "--parent", url)
            wait_until(lambda count=count, url=url: node.log.count("applied the site's new profile") >= count and url in enrollment(node)["profile"]["parents"], "the node has the URL")
            self.assertTrue(serves(node))
            self.assertEqual(enrollment(node).get("url"), kept)

    def test_a_running_node_joins_and_joins_again(self):
        self.head_office()
        node = self.machine("box")
        node.start()
        token = self.add_site("shop-oslo", "--single-use")
        self.assertIn("the node is running", node.command("join", token).stdout)
        self.assertTrue(serves(node))
        key = key_of(node)
        self.assertIn("already joined", node.command("join", token).stdout)
        self.assertIn("head office manages", self.refused(node, 78, "cluster", "init"))
        self.assertRegex(self.refused(node, 64, "cluster", "rotate"), "site remove shop-oslo.*site add shop-oslo.*join")
        self.assertIn('site = "shop-oslo"  # the site\'s profile\n', node.command("config", "show").stdout)
        secret = (data(node) / "site/cluster.secret").read_text()
        self.site("remove", "shop-oslo")
        self.refused(node, 77, "join", token)
        self.assertEqual(key_of(node), key)

        self.assertIn("CA has changed", node.command("join", self.add_site("shop-oslo")).stderr)
        self.assertNotEqual(key_of(node), key)
        self.assertNotEqual((data(node) / "site/cluster.secret").read_text(), secret)
        self.assertNotIn("PROBLEM", findings(node, "site", "node", "cluster"))
        self.assertTrue(is_valid(node, "127.0.0.1", authority(node)))
        node.process.terminate()
        self.assertEqual(node.process.wait(60), 0)

    def test_an_image_joins_through_a_proxy_once_the_link_is_up(self):
        hq = self.head_office('[tls]\nnames = ["hq.test"]\n')
        token = self.add_site("shop-*", "--imaging", "--parent", f"https://hq.test:{hq.port}")
        proxy = self.serve(Tunnel(hq))
        proxy.budget = 0
        node = self.machine("shop-7", f'[upstream]\nproxy = "{proxy.url}"\n')
        node.environment["EDGENODE_CLUSTER_JOIN_TOKEN_FILE"] = str(node.write("token", token))
        baked = key_of(node)
        node.start()
        wait_until(lambda: "cannot reach the head office" in node.log, "the first attempt fails")
        self.assertIn("has not joined", findings(node, "site"))
        proxy.budget = None
        wait_until(lambda: serves(node), "the node serves the head office's image")
        self.assertIn(key_of(node), json.dumps(self.site("show", "shop-7")))
        self.assertNotEqual(key_of(node), baked)

    def test_only_the_head_office_gets_the_token_and_the_login(self):
        hq = self.head_office()
        link = self.serve(Link(hq))
        one = self.enrolled_shop("shop-oslo", "--parent", link.url.replace("http", "https"))
        two = self.machine("two")
        self.assertIn("mistyped", self.refused(two, 64, "join", one.token[:-3]))
        self.assertIn("is the head office", self.refused(hq, 64, "join", one.token))
        link.node = one
        self.assertIn("token was not sent", self.refused(two, 65, "join", one.token))
        link.node = hq
        two.command("join", one.token)
        # The machine is also a client, so its system trusts the site's CA.
        link.node = one
        two.environment["SSL_CERT_FILE"] = str(two.write("system.crt", authority(one)))
        self.assertRegex(findings(two, "site"), "cannot reach the head office.*certificate")

        two.configure(f'[upstream]\nparent = "{one.url}"\n')
        self.assertNotIn("login.token", two.command("config", "show").stdout)
        two.configure(f'[upstream]\nparent = "{link.url}"\n')
        self.assertNotIn("login.token", two.command("config", "show").stdout)
        self.assertRegex(findings(two, "site"), "(?s)pulls lack the site's login.*registry.public = false blocks")

    def test_explicit_settings_keep_their_effect(self):
        self.head_office()
        own = '[[registry.hosted]]\nname = "local"\npush = ["token:local"]\n' + token_table("local")
        rule = '[[access.rule]]\ncontent = "oci"\nwho = "network:127.0.0.2/32"\ngrant = "public"\n'
        node = self.enrolled_shop("shop-oslo", more=own + rule)
        del node.ask
        self.expect(node.ask("GET", TILL), 200)
        self.expect(node.ask("GET", TILL, source="127.0.0.2"), 401, 403)
        self.expect(node.push("local/app", "1", Image("app"), basic("local", "edgenode_local")), 201)
        peer = self.join(node.token, "shop-oslo-2")
        wait_until(lambda: alive_peers(node) == alive_peers(peer) == 1, "the nodes find each other")
        self.hq.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop-*")
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        for reference in "1", Image("app").digest:
            self.expect(node.ask("GET", f"/v2/local/app/manifests/{reference}"), 401)
            self.assertNotEqual(peer.ask("GET", f"/v2/local/app/manifests/{reference}").status, 200)
        node.configure('[fleet]\ntrusted_keys = ["typo"]\n')
        self.assertIn("fleet.trusted_keys", self.refused(node, 78, "config", "check"))

    def test_a_node_with_a_parent_joins_a_head_office_with_its_own_certificate(self):
        folder = self.node().folder
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out crt -subj /CN=hq"
        subprocess.run([*request.split(), "-addext", "subjectAltName=DNS:localhost"], cwd=folder, capture_output=True, check=True)
        hq = self.head_office(f'[tls]\ncertificate_file = "{folder}/crt"\nprivate_key_file = "{folder}/key"\n')
        node, token = self.machine("box", f'[upstream]\nparent = "https://{hq.host}"\n'), self.add_site("shop-oslo")
        key = key_of(node)
        self.assertRegex(self.refused(node, 69, "join", token), "certificate.*ca_files")
        node.environment["EDGENODE_UPSTREAM_CA_FILES"] = f"{folder}/crt"
        self.assertIn(key, node.command("join", token).stdout)
        node.start()
        self.expect(node.ask("GET", TILL), 200)

    @at_date_of("site-enrollment")
    def test_a_released_enrollment_yields_the_same_keys(self):
        fixture, node = ROOT / "Tests/Data/releases/site-enrollment", self.machine("box")
        (data(node) / "site").mkdir(parents=True)
        for name in "site/enrollment.json", "node.key":
            shutil.copyfile(fixture / name, data(node) / name).chmod(0o600)
        node.environment["EDGENODE_UPSTREAM_PARENT"] = f"https://127.0.0.1:{free_port()}"
        node.start()
        self.assertTrue(is_valid(node, "hq.corp.example", (fixture / "site/tls/ca.crt").read_text()))
        for name in "site/cluster.secret", "site/tls/node.key":
            self.assertEqual((data(node) / name).read_text(), (fixture / name).read_text())
        node.stop()
        (data(node) / "site/enrollment.json").write_text("{")
        node.command("config", "check")
        (data(node) / "site/identity.copy").unlink()
        self.assertIn("enrollment.json: is corrupt", self.refused(node, 78, "config", "check"))

    def test_doctor_tells_a_challenge_from_a_denial(self):
        hub = f'[access]\nchallenge = true\n[[registry.upstream]]\nname = "docker.io"\nurl = "{self.serve(Registry()).url}"\n'
        for grant, expected in ("public", "^$"), ("nothing", "cannot fetch images"):
            parent = self.node(hub + f'[[access.rule]]\ncontent = "*"\nwho = "anyone"\ngrant = "{grant}"\n')
            node = self.machine("box", f'[upstream]\nparent = "{parent.url}"\n[[registry.upstream]]\nname = "docker.io"\n')
            self.assertRegex(findings(node, "parent"), expected)
