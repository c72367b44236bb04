"""Private images through an outage: saved credential hashes and the pull secrets of `[keep]` (docs/access.md)."""

import base64
import json
import os
import ssl
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import ClusterScenario
from harness import ROOT, basic, token, token_table, wait_until
from networks import isolate
from requirements import needs_root
from rollouts import pins
from sites import SiteScenario
from upstreams import Image, Registry, Server

HOST, HASHES = "registry.corp.test", "verified-credentials.json"
SHOP, OTHER, WRONG = basic("shop", "hunter2"), basic("other", "swordfish"), basic("shop", "guess")
IMAGES = {"till": Image("till", os.urandom(2 << 20)), "report": Image("report")}


def secret(server, login):
    auths = {"auths": {server: {"auth": login.split()[1]}}}
    return {"data": {".dockerconfigjson": base64.b64encode(json.dumps(auths).encode()).decode()}}


def hashes(node):
    return next(node.folder.rglob(HASHES))


class PrivateScenario(ClusterScenario, SiteScenario):
    def setUp(self):
        self.registry = self.serve(Registry([SHOP, OTHER]))
        for name, image in IMAGES.items():
            self.registry.add(f"shop/{name}", "1", image)
        self.table = '[registry]\npublic = false\nfresh_for = "0s"\n' + self.registry.table(HOST)
        self.secrets = {}
        self.pods = [{"spec": {"containers": [{"name": name, "image": f"{HOST}/shop/{name}:1"} for name in IMAGES]}}]

    def keep(self, more):
        """Starts a mock Kubernetes API with `self.pods` and `self.secrets`, and returns the [keep] table for it."""
        self.api, files = self.serve(Server()), self.node()

        def answer(request):
            if "/secrets/" in request.path:
                found = self.secrets.get(request.path.removeprefix("/api/v1/namespaces/").replace("/secrets/", "/"))
                return 200 if found else 404, {}, json.dumps(found).encode()
            page = {"metadata": {}, "items": self.pods if "/pods" in request.path else []}
            return 200, {}, b"" if "watch=" in request.path else json.dumps(page).encode()

        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api -keyout key -out ca"
        subprocess.run([*request.split(), "-addext", "subjectAltName=IP:127.0.0.1"], cwd=files.folder, check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(files.folder / "ca", files.folder / "key")
        self.api.hook, listener = answer, self.api.listener
        listener.get_request = lambda: (context.wrap_socket(listener.socket.accept()[0], server_side=True), None)
        files.write("namespace", "edgenode")
        return (
            f'[keep]\nkubernetes = true\napi_server = "{self.api.url.replace("http", "https")}"\n'
            f'ca_file = "{files.folder}/ca"\ntoken_file = "{files.write("token", "reader")}"\n{more}\n'
        )

    def replies(self, node, name, login, **options):
        image = IMAGES[name]
        for path in ("manifests/1", f"manifests/{image.digest}", *(f"blobs/{digest}" for digest in image.blobs)):
            yield node.ask("GET", f"/v2/shop/{name}/{path}?ns={HOST}", login, **options)

    def pull(self, node, name, login=SHOP, **options):
        replies = [self.expect(reply, 200) for reply in self.replies(node, name, login, **options)]
        self.assertEqual(replies[-1].body, IMAGES[name].layer)

    def assert_refused(self, node, name, logins=(None, WRONG), status=401, **options):
        for login in logins:
            for reply in self.replies(node, name, login, **options):
                self.expect(reply, status)

    def wait_for_status(self, node, text):
        def shown():
            time.sleep(0.3)
            output = node.command("status", check=False).stdout
            return text in output and output

        return wait_until(shown, f"the status says: {text}", 60)

    def restart_offline(self, node, *pulled, login=SHOP):
        """Kills the node once it has committed the `pulled` images, which a client receives before that."""
        self.registry.down = True
        paths = [f"/v2/shop/{name}/blobs/{digest}?ns={HOST}" for name in pulled for digest in IMAGES[name].blobs]
        wait_until(lambda: all(node.ask("HEAD", path, login).status == 200 for path in paths), "the blobs are stored")
        node.stop()
        node.start()

    def downloads(self, name):
        return sum(method == "GET" and IMAGES[name].layer_digest in path and login in self.registry.logins
                   for method, path, login in self.registry.requests)


class SavedCredentials(PrivateScenario):
    def test_they_survive_a_crash_until_the_registry_rejects_them(self):
        node = self.node(self.table + '[access]\nproven_for = "0s"\n')
        self.pull(node, "till")
        self.pull(node, "till", OTHER)
        self.pull(node, "report", OTHER)
        self.registry.logins.remove(OTHER)
        self.assert_refused(node, "till", [OTHER])
        self.restart_offline(node, "report", login=OTHER)
        self.pull(node, "till")
        self.assert_refused(node, "till", [None, WRONG, OTHER])
        self.assert_refused(node, "report", [SHOP])
        self.assertEqual(hashes(node).stat().st_mode & 0o777, 0o600)
        for text in ("hunter2", SHOP.split()[1]):
            self.assertNotIn(text, hashes(node).read_text() + node.log)
        node.stop()
        hashes(node).write_text("{")
        node.start()
        self.assert_refused(node, "till", [SHOP])
        self.assertIn(HASHES, node.log)

    def test_a_silent_registry_delays_a_pull_only_briefly(self):
        node = self.node(self.table)
        self.pull(node, "report")
        self.restart_offline(node, "report")
        self.registry.down, self.registry.hook = False, lambda request: time.sleep(60)
        start = time.monotonic()
        self.pull(node, "report")
        self.assertLess(time.monotonic() - start, 25)

    def test_old_hashes_of_a_release_last_only_for_kept_images(self):
        node = self.node(self.table + f'[access]\noffline_grace = "1s"\n[keep]\nimages = ["{HOST}/shop/till:1"]\ninterval = "1s"\n')
        for name in ("report", "till"):
            self.pull(node, name)
        self.assertNotIn("PROBLEM", self.wait_for_status(node, "1 of 1 images"))
        node.stop()
        hashes(node).write_bytes((ROOT / "Tests/Data/releases/credential-hashes" / HASHES).read_bytes())
        self.restart_offline(node)
        self.pull(node, "till")
        self.assert_refused(node, "till", [OTHER])
        self.assert_refused(node, "report", [SHOP])


class PullSecrets(PrivateScenario):
    def test_every_node_serves_kept_images_offline_to_each_named_secret(self):
        self.secrets = {"shop/stale": secret(HOST, WRONG), "shop/elsewhere": secret(f"{HOST}/lab", basic("lab", "x"))}
        keep = self.keep('pull_secrets = ["shop/stale", "shop/elsewhere", "shop/corp", "own"]')
        nodes = self.cluster(2, self.table + keep)
        self.assertIn("shop/corp: it does not exist", self.wait_for_status(nodes[0], "pullSecrets"))
        self.secrets |= {"shop/corp": secret("*.corp.test", SHOP), "edgenode/own": secret(f"https://{HOST}/v2/shop", OTHER)}
        for node in nodes:
            self.assertNotIn("PROBLEM", self.wait_for_status(node, "2 of 2 images"))
            self.assert_refused(node, "till")
        self.assertEqual(self.downloads("till"), 1)
        self.assertNotIn(basic("lab", "x"), [login for _, _, login in self.registry.requests])
        self.api.down = True
        for node in nodes:
            self.restart_offline(node)
            self.pull(node, "till")
            self.pull(node, "report", OTHER)
            self.assert_refused(node, "till")

    def test_simultaneous_pulls_share_a_download_and_peers_pin_it_without_a_secret(self):
        running = {"name": "till", "image": f"{HOST}/shop/till:1", "imageID": f"{HOST}/shop/till@{IMAGES['till'].digest}"}
        self.pods = []
        nodes = self.cluster(3, self.table + self.keep(""))
        self.registry.hook = lambda request: time.sleep(0.5 * (request.command == "GET" and "/blobs/" in request.path))
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self.pull(node, "till"), nodes[:2] * 2))
        self.pods = [{"spec": {"containers": [running]}, "status": {"containerStatuses": [running]}}]
        for node in nodes:
            self.assertNotIn("PROBLEM", self.wait_for_status(node, "2 of 2 images"))
            self.assertEqual(pins(node), ["oci/" + running["imageID"]])
        self.assertEqual(self.downloads("till"), 1)

    def test_credentials_are_reused_only_if_enabled_and_no_rule_shares_the_image(self):
        keep, reuse = self.table + self.keep('interval = "1s"'), "reuse_credentials = true\n"
        rule = f'[[access.rule]]\ncontent = "oci/{HOST}/shop/report"\nwho = "anyone"\ngrant = "private"\n'
        for more in ("", reuse + rule):
            node = self.node(keep + more)
            self.pull(node, "till")
            self.wait_for_status(node, "1 of 2 images")
        node = self.node(keep + reuse)
        self.pull(node, "till")
        self.wait_for_status(node, "2 of 2 images")
        self.assertEqual(self.downloads("report"), 1)
        self.restart_offline(node)
        self.pull(node, "report")
        self.assert_refused(node, "report")

    def test_invalid_and_ineffective_settings_are_reported(self):
        node = self.node()
        for name, message in (("../pods", "NAMESPACE/NAME"), ("a/b/c", "NAMESPACE/NAME"), ("corp", "has no effect")):
            node.configure(f'[keep]\npull_secrets = ["{name}"]\n')
            result = node.command("config", "check", check=False)
            self.assertIn(message, result.stdout + result.stderr)


@needs_root
class OtherMachines(PrivateScenario):
    LAN, PUBLIC = "10.56.0.2", "11.0.0.2"

    def setUp(self):
        isolate(self, self.LAN, self.PUBLIC)
        super().setUp()

    def test_only_registry_credentials_from_the_lan_are_accepted_without_tls(self):
        self.assert_refused(self.node(self.table), "till", [None, SHOP], 403, source=self.LAN)
        node = self.node(self.table + "[access]\nplaintext_registry_credentials = true\n" + token_table("ci"))
        for _ in ("online", "offline"):
            self.pull(node, "till", source=self.LAN)
            self.assert_refused(node, "till", source=self.LAN)
            self.assert_refused(node, "till", [token("ci")], 403, source=self.LAN)
            self.assert_refused(node, "till", [None, SHOP], 403, source=self.PUBLIC)
            self.restart_offline(node, "till")

    def test_an_enrolled_site_requires_the_secret_but_not_for_hosted_images(self):
        hq, hosts = self.head_office(), self.node().folder
        self.expect(hq.push("site/app", "1", IMAGES["report"], hq.ci), 201)
        (hosts / HOST).mkdir()
        (hosts / HOST / "hosts.toml").write_text(f'server = "{self.registry.url}"\n')
        self.secrets = {"shop/corp": secret(HOST, SHOP)}
        more = f'[registry]\nfresh_for = "0s"\ncontainerd_hosts = "{hosts}"\n' + self.keep('pull_secrets = ["shop/corp"]')
        node = self.enrolled_shop("oslo", more=more)
        self.wait_for_status(node, "2 of 2 images")
        for _ in ("online", "offline"):
            self.pull(node, "till")
            self.assert_refused(node, "till")
            self.expect(node.ask("GET", "/v2/site/app/manifests/1"), 200)
            hq.stop()
            self.restart_offline(node)
