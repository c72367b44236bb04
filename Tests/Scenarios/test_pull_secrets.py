"""Private images through an outage: saved credential hashes and the pull secrets of `[keep]` (docs/access.md)."""

import base64
import json
import os
import ssl
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import ClusterScenario
from dates import at_date_of
from harness import ROOT, basic, token, token_table, wait_until
from networks import isolate
from ports import free_port
from requirements import needs_root, needs_tools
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

    def containerd(self, text, registry=HOST):
        """Returns the [registry] table of a node whose containerd has `text` as the registry's hosts.toml."""
        hosts = self.node().folder
        (hosts / registry).mkdir()
        (hosts / registry / "hosts.toml").write_text(text)
        return f'[registry]\nfresh_for = "0s"\ncontainerd_hosts = "{hosts}"\n'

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
        node.wait_for_log(HASHES)

    def test_a_throttled_address_cannot_use_revoked_credentials(self):
        node = self.node(self.table)
        for name in IMAGES:
            for login in (SHOP, OTHER):
                self.pull(node, name, login)
        self.restart_offline(node, *IMAGES)
        self.registry.down, self.registry.logins = False, {SHOP}
        self.pull(node, "till")
        guesses = [basic("shop", str(number)) for number in range(40)]
        self.assert_refused(node, "till", [OTHER, *guesses])
        self.expect(node.ask("GET", f"/v2/shop/report/blobs/{IMAGES['report'].layer_digest}?ns={HOST}", OTHER), 401)
        self.pull(node, "report")

    def test_a_mirror_without_authentication_verifies_nothing(self):
        mirror = self.serve(Registry())
        node = self.node(self.containerd(f'server = "{self.registry.url}"\n[host."{mirror.url}"]\n'))
        self.pull(node, "till")
        self.restart_offline(node, "till")
        self.registry.down = False
        digest, blob = next(iter(IMAGES["till"].blobs.items()))
        mirror.blobs["shop/till", digest] = blob
        mirror.manifests.update(self.registry.manifests)
        node.ask("GET", f"/v2/shop/till/blobs/{digest}?ns={HOST}", WRONG)
        node.ask("GET", f"/v2/shop/till/manifests/{IMAGES['till'].digest}?ns={HOST}", basic("any", "one"))
        layer = f"/v2/shop/till/blobs/{IMAGES['till'].layer_digest}?ns={HOST}"
        for login in (WRONG, basic("any", "one")):
            self.expect(node.ask("GET", layer, login), 401)
        self.pull(node, "till")

    def test_a_silent_registry_delays_a_pull_only_briefly(self):
        node = self.node(self.table)
        self.pull(node, "report")
        self.restart_offline(node, "report")
        self.registry.down, self.registry.hook = False, lambda request: time.sleep(60)
        start = time.monotonic()
        self.pull(node, "report")
        self.assert_budget(time.monotonic() - start, 25)

    @at_date_of("credential-hashes")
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
        hq = self.head_office()
        self.expect(hq.push("site/app", "1", IMAGES["report"], hq.ci), 201)
        self.secrets = {"shop/corp": secret(HOST, SHOP)}
        more = self.containerd(f'server = "{self.registry.url}"\n') + self.keep('pull_secrets = ["shop/corp"]')
        node = self.enrolled_shop("oslo", more=more)
        self.wait_for_status(node, "2 of 2 images")
        for _ in ("online", "offline"):
            self.pull(node, "till")
            self.assert_refused(node, "till")
            self.expect(node.ask("GET", "/v2/site/app/manifests/1"), 200)
            hq.stop()
            self.restart_offline(node)

    def test_a_member_without_containerd_hosts_withholds_the_private_images_of_its_peers(self):
        hq = self.head_office()
        self.expect(hq.push("site/app", "1", IMAGES["report"], hq.ci), 201)
        chart = self.enrolled_shop("oslo", more=self.containerd(f'server = "{self.registry.url}"\n'))
        self.pull(chart, "till")
        package = self.join(chart.token, "oslo-2")
        self.wait_for_peers([chart, package])
        wait_until(lambda: any(json.loads(path.read_text())["members"] for path in package.folder.rglob("names.json")), "the announcement is saved")
        for _ in ("online", "offline"):
            self.assertNotIn(200, [reply.status for reply in self.replies(package, "till", None)])
            self.expect(package.ask("GET", "/v2/site/app/manifests/1"), 200)
            hq.stop()
            self.restart_offline(package)

    def test_a_new_login_of_the_node_is_not_sent_to_a_mirror(self):
        node = self.node()
        node.environment["HTTPS_PROXY"] = f"http://127.0.0.1:{free_port()}"
        table = self.containerd(f'[host."{self.registry.url}"]\n', "quay.io")
        rule = '[[access.rule]]\ncontent = "*"\nwho = "anyone"\ngrant = "private"\n'
        node.configure(f'{table}docker_config = "{node.write("docker.json", "{}")}"\n{rule}')
        node.start()
        node.write("docker.json", json.dumps({"auths": {"quay.io": {"auth": SHOP.split()[1]}}}))
        wait_until(lambda: node.ask("HEAD", "/v2/shop/till/manifests/1?ns=quay.io") and "reloaded changed" in node.log, "the node reloads", 30)
        self.assertNotIn(SHOP, [login for _, _, login in self.registry.requests])

    @needs_tools("clients/usr/bin/ctr")
    def test_containerd_pulls_directly_what_the_head_office_cannot_and_status_says_so(self):
        self.head_office(self.registry.table("docker.io") + self.registry.table(HOST))
        images = [f"{registry}/shop/till:1" for registry in ("docker.io", HOST)]
        self.pods = [{"spec": {"containers": [{"image": image} for image in images]}}]
        self.secrets = {"shop/hub": secret("docker.io", SHOP), "shop/corp": secret(HOST, SHOP)}
        server = f'server = "{self.registry.url}"\n'
        node = self.enrolled_shop("oslo", more=self.containerd(server) + self.keep('pull_secrets = ["shop/hub", "shop/corp"]'))
        tools, socket = ROOT / ".cache/clients/usr/bin", node.folder / "socket"
        config = node.write("daemon.toml", 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]')
        command = [tools / "containerd", "-c", config, "-a", socket, "--root", node.folder / "root", "--state", node.folder / "state"]
        daemon = self.enterContext(subprocess.Popen(["unshare", "--net", "--mount", *command], stderr=subprocess.DEVNULL))
        self.addCleanup(daemon.kill)
        wait_until(socket.exists, "containerd listens")
        (node.folder / "_default").mkdir()
        node.write("_default/hosts.toml", f'{server}[host."http://127.0.0.1:{node.port}"]\n')
        for image in images:
            command = [tools / "ctr", "-a", socket, "content", "fetch", "--hosts-dir", node.folder, "-u", "shop:hunter2", image]
            result = subprocess.run(command, env={}, capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(result.returncode, 0, result.stderr)
        status = self.wait_for_status(node, "0 of 2 images")
        for image in images:
            self.assertRegex(status, f"{image} is in use but not stored.*give the parent credentials")

    def test_joining_a_site_shares_only_what_the_head_office_has_credentials_for(self):
        login = f'user = "shop"\npassword_file = "{self.node().write("password", "hunter2")}"'
        hq = self.head_office(self.registry.table(HOST, login) + self.registry.table("ghcr.io", login))
        node = self.machine("oslo-1", self.containerd(f'server = "{self.registry.url}"\n', "quay.io"))
        node.start()
        layer = f"/v2/shop/till/blobs/{IMAGES['till'].layer_digest}?ns=quay.io"
        for path in ("/v2/shop/till/manifests/1?ns=quay.io", layer):
            self.expect(type(node).ask(node, "GET", path, SHOP), 200)
        wait_until(lambda: any(node.folder.rglob(HASHES)), "the credentials are saved")
        node.process.terminate()
        node.process.wait(60)
        node.command("join", self.add_site("oslo"))
        hq.command("rollout", "create", "report", "--from", hq.write("images.txt", f"{HOST}/shop/report:1\nghcr.io/shop/report:1\n"), "--to", "oslo")
        node.start()
        for name in (HOST, "ghcr.io"):
            path = f"/v2/shop/report/manifests/1?ns={name}"
            wait_until(lambda path=path: node.ask("GET", path).status == 200, f"the site serves {path}", 60)
        # The node has withheld the layer, and the head office does not have it.
        self.expect(node.ask("GET", layer), 404)
