"""`edgenode clients configure` on a machine whose containerd has the older `registry.mirrors` (docs/reference/client-nodes.md)."""

import io
import json
import subprocess
import tarfile
import tomllib
from pathlib import Path

from harness import PROGRAM, Scenario
from machines import Machine
from networks import isolate
from requirements import needs_root, needs_tools
from test_machine_clients import RootScenario, tree
from upstreams import Image, Registry, descriptor, digest_of

CONFIG = "etc/containerd/config.toml"
PLUGINS = {1: "cri", 2: "io.containerd.grpc.v1.cri", 3: "io.containerd.cri.v1.images"}


def settings(version, *entries):
    tables = "".join(f'  [plugins."{PLUGINS[version]}".registry.{name}]\n    {keys}\n' for name, keys in entries)
    return f"version = {version}\n{tables}"


class Files(RootScenario):
    def machine(self, text):
        return self.root({"usr/bin/containerd": "", "var/lib/other": "", CONFIG: text})

    def endpoints(self, root, version):
        registry = tomllib.loads((root / CONFIG).read_text())["plugins"][PLUGINS[version]]["registry"]
        self.assertNotIn("config_path", registry)
        return {name: table["endpoint"] for name, table in registry["mirrors"].items()}

    def node_url(self, registry):
        return f"http://{self.address}/v2/{registry}"

    def test_the_node_precedes_the_endpoints_and_restore_returns_every_byte(self):
        for version in PLUGINS:
            with self.subTest(version=version):
                entries = ('mirrors."docker.io"', 'endpoint = ["http://127.0.0.1:1"]'), ('mirrors."a.test"', 'endpoint = [\n"http://127.0.0.1:1",\n]')
                root = self.machine(settings(version, *entries, ('mirrors."*"', 'endpoint = ["http://127.0.0.1:1"]')).rstrip())
                before = tree(root)
                self.clients("configure", root)
                expected = {name: [self.node_url(name), "http://127.0.0.1:1"] for name in ("docker.io", "a.test", "b.test")}
                self.assertEqual(self.endpoints(root, version), {**expected, "*": ["http://127.0.0.1:1"]})
                self.assertFalse(self.clients("configure", root, "--json")["changed"])
                self.clients("restore", root)
                self.assertEqual(tree(root), before)

    def test_a_later_change_of_an_endpoint_is_kept(self):
        text = settings(2, ('mirrors."other.test"', 'endpoint = ["https://own.test"]'), ('mirrors."a.test"', 'endpoint = ["http://127.0.0.1:1"]'))
        root = self.machine(text)
        self.clients("configure", root)
        (root / CONFIG).write_text((root / CONFIG).read_text().replace('"http://127.0.0.1:1"]', '"https://new.test"]'))
        self.clients("restore", root)
        self.assertEqual((root / CONFIG).read_text(), text.replace("http://127.0.0.1:1", "https://new.test"))


def runnable_image(seed):
    """An image that containerd can unpack."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        archive.addfile(tarfile.TarInfo(seed))
    rootfs = {"type": "layers", "diff_ids": [digest_of(layer.getvalue())]}
    config = json.dumps({"architecture": "amd64", "os": "linux", "rootfs": rootfs}).encode()
    image = Image(seed, layer.getvalue(), config=descriptor(config, "application/vnd.oci.image.config.v1+json"))
    image.blobs[digest_of(config)] = config
    return image


class LanRegistry(Registry):
    address = "10.48.0.1"


@needs_root
@needs_tools("systemd-root/.stamp")
class RealContainerd(Scenario):
    def setUp(self):
        isolate(self)
        self.machine = Machine(self, "client", shared=[Path(PROGRAM).resolve().parent])
        link = f"ip link add lan up type veth peer eth0 netns {self.machine.pid}; ip address add 10.48.0.1/24 dev lan"
        subprocess.run(["sh", "-ec", link], check=True)
        self.machine.run("ip address add 10.48.0.2/24 dev eth0 && ip link set eth0 up")
        self.machine.run("rm $(command -v dockerd podman buildah skopeo)")
        self.machine.install_program()

    def pull(self, name):
        """Pulls as the kubelet does, removes the image, and returns its digest."""
        message = bytes([10, len(name) + 2, 10, len(name)]) + name.encode()
        frame = "".join(f"\\{byte:03o}" for byte in bytes([0, 0, 0, 0, len(message)]) + message)

        def call(method):
            reply = self.machine.run(
                f"printf '{frame}' | curl -sS -D - -o /dev/null --http2-prior-knowledge --unix-socket /run/containerd/containerd.sock"
                f" -H 'Content-Type: application/grpc' -H 'TE: trailers' --data-binary @- http://localhost/runtime.v1.ImageService/{method}"
            )
            self.assertIn("grpc-status: 0", reply)

        call("PullImage")
        listing = self.machine.run(f"ctr -n k8s.io images ls name=={name}")
        call("RemoveImage")
        return listing.splitlines()[1].split()[2]

    def test_the_companys_build_is_cached_and_pulled_offline(self):
        mirror, image = self.serve(LanRegistry()), runnable_image("company")
        mirror.add("library/base", "1", image)
        text = settings(2, ('mirrors."docker.io"', f'endpoint = ["{mirror.url}"]'))
        self.machine.run(f"cat >/{CONFIG}", f'{text}[plugins."{PLUGINS[2]}".containerd]\nsnapshotter = "native"\n')
        self.machine.run("cat >/etc/edgenode/cluster.toml", '[node]\ndata_dir = "/var/lib/edgenode"\n[store]\nreserved_free = "0"\n')
        self.machine.run("systemctl start edgenode && systemctl restart containerd")

        self.assertIn("CRI plugin pulls docker.io from the node", self.machine.run("edgenode clients configure"))
        self.assertEqual(self.pull("docker.io/library/base:1"), image.digest)
        mirror.down = True
        self.assertEqual(self.pull("docker.io/library/base:1"), image.digest)
