"""A node fetches small module files before a client requests them, and nothing that it must not."""

import base64
import json
import os
import random
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.request
from functools import partial
from pathlib import Path

from cluster import ClusterScenario
from dates import at_date_of
from full_stores import mount_disk
from harness import ROOT, Scenario, token, token_table, wait_until
from layer_updates import Balancer, metric
from networks import isolate
from requirements import needs_root, needs_tools
from sites import SiteScenario
from upstreams import Image, Registry, Server, descriptor, digest_of, module_zip

GO = ROOT / ".cache/go/1.27.3/bin/go"
UPSTREAM = ROOT / ".cache/bin/1.27.3/upstream"
BATCH_FIXTURE = ROOT / "Tests/Data/releases/module-batch"
BATCH_TYPE = "application/vnd.edgenode.module-batch.v1+json"
AS_GO = {"User-Agent": "Go-http-client/1.1"}
OPEN = '[[access.rule]]\ncontent = "go/*"\nwho = "anyone"\ngrant = "private"\n'
LEAVES = [f"a.test/{number}" for number in range(6)]
MORE = [f"b.test/{number}" for number in range(14)]
REQUIREMENTS = ["z.test/open", "z.test/denied", "z.test/private"]


class Relay(Server):
    """Records the requests to another server."""

    def __init__(self, target):
        self.target = target
        super().__init__()

    def answer(self, request):
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.target + request.path) as response:
                return response.status, {}, response.read()
        except urllib.error.HTTPError as error:
            return error.code, {}, error.read()

    def paths(self, text):
        return [path for _, path, _ in self.requests if text in path]


def settle(node):
    """Waits until the node has stopped reading ahead."""

    def is_steady():
        before = metric(node, "read_ahead_bytes_total")
        time.sleep(1)
        return metric(node, "read_ahead_bytes_total") == before

    wait_until(is_steady, "read-ahead ends")


@needs_root
@needs_tools("go/1.27.3/bin/go", "bin/1.27.3/upstream")
class ModuleScenario(Scenario):
    def setUp(self):
        isolate(self)
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        for path in LEAVES + REQUIREMENTS + MORE:
            self.publish(path)
        self.publish("m.test/large", "// comment\n" * 1000)
        self.publish("m.test/lib", "go 1.21\n" + "".join(f"require {path} v1.0.0\n" for path in REQUIREMENTS))
        words = [UPSTREAM, "-state", self.folder / "state", "-padding", "600", "-tree", f"modules={self.folder / 'tree'}"]
        process = self.enterContext(subprocess.Popen(words, stdout=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        self.about = json.loads(process.stdout.readline())["proxies"]["modules"]
        self.relay = self.serve(Relay(self.about["url"].removesuffix("/modules")))

    def publish(self, path, directives=""):
        folder = self.folder / "tree" / path / "@v"
        folder.mkdir(parents=True)
        (folder / "list").write_text("v1.0.0\n")
        (folder / "v1.0.0.info").write_text('{"Version":"v1.0.0","Time":"2020-01-01T00:00:00Z"}')
        (folder / "v1.0.0.mod").write_text(f"module {path}\n{directives}")
        (folder / "v1.0.0.zip").write_bytes(module_zip(path))

    def start(self, private="z.test/private", more=""):
        database = self.about["databaseURL"].replace(self.relay.target, self.relay.url)
        return self.node(f"""
            [go]
            upstreams = "{self.relay.url}/modules"
            private = ["{private}"]
            [[sumdb]]
            name = "{self.about["databaseName"]}"
            key = "{self.about["databaseKey"]}"
            url = "{database}"
            [[policy]]
            module = "z.test/denied"
            action = "deny"
            reason = "not approved"
            {more}
        """)

    def load_graph(self, node, headers=AS_GO):
        for path in *LEAVES, "m.test/lib":
            self.expect(node.ask("GET", f"/{path}/@v/v1.0.0.mod", headers=headers), 200)
        settle(node)


class Modules(ModuleScenario):
    def test_go_uses_what_was_read_ahead_and_nothing_is_downloaded_twice(self):
        node = self.start()
        modules = [*LEAVES, "m.test/lib", "z.test/open"]
        (self.folder / "go.mod").write_text("module main.test/app\ngo 1.21\n" + "".join(f"require {path} v1.0.0\n" for path in modules))
        variables = {"HOME": str(self.folder), "GOPROXY": node.url, "GOSUMDB": "off", "GOFLAGS": "-modcacherw", "GOTOOLCHAIN": "local"}
        subprocess.run([GO, "mod", "download", *modules], cwd=self.folder, env=variables, check=True, timeout=120)

        self.assertGreater(metric(node, "read_ahead_used_bytes_total"), 0)
        expected = [f"/modules/{path}/@v/v1.0.0.{kind}" for path in modules for kind in ("info", "mod", "zip")]
        self.assertCountEqual(self.relay.paths("/@v/"), expected)

    def test_only_allowed_public_requirements_are_requested(self):
        node = self.start()
        self.load_graph(node)
        wait_until(lambda: self.relay.paths("lookup/z.test/open"), "the checksum is looked up")
        self.assertEqual(self.relay.paths("/modules/z.test"), ["/modules/z.test/open/@v/v1.0.0.mod"])
        self.assertEqual(self.relay.paths("denied") + self.relay.paths("private") + self.relay.paths(".zip"), [])

    def test_a_guess_does_not_make_the_upstream_fetch(self):
        forbidden = {}

        def hook(request):
            forbidden[request.path] = request.headers.get("Disable-Module-Fetch")
            return "z.test/open/@v" in request.path and forbidden[request.path] and (404, {}, b"not found")

        self.relay.hook = hook
        node = self.start()
        self.load_graph(node)
        wait_until(lambda: "/modules/z.test/open/@v/v1.0.0.mod" in forbidden, "the file is guessed")
        self.assertEqual([path for path, value in forbidden.items() if value], ["/modules/z.test/open/@v/v1.0.0.mod"])
        self.assertEqual(self.relay.paths("lookup/z.test/open"), [])
        self.expect(node.ask("GET", "/z.test/open/@v/v1.0.0.mod"), 200)

    def test_nothing_is_read_ahead_after_a_429(self):
        self.relay.hook = lambda request: request.path.endswith(".info") and (429, {}, b"slow down")
        node = self.start()
        for path in LEAVES[:4]:
            self.expect(node.ask("GET", f"/{path}/@v/v1.0.0.mod", headers=AS_GO), 200)
        wait_until(lambda: self.relay.paths(".info"), "a file is read ahead")
        settle(node)
        self.load_graph(node)
        self.assertEqual((len(self.relay.paths(".info")), self.relay.paths("z.test")), (1, []))

    def test_a_private_go_mod_is_not_followed(self):
        node = self.start("m.test", token_table("ci") + '[[access.rule]]\ncontent = "go"\nwho = "token:ci"\ngrant = "private"\n')
        self.load_graph(node, AS_GO | {"Authorization": token("ci")})
        self.assertTrue(self.relay.paths("m.test/lib/@v/v1.0.0.info"))
        self.assertEqual(self.relay.paths("z.test"), [])

    def test_other_clients_cause_no_read_ahead(self):
        self.load_graph(self.start(), headers={})
        self.assertEqual(self.relay.paths("z.test") + self.relay.paths(".info"), [])

    def test_a_file_that_nobody_requested_is_not_offered_offline(self):
        node = self.start()
        self.load_graph(node)
        wait_until(lambda: metric(node, "read_ahead_bytes_total") > metric(node, "read_ahead_used_bytes_total"), "files are unused")
        self.relay.down = True
        self.assertEqual(self.expect(node.ask("GET", "/m.test/lib/@v/list"), 200).body, b"v1.0.0\n")
        self.assertNotEqual(node.ask("GET", "/z.test/open/@v/list").status, 200)

    def test_a_changed_file_is_refused(self):
        self.relay.hook = lambda request: request.path.endswith("open/@v/v1.0.0.mod") and (200, {}, b"module z.test/open\ngo 1.5\n")
        node = self.start()
        self.load_graph(node)
        wait_until(lambda: self.relay.paths("open/@v/v1.0.0.mod"), "the file is read ahead")
        self.assertIn(b"SECURITY ERROR", self.expect(node.ask("GET", "/z.test/open/@v/v1.0.0.mod"), 502).body)

    def test_a_failure_does_not_reach_the_client(self):
        self.relay.hook = lambda request: "z.test/open/@v" in request.path and (404, {}, b"not found")
        node = self.start()
        self.load_graph(node)
        wait_until(lambda: self.relay.paths("open/@v/v1.0.0.mod"), "the file is read ahead")
        self.relay.hook = lambda request: None
        self.expect(node.ask("GET", "/z.test/open/@v/v1.0.0.mod"), 200)


class Faults(ModuleScenario):
    def test_a_full_disk_does_not_reach_the_client(self):
        configuration = (self.start().folder / "cluster.toml").read_text()
        node = self.node()
        disk = mount_disk(self, node, 64 << 20)
        node.write("cluster.toml", configuration)
        node.start()
        subprocess.run(["dd", "if=/dev/zero", f"of={disk}/filler", "bs=4k"], capture_output=True, check=False)
        self.load_graph(node)
        wait_until(lambda: self.relay.paths("open/@v/v1.0.0.mod"), "the file is read ahead")
        self.assertEqual(self.expect(node.ask("GET", "/z.test/open/@v/v1.0.0.mod"), 200).body, b"module z.test/open\n")

    def test_a_stalled_read_ahead_delays_no_other_file(self):
        release = threading.Event()
        self.addCleanup(release.set)
        self.relay.hook = lambda request: request.path.endswith(".info") and not release.wait(600)
        node = self.start()
        for path in LEAVES + MORE:
            self.expect(node.ask("GET", f"/{path}/@v/v1.0.0.mod", headers=AS_GO), 200)
        stalled = self.relay.paths(".info")
        self.assertTrue(stalled)
        self.assertEqual(len(stalled), len(set(stalled)), "a request timed out and was repeated")

    def test_checksums_are_provable_offline_after_a_crash(self):
        node = self.start()
        self.load_graph(node)
        self.expect(node.ask("GET", "/m.test/lib/@v/v1.0.0.info"), 200)
        self.expect(node.ask("GET", "/m.test/lib/@v/v1.0.0.zip"), 200)
        settle(node)
        self.relay.down = True
        # A listing waits for the pending commits.
        self.expect(node.ask("GET", "/m.test/lib/@v/list"), 200)
        node.stop()
        node.start()
        (self.folder / "go.mod").write_text("module main.test/app\ngo 1.21\n")
        variables = {"HOME": str(self.folder), "GOPROXY": node.url, "GOSUMDB": self.about["databaseKey"], "GOTOOLCHAIN": "local"}
        subprocess.run([GO, "mod", "download", "-modcacherw", "m.test/lib@v1.0.0"], cwd=self.folder, env=variables, check=True, timeout=120)


class Batches(ModuleScenario):
    def start_child(self):
        self.parent = self.start()
        self.link = self.serve(Balancer(self.parent))
        database = f'[[sumdb]]\nname = "{self.about["databaseName"]}"\nkey = "{self.about["databaseKey"]}"\n'
        return self.node(f'[go]\n[upstream]\nparent = "{self.link.url}"\n{database}')

    def get_all(self, node, kind):
        for path in LEAVES + MORE:
            expected = (self.folder / "tree" / path / f"@v/v1.0.0.{kind}").read_bytes()
            self.assertEqual(self.expect(node.ask("GET", f"/{path}/@v/v1.0.0.{kind}", headers=AS_GO), 200).body, expected)

    def sent(self, text):
        return [path for _, path, _ in self.link.requests if text in path]

    def test_files_and_their_checksums_share_a_request(self):
        child, release = self.start_child(), threading.Event()
        self.addCleanup(release.set)
        self.link.hook = lambda request: "?batch=" in request.path and not release.wait(60)
        self.get_all(child, "info")
        release.set()
        wait_until(lambda: metric(child, "read_ahead_bytes_total"), "files are read ahead")
        settle(child)
        self.get_all(child, "mod")
        self.assertGreater(max(path.count(".mod") for path in self.sent("?batch=")), 1)
        self.assertEqual(metric(child, "read_ahead_used_bytes_total"), metric(child, "read_ahead_bytes_total"))
        # Read-ahead starts with the fourth module, and a slow parent leaves files out.
        self.assertLess(len(self.sent("/lookup/")), len(MORE))
        self.assertNotIn("unverified", child.log)

    def test_an_older_parent_gets_single_requests(self):
        child = self.start_child()

        def ignore_query(request):
            request.path = request.path.split("?batch=")[0]

        self.link.hook = ignore_query
        self.get_all(child, "info")
        wait_until(lambda: metric(child, "read_ahead_bytes_total"), "files are read ahead")
        settle(child)
        batches = self.sent("?batch=")
        self.get_all(child, "mod")
        self.assertEqual(self.sent("?batch="), batches)
        self.assertLessEqual(len(batches), 8)
        self.assertGreater(metric(child, "read_ahead_used_bytes_total"), 0)

    def test_a_corrupt_batch_does_not_reach_the_client(self):
        child = self.start_child()
        sample = (BATCH_FIXTURE / "response.json").read_bytes()
        generator = random.Random(0)

        def corrupt(request):
            body = bytearray(sample[: generator.choice([len(sample), generator.randrange(1, len(sample))])])
            body[generator.randrange(len(body))] = generator.randrange(256)
            return "?batch=" in request.path and (200, {"Content-Type": BATCH_TYPE}, bytes(body))

        self.link.hook = corrupt
        self.get_all(child, "info")
        self.get_all(child, "mod")
        self.assertTrue(self.sent("?batch="))

    @at_date_of("module-batch")
    def test_a_released_batch_is_used(self):
        child = self.start_child()
        reply = (200, {"Content-Type": BATCH_TYPE}, (BATCH_FIXTURE / "response.json").read_bytes())
        self.link.hook = lambda request: "?batch=" in request.path and reply
        self.load_graph(child)
        wait_until(lambda: metric(child, "read_ahead_bytes_total"), "the file is read ahead")
        self.assertIn(b"2020-01-01", self.expect(child.ask("GET", "/m.test/lib/@v/v1.0.0.info"), 200).body)
        self.assertEqual(self.sent("m.test/lib/@v/v1.0.0.info"), self.sent("m.test/lib/@v/v1.0.0.info?batch="))

    def test_a_batch_has_only_small_files_that_the_client_may_read(self):
        parent = self.start()
        self.expect(parent.ask("GET", "/z.test/open/@v/v1.0.0.mod"), 200)
        others = [f"{path}/@v/v1.0.0.mod" for path in REQUIREMENTS] + ["a.test/0/@v/v1.0.0.zip", "a.test/0/@v/list", "../metrics"]
        reply = self.expect(parent.ask("GET", "/z.test/absent/@v/v1.0.0.mod?batch=" + ",".join(others)), 200)
        files = {file["path"]: base64.b64decode(file["content"]) for file in json.loads(reply.body)["files"]}
        self.assertEqual(list(files), [others[0], f"sumdb/{self.about['databaseName']}/lookup/z.test/open@v1.0.0"])
        self.assertEqual(files[others[0]], b"module z.test/open\n")
        self.assertEqual(self.relay.paths("denied") + self.relay.paths("private") + self.relay.paths("a.test"), [])
        self.expect(parent.ask("GET", f"/{others[0]}?batch=" + ",".join(others[:1] * 16)), 400)

    def test_a_parent_fetches_no_guess(self):
        parent = self.start()
        self.expect(parent.ask("GET", "/a.test/0/@v/v1.0.0.info"), 200)
        reply = self.expect(parent.ask("GET", "/a.test/1/@v/v1.0.0.mod?batch=a.test/0/@v/v1.0.0.info&cached=1"), 200)
        self.assertEqual([file["path"] for file in json.loads(reply.body)["files"]], ["a.test/0/@v/v1.0.0.info"])
        self.assertEqual(self.relay.paths("a.test/1"), [])

    def test_a_large_go_mod_arrives_in_a_batch(self):
        child = self.start_child()
        size = len(self.expect(self.parent.ask("GET", "/m.test/large/@v/v1.0.0.mod"), 200).body)
        for path in *LEAVES, "m.test/large":
            self.expect(child.ask("GET", f"/{path}/@v/v1.0.0.info", headers=AS_GO), 200)
        wait_until(lambda: metric(child, "read_ahead_bytes_total") >= size, "the file is read ahead")
        self.assertEqual(self.sent("large/@v/v1.0.0.mod"), [path for path in self.sent("?batch=") if "large" in path])


class Parents(SiteScenario, ClusterScenario):
    modules = tuple(f"corp.example/m{number}" for number in range(6))

    def publish(self, node, login=None):
        for path in self.modules:
            self.expect(node.ask("PUT", f"/{path}/@v/v1.0.0.zip", login, module_zip(path)), 201)

    def assert_info_is_read_ahead(self, node, parent):
        def has_mod(path):
            return node.ask("GET", f"/{path}/@v/v1.0.0.mod", headers=AS_GO).status == 200

        for path in self.modules:
            wait_until(partial(has_mod, path), "the parent is known")
        wait_until(lambda: metric(node, "read_ahead_bytes_total"), "files are read ahead")
        settle(node)
        parent.stop()
        self.assertIn(b"v1.0.0", self.expect(node.ask("GET", f"/{self.modules[-1]}/@v/v1.0.0.info", headers=AS_GO), 200).body)
        self.assertGreater(metric(node, "read_ahead_used_bytes_total"), 0)

    def test_an_enrolled_site(self):
        hq = self.head_office(options=["--modules", "corp.example"])
        self.publish(hq, hq.ci)
        self.assert_info_is_read_ahead(self.enrolled_shop("shop", more="[go]\n"), hq)

    def test_a_parent_in_the_cluster(self):
        source = self.node('[[go.hosted]]\nmodules = ["corp.example/*"]\npush = ["anyone"]\n' + OPEN)
        self.publish(source)
        parent, child = self.cluster(2, OPEN)
        for node, more in (parent, f'parent = true\n[go]\nupstreams = "{source.url}"\n'), (child, '[go]\n[upstream]\nparent = "cluster"\n'):
            node.stop()
            node.write("cluster.toml", f"sumdb = []\n[registry]\npublic = false\n{node.base}copies = 1\n{more}{OPEN}")
            node.start()
        self.wait_for_peers([parent, child])
        self.assert_info_is_read_ahead(child, parent)


class Layers(Scenario):
    def test_only_requested_layers_are_fetched(self):
        layers = [os.urandom(1000) for _ in range(8)]
        image = Image("app", layers=[descriptor(layer, "application/vnd.oci.image.layer.v1.tar") for layer in layers])
        image.blobs |= {digest_of(layer): layer for layer in layers}
        registry = self.serve(Registry())
        registry.add("app", "1", image)
        node = self.node(registry.table("registry.test"))
        self.expect(node.ask("GET", "/v2/registry.test/app/manifests/1"), 200)
        for layer in layers[:3]:
            self.expect(node.ask("GET", f"/v2/registry.test/app/blobs/{digest_of(layer)}"), 200)
        settle(node)
        paths = [path for method, path, _ in registry.requests if method == "GET"]
        self.assertEqual([layer for layer in layers for path in paths if digest_of(layer) in path], layers[:3])
