"""The setup scripts for clients, run again and undone (docs/clients.md)."""

import json
import re
import shutil
import subprocess
import tarfile
import tomllib

from harness import ROOT, Scenario, wait_until

CLIENTS = "docker", "containerd", "podman", "cri-o", "buildkit", "k3s", "rke2", "k0s", "microk8s"
HOSTED = '[[registry.hosted]]\nname = "site"\n'


def registries(*names):
    return HOSTED + "".join(f'[[registry.upstream]]\nname = "{name}"\n' for name in names)


class Scripts(Scenario):
    def setUp(self):
        self.edge = self.node(registries("a.test", "b.test"))
        self.root = self.edge.folder / "root"
        self.root.mkdir()

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def script(self, name, scheme="http", more="", status=0):
        text = self.edge.ask("GET", f"/client-config/{name}?url={scheme}://edge.internal:4890{more}").body.decode()
        result = subprocess.run(["sh", "-s", self.root], input=text, capture_output=True, text=True, start_new_session=True, check=False)
        self.assertEqual(result.returncode, status, name + result.stdout + result.stderr)
        return result.stderr

    def files(self):
        paths = [path for path in self.root.rglob("*") if path.is_file() and "edgenode-client" not in path.parts]
        return {str(path.relative_to(self.root)): path.read_text() for path in paths}

    def change(self, text):
        self.edge.configure(text)
        self.edge.command("reload")

    def test_each_run_says_whether_it_changed_anything(self):
        def result(name, status=0):
            done = self.edge.command("client-config", name, "--into", str(self.root), "--json", check=False)
            self.assertEqual(done.returncode, status, done.stderr)
            return json.loads(done.stdout)

        changed, unchanged = {"changed": True, "error": None}, {"changed": False, "error": None}
        self.assertEqual([result("podman"), result("podman")], [changed, unchanged])
        (self.root / "etc/containers/registries.conf.d/edgenode.conf").unlink()
        self.assertEqual(result("podman"), changed)
        self.change(registries("a.test"))
        self.assertEqual([result("podman"), result("podman")], [changed, unchanged])
        self.write("etc/default/docker", 'DOCKER_OPTS="--registry-mirror=https://own.test"\n')
        refused = result("docker", status=73)
        self.assertEqual((refused["changed"], refused["error"][:20]), (False, "docker is unchanged:"))
        self.assertEqual([result("uninstall"), result("uninstall")], [changed, unchanged])

    def test_other_registries_then_tls_then_uninstall(self):
        self.write("etc/docker/daemon.json", '{\n  "debug": true\n}\n')
        self.write("etc/rancher/k3s/registries.yaml", "mirrors:\n  own.test:\n    endpoint:\n      - https://own.test\n")
        before = self.files()
        for name in CLIENTS:
            self.script(name)
        files = self.files()
        own = tomllib.loads(files["etc/containerd/certs.d/edge.internal:4890/hosts.toml"])
        self.assertEqual(own, {"server": "http://edge.internal:4890", "host": {"http://edge.internal:4890": {}}})
        for path in filter(lambda path: path.endswith("hosts.toml"), files):
            self.assertIn("host", tomllib.loads(files[path]), f"containerd 1.6 rejects {path}")
        podman = tomllib.loads(files["etc/containers/registries.conf.d/edgenode.conf"])["registry"]
        self.assertIn({"prefix": "edge.internal:4890", "location": "edge.internal:4890", "insecure": True}, podman)
        self.assertIn('"edge.internal:4890":', files["etc/rancher/rke2/registries.yaml"])

        self.change(registries("a.test", "c.test"))
        for name in CLIENTS:
            self.script(name)
        text = str(self.files())
        self.assertEqual(("b.test" in text, "c.test" in text), (False, True))
        self.assertFalse((self.root / "etc/containerd/certs.d/b.test").exists())

        self.edge.command("tls", "init")
        authority = wait_until(lambda: (reply := self.edge.ask("GET", "/client-config/ca.crt")).status == 200 and reply.body.decode(), "the CA is served")
        for name in CLIENTS:
            self.script(name, "https")
        files = self.files()
        self.assertNotIn("http://edge", str(files))
        self.assertEqual(json.loads(files["etc/docker/daemon.json"]), {"debug": True, "registry-mirrors": ["https://edge.internal:4890"]})
        self.assertEqual(files["etc/docker/certs.d/edge.internal:4890/ca.crt"], authority)
        named = tomllib.loads(files["etc/containerd/certs.d/a.test/hosts.toml"])["host"]["https://edge.internal:4890/v2/a.test"]["ca"]
        self.assertEqual(files[named[1:]], authority)

        self.script("uninstall")
        self.assertEqual(self.files(), before)
        self.assertFalse((self.root / "var/lib/edgenode-client").exists())

    def test_a_reader_never_sees_a_partial_file(self):
        self.write("etc/docker/own.json", '{"debug": true}\n')
        (self.root / "etc/docker/own.json").chmod(0o600)
        (self.root / "etc/docker/daemon.json").symlink_to("own.json")
        for name in CLIENTS:
            self.script(name)
        # A file that is written in place changes under a reader that has opened it.
        for step in lambda: [self.script(name, "https") for name in CLIENTS], lambda: self.script("uninstall"):
            opened = [(self.enterContext(path.open("rb")), path.read_bytes()) for path in self.root.rglob("*") if path.is_file()]
            step()
            self.assertEqual([file.name for file, content in opened if file.read() != content], [])
        self.assertTrue((self.root / "etc/docker/daemon.json").is_symlink())
        self.assertEqual((self.root / "etc/docker/own.json").stat().st_mode & 0o777, 0o600)

    def test_edited_files_are_left_alone(self):
        for name in "podman", "containerd", "docker":
            self.script(name)
        edited = "etc/containers/registries.conf.d/edgenode.conf", "etc/containerd/certs.d/b.test/hosts.toml"
        for path in edited:
            self.write(path, self.files()[path] + "# mine\n")
        self.write("etc/docker/daemon.json", self.files()["etc/docker/daemon.json"].replace("{", '{"debug": true,'))
        self.change(registries("a.test"))
        self.assertIn("replace=yes", self.script("podman", status=73))
        self.assertIn("changes of your own", self.script("containerd"))
        self.script("docker", "https")
        daemon = json.loads(self.files()["etc/docker/daemon.json"])
        self.assertEqual(daemon, {"debug": True, "registry-mirrors": ["https://edge.internal:4890"], "insecure-registries": []})
        self.script("podman", more="&replace=yes")
        self.script("uninstall")
        for path in edited:
            self.assertIn("# mine", self.files()[path])
        self.assertTrue(json.loads(self.files()["etc/docker/daemon.json"])["debug"])

    def test_a_users_file_survives_replacements(self):
        own = "etc/buildkit/buildkitd.toml"
        self.write(own, "debug = true\n")
        self.write("etc/docker/certs.d/edge.internal:4890/ca.crt", "the only copy\n")
        self.script("docker", "https", "&ca=/etc/docker/certs.d/edge.internal:4890/ca.crt")
        self.script("buildkit", more="&replace=yes")
        self.write(own, self.files()[own] + "# mine\n")
        self.script("buildkit", more="&replace=yes")
        self.script("uninstall")
        self.assertEqual(self.files()[own], "debug = true\n")
        self.assertIn("# mine", self.files()[own + ".old"])
        self.assertEqual(self.files()["etc/docker/certs.d/edge.internal:4890/ca.crt"], "the only copy\n")

    def test_a_new_ca_replaces_the_earlier_one(self):
        yaml = "etc/rancher/k3s/registries.yaml"

        def install():
            self.edge.command("tls", "init")
            self.edge.stop()
            self.edge.start()
            self.script("k3s", "https")
            (path,) = [path for path in self.files() if path.startswith("etc/edgenode-ca")]
            self.assertEqual(set(re.findall(r"[\w/-]*edgenode-\w+[.]crt", self.files()[yaml])), {"/" + path})
            self.assertEqual([text for name, text in self.files().items() if name.startswith("usr/")], [self.files()[path]])
            return path

        first = install()
        self.write(yaml, self.files()[yaml] + "# mine\n")
        shutil.rmtree(next(self.edge.folder.rglob("tls")))
        second = install()
        self.assertNotEqual(first, second)

        self.write(yaml, self.files()[yaml] + "# more\n")
        self.assertIn("refers to it", self.script("uninstall", status=73))
        self.assertIn(second, self.files())
        (self.root / yaml).unlink()
        self.script("uninstall")
        self.assertNotIn(second, self.files())

    def test_files_of_a_script_without_records_are_replaced(self):
        for name in CLIENTS:
            self.script(name)
        subprocess.run(["rm", "-r", self.root / "var/lib/edgenode-client"], check=True)
        for name in CLIENTS:
            self.script(name, "https")
        self.assertNotIn("http://edge.internal:4890/v2", str({path: text for path, text in self.files().items() if not path.endswith(".old")}))

    def test_the_released_records_are_used(self):
        with tarfile.open(ROOT / "Tests/Data/releases/client-records/root.tar.gz") as archive:
            archive.extractall(self.root)
        self.change(registries("a.test"))
        self.script("containerd")
        self.assertFalse((self.root / "etc/containerd/certs.d/b.test").exists())
        self.script("uninstall")
        self.assertEqual(self.files(), {"etc/docker/daemon.json": '{\n  "debug": true\n}\n'})

    def test_go_bypasses_a_proxy(self):
        text = self.edge.ask("GET", "/client-config/go?url=http://edge.internal:4890").body.decode()
        variables = {"PATH": "/usr/bin:/bin", "HOME": str(self.root), "HTTP_PROXY": "http://proxy.test:3128", "no_proxy": "a.test"}
        shown = subprocess.run(["sh", "-c", f"{text}\n{text}\nprintenv NO_PROXY"], env=variables, capture_output=True, text=True, check=True)
        self.assertEqual(shown.stdout, "a.test,edge.internal\n")
