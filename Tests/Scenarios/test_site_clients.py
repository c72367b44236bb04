"""The setup script of an enrolled site (docs/fleet/client-nodes.md)."""

import json
import subprocess
import tempfile
import tomllib
from pathlib import Path

from harness import ROOT, wait_until
from machines import Machine
from ports import free_port
from requirements import needs_root, needs_tools
from sites import SiteScenario

HOSTS = "127.0.0.1 localhost\n198.51.100.1 hq.corp.example\n"
CERTS = "/etc/containerd/certs.d"


class Script(SiteScenario):
    def open_shop(self, has_same_port=True):
        port = free_port()
        self.host = f"hq.corp.example:{port}"
        self.head_office(f'[registry]\npublic = false\nhosts = ["{self.host}"]\n')
        self.shop = self.machine("oslo-1")
        if has_same_port:
            self.shop.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{port}"
        self.shop.command("join", self.add_site("oslo"))
        self.shop.start()
        wait_until(lambda: self.host.encode() in self.shop.ask("GET", "/client-config/podman").body, "the shop learns the name", 30)

    def till(self, files):
        """Creates a root directory with these files in /etc."""
        self.etc = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))) / "etc"
        for name, text in {"hosts": HOSTS, **files}.items():
            (self.etc / name).parent.mkdir(parents=True, exist_ok=True)
            (self.etc / name).write_text(text)

    def apply(self, target, status=0):
        script = self.expect(self.shop.ask("GET", f"/client-config/{target}"), 200).body.decode()
        result = subprocess.run(["sh", "-s", self.etc.parent], input=script, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stdout + result.stderr

    def read(self, name):
        return (self.etc / name).read_text()

    def proxy(self):
        return dict(line.split("=") for line in self.read("docker/edgenode-proxy.env").splitlines() if not line.startswith("#"))

    def test_docker_gets_a_proxy_instead_of_entries_in_etc_hosts(self):
        self.open_shop()
        self.till({"hosts": "10.0.0.1 hq.corp.example # edgenode\n" + HOSTS})
        target = "docker?url=https://10.0.0.1:4890&url=https://10.0.0.2:4890"
        self.apply(target)
        self.assertNotIn("wrote", self.apply(target))
        self.assertEqual(self.read("hosts"), HOSTS)
        self.assertEqual(self.proxy()["HTTPS_PROXY"], "http://10.0.0.1:4890")
        self.assertIn("10.0.0.2:4890", self.proxy()["NO_PROXY"])
        self.assertIn("edgenode-proxy.env", self.read("systemd/system/docker.service.d/zz-edgenode.conf"))
        self.assertIn("BEGIN CERTIFICATE", self.read(f"docker/certs.d/{self.host}/edgenode.crt"))
        self.apply("uninstall")
        self.assertEqual([path.name for path in self.etc.rglob("*") if path.is_file()], ["hosts"])

        covering, other = "*,.corp.example,CORP.example,hq.corp.example", "p.example,hq.corp.example:1,10.0.0.0/8"
        own = json.dumps({"proxies": {"https-proxy": "http://proxy:3128", "no-proxy": f"{covering},{other}"}, "debug": True})
        self.till({"docker/daemon.json": own})
        self.assertIn("a proxy of its own", self.apply(target, 73))
        self.assertIn("http://proxy:3128", self.read("docker/daemon.json"))
        self.apply(target + "&replace=yes")
        proxies = json.loads(self.read("docker/daemon.json"))["proxies"]
        self.assertEqual(proxies, {"https-proxy": "http://10.0.0.1:4890", "no-proxy": self.proxy()["NO_PROXY"]})
        self.assertTrue(proxies["no-proxy"].endswith(f"cloudflarestorage.com,{other}"), proxies)
        self.apply("uninstall")
        self.assertEqual(self.read("docker/daemon.json"), own)

    def test_another_port_is_no_problem(self):
        self.open_shop(has_same_port=False)
        self.till({})
        self.apply("docker")
        self.assertEqual(self.proxy()["HTTPS_PROXY"], f"http://127.0.0.1:{self.shop.port}")
        self.apply("podman")
        self.assertIn(f'prefix = "{self.host}"', self.read("containers/registries.conf.d/edgenode.conf"))

    def test_containerd_gets_its_config_path(self):
        self.open_shop()
        name, old, new = "containerd/config.toml", "io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images"
        for plugin, text in (
            (old, f'version = 2\n[plugins."{old}".cni]\nbin_dir = "/usr/lib/cni"\n'),
            (new, f"version = 3\n[plugins.'{new}'.registry]\n  config_path = ''\n[plugins.other]\nconfig_path = 'x'\n"),
            (new, "version = 3\n"),
            ("cri", 'root = "/data"\n'),
        ):
            self.till({name: text})
            self.apply("containerd")
            self.assertNotIn("config_path", self.apply("containerd"))
            self.assertEqual(tomllib.loads(self.read(name))["plugins"][plugin]["registry"], {"config_path": CERTS})
            self.apply("uninstall")
            self.assertEqual(self.read(name), text)
        for status, text in (0, 'disabled_plugins = ["cri"]\n'), (73, '[plugins.cri.registry.mirrors."docker.io"]\n'):
            self.till({name: text})
            self.apply("containerd", status)
            self.assertEqual(self.read(name), text)

    @needs_root
    @needs_tools("systemd-root/.stamp", "go/1.27.3")
    def test_go_is_configured_for_all_users_until_uninstall(self):
        self.open_shop()
        go = (ROOT / ".cache/go/1.27.3").resolve()
        till = Machine(self, "client", shared=[go])

        def apply(target):
            """This till cannot reach the node, so a setup script fails at its final check."""
            output = till.run("sh", self.shop.ask("GET", f"/client-config/{target}").body.decode(), check=target == "uninstall")
            self.assertEqual("no node answers" in output, target != "uninstall", output)
            return output

        def settings(user):
            return till.run(f"su {user} -c '{go}/bin/go env GOPROXY GOPRIVATE'").split()

        till.run(f"ln -s {go} /usr/local/go && useradd -m first && su first -c '{go}/bin/go env -w GOPROXY=https://goproxy.io'")
        till.run(f"useradd -m other && su other -c '{go}/bin/go env -w GOPROXY=https://own.test,direct'")
        self.assertEqual(apply("").count("/etc/docker/certs.d/*/hosts.toml"), 1)
        till.run(f"useradd -m second && su first -c '{go}/bin/go env -w GOPRIVATE=own.example'")
        url = f"https://10.0.0.2:{self.shop.port}"
        self.assertIn("go of other does not use the nodes", apply(f"?url={url}"))
        self.assertEqual(till.run("cat ~other/.config/go/env"), "GOPROXY=https://own.test,direct\n")
        till.run("useradd -m third")
        users = "first", "second", "third", "root"
        proxies = f"{url}|"
        self.assertEqual([settings(user) for user in users], [[proxies + "https://goproxy.io", "own.example"]] + [[proxies + "https://proxy.golang.org,direct"]] * 3)
        self.assertEqual(till.run("find /home -mindepth 1 -user root"), "")
        apply("uninstall")
        self.assertEqual([settings(user) for user in users], [["https://goproxy.io", "own.example"]] + [["https://proxy.golang.org,direct"]] * 3)
