"""In dockerd's tunnels, what the node cannot serve goes to the real registry (Sources/Node/tunnels.md)."""

import http.client
import json
import os
import re
import signal
import ssl
import time
from urllib.parse import urlencode

from client_nodes import ClientNodeScenario
from full_stores import data_directory
from harness import ROOT, Reply, Scenario, basic, freeze, token, token_table, wait_until
from networks import isolate
from requirements import needs_root
from rollouts import site_of
from test_registry_tunnel import settings_of
from token_registry import TOKEN_HOST, Certificate, ProxyTo, TokenRegistry
from upstreams import Image, Registry, digest_of

NAME = "registry.corp.example"
LOGIN = basic("shop", "secret")
FIXTURE = ROOT / "Tests/Data/releases/docker-proxy/docker-proxy.json"


class Docker:
    """Sends requests through a node, as dockerd does."""

    def __init__(self, node, ca, source="127.0.0.1", secret=None):
        self.node, self.source = node, source
        self.context = ssl.create_default_context(cadata=ca)
        self.proxy_headers = {"Proxy-Authorization": f"Bearer {secret}"} if secret else {}

    def ask(self, method, path, login=None, body=None, headers=None):
        connection = http.client.HTTPSConnection("127.0.0.1", self.node.port, timeout=100, source_address=(self.source, 0), context=self.context)
        connection.set_tunnel(NAME, 443, self.proxy_headers)
        try:
            connection.request(method, path, body, {"Host": NAME, **({"Authorization": login} if login else {}), **(headers or {})})
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())
        finally:
            connection.close()

    def session(self, scope, login=None, identity_token=None):
        """Returns the Authorization header that the classic image store gets after its ping."""
        path, service = re.fullmatch(rf'Bearer realm="https://{NAME}(.+)",service="(.+)"', self.ask("GET", "/v2/").headers["WWW-Authenticate"]).groups()
        fields = {"service": service, **({"scope": f"repository:{scope}"} if scope else {})}
        if identity_token:
            reply = self.ask("POST", path, body=urlencode({**fields, "grant_type": "refresh_token", "refresh_token": identity_token}))
        else:
            reply = self.ask("GET", f"{path}?{urlencode(fields)}", login)
        return "Bearer " + json.loads(reply.body)["access_token"]

    def manifest(self, name, login=None, **options):
        repository, _, tag = name.partition(":")
        return self.ask("GET", f"/v2/{repository}/manifests/{tag}", self.session(f"{repository}:pull", login, **options))

    def log_in(self, login):
        return self.ask("GET", "/v2/", self.session(None, login))


class RealRegistry(Scenario):
    def start_registry(self):
        self.certificate = Certificate(NAME, TOKEN_HOST)
        self.registry = self.serve(TokenRegistry(self.certificate, LOGIN))
        self.proxy = self.serve(ProxyTo(self.registry))
        self.images = {name: Image(name) for name in ("vendor/agent:1", "vendor/agent:2", "open/tool:1", "open/banned:1", "open/local:1")}
        for name, image in self.images.items():
            self.registry.add(*name.split(":"), image)

    def save_docker_settings(self, node, **changes):
        """Does the part of `edgenode clients configure`, and returns the dockerd of the node's machine."""
        settings = {**json.loads(FIXTURE.read_text()), "earlierProxy": self.proxy.url, **changes}
        node.write("settings", json.dumps(settings)).replace(data_directory(node) / FIXTURE.name)
        return Docker(node, settings["authorityCertificate"], secret=settings["secret"])

    def assert_pulls(self, docker, name, login=None, **options):
        repository, image = name.partition(":")[0], self.images[name]
        self.assertEqual(self.expect(docker.manifest(name, login, **options), 200).body, image.manifest)
        session = docker.session(f"{repository}:pull", login, **options)
        self.assertEqual(self.expect(docker.ask("GET", f"/v2/{repository}/blobs/{image.layer_digest}", session), 200).body, image.layer)

    def assert_unasked(self, action):
        """Returns the result of `action`, which must cause no request to the real registry."""
        before = len(self.registry.requests)
        result = action()
        self.assertEqual(self.registry.requests[before:], [])
        return result


class Site(RealRegistry, ClientNodeScenario):
    def open_shop(self):
        """The head office reaches only the repository `pos` of the registry, which it rolls out."""
        self.start_registry()
        source = self.serve(Registry([basic("office", "pw")]))
        self.images["pos:1"] = Image("pos")
        source.add("pos", "1", self.images["pos:1"])
        source.add("vendor/agent", "1", self.images["vendor/agent:1"])
        password = self.node().write("password", "pw")
        upstream = source.table(NAME, f'user = "office"\npassword_file = "{password}"')
        policy = '[[policy]]\nrepository = "open/banned"\naction = "deny"\nreason = "banned at the head office"\n'
        self.head_office(upstream + policy, options=["--site-scope", "rollouts"])
        rules = '[[access.rule]]\ncontent = "*"\nwho = "network:127.0.0.9/32"\ngrant = "public"\n'
        rules += '[[policy]]\nrepository = "open/local"\naction = "deny"\nreason = "banned at the shop"\n'
        self.shop = self.machine("oslo-1", rules + token_table("till"))
        self.shop.environment["HTTPS_PROXY"] = self.proxy.url
        self.shop.environment["SSL_CERT_FILE"] = str(self.shop.write("registry.crt", self.certificate.pem))
        self.shop.command("join", self.add_site("oslo"))
        self.shop.start()
        self.hq.command("rollout", "create", "pos", "--from", self.hq.write("images.txt", f"{NAME}/pos:1\n"), "--to", "oslo")
        self.hq.command("rollout", "wait", "pos", "--timeout", "100s")
        wait_until(lambda: NAME in str(settings_of(self.shop)), "the shop learns the names")
        self.ca = settings_of(self.shop)["registryAuthority"]
        return Docker(self.shop, self.ca)

    def failed_pulls(self):
        return {pull["name"]: pull["code"] for pull in site_of(self.hq, "oslo")["nodes"][0]["health"].get("failed_pulls", [])}


class Member(Site):
    def test_the_registry_gets_what_the_node_cannot_serve(self):
        docker = self.open_shop()
        with self.subTest("cached content needs no request, whatever the login"):
            for login in None, basic("shop", "expired"):
                self.assert_unasked(lambda login=login: self.assert_pulls(docker, "pos:1", login))

        with self.subTest("the client's own login works, for that client only"):
            self.assert_pulls(docker, "vendor/agent:1", LOGIN)
            self.assert_pulls(docker, "vendor/agent:2", identity_token=self.registry.identity_token)
            self.assert_pulls(docker, "open/tool:1")
            layer = self.images["vendor/agent:2"].layer_digest
            self.expect(docker.ask("GET", f"/v2/vendor/agent/blobs/{layer}", docker.session("vendor/agent:pull")), 401, 403)
            self.expect(self.shop.ask("GET", f"/v2/{NAME}/vendor/agent/blobs/{layer}"), 401, 403, 404)

        with self.subTest("logins"):
            self.expect(docker.log_in(LOGIN), 200)
            self.assertIn(b"incorrect username", self.expect(docker.log_in(basic("shop", "wrong")), 401).body)
            self.expect(self.assert_unasked(lambda: docker.log_in(token("till"))), 200)
            self.assert_pulls(docker, "open/tool:1", token("till"))
            self.assertNotIn(token("till"), [login for _, _, login in self.registry.requests])

        with self.subTest("containerd and BuildKit follow the registry's challenge"):
            self.registry.realm = f"https://{NAME}/v2/token"
            self.assertIn(self.registry.realm, self.expect(docker.ask("HEAD", "/v2/vendor/agent/manifests/2"), 401).headers["WWW-Authenticate"])
            issued = json.loads(docker.ask("GET", "/v2/token?service=vendor&scope=repository:vendor/agent:pull", LOGIN).body)["token"]
            reply = self.expect(docker.ask("HEAD", "/v2/vendor/agent/manifests/2", f"Bearer {issued}"), 200)
            self.assertEqual(int(reply.headers["Content-Length"]), len(self.images["vendor/agent:2"].manifest))
            self.registry.realm = f"https://{TOKEN_HOST}/token"
            self.assertEqual(docker.ask("GET", "/downloads/file").body, b"a web page")

        with self.subTest("a push is streamed, and the node's cache does not make it skip a layer"):
            session = docker.session("pos:push,pull", LOGIN)
            self.expect(docker.ask("HEAD", f"/v2/pos/blobs/{self.images['pos:1'].layer_digest}", session), 404)
            parts = [os.urandom(1 << 20)] * 8
            location = self.expect(docker.ask("POST", "/v2/pos/blobs/uploads/", session), 202).headers["Location"]
            self.expect(docker.ask("PATCH", location, session, iter(parts)), 202)
            digest = digest_of(b"".join(parts) + b"end")
            self.expect(docker.ask("PUT", f"{location}?digest={digest}", session, b"end"), 201)
            self.assertEqual(digest_of(self.registry.blobs["pos", digest]), digest)

        with self.subTest("a denial by policy is final"):
            for name, reason in ("open/banned:1", "banned at the head office"), ("open/local:1", "banned at the shop"):
                reply = self.expect(self.assert_unasked(lambda name=name: docker.manifest(name, LOGIN)), 403)
                self.assertRegex(reply.body.decode(), f"denied by the site's policy: .*{reason}")
            self.expect(self.assert_unasked(lambda: docker.ask("GET", "/v2/open//banned/manifests/1")), 400)

        with self.subTest("a guest gets nothing from the registry"):
            guest = Docker(self.shop, self.ca, source="127.0.0.9")
            self.expect(self.assert_unasked(lambda: guest.manifest("vendor/agent:2", LOGIN)), 401, 403)
            for method, path in ("GET", "/downloads/file"), ("POST", "/v2/pos/blobs/uploads/"), ("GET", "/v2/_catalog"):
                self.expect(self.assert_unasked(lambda method=method, path=path: guest.ask(method, path, LOGIN)), 403)

        with self.subTest("if both refuse, the client and the head office learn the site's reason"):
            # A node reports its three newest failed pulls, and those of one second in alphabetical order.
            time.sleep(1.1)
            self.assertRegex(self.expect(docker.manifest("vendor/agent:1"), 403).body.decode(), f"outside the scope of site .*; {NAME}: unauthorized")
            wait_until(lambda: self.failed_pulls().get(f"{NAME}/vendor/agent:1") == "pull_outside_scope", "the head office lists the pull")
            self.assertNotIn(f"{NAME}/open/tool:1", self.failed_pulls())

        with self.subTest("a client node does the same for its own dockerd"):
            till = self.till(self.site("token", "oslo", "--client")["token"])
            local = self.save_docker_settings(till, registryAuthorities={NAME: self.certificate.pem})
            self.assert_unasked(lambda: self.assert_pulls(local, "pos:1"))
            self.assert_pulls(local, "vendor/agent:2", LOGIN)
            self.expect(till.ask("GET", f"/v2/{NAME}/vendor/agent/blobs/{layer}"), 401, 403, 404)
            for name in "open/banned:1", "open/local:1":
                self.assertIn(b"denied by the site's policy", self.assert_unasked(lambda name=name: local.manifest(name, LOGIN)).body)
            self.assertIn(b"outside the scope of site", local.manifest("vendor/agent:1").body)
            with self.assertRaisesRegex(OSError, "405"):
                Docker(till, self.ca).ask("GET", "/v2/")

        with self.subTest("the head office is down"):
            self.hq.stop()
            self.images["pos:2"] = Image("fix")
            self.registry.add("pos", "2", self.images["pos:2"])
            self.assert_pulls(docker, "pos:2", LOGIN)
        self.assertEqual(set(self.proxy.targets), {f"{NAME}:443", f"{TOKEN_HOST}:443"})


class Outages(Site):
    def test_a_hanging_head_office_and_a_removed_site_stop_no_pull(self):
        docker = self.open_shop()
        freeze(self.hq.process)
        self.assert_pulls(docker, "vendor/agent:1", LOGIN)
        self.assert_unasked(lambda: self.assert_pulls(docker, "pos:1"))
        self.hq.process.send_signal(signal.SIGCONT)
        self.hq.command("site", "remove", "oslo")
        self.assert_pulls(docker, "vendor/agent:2", LOGIN)
        self.registry.down = True
        self.assertRegex(self.expect(docker.manifest("open/tool:2"), 404).body.decode(), r"the site's edgenode: .*; \S+example cannot be reached")

    @needs_root
    def test_a_caller_behind_a_router_needs_a_login_for_an_internal_registry(self):
        isolate(self, "192.168.50.0/24")
        self.open_shop()
        distant = Docker(self.shop, self.ca, source="192.168.50.7")
        self.assert_pulls(distant, "pos:1")
        self.assert_pulls(distant, "vendor/agent:1", LOGIN)
        self.registry.requests.clear()
        self.assertIn(b"needs a login", distant.manifest("open/tool:1").body)
        self.expect(distant.manifest("open/tool:1", basic("shop", "wrong")), 401, 403)
        self.expect(distant.ask("POST", "/v2/pos/blobs/uploads/", "Bearer guessed"), 401)
        self.expect(distant.ask("GET", "/downloads/file", distant.session(None, LOGIN)), 403)
        self.assertEqual({path.partition("?")[0] for _, path, _ in self.registry.requests} - {"/v2/", "/token"}, set())


class OwnMachine(RealRegistry):
    def test_the_stored_settings_serve_only_the_holder_of_their_secret(self):
        self.start_registry()
        source = self.serve(Registry())
        self.images["pos:1"] = Image("pos")
        source.add("pos", "1", self.images["pos:1"])
        node = self.node(source.table(NAME))
        settings = json.loads(FIXTURE.read_text())
        docker = Docker(node, settings["authorityCertificate"], secret=settings["secret"])

        def assert_refused(client):
            with self.assertRaisesRegex(OSError, "405"):
                client.ask("GET", "/v2/")

        assert_refused(docker)
        self.save_docker_settings(node)
        self.assert_unasked(lambda: self.assert_pulls(docker, "pos:1"))
        for secret in None, "guessed":
            assert_refused(Docker(node, settings["authorityCertificate"], secret=secret))
        self.assertIn(b"certificate", self.expect(docker.manifest("vendor/agent:1", LOGIN), 404).body)
        self.save_docker_settings(node, registryAuthorities={NAME: self.certificate.pem})
        self.assert_pulls(docker, "vendor/agent:1", LOGIN)
        self.save_docker_settings(node, authorityKey="damaged")
        assert_refused(docker)
        node.wait_for_log("run edgenode clients configure")
