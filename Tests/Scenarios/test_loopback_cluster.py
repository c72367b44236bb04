"""The README's cluster of three nodes, on loopback, with the real go command and skopeo. It uses only the cache."""

import json
import random
import re
import subprocess
import tempfile
from collections import Counter
from pathlib import Path

from checksum_database import ChecksumDatabase
from cluster import ClusterScenario, wait_for_states
from harness import wait_until
from ports import free_network
from requirements import needs_tools
from story_clients import CACHE, GO_RELEASE, skopeo
from upstreams import Image, ModuleProxy, Registry, module_zip

MODULE, IMAGE = "example.test/lib", "registry.test/app:v1"
VERSION = f"{MODULE}@v1.0.0"


def why(node, name):
    return json.loads(node.command("why", name, "--json", check=False).stdout)


def peers(node):
    return json.loads(node.command("peers", "--json").stdout)


def bytes_from_peers(node):
    return int(re.search(r'(?m)^edgenode_received_bytes_total\{from="neighbour"\} (\d+)$', node.ask("GET", "/metrics").body.decode())[1])


@needs_tools(f"go/{GO_RELEASE}", "clients/usr/bin/skopeo")
class SeedList(ClusterScenario):
    def setUp(self):
        self.image = Image("app", layer=random.Random(1).randbytes(1_000_000))
        self.registry, self.modules = self.serve(Registry()), self.serve(ModuleProxy())
        self.registry.add("app", "v1", self.image)
        self.modules.hook = lambda request: None if request.path.startswith(f"/{MODULE}/@") else (404, {}, b"not found")
        self.sums = self.serve(ChecksumDatabase([module_zip(MODULE)]))

    def start_cluster(self):
        """Without background copies, only a client's request moves content."""
        network, nodes = free_network(), [self.node() for _ in range(3)]
        seeds = [f"{network}.{number}:22891" for number in (1, 2, 3)]
        upstreams = f'[go]\nupstreams = "{self.modules.url}"\n{self.sums.table}{self.registry.table("registry.test")}'
        for number, (node, address) in enumerate(zip(nodes, seeds), 1):
            cluster = f'listen = "{address}"\nseeds = {json.dumps(seeds)}\njoin_token_file = "{node.folder}/join.token"\ncopies = 1\n'
            node.configure(f'[node]\nname = "n{number}"\n[cluster]\n{cluster}{upstreams}')
        token_file = nodes[0].folder / "join.token"
        nodes[0].command("cluster", "init", "--zone", "oslo", "--token-file", token_file)
        for node in nodes:
            node.write("join.token", token_file.read_text())
            node.start()
        self.wait_for_peers(nodes)
        return nodes

    def scratch(self):
        return Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))

    def download_module(self, node):
        """go has an empty cache, no other proxy and no version control. It verifies the module through the node."""
        home = self.scratch()
        key = re.search(r'key = "(.*)"', self.sums.table)[1]
        environment = {
            "HOME": home, "GOENV": "off", "GOPROXY": node.url, "GOSUMDB": f"{key} {node.url}/sumdb/{key.partition('+')[0]}", "GOVCS": "*:off",
            "GOFLAGS": "-modcacherw", "GOTOOLCHAIN": "local",
        }
        # Otherwise go starts a process for its telemetry, which writes to the directory while it is removed.
        (home / ".config/go/telemetry").mkdir(parents=True)
        (home / ".config/go/telemetry/mode").write_text("off")
        words = [CACHE / "go" / GO_RELEASE / "bin/go", "mod", "download", "-json", VERSION]
        result = subprocess.run(words, cwd=home, env=environment, capture_output=True, text=True, timeout=600, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertEqual(Path(json.loads(result.stdout)["Zip"]).read_bytes(), module_zip(MODULE))

    def pull_image(self, node):
        """skopeo knows only the node's address."""
        folder = self.scratch()
        skopeo("--src-tls-verify=false", f"docker://127.0.0.1:{node.port}/{IMAGE}", f"dir:{folder}")
        self.assertEqual((folder / "manifest.json").read_bytes(), self.image.manifest)
        self.assertTrue((folder / self.image.layer_digest.partition(":")[2]).read_bytes() == self.image.layer)

    def use(self, node):
        self.download_module(node)
        self.pull_image(node)

    def wait_for_holder(self, node, holder):
        """Waits until `holder` has stored the content, and `node` has its whole inventory."""
        wait_until(lambda: all(why(holder, name)["complete"] for name in (VERSION, IMAGE)), "the content is stored")

        def is_announced():
            own = peers(holder)
            return any((peer["name"], peer["holds"]) == (own["name"], own["holds"]) for peer in peers(node)["peers"])

        wait_until(is_announced, "the content is announced")

    def upstream_downloads(self):
        requests = self.registry.requests + self.modules.requests
        return Counter(path.partition("?")[0] for method, path, _ in requests if method == "GET" and re.search(r"/blobs/|\.zip$", path))

    def test_content_crosses_the_link_once_and_outlasts_the_upstream_and_a_node(self):
        first, second, third = self.start_cluster()
        once = Counter([f"/{MODULE}/@v/v1.0.0.zip", *(f"/v2/app/blobs/{digest}" for digest in self.image.blobs)])
        content_bytes = len(self.image.layer) + len(module_zip(MODULE))
        self.use(first)
        self.assertEqual(self.upstream_downloads(), once)

        self.wait_for_holder(second, first)
        self.use(second)
        self.assertEqual(self.upstream_downloads(), once)
        wait_until(lambda: bytes_from_peers(second) >= content_bytes, "the second node has counted the content from its peer")

        self.wait_for_holder(third, second)
        for upstream in self.registry, self.modules, self.sums:
            upstream.down = True
        first.stop()
        wait_for_states(third, n1="dead", n2="alive")
        self.assertFalse(why(third, IMAGE)["complete"])
        self.use(third)
        wait_until(lambda: bytes_from_peers(third) >= content_bytes, "the third node has counted the content from its peer")
