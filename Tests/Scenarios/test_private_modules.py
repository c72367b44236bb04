"""go's settings keep the names of private modules from public servers (docs/client-nodes.md).

Real go uses the files that `clients configure` writes below a root directory, and the real proxy process. It reaches all
other hosts through a company's HTTP proxy, which stands in for them.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from urllib.parse import unquote, urlsplit

from client_nodes import ClientNodeScenario, data_directory
from dates import at_date_of
from harness import PROGRAM, ROOT, Node, Scenario, wait_until
from networks import isolate
from requirements import needs_root, needs_tools
from upstreams import Server, module_zip

GO = (ROOT / ".cache/go/1.27.3").resolve()
FIXTURE = ROOT / "Tests/Data/releases/module-fallback"
MIRROR, PUBLIC, OTHER_PUBLIC = "http://127.0.0.1:4898", "proxy.golang.org", "goproxy.cn"
OPEN, SECRET = "example.com/Open", "git.corp.example/Merger/payroll"
USERS = {"root": 0, "ann": 1500}
Answer = tuple[int, dict[str, object], bytes]


class Modules(Server):
    """A module proxy under any host name, with v1.0.0 of each module."""

    def __init__(self, *modules: str) -> None:
        self.files: dict[str, bytes] = {}
        for module in modules:
            parts = {"list": b"v1.0.0\n", "v1.0.0.info": b'{"Version": "v1.0.0"}', "v1.0.0.mod": f"module {module}\n".encode(), "v1.0.0.zip": module_zip(module)}
            escaped = "".join(f"!{letter.lower()}" if letter.isupper() else letter for letter in module)
            self.files |= {f"/{escaped}/@v/{name}": body for name, body in parts.items()}
        super().__init__()

    def answer(self, request: BaseHTTPRequestHandler) -> Answer:
        path = unquote(urlsplit(request.path).path)
        if path == "/healthz":
            return 200, {}, b""
        return (200, {}, self.files[path]) if path in self.files else (404, {"Content-Type": "text/plain"}, b"not found")

    def asked(self, host: str) -> list[str]:
        return [unquote(path) for _, path, _ in self.requests if urlsplit(path).hostname == host]


class MachineScenario(Scenario):
    def create_machine(self, has_units: bool = True) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        self.root.chmod(0o755)
        passwd = "".join(f"{name}:x:{user}:{user}::/home/{name}:/bin/sh\n" for name, user in USERS.items())
        units = {"etc/systemd/system/edgenode-proxy.socket": ""} if has_units else {}
        for name, text in {"usr/bin/go": "", "etc/passwd": passwd, "etc/skel/.profile": "", **units}.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        (self.root / "usr/bin/go").chmod(0o755)
        for name, host in ("root", PUBLIC), ("ann", OTHER_PUBLIC):
            self.settings_file(name).parent.mkdir(parents=True)
            self.settings_file(name).write_text(f"GOPROXY=http://{host},direct\n")
            subprocess.run(["chown", "-R", f"{USERS[name]}:{USERS[name]}", self.root / "home" / name], check=True)

    def settings_file(self, user: str) -> Path:
        return self.root / "home" / user / ".config/go/env"

    def settings(self, user: str = "root") -> dict[str, str]:
        return dict(line.split("=", 1) for line in self.settings_file(user).read_text().splitlines())

    def clients(self, verb: str) -> None:
        subprocess.run([PROGRAM, "clients", verb, "--root", self.root], check=True, capture_output=True, timeout=120)


@needs_root
@needs_tools("go/1.27.3")
class Fallback(MachineScenario):
    def setUp(self) -> None:
        isolate(self)
        self.internet, self.office = self.serve(Modules(OPEN, SECRET)), self.serve(Modules(OPEN, SECRET))
        self.edge = self.node()
        self.edge.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:4890"
        data_directory(self.edge).mkdir(parents=True, mode=0o700)
        rule = '[[access.rule]]\ncontent = "*"\nwho = "network:127.0.0.0/8"\ngrant = "private"\n'
        patterns = ["git.corp.example/Merger/*", "re:code[.]test/[a-z]+/hidden"]
        self.edge.configure(f'[go]\nupstreams = "{self.office.url}"\nprivate = {json.dumps(patterns)}\n{rule}')

    def configure(self, has_units: bool = True) -> None:
        self.create_machine(has_units)
        self.edge.command("clients", "configure", "--root", self.root)
        if has_units:
            self.start_proxy()

    def start_proxy(self) -> None:
        mirror, docker = (self.enterContext(socket.create_server(("127.0.0.1", port))) for port in (4898, 4899))
        words = ["sh", "-c", 'exec "$@" 3<&0 4<&1 </dev/null >&2', "sh", PROGRAM, "clients", "proxy", "--root", str(self.root)]
        proxy = subprocess.Popen(words, env={"LISTEN_FDS": "2"}, stdin=mirror.fileno(), stdout=docker.fileno(), stderr=subprocess.DEVNULL)
        self.addCleanup(proxy.wait)
        self.addCleanup(proxy.kill)
        self.proxy_status = Path(f"/proc/{proxy.pid}/status")

    def go(self, *words: str) -> subprocess.CompletedProcess[str]:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        (folder / "go.mod").write_text("module m.test\n")
        variables = {"GOENV": str(self.settings_file("root")), "GOPATH": f"{folder}/path", "GOCACHE": f"{folder}/cache", "GOSUMDB": "off"}
        variables |= {"GOFLAGS": "-modcacherw", "GOTOOLCHAIN": "local", "HTTP_PROXY": self.internet.url, "HTTPS_PROXY": self.internet.url}
        return subprocess.run([GO / "bin/go", *words], cwd=folder, env=variables, capture_output=True, text=True, timeout=120, check=False)

    def download(self, module: str) -> bool:
        return self.go("mod", "download", f"{module}@v1.0.0").returncode == 0

    def ask(self, path: str, user: str = "root") -> tuple[int, str | None]:
        """Returns the proxy's status and the target of its redirect."""
        with socket.socket() as connection:
            os.fchown(connection.fileno(), USERS[user], -1)
            connection.settimeout(120)
            connection.connect(("127.0.0.1", 4898))
            connection.sendall(f"GET /{path} HTTP/1.1\r\nHost: 127.0.0.1:4898\r\nConnection: close\r\n\r\n".encode())
            connection.shutdown(socket.SHUT_WR)
            lines = connection.makefile().read().splitlines()
        return int(lines[0].split()[1]), next((line.split()[1] for line in lines if line.startswith("Location:")), None)

    def assert_only_public_modules_fall_back(self) -> None:
        self.internet.requests.clear()
        self.assertTrue(self.download(OPEN))
        self.assertIn(f"http://{PUBLIC}/example.com/!open/@v/v1.0.0.zip", self.internet.asked(PUBLIC))
        self.assertFalse(self.download(SECRET))
        self.assertNotEqual(self.go("get", f"{SECRET}/tax@v1.0.0").returncode, 0)
        self.assertEqual([url for url in self.internet.asked(PUBLIC) if "corp" in url], [])

    def test_only_public_modules_fall_back_from_a_stopped_node(self) -> None:
        self.configure()
        self.assert_only_public_modules_fall_back()
        self.assertEqual(self.settings(), {"GOPROXY": f"{MIRROR},direct", "GONOSUMDB": "git.corp.example/Merger/*"})

        self.edge.start()
        self.internet.requests.clear()
        self.assertEqual([self.download(OPEN), self.download(SECRET)], [True, True])
        self.assertNotEqual(self.go("get", "git.corp.example/Merger/missing").returncode, 0)
        self.assertEqual(self.internet.asked(PUBLIC), [])

    def test_only_public_modules_fall_back_from_a_node_that_answers_with_errors(self) -> None:
        self.configure()
        self.office.hook = lambda request: (401, {}, b"log in")
        self.edge.start()
        self.assert_only_public_modules_fall_back()

    def test_only_public_modules_fall_back_from_a_node_without_upstreams(self) -> None:
        self.edge.environment["EDGENODE_GO_UPSTREAMS"] = f"http://{PUBLIC}|http://127.0.0.1:1"
        self.configure()
        self.edge.start()
        self.assert_only_public_modules_fall_back()

    def test_no_spelling_of_a_private_path_is_redirected(self) -> None:
        self.configure()
        private = [
            "git.corp.example/!merger/payroll/@v/v1.0.0.zip",
            "git.corp.example/%21merger/payroll/v2/@latest",
            "git.corp.example/merger/payroll/@v/list",
            "git.corp.example/!merger/@v/list",
            "git.corp.example/@v/v1.0.0.info",
            "code.test/team/hidden/@v/v1.0.0.mod",
            "code.test/team/hidden/package/@v/list",
            "sumdb/sum.golang.org/lookup/git.corp.example/%21merger/payroll@v1.0.0",
            "sumdb/sum.corp.example/supported",
            "example.com/../git.corp.example/!merger/payroll/@v/list",
            "v2/app/manifests/1",
        ]
        self.assertEqual({path: self.ask(path) for path in private}, dict.fromkeys(private, (404, None)))
        for path in "git.corp.example/open/@v/list", "code.test/team/shown/@latest", "sumdb/sum.golang.org/lookup/example.com/%21open@v1.0.0":
            self.assertEqual([self.ask(path, user) for user in USERS], [(302, f"http://{host}/{path}") for host in (PUBLIC, OTHER_PUBLIC)])
        (self.root / "etc/edgenode/proxy/settings.json").write_text("{")
        self.assertEqual(self.ask("example.com/open/@v/list"), (404, None))

    def use_stand_in_as_node(self) -> None:
        path = self.root / "etc/edgenode/proxy/settings.json"
        path.write_text(json.dumps({**json.loads(path.read_text()), "node": self.office.url.removeprefix("http://")}))

    def test_a_response_that_breaks_off_falls_back(self) -> None:
        self.configure()
        self.use_stand_in_as_node()

        def break_off(request: BaseHTTPRequestHandler) -> Answer | None:
            request.close_connection = request.path.endswith(".zip")
            return (200, {"Content-Length": 100_000}, b"PK") if request.close_connection else None

        self.office.hook = break_off
        self.assertEqual([self.download(OPEN), self.download(SECRET)], [True, False])
        self.assertEqual(self.internet.asked(PUBLIC), [f"http://{PUBLIC}/example.com/!open/@v/v1.0.0.zip"])

    def test_unread_responses_share_a_limited_memory(self) -> None:
        self.configure()
        self.use_stand_in_as_node()
        path, body = "/example.com/large/@v/v1.0.0.zip", os.urandom(8_000_000)
        self.office.files[path] = body
        self.office.hook = lambda request: (503, {}, b"unreachable") if request.path.endswith("/list") else None

        def peak_mebibytes() -> int:
            return int(re.findall(r"VmHWM:\s+(\d+)", self.proxy_status.read_text())[0]) >> 10

        self.assertEqual(self.ask("example.com/a/@v/list")[0], 302)
        before, responses = peak_mebibytes(), []
        for _ in range(32):
            connection = HTTPConnection("127.0.0.1", 4898, timeout=120)
            self.addCleanup(connection.close)
            connection.request("GET", path)
            responses.append(connection.getresponse())
        self.assertLess(peak_mebibytes() - before, 128)
        self.assertEqual(self.ask("example.com/a/@v/list")[0], 302)
        self.assertEqual([response.read() == body for response in responses], [True] * 32)

    def test_a_cached_module_needs_no_link_for_its_parent_paths(self) -> None:
        self.configure()
        self.use_stand_in_as_node()

        def during_outage(request: BaseHTTPRequestHandler) -> Answer | None:
            if "open" in request.path:
                time.sleep(0.5)
            return (503, {}, b"unreachable") if request.path.startswith("/example.com/@") else None

        self.office.hook = during_outage
        self.assertEqual(self.ask("example.com/!open/@v/list"), (200, None))
        result = self.go("get", OPEN)
        self.assertEqual((result.returncode, self.internet.requests), (0, []), result.stderr)

    def test_without_the_proxy_process_go_falls_back_to_direct(self) -> None:
        self.configure(has_units=False)
        self.assertFalse(self.download(SECRET))
        self.assertEqual((self.settings()["GOPROXY"], self.internet.asked(PUBLIC)), ("http://127.0.0.1:4890|direct", []))

    def test_an_update_replaces_the_settings_of_release_0_6_0(self) -> None:
        self.create_machine()
        shutil.copytree(FIXTURE / "0.6.0", self.root, dirs_exist_ok=True)
        # A user who was created since then has the file of /etc/skel.
        shutil.copy(self.root / "etc/skel/.config/go/env", self.settings_file("ann"))
        subprocess.run(["chown", "-R", "1500:1500", self.root / "home/ann"], check=True)
        records = self.root / "var/lib/edgenode-setup/records.json"
        records.write_text(records.read_text().replace("DATA_DIRECTORY", str(data_directory(self.edge))))
        self.clients("update")
        self.start_proxy()
        self.assert_only_public_modules_fall_back()
        self.assertEqual([self.settings(user)["GOPROXY"] for user in USERS], [f"{MIRROR},direct"] * 2)
        self.clients("restore")
        self.assertEqual((self.settings(), self.settings_file("ann").exists()), ({"GOPROXY": f"http://{PUBLIC},direct"}, False))

    def test_the_first_format_of_the_fallback_is_read(self) -> None:
        self.configure()
        shutil.copy(FIXTURE / "setup.json", data_directory(self.edge))
        self.clients("update")
        self.assertEqual([self.ask(f"{path}/@v/list")[0] for path in ("released.test/a", "other.test/b", "example.com/c")], [404, 404, 302])
        shutil.copy(FIXTURE / "settings.json", self.root / "etc/edgenode/proxy")
        self.assertEqual(self.ask("corp.example/a/@v/list"), (404, None))
        self.assertEqual([self.ask("a.test/@latest", user)[1] for user in USERS], [f"https://{host}/a.test/@latest" for host in (PUBLIC, OTHER_PUBLIC)])
        self.assertEqual(self.ask("sumdb/sum.golang.org/latest"), (302, "https://sum.golang.org/latest"))


@needs_root
class Updates(MachineScenario):
    def configure(self, *patterns: str) -> None:
        self.edge = self.node()
        self.edge.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:4890"
        data_directory(self.edge).mkdir(parents=True, mode=0o700)
        self.set_patterns(*patterns)
        self.create_machine()
        self.edge.command("clients", "configure", "--root", self.root)

    def set_patterns(self, *patterns: str) -> None:
        self.edge.configure(f'[go]\nupstreams = "off"\nprivate = {json.dumps(patterns)}\n')

    def user_proxies(self) -> object:
        return json.loads((self.root / "etc/edgenode/proxy/settings.json").read_text())["go"]["userProxies"]

    def test_a_first_pattern_that_gonosumdb_does_not_get_removes_the_public_proxy(self) -> None:
        isolate(self)
        self.configure()
        self.edge.start()
        facts = data_directory(self.edge) / "setup.json"
        for patterns in ["re:code[.]test/.*"], [], ["git*.corp.example"], [], ["*.corp"]:
            self.set_patterns(*patterns)
            self.edge.command("reload")
            wait_until(lambda wanted=patterns: facts.exists() and json.loads(facts.read_text()).get("other_private_modules", []) == wanted, "the node writes the patterns")
            self.clients("update")
            self.assertEqual(self.settings(), {"GOPROXY": f"{MIRROR},direct" if patterns else f"{MIRROR}|http://{PUBLIC},direct"})

    def test_a_user_whose_file_cannot_be_read_keeps_the_earlier_proxy(self) -> None:
        self.configure("corp.example")
        os.truncate(self.settings_file("ann"), 1 << 20)
        self.clients("update")
        self.assertEqual(self.user_proxies(), {"0": f"http://{PUBLIC}", "1500": f"http://{OTHER_PUBLIC}"})

    def test_dead_homes_cost_one_timeout_and_fifteen_stop_no_other_user(self) -> None:
        self.configure("corp.example")
        passwd = self.root / "etc/passwd"
        root, ann = passwd.read_text().splitlines(keepends=True)
        away = [f"away{user}:x:{user}:{user}::/away/{user}:/bin/sh\n" for user in range(2000, 2020)]
        passwd.write_text("".join([root, *away[:15], ann, *away[15:]]))
        self.settings_file("ann").write_text(f"GOPROXY=http://{OTHER_PUBLIC},direct\n")
        (self.root / "away").mkdir()
        # The server of this mount never answers.
        script = 'exec 7<>/dev/fuse && mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other none "$0/away" && "$@"'
        words = ["unshare", "--mount", "sh", "-c", script, str(self.root), PROGRAM, "clients", "configure", "--root", str(self.root)]
        words += ["--config", str(self.edge.folder / "cluster.toml")]
        output = subprocess.run(words, env=self.edge.environment, check=True, capture_output=True, text=True, timeout=120).stdout
        self.assertEqual([len(set(re.findall(rf"/away/\d+ {reason}", output))) for reason in ("does not respond", "was not reached")], [16, 4], output)
        self.assertEqual(self.settings("ann")["GOPROXY"], f"{MIRROR},direct")


class PrintedSettings(Scenario):
    def test_a_public_fallback_is_left_out_once_a_module_is_published(self) -> None:
        node = self.node('[[go.hosted]]\nmodules = ["corp.example"]\npush = ["anyone"]\n')

        def printed() -> list[str]:
            script = node.ask("GET", f"/client-config/go?url={node.url}&url=https://{PUBLIC}").body.decode()
            command = node.command("client-config", "go", "--url", node.url, "--url", f"https://{PUBLIC}").stdout
            return [" ".join(line for line in text.splitlines() if line.startswith(("export GOPROXY", "export GONOSUMDB"))) for text in (command, script)]

        self.assertEqual(printed(), [f"export GOPROXY='{node.url}|https://{PUBLIC}' export GONOSUMDB=''"] * 2)
        self.expect(node.ask("PUT", "/corp.example/lib/@v/v1.0.0.zip", body=module_zip("corp.example/lib")), 201)
        self.assertEqual(printed(), [f"export GOPROXY='{node.url}' export GONOSUMDB='corp.example'"] * 2)

    def test_a_reserved_prefix_that_is_also_in_go_private_stays_private(self) -> None:
        node = self.node('[go]\nupstreams = "off"\nprivate = ["corp.example"]\n[[go.hosted]]\nmodules = ["corp.example", "unused.example"]\n')
        self.assertIn("export GONOSUMDB='corp.example'\n", node.command("client-config", "go").stdout)

    @at_date_of("module-fallback")
    def test_the_first_format_of_unpublished_patterns_is_read(self) -> None:
        node = self.node()
        node.configure('[upstream]\nparent = "http://127.0.0.1:1"\n[[go.hosted]]\nmodules = ["own.example", "used.example"]\n')
        data_directory(node).mkdir(parents=True, mode=0o700)
        shutil.copy(FIXTURE / "names.json", data_directory(node))
        self.assertIn("export GONOSUMDB='used.example,published.example'\n", node.command("client-config", "go").stdout)


@needs_root
class ReservedPrefix(MachineScenario, ClientNodeScenario):
    def follows(self, till: Node, patterns: list[str]) -> dict[str, str]:
        facts = data_directory(till) / "setup.json"
        wait_until(lambda: facts.exists() and sorted(json.loads(facts.read_text())["private_modules"]) == patterns, f"the till has the patterns {patterns}", 60)
        self.clients("update")
        return self.settings()

    def test_it_changes_a_tills_settings_only_with_its_first_module(self) -> None:
        isolate(self)
        hq = self.head_office(options=("--modules", "corp.example"))
        till = self.new_till()
        till.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:4890"
        till.command("join", "-", "--no-configure", stdin=self.enrolled_site())
        self.start_till(till)
        self.create_machine()
        till.command("clients", "configure", "--root", self.root)
        self.assertEqual(self.settings(), {"GOPROXY": f"{MIRROR}|http://{PUBLIC},direct"})

        self.expect(hq.ask("PUT", "/corp.example/lib/@v/v1.0.0.zip", hq.ci, module_zip("corp.example/lib")), 201)
        self.assertEqual(self.follows(till, ["corp.example"]), {"GOPROXY": f"{MIRROR},direct", "GONOSUMDB": "corp.example"})

        configuration = hq.folder / "cluster.toml"
        hq.write(configuration.name, configuration.read_text() + '[[go.hosted]]\nmodules = ["new.example"]\npush = ["token:ci"]\n')
        hq.command("reload")
        self.expect(hq.ask("PUT", "/new.example/lib/@v/v1.0.0.zip", hq.ci, module_zip("new.example/lib")), 201)
        self.assertEqual(self.follows(till, ["corp.example", "new.example"])["GONOSUMDB"], "new.example,corp.example")

        hq.stop()
        self.members[0].stop()
        self.members[0].start()
        self.assertIn("GONOSUMDB='new.example,corp.example'", self.members[0].command("client-config", "go").stdout)
