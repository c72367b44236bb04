"""Opens the files in Tests/Data/releases/508b56a8: those of a site's client, a Kubernetes machine and a node."""

import json
import shutil
import tarfile
import tomllib
from pathlib import Path

from dates import at_date_of
from harness import PROGRAM, ROOT, Scenario, wait_until
from machines import Machine
from networks import isolate
from requirements import needs_root, needs_tools
from rollouts import FAST
from test_containerd_hosts import Machine as KubernetesMachine
from upstreams import Server, digest_of

RELEASES = ROOT / "Tests/Data/releases"
FIXTURE = RELEASES / "508b56a8"
DATA = ".local/share/edgenode"
GO = (ROOT / ".cache/go/1.27.3").resolve()


def unpack(archive: Path, folder: Path) -> None:
    with tarfile.open(archive) as files:
        files.extractall(folder)


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Till(Scenario):
    def start_machine(self) -> None:
        """Starts a machine that runs a node of the site from `client-names`."""
        self.till = Machine(self, "till", shared=[GO])
        self.till.run(f"ip link set lo up && ln -s {GO}/bin/go /usr/bin/go && useradd -m cashier")
        self.shop = shop = self.node()
        shutil.copytree(RELEASES / "client-names/data", shop.folder / DATA)
        for path in (shop.folder / DATA).rglob("*"):
            path.chmod(0o700 if path.is_dir() else 0o600)
        shop.program = shop.write("program", f'#!/bin/sh\nexec nsenter -t {self.till.pid} -n {PROGRAM} "$@"\n')
        shop.program.chmod(0o700)
        shop.environment |= {"container": "other", "EDGENODE_NODE_LISTEN": "127.0.0.1:4890", "EDGENODE_CLUSTER_LISTEN": "127.0.0.1:4891"}
        shop.configure(f'[registry]\n[node]\nname = "oslo-1"\n{FAST}')
        shop.start()

    def is_reported(self) -> bool:
        return "must be set up again" in self.shop.command("status", check=False).stdout

    def test_the_client_keeps_working_is_reported_and_can_be_set_up_again_and_uninstalled(self) -> None:
        self.start_machine()
        self.till.put("till.tar.gz", (FIXTURE / "till.tar.gz").read_bytes())
        self.till.run("""
            tar -C / -xzf till.tar.gz && chown -R cashier: /home/cashier && update-ca-certificates
            systemctl daemon-reload && systemctl start edgenode-relay.socket edgenode-relay-proxy.socket edgenode-refresh docker
            docker pull quay.io/edgenode--builtin/check:earlier""")
        self.assertEqual(self.till.run("cat /etc/edgenode-relay/result"), "ok\n")
        wait_until(self.is_reported, "the node reports the client")

        self.till.run("curl -fsS https://127.0.0.1:4890/client-config | sh")
        for folder in "docker", "containerd":
            hosts = tomllib.loads(self.till.run(f"cat /etc/{folder}/certs.d/quay.io/hosts.toml"))
            self.assertEqual(hosts["capabilities"], ["pull", "resolve", "push"])
        wait_until(lambda: not self.is_reported(), "the problem ends")

        self.till.run("curl -fsS https://127.0.0.1:4890/client-config/uninstall | sh")
        places = "/etc/docker /etc/containerd /etc/containers /etc/systemd/system /etc/skel /root /home"
        self.assertEqual(self.till.run(f"grep -rlsE 'edgenode|:489[089]' {places} --exclude='*.old*'", check=False), "")
        self.assertEqual(self.till.run("find /etc /var/lib /usr/local -type f -path '*edgenode*'"), "")
        self.assertEqual(self.till.run("su cashier -c 'go env GONOSUMDB'"), "own.example\n")


class Kubernetes(KubernetesMachine):
    def test_the_blocks_with_proofs_and_the_ca_are_removed(self) -> None:
        unpack(FIXTURE / "certs.d.tar.gz", self.hosts)
        file = self.hosts / "a.test/hosts.toml"
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        self.restore()
        self.assertEqual([path.name for path in self.hosts.iterdir()], ["a.test"])
        self.assertEqual((file.read_text(), file.stat().st_mode & 0o777), ('server = "https://a.test"\n', 0o644))


@needs_root
@at_date_of("508b56a8")
class Node(Scenario):
    def setUp(self) -> None:
        # The node has saved the address of its former peer.
        isolate(self)
        self.edge, self.proxy = self.node(), self.serve(Server())
        self.proxy.hook = lambda request: (502, {}, b"")
        self.expected = json.loads((FIXTURE / "node.json").read_text())
        unpack(FIXTURE / "node.tar.gz", self.edge.folder)
        self.data = self.edge.folder / DATA
        self.edge.configure((FIXTURE / "node.toml").read_text() + f'[upstream]\nproxy = "{self.proxy.url}"\n')

    def get(self, path: str) -> bytes:
        return bytes(self.expect(self.edge.ask("GET", path), 200).body)

    def test_the_earlier_ca_the_former_image_and_the_git_repository_are_known(self) -> None:
        self.edge.start()
        self.assertEqual(self.get("/client-config/earlier-ca.crt").decode(), self.expected["earlier_ca"])
        self.assertEqual(digest_of(self.get("/v2/registry.test/app/manifests/latest")), self.expected["former_image"])
        self.edge.ask("GET", "/git.test/lib/@v/list")
        self.assertIn("code.test:443", [target for _, target, _ in self.proxy.requests])

    def test_an_issuer_that_has_left_is_kept(self) -> None:
        file = self.data / "identity/issuers"
        saved = file.read_bytes()
        # The node rewrites the file with the records that it could read and verify.
        file.write_bytes(saved + b"\0")
        self.edge.start()
        wait_until(lambda: file.read_bytes() != saved + b"\0", "the node rewrites the file")
        self.assertIn(bytes.fromhex(self.expected["issuer_key"]), file.read_bytes())

    def test_a_zip_that_must_stay_whole_survives_a_lost_index(self) -> None:
        for path in self.data.glob("store/index.sqlite*"):
            path.unlink()
        self.edge.start()
        self.assertEqual(digest_of(self.get("/example.org/odd/@v/v1.0.0.zip")), self.expected["zip"])
