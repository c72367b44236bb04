"""The client script on a machine with a mirror or a proxy of its own, and with BusyBox (docs/reference/client-script.md)."""

import json
import subprocess
import tempfile
import tomllib
from pathlib import Path

from harness import ROOT, Scenario
from requirements import needs_root, needs_tools

BUSYBOX = "kubernetes/trixie/usr/bin/busybox"
NODE, MIRROR, HINT = "http://edge:5000", "https://mirror.test", "edgenode clients configure"
DAEMON, HUB_HOSTS = "etc/docker/daemon.json", "etc/docker/certs.d/docker.io/hosts.toml"
PODMAN, DROP_IN = "etc/containers/registries.conf", "etc/containers/registries.conf.d/edgenode.conf"
K3S = "etc/rancher/k3s/registries.yaml"


def podman_mirrors(*locations):
    return '[[registry]]\nlocation = "docker.io"\n' + "".join(f'[[registry.mirror]]\nlocation = "{location}"\n' for location in locations)


class Routes(Scenario):
    shell, path = "/bin/sh", "/usr/bin:/bin"

    def setUp(self):
        self.edge = self.node('[[registry.upstream]]\nname = "docker.io"\n[[registry.upstream]]\nname = "quay.io"\n')

    def prepare(self, files):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def read(self, name):
        return (self.root / name).read_text()

    def apply(self, target):
        """Runs a script twice, and returns the notes of the first run. The second must change nothing."""
        query = "" if target == "uninstall" else f"?url={NODE}&registry=docker.io&registry=quay.io"
        script = self.expect(self.edge.ask("GET", f"/client-config/{target}{query}"), 200).body.decode()
        results = [subprocess.run([self.shell, "-s", self.root], input=script, env={"PATH": self.path}, capture_output=True, text=True, check=False) for _ in range(2)]
        self.assertEqual([result.returncode for result in results], [0, 0], results)
        self.assertNotIn("settings were changed", results[1].stdout)
        return results[0].stderr

    def test_docker_keeps_its_mirror_for_docker_hub(self):
        settings = json.dumps({"registry-mirrors": [MIRROR]})
        self.prepare({DAEMON: settings})
        self.assertRegex(self.apply("docker"), f"docker pulls docker.io without the nodes.*{HINT}")
        self.assertEqual(json.loads(self.read(DAEMON))["registry-mirrors"], [MIRROR])
        self.assertFalse((self.root / HUB_HOSTS).exists())
        self.assertIn(NODE, self.read("etc/docker/certs.d/quay.io/hosts.toml"))
        self.apply("uninstall")
        self.assertEqual(self.read(DAEMON), settings)

    def test_a_run_takes_the_node_out_that_an_earlier_release_has_put_first(self):
        written = {DAEMON: json.dumps({"registry-mirrors": [NODE, MIRROR]}), HUB_HOSTS: f'[host."{NODE}"]\n'}
        records = {f"written/{name}": text for name, text in written.items()}
        records |= {f"original/{DAEMON}": json.dumps({"registry-mirrors": [MIRROR]}), "clients/docker": "".join(f"/{name}\n" for name in written)}
        self.prepare(written | {f"var/lib/edgenode-client/{name}": text for name, text in records.items()})
        self.apply("docker")
        self.assertEqual(json.loads(self.read(DAEMON))["registry-mirrors"], [MIRROR])
        self.assertFalse((self.root / HUB_HOSTS).exists())

    def test_podman_keeps_its_mirror(self):
        self.prepare({PODMAN: podman_mirrors("mirror.test/hub")})
        self.assertRegex(self.apply("podman"), f"docker.io is not pulled through the node.*{HINT}")
        self.assertEqual([table["prefix"] for table in tomllib.loads(self.read(DROP_IN))["registry"]], ["quay.io"])

    def test_k3s_keeps_its_mirrors(self):
        for name, endpoint, kept in ("docker.io", MIRROR, 1), ('"*"', MIRROR, 2), ("docker.io", "https://registry-1.docker.io", 0):
            with self.subTest(name=name, endpoint=endpoint):
                entry = f"  {name}:\n    endpoint:\n      - {endpoint}\n"
                self.prepare({K3S: f"mirrors:\n{entry}"})
                self.assertEqual(self.apply("k3s").count(f"{self.root / K3S} has a mirror of its own"), kept)
                self.assertEqual((entry in self.read(K3S), self.read(K3S).count(NODE)), (kept > 0, 2 - kept))

    def test_a_node_that_the_user_has_put_first_is_no_mirror_of_the_machine(self):
        for first in "edge:5000", "former-node:4890":
            with self.subTest(first):
                endpoints = f"mirrors:\n  docker.io:\n    endpoint:\n      - http://{first}\n      - {MIRROR}\n"
                daemon = json.dumps({"registry-mirrors": [f"http://{first}", MIRROR]})
                self.prepare({DAEMON: daemon, PODMAN: podman_mirrors(f"{first}/docker.io", "mirror.test"), K3S: endpoints})
                for client, name in ("docker", HUB_HOSTS), ("podman", DROP_IN), ("k3s", K3S):
                    self.assertNotIn(HINT, self.apply(client))
                    self.assertRegex(self.read(name), r"(?s)docker\.io.*edge:5000.*mirror\.test")

    def test_it_names_the_package_where_it_finds_a_proxy(self):
        drop_in = "etc/systemd/system/docker.service.d/proxy.conf"
        for name, text, has_proxy in (
            (drop_in, '[Service]\nEnvironment="HTTPS_PROXY=http://ann:secret@proxy.test:3128"\n', True),
            (drop_in, "[Service]\n#Environment=HTTPS_PROXY=http://proxy.test:3128\n", False),
            (DAEMON, '{"proxies": {"https-proxy": "http://proxy.test:3128"}}', True),
            ("etc/environment", "https_proxy=http://proxy.test:3128\n", True),
            ("etc/environment", 'https_proxy=""\n', False),
        ):
            with self.subTest(text):
                self.prepare({name: text})
                notes = self.apply("docker")
                self.assertEqual((HINT in notes, "secret" in notes), (has_proxy, False), notes)

    def test_a_users_podman_settings_are_read_intact(self):
        own = "home/ann/.config/containers/registries.conf.d/own.conf"
        self.prepare({own: '[[registry]]\nprefix = "*.io"\ninsecure = true\n[[registry]]\nlocation = "quay.io"\n'})
        self.assertIn(f"that would disable a table in {self.root / own}", self.apply("podman"))
        self.assertEqual([table["prefix"] for table in tomllib.loads(self.read(DROP_IN))["registry"]], ["quay.io"])


@needs_root
@needs_tools(BUSYBOX)
class RoutesWithBusyBox(Routes):
    def setUp(self):
        super().setUp()
        self.path = self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))
        subprocess.run([ROOT / ".cache" / BUSYBOX, "--install", "-s", self.path], check=True)
        self.shell = f"{self.path}/sh"
