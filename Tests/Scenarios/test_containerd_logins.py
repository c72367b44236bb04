"""Registry logins from containerd's configuration, with the real sidecar (docs/kubernetes.md)."""

import json
import os
import subprocess
import tomllib
from urllib.parse import parse_qs

from crashes import WatchedProcess
from harness import PROGRAM, ROOT, wait_until
from networks import isolate
from ports import free_port
from requirements import needs_root, needs_tools
from test_pull_secrets import HOST, IMAGES, OTHER, SHOP, PrivateScenario
from upstreams import Registry, error

HEADER = "Edgenode-Login-Proof"
PLUGINS = {2: "io.containerd.grpc.v1.cri", 3: "io.containerd.cri.v1.images"}
PASSWORD = 'username = "shop"\npassword = "hunter2"'
KEEP = f'[keep]\nimages = ["{HOST}/shop/till:1"]\n'


def authority(server):
    return server.url.removeprefix("http://")


class Machine:
    """containerd's files, the sidecar and the node. `hosts` has the text of each registry's hosts.toml."""

    def __init__(self, test, hosts, logins, version=2):
        self.test, self.version, self.files = test, version, test.node()
        self.port = free_port()
        self.shared, self.hosts = self.files.folder / "shared", self.files.folder / "certs.d"
        self.shared.mkdir()
        self.hosts.mkdir()
        for name, text in hosts.items():
            (self.hosts / name).mkdir()
            self.file(name).write_text(text)
            self.file(name).chmod(0o644)
        self.table = f'[registry]\nfresh_for = "0s"\ncontainerd_hosts = "{self.shared}/hosts"\n'
        self.files.write("config.toml", f'version = {version}\nimports = ["logins.toml"]\n{self.section()}')
        self.set_logins(logins)
        self.options = [f"--hosts-dir={self.hosts}", f"--mirror=http://127.0.0.1:{self.port}"]
        command = [PROGRAM, "kubernetes", "watch-containerd", f"--config-dir={self.files.folder}", f"--shared-dir={self.shared}", *self.options]
        with open(self.files.folder / "log", "w") as log:
            self.files.process = WatchedProcess(command, log, env=self.files.environment)
        wait_until((self.shared / "report.json").exists, "the sidecar reports")

    def section(self):
        return f'[plugins."{PLUGINS[self.version]}".registry]\nconfig_path = "{self.hosts}"\n'

    def set_logins(self, logins):
        tables = "".join(f'[plugins."{PLUGINS[self.version]}".registry.configs."{host}".auth]\n{keys}\n' for host, keys in logins.items())
        self.files.write("logins.toml", f"version = {self.version}\n{self.section()}{tables}")

    def file(self, name=HOST):
        return self.hosts / name / "hosts.toml"

    def header(self, name=HOST):
        """Returns the headers that containerd sends to the node."""
        return tomllib.loads(self.file(name).read_text())["host"][f"http://127.0.0.1:{self.port}"].get("header", {})

    def start(self, more="", node=None):
        """Starts a new node, or one that is already configured."""
        if node is None:
            node = self.test.node()
            node.configure(self.table + more)
        node.environment |= {
            "CONTAINERD_REPORT": str(self.shared / "report.json"),
            "EDGENODE_NODE_LISTEN": f"127.0.0.1:{self.port}",
            "HTTPS_PROXY": f"http://127.0.0.1:{free_port()}",
        }
        node.start()
        if (self.shared / "logins.json").exists():
            wait_for_logins(node)
        return node


def wait_for_logins(node, changes=1):
    wait_until(lambda: node.log.count("registry logins changed") >= changes, "the node has read the logins")


class LoginScenario(PrivateScenario):
    def setUp(self):
        super().setUp()
        self.server = {HOST: f'server = "{self.registry.url}"\n'}
        self.login = {authority(self.registry): PASSWORD}

    def logins_seen(self, server):
        return {login for _, _, login in server.requests if login}


class Files(LoginScenario):
    def test_proofs_are_private_limited_to_their_registry_and_removed(self):
        hosts = {"a.test_5000_": "# a\n", "b.test": "# b\n", "docker.io": "# hub\n"}
        machine = Machine(self, hosts, {"a.test:5000": PASSWORD, "docker.io": PASSWORD, "c.test": PASSWORD, "b.test": 'username = ""'})
        proofs = [machine.header(name)[HEADER] for name in ("a.test_5000_", "docker.io", "_default")]
        self.assertEqual(proofs, (ROOT / "Tests/Data/releases/login-proofs/proofs.txt").read_text().split())
        self.assertEqual(machine.header("b.test"), {})
        modes = {name: machine.file(name).stat().st_mode & 0o777 for name in (*hosts, "_default")}
        self.assertEqual(modes, {"a.test_5000_": 0o600, "b.test": 0o644, "docker.io": 0o600, "_default": 0o600})
        self.assertEqual((machine.shared / "logins.json").stat().st_mode & 0o777, 0o640)
        secret = [path.name for path in machine.files.folder.rglob("*") if path.is_file() and b"hunter2" in path.read_bytes()]
        self.assertCountEqual(secret, ["logins.toml", "logins.json"])

        machine.set_logins({"a.test:5000": f'auth = "{SHOP.split()[1]}"', "c.test": 'auth = "hunter2"'})
        wait_until(lambda: "the login for c.test" in machine.files.log, "the invalid login is reported")
        self.assertNotIn("hunter2", machine.files.log)
        self.assertEqual([machine.header(name).get(HEADER) for name in hosts], [proofs[0], None, None])
        self.assertEqual(machine.file("docker.io").stat().st_mode & 0o777, 0o644)

        machine.files.stop()
        subprocess.run([PROGRAM, "kubernetes", "restore-containerd", *machine.options], check=True, capture_output=True)
        found = {path.parent.name: (path.read_text(), path.stat().st_mode & 0o777) for path in machine.hosts.glob("*/*")}
        self.assertEqual(found, {name: (text, 0o644) for name, text in hosts.items()})


class Pulls(LoginScenario):
    def test_a_kept_image_is_served_offline_only_with_the_current_login(self):
        machine = Machine(self, self.server, {authority(self.registry): PASSWORD.replace("hunter2", "old")}, version=3)
        node, old = machine.start(KEEP), machine.header()
        self.wait_for_status(node, "is in use but not stored")
        self.assert_refused(node, "till", [None], headers=old)
        machine.set_logins(self.login)
        status = self.wait_for_status(node, "1 of 1 images")
        self.assertNotIn("PROBLEM", status)
        self.assertEqual(self.downloads("till"), 1)
        current = machine.header()
        for text in ("hunter2", SHOP.split()[1], current[HEADER]):
            self.assertNotIn(text, status + node.log + machine.files.log)

        self.restart_offline(node)
        wait_for_logins(node)
        self.pull(node, "till", None, headers=current)
        self.assert_refused(node, "till", [None, f"Bearer {current[HEADER]}", f"Bearer containerd {current[HEADER]}"])
        self.assert_refused(node, "till", [None], headers=old)
        machine.set_logins({})
        wait_for_logins(node, 2)
        self.assert_refused(node, "till", [None], headers=current)

    def test_a_login_reaches_only_its_server(self):
        mirror, other = self.serve(Registry([OTHER])), self.serve(Registry([SHOP]))
        mirror.add("shop/report", "1", IMAGES["report"])
        other.add("shop/till", "1", IMAGES["till"])
        hosts = {HOST: f'{self.server[HOST]}[host."{mirror.url}"]\n', "other.test": f'server = "{other.url}"\n'}
        machine = Machine(self, hosts, self.login | {authority(mirror): 'username = "other"\npassword = "swordfish"'})
        node = machine.start()
        for name in IMAGES:
            self.pull(node, name, None, headers=machine.header())
        self.expect(node.ask("GET", "/v2/shop/till/manifests/1?ns=other.test", headers=machine.header()), 401)
        self.assertEqual([self.logins_seen(server) for server in (self.registry, mirror, other)], [{SHOP}, {OTHER}, set()])

    def test_headers_and_identity_tokens_are_logins_too(self):
        def token_service(request):
            if request.path == "/token":
                is_valid = parse_qs(request.body.decode()).get("refresh_token") == ["refresh"]
                return (200, {}, json.dumps({"access_token": "access"}).encode()) if is_valid else error(401, "UNAUTHORIZED")
            if request.headers.get("Authorization") not in self.registry.logins:
                return 401, {"WWW-Authenticate": f'Bearer realm="{self.registry.url}/token",service="test"'}, b""
            return None

        self.registry.logins.add("Bearer access")
        url = self.registry.url
        for hosts, logins, hook in [
            (f'[host."{url}".header]\nauthorization = "{SHOP}"\n', {}, self.registry.hook),
            ('[header]\nAuthorization = ["Bearer access"]\n', {}, self.registry.hook),
            ("", {authority(self.registry): 'identitytoken = "refresh"'}, token_service),
        ]:
            with self.subTest(hosts):
                self.registry.hook = hook
                machine = Machine(self, {HOST: self.server[HOST] + hosts}, logins)
                node = machine.start()
                self.pull(node, "report", None, headers=machine.header())
                self.assert_refused(node, "report", [None])
                self.assertNotIn("ignoring the mirror", node.log)

    def test_a_rule_that_shares_the_image_stops_its_download(self):
        rule = f'[[access.rule]]\ncontent = "oci/{HOST}"\nwho = "anyone"\ngrant = "private"\n'
        machine = Machine(self, self.server, self.login)
        node = machine.start(KEEP + rule)
        self.wait_for_status(node, "0 of 1 images")
        self.assert_refused(node, "till", [None], headers=machine.header())
        self.assertEqual(self.logins_seen(self.registry), set())


@needs_root
class OtherMachines(LoginScenario):
    LAN = "10.56.0.2"

    def setUp(self):
        isolate(self, self.LAN)
        super().setUp()

    def test_another_machine_needs_the_same_login(self):
        machine, same = Machine(self, self.server, self.login), Machine(self, self.server, self.login, version=3)
        node = machine.start("[access]\nplaintext_registry_credentials = true\n")
        self.pull(node, "till", None, headers=same.header(), source=self.LAN)
        self.assert_refused(node, "till", [None], source=self.LAN)
        node.stop()
        self.assert_refused(machine.start(), "till", [None], 403, headers=same.header(), source=self.LAN)

    def test_an_enrolled_site_shares_hosted_images_but_not_those_of_the_login(self):
        hq = self.head_office()
        self.expect(hq.push("site/app", "1", IMAGES["report"], hq.ci), 201)
        machine = Machine(self, self.server, self.login | {hq.host: PASSWORD})
        node = self.machine("oslo-1", machine.table + KEEP)
        node.command("join", self.add_site("oslo"))
        machine.start(node=node)
        self.wait_for_status(node, "1 of 1 images")
        for _ in ("online", "offline"):
            self.pull(node, "till", None, headers=machine.header())
            self.assert_refused(node, "till", [None])
            self.expect(node.ask("GET", "/v2/site/app/manifests/1", headers=machine.header("_default")), 200)
            hq.stop()
            self.restart_offline(node)
            wait_for_logins(node)

    @needs_tools("clients/usr/bin/ctr")
    def test_containerd_sends_the_proof_and_then_a_pull_secret(self):
        # Like some registries, this one hides a repository from an account without access.
        def hide(request):
            return error(404, "NAME_UNKNOWN") if "/report/" in request.path and request.headers.get("Authorization") == SHOP else None

        self.registry.hook = hide
        machine = Machine(self, self.server, self.login)
        node = machine.start()
        socket = node.folder / "socket"
        config = node.write("daemon.toml", 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]')
        tools = ROOT / ".cache/clients/usr/bin"
        command = [tools / "containerd", "-c", config, "-a", socket, "--root", node.folder / "root", "--state", node.folder / "state"]
        daemon = self.enterContext(subprocess.Popen(["unshare", "--net", "--mount", *command], stderr=subprocess.DEVNULL))
        self.addCleanup(daemon.kill)
        wait_until(socket.exists, "containerd listens")
        for state in ("online", "offline"):
            # make soak adds containerd 2.
            for ctr in [tools / "ctr", *ROOT.glob(".cache/kubernetes/*/usr/bin/ctr"), *ROOT.glob(".cache/builders/*/usr/bin/ctr")]:
                for name, options in (("till", []), ("report", ["-u", "other:swordfish"])):
                    command = [ctr, "-a", socket, "-n", os.urandom(8).hex(), "content", "fetch", "--hosts-dir", machine.hosts, *options]
                    result = subprocess.run([*command, f"{HOST}/shop/{name}:1"], env={}, capture_output=True, text=True, timeout=60, check=False)
                    self.assertEqual(result.returncode, 0, f"{ctr}, {state}: {result.stderr}")
            self.restart_offline(node)
            wait_for_logins(node)
        self.assertEqual([self.downloads(name) for name in IMAGES], [1, 1])
