"""A node follows the mirrors, proxy, CAs and GOPROXY of its own machine, or leaves the client alone (docs/reference/machine-route.md)."""

import json
import shutil
import ssl
import subprocess
from pathlib import Path
from typing import Any

from client_nodes import ClientNodeScenario, data_directory, problems
from dates import at_date_of
from harness import ROOT, Node, wait_until
from internet import HUB, PROXY
from ports import free_port
from requirements import needs_root, needs_tools
from test_machine_clients import DAEMON, DROP_IN, GO_ENV, USER, RootScenario, mirrors
from test_setup_outcome import OTHER, OneMachine
from token_registry import ProxyTo
from upstreams import Image, ModuleProxy, Registry, error
from wan import inside

COMPANY, PUBLIC = Image("company"), Image("public")
FIXTURE = ROOT / "Tests/Data/releases/machine-route"
HUB_ONLY = '[go]\n[[registry.upstream]]\nname = "docker.io"\n'
HUB_HOSTS, ROOT_GO_ENV = "etc/containerd/certs.d/docker.io/hosts.toml", "root/.config/go/env"
PASSWD = f"root:x:0:0::/root:/bin/sh\nann:x:{USER}:{USER}::/home/ann:/bin/sh\n"


class RouteScenario(RootScenario):
    """Docker Hub is behind a proxy, and it and the company's mirror each have an image `base:1`."""

    def setUp(self) -> None:
        self.edge, self.address = self.node(), f"127.0.0.1:{free_port()}"
        request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=hub -keyout hub.key -out hub.crt -addext"
        subprocess.run([*request.split(), "subjectAltName=DNS:registry-1.docker.io"], cwd=self.edge.folder, check=True, capture_output=True)
        self.authority = self.edge.folder / "hub.crt"
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.authority, self.edge.folder / "hub.key")
        self.tls = context
        self.hub = self.serve(type("Hub", (Registry,), {"tls": context})())
        self.proxy, self.mirror = self.serve(ProxyTo(self.hub)), self.serve(Registry())
        self.hub.add("library/base", "1", PUBLIC)
        self.hub.add("library/other", "1", PUBLIC)
        self.mirror.add("library/base", "1", COMPANY)
        self.docker = {"usr/bin/dockerd": "", DAEMON: json.dumps({"registry-mirrors": [self.mirror.url]})}
        # The operator's way to Docker Hub.
        self.way = f'[upstream]\nproxy = "{self.proxy.url}"\nca_files = ["{self.authority}"]\n'

    def start(self, configuration: str, listen: str = "") -> None:
        # A killed node may lose a tag that it has only just served.
        if self.edge.process:
            self.edge.process.terminate()
            self.edge.process.wait(60)
        self.edge.stop()
        self.edge.environment["EDGENODE_NODE_LISTEN"] = self.address + listen
        self.edge.configure(configuration)
        self.edge.start()

    def digest(self, name: str = "base", node: Node | None = None) -> str | None:
        found: str | None = (node or self.edge).ask("GET", f"/v2/library/{name}/manifests/1?ns=docker.io").headers["Docker-Content-Digest"]
        return found

    def docker_mirrors(self, root: Path) -> Any:
        return json.loads((root / DAEMON).read_text())["registry-mirrors"]

    @property
    def route_file(self) -> Path:
        path: Path = data_directory(self.edge) / "machine-route.json"
        return path


class OwnMachine(RouteScenario):
    def test_a_name_gives_the_mirrors_image_and_never_the_other_sources(self) -> None:
        self.start(HUB_ONLY + self.way)
        self.assertEqual(self.digest(), PUBLIC.digest)
        root = self.root(self.docker)
        self.clients("configure", root)
        self.assertEqual(self.docker_mirrors(root), [f"http://{self.address}", self.mirror.url])
        self.hub.down = self.mirror.down = True
        self.assertIsNone(self.digest())

        self.hub.down = self.mirror.down = False
        self.start(HUB_ONLY + self.way)
        self.assertEqual((self.digest(), self.digest("other")), (COMPANY.digest, PUBLIC.digest))
        self.assertIn("nothing was changed", self.clients("configure", root))
        self.hub.down = self.mirror.down = True
        self.start(HUB_ONLY + self.way)
        self.assertEqual(self.digest(), COMPANY.digest)

        self.clients("restore", root)
        self.assertFalse(self.route_file.exists())
        wait_until(lambda: self.digest() is None, "the mirror's image is no longer served")

    def test_a_later_servers_denial_is_no_verdict_while_the_mirror_is_unreachable(self) -> None:
        self.start(HUB_ONLY + self.way)
        self.mirror.add("library/own", "1", COMPANY)
        self.clients("configure", self.root(self.docker))
        self.assertEqual(self.digest("own"), COMPANY.digest)
        self.expect(self.edge.ask("GET", "/v2/library/nowhere/manifests/1?ns=docker.io"), 404)
        self.mirror.down = True
        for denial in None, error(401, "UNAUTHORIZED"), error(403, "DENIED"):
            self.hub.requests.clear()
            self.hub.hook = lambda request, denial=denial: denial if "/own/" in request.path else None  # type: ignore[misc]
            self.assertEqual(self.digest("own"), COMPANY.digest)
            self.assertTrue(self.hub.requests)
        self.assertEqual(self.digest(), PUBLIC.digest)

    def test_a_mirror_that_is_unverified_or_wants_a_login_is_not_passed_over(self) -> None:
        self.start(HUB_ONLY + self.way)
        # The certificate is for Docker Hub's name.
        unverified = self.serve(type("Mirror", (Registry,), {"tls": self.tls})())
        self.mirror.logins = {"Basic secret"}
        for url in unverified.url.replace("http:", "https:"), self.mirror.url:
            root = self.root({"usr/bin/containerd": "", HUB_HOSTS: f'[host."{url}"]\n'})
            self.assertIn(f"route: docker.io: {url}", self.clients("configure", root))
            # The later requests meet the open circuit breaker.
            self.assertEqual([self.digest() for _ in range(8)], [None] * 8)
            self.assertEqual(self.hub.requests, [])

    def test_settings_that_cannot_be_read_keep_the_route(self) -> None:
        self.start(HUB_ONLY + self.way)
        url, host = self.mirror.url, self.mirror.url.removeprefix("http://")
        for program, path, text in (
            ("dockerd", DAEMON, self.docker[DAEMON]),
            ("containerd", HUB_HOSTS, f'[host."{url}"]\n'),
            ("containerd", "etc/containerd/config.toml", f'version = 2\n[plugins."io.containerd.grpc.v1.cri".registry.mirrors."docker.io"]\nendpoint = ["{url}"]\n'),
            ("podman", "etc/containers/registries.conf", f'[[registry]]\nlocation = "docker.io"\n[[registry.mirror]]\nlocation = "{host}"\n'),
            ("buildkitd", "etc/buildkit/buildkitd.toml", f'[registry."docker.io"]\n  mirrors = ["{host}"]\n'),
            ("k3s", "etc/rancher/k3s/registries.yaml", f"mirrors:\n  docker.io:\n    endpoint:\n      - {url}\n"),
        ):
            with self.subTest(path):
                root = self.root({f"usr/bin/{program}": "", path: text})
                self.clients("configure", root)
                route, valid = self.route_file.read_text(), (root / path).read_text()
                (root / path).write_text(valid + '\n["typo\n')
                self.assertIn(f"is not fully configured: /{path}", self.clients("update", root))
                self.assertEqual(self.route_file.read_text(), route)
                (root / path).write_text(valid)
                (root / f"usr/bin/{program}").unlink()
                self.clients("update", root)
                self.assertEqual(self.route_file.read_text(), route)

    def test_a_damaged_route_serves_the_cache_and_no_other_source(self) -> None:
        self.start(HUB_ONLY + self.way)
        root = self.root(self.docker)
        self.clients("configure", root)
        self.assertEqual(self.digest(), COMPANY.digest)
        self.route_file.write_text("{")
        self.start(HUB_ONLY + self.way)
        self.assertEqual((self.digest(), self.digest("other"), self.hub.requests), (COMPANY.digest, None, []))
        self.edge.wait_for_log("cannot read the machine's route")
        self.clients("update", root)
        wait_until(lambda: self.digest("other") == PUBLIC.digest, "the node follows the repaired route")
        self.hub.down = self.mirror.down = True
        self.assertEqual(self.digest(), COMPANY.digest)

    def test_a_mirror_that_the_node_cannot_ask_as_the_client_does_is_left_alone(self) -> None:
        self.start(HUB_ONLY)
        hosts = {"usr/bin/containerd": "", HUB_HOSTS: '[host."https://m.test"]\n'}
        registry = '[plugins."io.containerd.grpc.v1.cri".registry'
        config = f'version = 2\n{registry}]\nconfig_path = "/etc/containerd/certs.d"\n{registry}.configs."m.test".auth]\nusername = "ann"\n'
        login = {"root/.docker/config.json": '{"auths": {"https://m.test/v2/": {}}}'}

        def docker(mirror: str, **more: Any) -> dict[str, str]:
            return {"usr/bin/dockerd": "", DAEMON: json.dumps({"registry-mirrors": [mirror], **more})}

        for reason, files in (
            ("has a login", {**hosts, "etc/containerd/config.toml": config}),
            ("has a login", {**hosts, **login, "usr/bin/nerdctl": ""}),
            ("has a login", {**login, "usr/bin/buildkitd": "", "etc/buildkit/buildkitd.toml": '[registry."docker.io"]\nmirrors = ["m.test"]\n'}),
            ("does not verify", docker("https://127.0.0.1:1")),
            ("does not verify", docker("https://192.0.2.1", **{"insecure-registries": ["192.0.2.0/24"]})),
            ("reaches its mirror through the proxy", docker("http://m.test", proxies={"http-proxy": self.proxy.url})),
        ):
            with self.subTest(files):
                self.assertIn(f"pulls docker.io without the node, because it {reason}", self.clients("configure", self.root(files), "--dry-run"))

    def test_the_shells_exceptions_apply_only_to_modules(self) -> None:
        self.start(HUB_ONLY)
        unit = f"[Service]\nEnvironment=HTTPS_PROXY={self.proxy.url}\n"
        files = {"etc/systemd/system/docker.service.d/proxy.conf": unit, "etc/docker/certs.d/docker.io/ca.crt": self.authority.read_text()}
        shell = {"etc/environment": f"https_proxy={self.proxy.url}\nno_proxy=*\n", "usr/bin/go": ""}
        self.clients("configure", self.root({"usr/bin/dockerd": "", **files, **shell}))
        route = json.loads(self.route_file.read_text())
        self.assertEqual((route["proxy"], route["directMirrors"]), ({"url": self.proxy.url}, ["https://proxy.golang.org", "https://sum.golang.org"]))
        self.assertEqual(self.digest(), PUBLIC.digest)

    @needs_root
    def test_a_users_file_does_not_steer_the_node_through_roots_profile(self) -> None:
        self.start(HUB_ONLY)
        proxy, authority = "export https_proxy=http://p.test:1\n", self.authority.read_text()
        files = {"usr/bin/podman": "", "home/ann/env.sh": proxy, "etc/env.sh": proxy, "home/ann/ca.pem": authority, "etc/ca.pem": authority}
        for profile, expected, ignored in (
            ("[ -r /etc/env.sh ] && . /etc/env.sh", "https_proxy=http://p.test:1", None),
            ("if [ -f /etc/env.sh ]; then . /etc/env.sh; fi", "https_proxy=http://p.test:1", None),
            ('if [ "$USER" = ci ]; then . /etc/env.sh; fi', None, None),
            ('if [ -f /etc/env.sh ] && [ "$USER" = ci ]; then . /etc/env.sh; fi', None, None),
            (". /home/ann/env.sh", None, "/home/ann/env.sh"),
            ("export SSL_CERT_FILE=/etc/ca.pem", "all upstreams: 1 CA", None),
            ("export SSL_CERT_FILE=/home/ann/ca.pem", None, "/home/ann/ca.pem"),
            ("export SSL_CERT_DIR=/home/ann", None, "/home/ann"),
        ):
            with self.subTest(profile):
                report = self.clients("configure", self.root({**files, "etc/profile.d/ci.sh": profile}), "--dry-run", "--json")
                self.assertEqual(next(iter(report["route"]), None), expected)
                named = [note.split()[3].rstrip(",") for note in report["notes"] if note.startswith("the node ignores")]
                self.assertEqual(named, [ignored] if ignored else [])

    @needs_root
    def test_the_profiles_keep_private_modules_from_the_checksum_database(self) -> None:
        company = self.serve(ModuleProxy())
        self.start(f'[go]\nupstreams = "{company.url}"\n')
        for profile, uses_node in ("", True), ("GONOSUMDB=corp.test", False), ("GOPRIVATE=$(cat /etc/a)", False), ("GOSUMDB=off", False), ("GOAUTH=git", False):
            with self.subTest(profile):
                root = self.root({"usr/bin/go": "", "etc/passwd": PASSWD, ROOT_GO_ENV: f"GOPROXY={company.url}\n", "etc/profile.d/go.sh": f"export {profile}\n"})
                self.clients("configure", root)
                self.assertEqual(self.address in (root / ROOT_GO_ENV).read_text(), uses_node)

    @needs_root
    def test_sessions_without_the_profiles_goproxy_keep_their_source(self) -> None:
        company = self.serve(ModuleProxy())
        self.start(HUB_ONLY + self.way)
        root = self.root({"usr/bin/go": "", "etc/passwd": PASSWD, ROOT_GO_ENV: "GOFLAGS=-v\n", "etc/profile.d/go.sh": f"export GOPROXY={company.url}\n"})
        self.assertIn(f"/etc/profile.d/go.sh sets GOPROXY; to cache its modules, put http://{self.address}| at the start", self.clients("configure", root))
        self.add(root, {"etc/profile.d/go.sh": f'export GOPROXY="http://{self.address}|{company.url}"\n'})
        self.assertNotIn("sets GOPROXY", self.clients("configure", root))
        self.assertEqual((root / ROOT_GO_ENV).read_text(), "GOFLAGS=-v\n")
        for company.down in False, True:
            self.expect(self.edge.ask("GET", "/corp.test/m/@v/v1.0.0.zip"), 200)

    def test_a_server_that_replaces_the_registry_keeps_its_refusals(self) -> None:
        self.start(HUB_ONLY + self.way)
        self.clients("configure", self.root({"usr/bin/containerd": "", HUB_HOSTS: f'server = "{self.mirror.url}"\n'}))
        self.assertEqual((self.digest(), self.digest("other")), (COMPANY.digest, None))
        self.mirror.add("library/allowed", "1", COMPANY)
        self.assertEqual(self.digest("allowed"), COMPANY.digest)
        self.mirror.hook = lambda request: error(403, "DENIED") if "/base/" in request.path else None
        self.assertIsNone(self.digest())
        self.assertEqual(self.hub.requests, [])

    def test_the_node_takes_dockers_proxy_and_ca_and_shows_no_password(self) -> None:
        self.start(HUB_ONLY)
        unit = f"[Service]\nEnvironment=HTTPS_PROXY={self.proxy.url.replace('//', '//ann:secret@')} NO_PROXY=.corp.test\n"
        files = {"etc/systemd/system/docker.service.d/proxy.conf": unit, "etc/docker/certs.d/docker.io/ca.crt": self.authority.read_text()}
        root = self.root({"usr/bin/dockerd": "", **files})
        planned = self.clients("configure", root, "--dry-run")
        self.assertIn(f"would write {self.route_file}", planned)
        self.assertFalse(self.route_file.exists())
        for output in planned, self.clients("configure", root), self.edge.command("config", "show").stdout:
            self.assertIn(f"https_proxy={self.proxy.url}\n", output)
            self.assertNotIn("secret", output)
        self.assertEqual((self.digest(), self.route_file.stat().st_mode & 0o777), (PUBLIC.digest, 0o600))
        self.assertNotIn("secret", self.edge.log)

        (root / "etc/systemd/system/docker.service.d/proxy.conf").unlink()
        self.clients("update", root)
        self.assertNotIn("proxy", json.loads(self.route_file.read_text()))

    def test_clients_with_another_source_are_left_alone(self) -> None:
        self.start(HUB_ONLY + self.way)
        root = self.root({**self.docker, "usr/bin/podman": "", "usr/bin/buildkitd": "", "usr/bin/containerd": "", HUB_HOSTS: f'[host."{self.mirror.url}"]\n'})
        output = self.clients("configure", root)
        for client in "podman", "buildkit":
            self.assertIn(f"{client} pulls docker.io without the node, because docker has the mirror {self.mirror.url}", output)
        self.assertFalse((root / DROP_IN).exists())
        self.assertIn(self.address, (root / HUB_HOSTS).read_text())

    def test_the_node_goes_before_the_mirrors_of_buildkit_k3s_and_an_older_containerd(self) -> None:
        self.start(HUB_ONLY + self.way)
        url, host = self.mirror.url, self.mirror.url.removeprefix("http://")
        for program, path, text in (
            ("buildkitd", "etc/buildkit/buildkitd.toml", f'[registry."docker.io"]\n  mirrors = ["{host}"]\n[registry."{host}"]\n  http = true\n'),
            ("k3s", "etc/rancher/k3s/registries.yaml", f"mirrors:\n  docker.io:\n    endpoint:\n      - {url}\n"),
            ("rke2", "etc/rancher/rke2/registries.yaml", f'mirrors:\n  docker.io:\n    endpoint: ["{url}"]\n'),
            ("containerd", "etc/containerd/config.toml", f'version = 2\n[plugins."io.containerd.grpc.v1.cri".registry.mirrors."docker.io"]\nendpoint = ["{url}"]\n'),
        ):
            with self.subTest(program):
                root = self.root({f"usr/bin/{program}": "", path: text})
                self.assertEqual(self.clients("configure", root, "--json")["route"], [f"docker.io: {url}/, then docker.io"])
                self.assertRegex((root / path).read_text(), f"(?s){self.address}.*{host}")
                self.assertEqual(self.digest(), COMPANY.digest)
                self.clients("update", root)
                self.assertTrue(self.route_file.exists())
                self.clients("restore", root)
                self.assertEqual((root / path).read_text(), text)

    def test_the_operators_source_wins(self) -> None:
        own = self.serve(Registry())
        self.start("[go]\n" + own.table("docker.io"))
        root = self.root(self.docker)
        self.assertIn(f"the node's own settings choose {own.url}", self.clients("configure", root))
        self.assertEqual((self.docker_mirrors(root), self.route_file.exists()), ([self.mirror.url], False))

    @needs_root
    def test_only_roots_settings_steer_the_node(self) -> None:
        company, other = self.serve(ModuleProxy()), self.serve(ModuleProxy())
        self.start(HUB_ONLY + self.way)
        table = '[[registry]]\nlocation = "docker.io"\n[[registry.mirror]]\nlocation = "ann.test"\n'
        users = {GO_ENV: f"GOPROXY={other.url}\n", "home/ann/.config/containers/registries.conf": table, "home/ann/.profile": "export https_proxy=ann.test:1\n"}
        root = self.root({"usr/bin/go": "", "usr/bin/podman": "", "etc/passwd": PASSWD, ROOT_GO_ENV: f"GOPROXY={company.url},direct\n", **users})
        report = self.clients("configure", root, "--json")
        self.assertEqual(report["route"], [f"modules: {company.url}"])
        self.assertEqual((root / ROOT_GO_ENV).read_text(), f"GOPROXY=http://{self.address}|{company.url},direct\n")
        self.assertEqual((root / GO_ENV).read_text(), users[GO_ENV])
        self.assertEqual(mirrors(root / DROP_IN), {"docker.io": [f"{self.address}/docker.io"]})
        self.assertFalse((root / "home/ann/.config/containers/registries.conf.d").exists())
        self.assertEqual(len([note for note in report["notes"] if "the user ann" in note]), 2, report["notes"])
        for company.down in False, True:
            self.expect(self.edge.ask("GET", "/corp.test/m/@v/v1.0.0.zip"), 200)

    @needs_root
    def test_no_checksum_database_learns_of_the_companys_modules(self) -> None:
        company = self.serve(ModuleProxy())
        self.edge.environment["EDGENODE_NODE_LISTEN"] = self.address
        self.edge.write("cluster.toml", self.way)
        self.edge.start()
        self.clients("configure", self.root({"usr/bin/go": "", "etc/passwd": PASSWD, ROOT_GO_ENV: f"GOPROXY={company.url}\nGONOSUMDB=corp.test\n"}))
        self.expect(self.edge.ask("GET", "/corp.test/m/@v/v1.0.0.zip"), 200)
        self.assertEqual((self.proxy.targets, [path for _, path, _ in company.requests if "sumdb" in path]), ([], []))

    def test_an_update_after_an_upgrade_changes_nothing_and_says_so(self) -> None:
        self.start(HUB_ONLY + self.way)
        root = self.root(self.docker)
        self.clients("configure", root)
        # This is the state that release 0.6.0 leaves.
        self.route_file.unlink()
        records = root / "var/lib/edgenode-setup/records.json"
        records.write_text(json.dumps({key: value for key, value in json.loads(records.read_text()).items() if key != "route"}))
        self.clients("update", root)
        self.assertEqual((self.docker_mirrors(root)[0], self.route_file.exists()), (f"http://{self.address}", False))
        wait_until(lambda: "local_route_ignored" in problems(self.edge), "the node advises to configure again")
        self.clients("configure", root)
        self.assertEqual(self.digest(), COMPANY.digest)
        wait_until(lambda: "local_route_ignored" not in problems(self.edge), "the problem ends")

    @at_date_of("machine-route")
    def test_the_released_formats_open(self) -> None:
        shutil.copytree(FIXTURE, data_directory(self.edge))
        released = (FIXTURE / "cached-sources.json").read_bytes()
        self.start(HUB_ONLY)
        shown = self.edge.command("config", "show").stdout
        for line in "https_proxy=http://127.0.0.1:1", "docker.io: https://mirror.test/v2/hub, then docker.io, with 1 CA", "modules: https://go.test":
            self.assertIn(f"# {line}\n", shown)
        self.assertEqual((data_directory(self.edge) / "cached-sources.json").read_bytes(), released)


class SharedNode(RouteScenario):
    def test_the_printed_setting_lets_the_client_use_the_node(self) -> None:
        self.start(HUB_ONLY + self.way + '[access]\ntrusted_proxies = ["127.0.0.9"]\n')
        root = self.root(self.docker)
        self.assertIn("the node serves other machines too", self.clients("configure", root))
        self.assertEqual((self.docker_mirrors(root), self.route_file.exists(), self.digest()), ([self.mirror.url], False, PUBLIC.digest))
        wait_until(lambda: "local_route_differs" in problems(self.edge), "the node reports the client")

        rest = self.way + '[access]\ntrusted_proxies = ["127.0.0.9"]\n'
        self.edge.write("cluster.toml", rest)
        (note,) = [note for note in self.clients("configure", root, "--dry-run", "--json")["notes"] if "conf.d: " in note]
        (self.edge.folder / "conf.d").mkdir()
        self.edge.write("conf.d/mirror.toml", note.partition("conf.d: ")[2])
        self.edge.command("reload")
        self.clients("configure", root)
        self.assertEqual((self.docker_mirrors(root)[0], self.digest()), (f"http://{self.address}", COMPANY.digest))

    def test_a_node_that_forms_a_cluster_drops_the_route_and_its_names(self) -> None:
        configuration = HUB_ONLY + self.way + f'[cluster]\nlisten = "127.0.0.1:{free_port()}"\n'
        self.start(configuration)
        root = self.root(self.docker)
        self.clients("configure", root)
        self.assertEqual(self.digest(), COMPANY.digest)
        self.edge.stop()
        self.edge.command("cluster", "init")
        self.hub.down = True
        self.mirror.requests.clear()
        self.start(configuration)
        self.assertEqual((self.digest(), self.mirror.requests), (None, []))
        self.assertIn("It has no effect", self.edge.command("config", "show").stdout)

        wait_until(lambda: '"peers"' in (data_directory(self.edge) / "setup.json").read_text(), "the node asks for an update")
        self.assertIn("shares its content with other nodes", self.clients("update", root))
        self.assertEqual((self.docker_mirrors(root), self.route_file.exists()), ([self.mirror.url], False))


class ClientNode(RouteScenario, ClientNodeScenario):
    def join(self, token: str) -> None:
        self.edge = self.new_till()
        self.edge.environment["EDGENODE_NODE_LISTEN"] = self.address
        self.edge.command("join", "-", "--no-configure", stdin=token)
        self.start_till(self.edge)

    def test_a_client_uses_the_node_only_with_the_sites_mirror(self) -> None:
        self.join(self.seed_list_site(more=self.mirror.table("docker.io")))
        root = self.root({"usr/bin/dockerd": "", DAEMON: '{"registry-mirrors": ["https://other.test"]}'})
        self.assertIn("the site's nodes use another source", self.clients("configure", root))
        self.assertEqual(self.docker_mirrors(root), ["https://other.test"])

        self.add(root, self.docker)
        self.clients("update", root)
        self.assertEqual(self.docker_mirrors(root), [f"http://{self.address}", self.mirror.url])
        self.members[0].stop()
        wait_until(lambda: self.digest() == COMPANY.digest, "the client node asks the mirror while its site is down")

    def test_the_head_office_sees_a_till_that_keeps_its_mirror_until_the_remedy_is_applied(self) -> None:
        self.head_office()
        self.join(self.enrolled_site())
        root = self.root(self.docker)
        (note,) = [note for note in self.clients("configure", root, "--json")["notes"] if "conf.d: " in note]
        self.assertIn("to get the images of rollouts, remove the client's mirror", note)
        wait_until(lambda: "local_route_differs" in json.dumps(self.site("show", "shop")), "the head office has the till's problem")

        member = self.members[0]
        (member.folder / "conf.d").mkdir(exist_ok=True)
        member.write("conf.d/mirror.toml", note.partition("conf.d: ")[2])
        member.command("reload")
        wait_until(lambda: self.mirror.url in (data_directory(self.edge) / "setup.json").read_text(), "the till learns of the site's source")
        self.clients("update", root)
        self.assertEqual((self.docker_mirrors(root)[0], self.digest()), (f"http://{self.address}", COMPANY.digest))
        wait_until(lambda: "local_route_differs" not in problems(self.edge), "the problem ends")

    def test_a_server_of_an_enrolled_site_keeps_its_mirror_to_itself(self) -> None:
        self.head_office()
        self.enrolled_site()
        self.edge = self.members[0]
        root = self.root(self.docker)
        self.assertIn("shares its content with other nodes", self.clients("configure", root))
        self.assertEqual((self.docker_mirrors(root), self.route_file.exists()), ([self.mirror.url], False))


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Laptop(OneMachine):
    """Real clients under systemd. The stand-in for another registry serves as the company's mirror."""

    def setUp(self) -> None:
        super().setUp()
        self.pc.run("cat >/etc/edgenode/cluster.toml", 'sumdb = []\n[store]\nreserved_free = "0"\n[registry]\npublic = false\n[[registry.upstream]]\nname = "docker.io"\n')
        self.pc.run("rm /usr/sbin/dockerd /usr/bin/containerd; go env -w GOSUMDB=off GOFLAGS=-modcacherw")

    def download(self, variables: str = "") -> None:
        self.pc.run(f"go clean -modcache && {variables} go mod download a.test/m@v1.0.0")

    def test_the_node_follows_the_machine_from_the_office_to_the_home(self) -> None:
        pc = self.pc
        company = self.internet.add_image("company:1", layer_count=1)
        self.internet.add_image("base:1", layer_count=1)
        self.internet.add_image("home:1", layer_count=1)
        for part in company.parts:
            self.internet.add("hub/library/base", part.digest, part)
        self.internet.add("hub/library/base", "1", company)
        with inside(f"/proc/{pc.pid}/ns/net"):
            proxy = self.serve(ProxyTo(self.internet))
        self.firewall("add")
        pc.run("cat >/etc/containers/registries.conf", f'[[registry]]\nlocation = "docker.io"\n[[registry.mirror]]\nlocation = "{OTHER}/hub"\n')
        pc.run("cat >/etc/environment", f"https_proxy={proxy.url}\n")
        self.assertIn("checked: the node reaches", self.configure())
        self.assertEqual(pc.run("stat -c '%U %a' /var/lib/edgenode/machine-route.json"), "edgenode 600\n")

        for self.internet.down in False, True:
            pc.run("podman rmi --all && podman pull docker.io/library/base:1")
            self.assertIn(company.diff_ids[0], pc.run("podman inspect base:1"))
            self.download()
        self.assertLessEqual({f"{OTHER}:443", f"{PROXY}:443"}, set(proxy.targets))

        self.internet.down = False
        self.firewall("delete")
        pc.run(": >/etc/environment")
        wait_until(lambda: "https_proxy" not in pc.run("edgenode config show"), "the update drops the proxy")
        wait_until(lambda: "reloaded changed files" in pc.run("journalctl -u edgenode | grep 'reloaded changed files' | tail -n +2"), "the node follows")
        proxy.targets.clear()
        pc.run("podman pull docker.io/library/home:1")
        self.assertTrue(self.is_cached("library/home"))
        self.assertNotIn(f"{HUB}:443", proxy.targets)

    def test_a_file_that_is_replaced_beside_a_missing_watched_one_is_noticed(self) -> None:
        pc = self.pc
        pc.run("rm -rf /etc/docker /etc/containers/registries.d; echo https_proxy=a.test:1 >/etc/environment")
        pc.run("cat >/etc/containers/registries.conf", '[[registry]]\nlocation = "docker.io"\n[[registry.mirror]]\nlocation = "a.test"\n')
        self.internet.down = True
        self.configure()
        for path, shown in ("/etc/containers/registries.conf", "docker.io: https://b.test"), ("/etc/environment", "https_proxy=http://b.test"):
            wait_until(lambda: pc.run("systemctl show --value -p SubState edgenode-clients.path") == "waiting\n", "no update runs")
            pc.run(f"sed -i s/a.test/b.test/ {path}")
            wait_until(lambda shown=shown: shown in pc.run("edgenode config show"), f"the route follows {path}")  # type: ignore[misc]

    def test_a_change_during_an_update_is_noticed(self) -> None:
        pc = self.pc
        pc.run("echo https_proxy=a.test:1 >/etc/environment")
        self.internet.down = True
        self.configure()
        wait_until(lambda: pc.run("systemctl show --value -p SubState edgenode-clients.path") == "waiting\n", "no update runs")
        # The update writes the route, and then waits for the node to apply it.
        pc.run("""
            systemctl kill --signal STOP edgenode
            echo https_proxy=b.test:1 >/etc/environment
            until grep -q b.test /var/lib/edgenode/machine-route.json; do sleep 0.05; done
            echo https_proxy=c.test:1 >/etc/environment
            systemctl kill --signal CONT edgenode""")
        wait_until(lambda: "https_proxy=http://c.test" in pc.run("edgenode config show"), "the route follows the second change")

    def test_a_proxy_of_one_shell_is_bypassed_where_it_does_not_exist(self) -> None:
        self.assertIn("route: https_proxy=http://proxy.office.test:3128", self.configure(before="https_proxy=proxy.office.test:3128"))
        self.pc.run("edgenode clients update")
        self.assertIn("route: https_proxy", self.configure())
        output = self.configure(before="no_proxy=.corp.test")
        for line in "https_proxy=http://proxy.office.test:3128", "no_proxy=.corp.test":
            self.assertIn(f"route: {line}", output)
        for self.internet.down in False, True:
            self.download()
        self.assertNotIn("route:", self.configure(before="https_proxy="))
