"""The commands with which the chart configures and restores a machine (Sources/Node/kubernetes.md#the-sidecar)."""

import json
import shutil
import ssl
import subprocess
import tomllib

from harness import PROGRAM, ROOT, Scenario, wait_until
from ports import free_port
from requirements import needs_root, needs_tools
from upstreams import Image, Registry

MIRRORS = ["http://127.0.0.1:4890", "http://192.0.2.1:30489"]
CORP = "https://mirror.test"
V2, V3 = '[plugins."io.containerd.grpc.v1.cri"', '[plugins."io.containerd.cri.v1.images"'
EXISTING = f'server = "https://a.test"\nca = "a.crt"\n\n[host."{CORP}"]\n  skip_verify = true\n[host."{CORP}".header]\n  x = "y"\n'


class Machine(Scenario):
    def setUp(self):
        self.edge = self.node()
        self.etc = self.edge.folder / "etc/containerd"
        self.hosts = self.etc / "certs.d"
        self.setting = f'.registry]\nconfig_path = "{self.hosts}"\n'
        self.write("../config.toml", f"version = 2\n{V2}{self.setting}")

    def write(self, name, text):
        self.hosts.mkdir(parents=True, exist_ok=True)
        (self.hosts / name).parent.mkdir(parents=True, exist_ok=True)
        (self.hosts / name).write_bytes(text.encode())
        return self.hosts / name

    def read(self, registry):
        return tomllib.loads((self.hosts / registry / "hosts.toml").read_text())

    def snapshot(self):
        return {path: (path.lstat().st_mode, path.is_file() and path.read_bytes()) for path in self.etc.rglob("*")}

    def invoke(self, *words, mirrors=MIRRORS, status=0):
        command = [PROGRAM, "kubernetes", *words, f"--hosts-dir={self.hosts}", *(f"--mirror={url}" for url in mirrors)]
        result = subprocess.run(command, env=self.edge.environment, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stdout + result.stderr

    def configure(self, *words, **options):
        return self.invoke("configure-containerd", f"--config-dir={self.etc}", *words, **options)

    def restore(self):
        return self.invoke("restore-containerd")


class Files(Machine):
    def test_existing_settings_are_preserved_and_restored(self):
        forms = {"a": EXISTING, "crlf": EXISTING.replace("\n", "\r\n"), "unended": 'server = "http://b.test"', "parent": f'[host]\n[host."{CORP}"]'}
        for name, text in forms.items():
            self.write(f"{name}/hosts.toml", text).chmod(0o600)
        for name in ("link", "empty"):
            (self.hosts / name).mkdir()
        (self.hosts / "link/hosts.toml").symlink_to(self.write("shared.toml", EXISTING))
        for name in ("ca.crt", "me.cert", "me.key"):
            self.write(f"certs/{name}", "")
        before = self.snapshot()
        self.configure(mirrors=["http://127.0.0.1:1"])
        self.configure()
        for name, text in {**forms, "link": EXISTING, "empty": "", "_default": ""}.items():
            found = self.read(name)
            self.assertEqual(list(found["host"])[:2], MIRRORS, name)
            for url in MIRRORS:
                del found["host"][url]
            self.assertEqual(found, {"host": {}, **tomllib.loads(text)})
        self.assertEqual([self.read("certs")[key] for key in ("ca", "client")], [["ca.crt"], [["me.cert", "me.key"]]])
        self.assertNotIn("added", self.configure())
        self.restore()
        self.assertEqual(self.snapshot(), before)

    def test_later_edits_survive(self):
        self.write("a/ca.crt", "")
        self.configure()
        for name in ("a", "_default"):
            with open(self.hosts / name / "hosts.toml", "a") as file:
                file.write(f'[host."{CORP}"]\n')
        self.configure()
        self.assertEqual(list(self.read("_default")["host"]), [*MIRRORS, CORP])
        self.restore()
        self.assertEqual(self.read("_default"), {"host": {CORP: {}}})
        self.assertEqual(self.read("a"), {"ca": ["ca.crt"], "host": {CORP: {}}})

    def test_unsafe_files_are_reported_and_unchanged(self):
        forms = {"syntax": "server = \n", "inline": f'[host]\n"{CORP}" = {{}}\n', "marker": "# BEGIN edgenode\n", "large": "#" * (2 << 20), "bom": "\ufeff" + EXISTING}
        files = {self.write(f"{name}/hosts.toml", text): text for name, text in forms.items()}
        output = self.configure(status=1)
        for file, text in files.items():
            self.assertIn(f"cannot add the mirrors to {file}", output)
            self.assertEqual(file.read_text(), text)
        self.assertEqual(list(self.read("_default")["host"]), MIRRORS)

    def test_later_directories_are_not_hidden(self):
        docker = self.etc / "docker"
        self.write("../config.toml", f'version = 3\n{V3}]\nuse_local_image_pull = true\n{V3}.registry]\nconfig_path = "{self.hosts}:{docker}"')
        self.write("../docker/a/ca.crt", "")
        for _ in range(2):
            self.configure()
            self.assertEqual(self.read("a")["ca"], [f"{docker}/a/ca.crt"])
        self.write("../docker/b/hosts.toml", EXISTING)
        self.assertIn(f"would hide {docker}/b", self.configure(status=1))
        self.assertFalse((self.hosts / "_default").exists())
        self.restore()
        self.assertEqual(list(self.hosts.iterdir()), [])

    def test_config_path_is_checked(self):
        self.write("../conf.d/a.toml", f'version = 3\nimports = ["../config.toml"]\n{V3}{self.setting}')
        self.write("../gpu.toml", f'version = 2\n{V2}]\nsandbox_image = "a.test/pause:1"')
        for text, problem in [
            ('version = 3\nimports = ["conf.d/*.toml"]', ""),
            (f"[plugins.cri{self.setting}", ""),
            (f"version = 3\n{V2}{self.setting}", f"in {V3}.registry]"),
            (f'version = 2\n{V2}.registry.mirrors."a.test"]', "move registry.mirrors"),
            (f'version = 2\n{V2}.registry]\nconfig_path = "/other"', "containerd.hostsDir to /other"),
            (f'version = 2\n{V2}.registry]\nconfig_path = "{self.hosts}:{self.etc}/conf.d"', "several directories"),
            (f'version = 2\nimports = ["gpu.toml"]\n{V2}{self.setting}', "gpu.toml replaces"),
            ('imports = ["gone.toml"]', "gone.toml was not found"),
            ('version = "2"', "without quotes"),
            ('disabled_plugins = ["cri"]', "another runtime"),
        ]:
            with self.subTest(text):
                self.write("../config.toml", text)
                self.assertIn(problem or "is configured", self.configure(status=int(bool(problem))))

    def test_ipv6_needs_containerd_2(self):
        mirrors = [MIRRORS[0], "http://2001:db8::1:30489"]
        self.assertIn("IPv6", self.configure(mirrors=mirrors, status=1))
        self.assertEqual(list(self.read("_default")["host"]), MIRRORS[:1])
        self.write("../config.toml", f"version = 3\n{V3}{self.setting}")
        self.configure(mirrors=mirrors)
        self.assertIn("http://[2001:db8::1]:30489", self.read("_default")["host"])

    def test_status_and_doctor_show_problems(self):
        report = self.edge.folder / "report.json"
        self.write("../config.toml", f'version = 2\n{V2}]\nsandbox_image = "a.test/pause:1"\n{V2}{self.setting}')
        self.configure(f"--report={report}")
        self.assertEqual(json.loads(report.read_text())["sandboxImage"], "a.test/pause:1")
        self.edge.environment["CONTAINERD_REPORT"] = str(report)
        self.edge.configure("")
        self.edge.start()
        self.assertNotIn("PROBLEM", self.edge.command("status").stdout)
        added = self.write("a/hosts.toml", EXISTING)
        self.assertRegex(self.edge.command("status").stdout, f"PROBLEM.*{added}")
        self.edge.stop()
        self.write("../config.toml", "version = 2")
        self.assertIn("config_path is not set", self.configure(f"--report={report}"))
        self.edge.start()
        doctor = self.edge.command("doctor", "--offline", check=False)
        self.assertEqual(doctor.returncode, 1)
        self.assertIn("config_path is not set", doctor.stdout)

    def test_client_config_works_before_and_after(self):
        self.edge.configure(self.serve(Registry()).table("a.test"))
        self.write("a.test/ca.crt", "")
        before = self.snapshot()
        # The script keeps its records below the root that it is given.
        root = self.edge.folder / "root"
        (root / self.etc.relative_to("/")).parent.mkdir(parents=True)
        (root / self.etc.relative_to("/")).symlink_to(self.etc)
        for more in ([], ["--no-fallback"]):
            for _ in range(2):
                self.edge.command("client-config", "containerd", "--url", MIRRORS[0], "--hosts-dir", self.hosts, "--into", root, *more)
                self.configure()
                self.assertEqual(list(self.read("a.test")["host"]), [MIRRORS[0] + "/v2/a.test", MIRRORS[1]])
            self.restore()
            self.assertEqual(self.snapshot(), before)

    def test_released_blocks_are_removed(self):
        shutil.copytree(ROOT / "Tests/Data/releases/containerd-hosts", self.hosts, dirs_exist_ok=True)
        self.restore()
        self.assertEqual([path.name for path in self.hosts.iterdir()], ["a.test"])
        self.assertEqual((self.hosts / "a.test/hosts.toml").read_text(), EXISTING)

    def test_only_a_generated_root_key_is_removed(self):
        self.edge.configure("")
        self.edge.command("cluster", "init", "--zone", "test")
        (key,) = self.edge.folder.rglob("root.key")
        self.edge.command("kubernetes", "remove-root-key")
        self.assertTrue(key.exists())
        key.with_name("generated").touch()
        self.edge.command("kubernetes", "remove-root-key")
        self.assertFalse(key.exists())


@needs_root
@needs_tools("clients/usr/bin/ctr")
class Clients(Machine):
    """Every registry is named by a loopback address, so that no fallback leaves the machine."""

    def test_containerd_tries_each_mirror_and_then_the_registry(self):
        origin, mirror, image = self.serve(Registry()), self.serve(Registry()), Image("app")
        name = origin.url.removeprefix("http://")
        origin.add("app", "origin", image)
        mirror.add("app", "mirror", image)
        certificate, key = self.write(f"{name}/ca.crt", ""), self.etc / "key"
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
        subprocess.run([*request.split(), "-keyout", key, "-out", certificate], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        mirror.listener.get_request = lambda: (context.wrap_socket(mirror.listener.socket.accept()[0], server_side=True), None)
        self.write(f"{name}/hosts.toml", f'server = "{origin.url}"')
        self.configure(mirrors=[f"http://127.0.0.1:{free_port()}", mirror.url.replace("http", "https")])

        socket = self.edge.folder / "socket"
        disabled = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
        config = self.edge.write("daemon.toml", f"version = 2\ndisabled_plugins = {disabled}")
        command = [ROOT / ".cache/clients/usr/bin/containerd", "-c", config, "-a", socket, "--root", self.etc / "root", "--state", self.etc / "state"]
        daemon = self.enterContext(subprocess.Popen(["unshare", "--net", "--mount", *command], stderr=subprocess.DEVNULL))
        self.addCleanup(daemon.kill)
        wait_until(socket.exists, "containerd listens")
        # make soak adds containerd 2.
        for ctr in [ROOT / ".cache/clients/usr/bin/ctr", *ROOT.glob(".cache/kubernetes/*/usr/bin/ctr")]:
            for reference, is_direct in ((f"{name}/app:mirror", False), (f"127.0.0.1:{free_port()}/app:mirror", False), (f"{name}/app:origin", True)):
                origin.requests.clear()
                command = [ctr, "-a", socket, "content", "fetch", "--hosts-dir", self.hosts, reference]
                result = subprocess.run(command, env={}, capture_output=True, text=True, timeout=60, check=False)
                self.assertEqual((result.returncode, bool(origin.requests)), (0, is_direct), f"{ctr}: {result.stderr}")
