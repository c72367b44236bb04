"""The first and last steps of the client script, and go in container builds (docs/clients.md)."""

import json
import os
import re
import subprocess
import tempfile
import tomllib
from pathlib import Path

from harness import ROOT, Scenario, wait_until
from machines import Machine
from networks import isolate
from requirements import needs_root, needs_tools
from rollouts import site_of
from sites import SiteScenario
from test_script_routes import BUSYBOX
from upstreams import Registry, digest_of, module_zip

IMAGE, CERTS = "edgenode--builtin/check", "/etc/containerd/certs.d"
NAME = '[registry]\npublic = false\nhosts = ["hq.corp.example:4890"]\n'
GO, CLIENTS = (ROOT / ".cache/go/1.27.3").resolve(), (ROOT / ".cache/clients").resolve()


def tree(root):
    return {str(path.relative_to(root)): path.is_file() and (path.read_text(), path.stat().st_mode) for path in root.rglob("*")}


class BuiltInImage(Scenario):
    def test_every_registry_name_has_it_without_an_upstream(self):
        upstream = self.serve(Registry())
        node = self.node(upstream.table("a.test"))

        def get(path):
            return self.expect(node.ask("GET", path), 200).body

        self.assertEqual(get("/client-config/check?tag=one"), b"not served\n")
        for base, query in (f"/v2/a.test/{IMAGE}", ""), (f"/v2/{IMAGE}", "?ns=a.test"):
            entries = json.loads(get(f"{base}/manifests/one{query}"))["manifests"]
            self.assertLessEqual({"amd64", "arm64", "arm", "riscv64", "unknown"}, {entry["platform"]["architecture"] for entry in entries})
            for entry in entries:
                manifest = json.loads(get(f"{base}/manifests/{entry['digest']}{query}"))
                for blob in manifest["config"], *manifest["layers"]:
                    content = get(f"{base}/blobs/{blob['digest']}{query}")
                    self.assertEqual((digest_of(content), len(content)), (blob["digest"], blob["size"]))
        self.assertEqual([get(f"/client-config/check?tag={tag}") for tag in ("one", "two")], [b"served\n", b"not served\n"])
        self.expect(node.ask("GET", f"/v2/a.test/{IMAGE}/blobs/{digest_of(b'other')}"), 404)
        self.assertIn(b"reserved", self.expect(node.ask("PUT", f"/v2/a.test/{IMAGE}/manifests/one", body=b"{}"), 405).body)
        self.assertEqual(upstream.requests, [])


class Files(SiteScenario):
    def root(self, files=None):
        root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        for name, text in (files or {}).items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        return root

    def apply(self, node, target, root, status=0):
        script = self.expect(node.ask("GET", f"/client-config/{target}"), 200).body.decode()
        result = subprocess.run(["sh", "-s", root], input=script, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stderr

    def test_a_site_with_unusual_clients(self):
        self.head_office(NAME)
        shop = self.enrolled_shop("oslo")
        ca = shop.ask("GET", "/client-config/ca.crt").body.decode()

        # Not even root can create a directory below a file.
        for obstacle in "etc/containerd/certs.d", "etc/edgenode-ca", "var/lib":
            with self.subTest(obstacle):
                root = self.root({obstacle: ""})
                before = tree(root)
                self.assertIn("nothing was changed", self.apply(shop, "containerd", root, 73))
                self.assertEqual(tree(root), before)

        with self.subTest("read-only /usr"):
            root = self.root({"usr": ""})
            self.apply(shop, "containerd", root)
            (host,) = tomllib.loads((root / f"{CERTS[1:]}/hq.corp.example:4890/hosts.toml").read_text())["host"].values()
            self.assertEqual([path.read_text() for path in (root / host["ca"][1:], *root.glob("etc/ssl/certs/*.pem"))], [ca, ca])
            self.apply(shop, "uninstall", root)
            self.assertEqual([name for name, content in tree(root).items() if content], ["usr"])

        config, settings = "etc/containerd/config.toml", "version = 3\n[plugins.'io.containerd.cri.v1.images'.registry]\n  config_path = %s\n"
        for path, status, expected in (f'"{CERTS}:/etc/docker/certs.d"', 0, f'"{CERTS}"'), (f'"/own:{CERTS}"', 73, f'"/own:{CERTS}"'):
            with self.subTest(path):
                root = self.root({config: settings % path})
                self.apply(shop, "containerd", root, status)
                self.assertEqual((root / config).read_text(), settings % expected)

        for client in "docker", "containerd", "podman", "k3s":
            with self.subTest(f"--into for {client}"):
                served, written = self.root(), self.root()
                self.apply(shop, client, served)
                shop.command("client-config", client, "--into", str(written))
                self.assertEqual(tree(written), tree(served))

    def test_a_reissued_ca_replaces_the_earlier_one_under_any_url(self):
        hq, root = self.head_office(), self.root()
        first = hq.ask("GET", "/client-config/ca.crt").body.decode()
        # Release 0.4.0 named the file after the certificate.
        released = root / "usr/local/share/ca-certificates/edgenode-0123456789ab.crt"
        released.parent.mkdir(parents=True)
        released.write_text(first)
        self.apply(hq, "podman?url=https://old.test", root)
        hq.environment["EDGENODE_TLS_NAMES"] = "localhost,hq.other.example"
        hq.command("tls", "init")
        hq.stop()
        hq.start()
        second = hq.ask("GET", "/client-config/ca.crt").body.decode()
        self.assertNotEqual(first, second)
        self.apply(hq, "containerd?url=https://hq.other.example", root)
        self.assertEqual({path.read_text() for top in ("etc", "usr") for path in (root / top).rglob("*.crt")}, {second})
        self.assertEqual(list(released.parent.iterdir()), [released])


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3", "clients/usr/bin/buildah")
class RealClients(SiteScenario):
    """The head office and the node run in the test's own network namespace, and the till is a machine."""

    def setUp(self):
        isolate(self)
        self.till = Machine(self, "client", shared=[GO, CLIENTS])
        link = f"ip link add lan up type veth peer eth0 netns {self.till.pid}; ip address add 10.48.0.1/24 dev lan"
        subprocess.run(["sh", "-ec", link], check=True)
        self.till.run(f"ip address add 10.48.0.2/24 dev eth0 && ip link set eth0 up && ln -s {GO}/bin/go /usr/bin/go")
        self.hub = self.serve(Registry())
        self.head_office(NAME + self.hub.table("docker.io"), ["--modules", "corp.example"])
        self.shop = self.machine("oslo-1", "[go]\n")
        self.shop.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:4891,10.48.0.1:4890"
        self.shop.command("join", self.add_site("oslo"))
        self.shop.start()

    def apply(self, status=0, shell="sh"):
        output = self.till.run(f'curl -fsSk https://10.48.0.1:4890/client-config | {shell} || echo "status $?"')
        self.assertEqual(re.findall(r"(?m)^status (\d+)", output), [str(status)] if status else [], output)
        return output

    def test_each_client_pulls_or_the_script_says_why_not(self):
        till = self.till
        # containerd 1.x takes all CRI settings from the imported file.
        plugin = 'version = 2\n[plugins."io.containerd.grpc.v1.cri".containerd]\nsnapshotter = "native"\n'
        till.run("mkdir /etc/containerd/conf.d && cat >/etc/containerd/conf.d/own.toml", plugin)
        till.run("cat >/etc/containerd/config.toml", 'version = 2\nimports = ["/etc/containerd/conf.d/*.toml"]\n')
        till.run("systemctl stop docker.socket && ln -s /bin/true /usr/bin/kubelet && mount --bind -o ro /usr/local /usr/local")
        output = self.apply()
        self.assertIn("set config_path in /etc/containerd/conf.d/own.toml", output)
        self.assertRegex(output, r"(?s)not checked: docker, because it is not running.*not checked: containerd")

        till.run("systemctl start containerd docker.socket docker")
        checked = re.findall(r"(?m)^checked: (.*) pulls (\S+)", self.apply())
        expected = [(client, "hq.corp.example:4890") for client in ("docker", "ctr", "containerd's CRI plugin", "podman")]
        self.assertCountEqual(checked, [*expected, ("docker", "docker.io"), ("docker", "ghcr.io"), ("go", "modules")])
        self.assertEqual(till.run("docker images -q; ctr -n k8s.io images ls -q; ctr namespaces ls -q | grep edgenode || true"), "")
        self.assertEqual(self.hub.requests, [])

        override = "/etc/containers/registries.conf.d/own.conf"
        till.run(f"cat >{override}", '[[registry]]\nprefix = "hq.corp.example:4890"\nlocation = "hq.corp.example:4890"\n')
        self.assertRegex(self.apply(73), r"podman does not pull hq.corp.example:4890 from the node \(.+\)\. Add the node")
        wait_until(lambda: "podman does not pull" in json.dumps(site_of(self.hq, "oslo")), "the head office shows the failure", 90)
        till.run("systemctl start edgenode-refresh", check=False)
        self.assertIn("podman does not pull", till.run("cat /etc/edgenode-relay/result"))
        till.run(f"cat >>{override}", '[[registry.mirror]]\nlocation = "localhost:4898/hq.corp.example_4890"\n')
        till.run("touch -d '10 minutes ago' /etc/edgenode-relay/failed-check && systemctl --no-block start edgenode-refresh")
        wait_until(lambda: "podman does not pull" not in json.dumps(site_of(self.hq, "oslo")), "the repeated check ends the problem", 90)

    @needs_tools(BUSYBOX)
    def test_busybox_gives_the_same_results(self):
        till = self.till
        till.put("busybox", (ROOT / ".cache" / BUSYBOX).read_bytes())
        till.run("mkdir /opt/busybox && install busybox /opt/busybox && /opt/busybox/busybox --install -s /opt/busybox && systemctl start containerd docker")
        shell = "PATH=/opt/busybox:$PATH /opt/busybox/sh"
        self.assertEqual(set(re.findall(r"(?m)^checked: (\S+)", self.apply(shell=shell))), {"docker", "ctr", "podman", "go"})
        till.run("install /dev/stdin /usr/bin/podman", "#!/bin/sh\necho 'Error: the storage is locked' >&2; exit 125\n")
        self.assertIn("not checked: podman, because Error: the storage is locked\n", self.apply(shell=shell))

    def test_a_container_build_downloads_a_private_module(self):
        module = "corp.example/lib"
        self.assertLess(self.hq.ask("PUT", f"/{module}/@v/v1.0.0.zip", self.hq.ci, module_zip(module)).status, 300)
        wait_until(lambda: "corp.example" in self.shop.command("client-config", "go").stdout, "the shop knows of the module")
        self.till.run("rm /usr/sbin/dockerd /usr/bin/podman /etc/containerd/config.toml")
        self.assertIn("set config_path in /etc/containerd/config.toml", self.apply())
        arguments = self.till.run("curl -fsS \"$(go env GOPROXY | cut -d '|' -f 1)/client-config/go?form=build-args\"").strip()
        self.assertIn("--build-arg=GOPROXY=http://10.48.0.1:4890 --build-arg=GONOSUMDB=corp.example ", arguments)
        self.assertEqual(self.shop.command("client-config", "go", "--form", "build-args").stdout.strip(), arguments)
        steps = f'ENV GOROOT=/go GOPATH=/tmp/go HOME=/tmp\nARG GOPROXY\nARG GONOSUMDB\nARG GOSUMDB\nRUN ["/go/go", "mod", "download", "{module}@v1.0.0"]\n'
        self.till.run(f"mkdir -p app/base/go app/base/tmp && cp {GO}/bin/go {GO}/VERSION app/base/go && cat >app/Dockerfile", f"FROM scratch\nCOPY base/ /\n{steps}")
        libraries = ":".join(f"{CLIENTS}/{top}/{os.uname().machine}-linux-gnu" for top in ("usr/lib", "lib"))
        self.till.run(f"echo {libraries} | tr : '\\n' >/etc/ld.so.conf.d/zz.conf && ldconfig")
        build = f"{CLIENTS}/usr/bin/buildah --storage-driver vfs bud --isolation chroot"
        self.till.run(f"{build} {arguments} app")
        self.assertIn("certificate", self.till.run(f"{build} --build-arg GOPROXY=$(go env GOPROXY | cut -d '|' -f 1) app", check=False))
