"""`registry.containerd_hosts` and `fresh_for = "0s"` (docs/images.md)."""

import ssl
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import ClusterScenario
from harness import basic, token, token_table, wait_until
from networks import isolate
from requirements import needs_root
from upstreams import Image, Registry

CORP, NEIGHBOR = "10.56.0.1:5000", "10.56.0.2"
OLD, NEW = Image("old"), Image("new")


class MirrorScenario(ClusterScenario):
    def registry(self, image=OLD, logins=()):
        registry = self.serve(Registry(logins))
        registry.add("team/app", "v1", image)
        return registry

    def head(self, node, name=CORP, tag="v1", **options):
        return node.ask("HEAD", f"/v2/team/app/manifests/{tag}?ns={name}", **options)

    def pull(self, node, image, name=CORP, tag="v1", **options):
        self.assertEqual(self.head(node, name, tag, **options).headers["Docker-Content-Digest"], image.digest, node.log)
        for digest, blob in image.blobs.items():
            self.assertEqual(node.ask("GET", f"/v2/team/app/blobs/{digest}?ns={name}", **options).body, blob)


@needs_root
class UnlistedRegistries(MirrorScenario):
    def setUp(self):
        isolate(self, "10.56.0.0/24")
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        script = """mkdir certs.d
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=corp -keyout key -out ca \
                -addext subjectAltName=IP:10.56.0.1"""
        subprocess.run(["sh", "-ec", script], cwd=self.folder, env={"PATH": "/usr/sbin:/usr/bin"}, capture_output=True, check=True)
        self.hosts("_default", f'ca = "{self.folder}/ca"\n')

    def hosts(self, name, text, file="hosts.toml"):
        (self.folder / "certs.d" / name).mkdir(exist_ok=True)
        (self.folder / "certs.d" / name / file).write_text(text)

    def mirror(self, more=""):
        return self.node(f'[registry]\nfresh_for = "0s"\ncontainerd_hosts = "{self.folder}/certs.d"\n{more}')

    def corp(self, logins=()):
        """A registry at https://CORP."""
        registry = self.registry(logins=logins)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.folder / "ca", self.folder / "key")
        listener = self.enterContext(type(registry.listener)(("10.56.0.1", 5000), registry.listener.RequestHandlerClass))
        listener.socket = context.wrap_socket(listener.socket, server_side=True)
        threading.Thread(target=listener.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(listener.shutdown)
        return registry

    def restart(self, node):
        node.process.terminate()
        node.process.wait(60)
        node.start()

    def test_only_this_machine_introduces_a_registry_and_it_survives_restarts(self):
        registry, node = self.corp(), self.mirror()
        self.expect(self.head(node, source=NEIGHBOR), 404)
        self.expect(node.ask("GET", f"/v2/team/app/blobs/{OLD.layer_digest}?ns={CORP}", source=NEIGHBOR), 404)
        self.assertEqual(registry.requests, [])
        self.pull(node, OLD)
        registry.add("team/app", "v1", NEW)
        for registry.down in (False, True):
            self.restart(node)
            self.pull(node, NEW, source=NEIGHBOR)

    def test_peers_share_layers_online_and_offline(self):
        registry = self.corp()
        first, second, third = self.cluster(3, f'[registry]\nfresh_for = "0s"\ncontainerd_hosts = "{self.folder}/certs.d"\n')
        self.pull(first, OLD)
        self.pull(second, OLD)
        self.assertEqual(sum(method == "GET" and OLD.layer_digest in path for method, path, _ in registry.requests), 1)
        registry.down = True
        wait_until(lambda: self.head(third, source=NEIGHBOR).status == 200, "the peers resolve the tag", 30)
        self.pull(third, OLD, source=NEIGHBOR)

    def test_keep_introduces_a_registry(self):
        registry = self.corp()
        node = self.mirror(f'[keep]\nimages = ["{CORP}/team/app:v1"]\n')
        wait_until(lambda: "1 of 1 images in use" in node.command("status", check=False).stdout, "the image is kept")
        registry.add("team/app", "v1", NEW)
        self.pull(node, NEW, source=NEIGHBOR)

    def test_loopback_names_and_nodes_without_public_registries_need_a_table(self):
        port, node = self.corp().listener.server_port, self.mirror()
        for asked, name in ((node, f"127.0.0.1:{port}"), (node, f"localhost:{port}"), (self.mirror("public = false\n"), CORP)):
            self.assertIn(b"is not among the registries", asked.ask("GET", f"/v2/team/app/manifests/v1?ns={name}").body)

    def test_follows_mirrors_and_cas_and_reloads_them(self):
        empty, own, mirror, other = self.serve(Registry()), self.registry(NEW), self.registry(), self.registry(NEW)
        self.corp()
        mirror.add("hub/team/app", "v1", NEW)
        self.hosts("10.56.0.1_5000_", (self.folder / "ca").read_text(), "ca.crt")
        self.hosts("broken.test", "[host")
        self.hosts("docker.io", f'[host."{mirror.url}/v2/hub"]\noverride_path = true\n')
        for name in ("corp.test", "quay.io"):
            self.hosts(name, f'# BEGIN edgenode\n[host."{own.url}"]\n# END edgenode\n[host."{empty.url}"]\n[host."{mirror.url}/v2"]\n')
        node = self.mirror(other.table("quay.io"))
        for name, image in ((CORP, OLD), ("corp.test", OLD), ("docker.io", NEW), ("quay.io", NEW)):
            self.pull(node, image, name, source=NEIGHBOR)
        self.assertTrue(empty.requests)
        self.assertEqual(own.requests, [])
        node.wait_for_log("broken.test/hosts.toml: it is not valid TOML")
        # The node does not recognize its port, which the system chose, so it must detect the loop.
        self.hosts("corp.test", f'server = "{other.url}"\n[host."{node.url}"]\n')
        wait_until(lambda: "reloaded changed files" in node.log, "the node reloads", 30)
        self.pull(node, NEW, "corp.test")

    def test_goes_direct_only_if_the_parent_does_not_know_the_registry(self):
        login = basic("pod", "secret")
        self.corp([login])
        known, bypass = self.registry(), self.registry()
        self.hosts("known.test", f'server = "{bypass.url}"\n')
        parent = self.node(known.table("known.test"))
        node = self.mirror(f'[upstream]\nparent = "{parent.url}"\n')
        self.pull(node, OLD, login=login)
        self.expect(self.head(node), 401)
        self.pull(node, OLD, "known.test")
        known.add("team/app", "v1", NEW)
        self.pull(node, NEW, "known.test")
        parent.stop()
        self.restart(node)
        self.pull(node, NEW, "known.test")
        self.assertEqual(bypass.requests, [])


class ParentNames(MirrorScenario):
    def test_only_entitled_children_learn_of_a_registry_with_credentials(self):
        parent = self.node()
        table = self.registry().table("corp.test", f'token_file = "{parent.write("token", "secret")}"')
        parent.configure(table + token_table("site") + '[[access.rule]]\ncontent = ["*"]\nwho = ["token:site"]\ngrant = "private"\n')
        parent.start()
        self.assertIn(b"corp.test", parent.ask("GET", "/api/v1/names", token("site")).body)
        self.assertNotIn(b"corp.test", parent.ask("GET", "/api/v1/names").body)


class AlwaysRevalidate(MirrorScenario):
    def setUp(self):
        self.origin = self.registry()
        self.cache = self.node(self.origin.table(CORP, 'fresh_for = "0s"'))
        self.pull(self.cache, OLD)

    def test_a_missing_tag_appears_at_once(self):
        self.expect(self.head(self.cache, tag="v2"), 404)
        self.origin.add("team/app", "v2", NEW)
        self.pull(self.cache, NEW, tag="v2")

    def test_a_pull_does_not_share_a_slow_response_from_before_the_push(self):
        answered = threading.Event()

        def delay_once(request):
            response = self.origin.answer(request)
            if "/manifests/v1" in request.path and not answered.is_set():
                answered.set()
                time.sleep(4)
            return response

        self.origin.hook = delay_once
        with ThreadPoolExecutor() as pool:
            pool.submit(self.head, self.cache)
            self.assertTrue(answered.wait(60))
            self.origin.add("team/app", "v1", NEW)
            self.pull(self.cache, NEW)

    def test_an_unresponsive_upstream_delays_briefly_and_its_return_is_noticed(self):
        restored = threading.Event()
        self.addCleanup(restored.set)
        self.origin.hook = lambda request: restored.wait(60) and None
        start = time.monotonic()
        self.pull(self.cache, OLD)
        self.assert_budget(time.monotonic() - start, 9)
        self.origin.add("team/app", "v1", NEW)
        restored.set()
        self.pull(self.cache, NEW)
