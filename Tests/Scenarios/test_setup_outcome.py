"""What `edgenode clients configure` reports as checked works, and pulls that go past the node become a problem."""

import json
import re
import threading
from pathlib import Path

from client_nodes import ClientNodeScenario, problems
from harness import PROGRAM, ROOT, Node, Scenario, token, token_table, wait_until
from internet import HUB, PROXY, Internet
from machines import Machine
from networks import Network
from ports import free_port
from requirements import V060, needs_root, needs_tools, needs_v060
from test_client_table import NEW_DOCKER, NEW_DOCKER_SETTINGS
from test_till_package import START_CONTAINER
from token_registry import ProxyTo
from upstreams import Image, ModuleProxy, Registry, digest_of, error
from wan import inside

GO = (ROOT / ".cache/go/1.27.3").resolve()
BYPASS, OTHER = "pulls_bypass_node", "registry.corp.example"
NODE = f"""
    sumdb = []
    [store]
    reserved_free = "0"
    [registry]
    public = false
    [[registry.upstream]]
    name = "docker.io"
    url = "https://{HUB}"
    [[registry.upstream]]
    name = "{OTHER}"
"""


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class OneMachine(Scenario):
    """A machine with systemd, podman, go and a node, which reaches Docker Hub, another registry and the module proxy."""

    maxDiff = None
    shared: tuple[Path, ...] = ()

    def setUp(self) -> None:
        network = Network(self, "198.51.100")
        self.internet = Internet(self, network, {"a.test/m@v1.0.0": {"go.mod": "module a.test/m\n"}}, [OTHER])
        self.pc = pc = Machine(self, "pc", [GO, Path(PROGRAM).resolve().parent, *self.shared])
        network.attach(pc)
        pc.run("cat >>/etc/ssl/certs/ca-certificates.crt", self.internet.certificate)
        pc.run(f"echo 'nameserver {self.internet.address}' >/etc/resolv.conf && ln -s {GO}/bin/go /usr/bin/go")
        pc.run("mkdir -p /etc/containers && cat >/etc/containers/storage.conf", '[storage]\ndriver = "vfs"\nrunroot = "/run/c"\ngraphroot = "/var/lib/c"\n')
        pc.install_program()
        pc.run("cat >/etc/edgenode/cluster.toml", NODE)

    def configure(self, expected: int = 0, before: str = "") -> str:
        output: str = self.pc.run(f"{before} edgenode clients configure && echo status 0 || echo status $?")
        self.assertEqual(output.splitlines()[-1], f"status {expected}", output)
        return output

    def problems(self) -> dict[str, str]:
        found = json.loads(self.pc.run("edgenode status --json", check=False))["node"].get("active_problems") or []
        return {problem["code"]: problem["text"] for problem in found}

    def firewall(self, verb: str, is_for_node: bool = True) -> None:
        """Adds or deletes a rule that keeps the node's user, or everybody, from the servers."""
        users = "uidrange $(id -u edgenode)-$(id -u edgenode)" if is_for_node else ""
        self.pc.run(f"ip rule {verb} {users} to {self.internet.address} ipproto tcp prohibit; ss -K dst {self.internet.address} >/dev/null || true")

    def probes(self) -> list[str]:
        return sorted(path for _, path, _ in self.internet.requests if path in ("/", "/v2/"))

    def is_cached(self, name: str) -> bool:
        return name in self.pc.run("edgenode ls")


class Upstreams(OneMachine):
    def test_only_an_upstream_that_a_client_reaches_is_a_failure(self) -> None:
        pc = self.pc
        self.assertIn(f"checked: the node reaches the upstreams of docker.io, {OTHER}, modules\n", self.configure())
        self.assertEqual(self.probes(), ["/", "/v2/", "/v2/"])
        pc.run("edgenode clients update")
        self.assertEqual(self.probes(), ["/", "/v2/", "/v2/"])

        self.firewall("add", is_for_node=False)
        pc.run("systemctl restart edgenode")
        output = self.configure()
        self.assertRegex(output, f"(?s)checked: podman pulls docker.io.*note: the node serves only cached content of docker.io, {OTHER}, modules")
        self.assertNotIn("the node reaches", output)

        # The clients now have a proxy, and the operator has given the node another one.
        self.firewall("delete", is_for_node=False)
        with inside(f"/proc/{pc.pid}/ns/net"):
            proxy = self.serve(ProxyTo(self.internet))
        self.firewall("add")
        pc.run("cat >/etc/edgenode/conf.d/proxy.toml && edgenode reload", '[upstream]\nproxy = "http://127.0.0.1:9"\n')
        pc.run("rm /usr/sbin/dockerd /usr/bin/containerd; cat >/etc/environment", f"https_proxy={proxy.url.replace('//', '//ann:secret-word@')}\n")
        output = self.configure(73)
        self.assertNotIn("checked: podman", output)
        self.assertNotIn("checked: go", output)
        self.assertNotIn("secret-word", output + pc.run("edgenode status; journalctl -u edgenode", check=False))
        self.assertIn("via proxy http://127.0.0.1:9", wait_until(lambda: self.problems().get(BYPASS), "the node has the problem"))
        setting = re.search(r'podman gets there through the proxy \S+, so set upstream\.(proxy = "\S+")', output)
        assert setting, output
        pc.run("cat >/etc/edgenode/conf.d/proxy.toml && edgenode reload", f"[upstream]\n{setting[1]}\n")
        wait_until(lambda: BYPASS not in self.problems(), "the problem ends")
        self.assertRegex(self.configure(), "(?s)checked: podman pulls docker.io.*checked: the node reaches")
        self.assertIn(f"{PROXY}:443", proxy.targets)


@needs_v060
class OlderNode(OneMachine):
    shared = (Path(V060 or "/").resolve().parent,)

    def test_its_upstreams_are_not_checked(self) -> None:
        self.pc.run(f"""
            touch /opt/edgenode && mount --bind {Path(V060 or "").resolve()} /opt/edgenode
            sed -i 's|^ExecStart=/usr/bin|ExecStart=/opt|' /lib/systemd/system/edgenode.service && systemctl daemon-reload""")
        output = self.configure()
        self.assertRegex(output, "not checked: the upstreams, because .* older release")
        self.assertNotIn("the node reaches", output)


class Bypasses(OneMachine):
    def test_pulls_past_the_node_are_a_problem_until_it_reaches_the_upstream(self) -> None:
        pc = self.pc
        for name in "abcde":
            self.internet.add_image(f"{name}:1", layer_count=1)
        pc.run("systemctl start docker")
        self.configure()

        # The registry keeps one repository from the node, as it does with a private one.
        self.internet.hook = lambda request: error(403, "DENIED") if "/a/" in request.path and "edgenode" in request.headers["User-Agent"] else None
        image = f"{OTHER}/library/a"
        pc.run(f"for _ in 1 2 3; do docker pull {image}:1; docker tag {image}:1 {image}:2; docker push {image}:2; docker rmi {image}:1 {image}:2; done")
        self.assertFalse(self.is_cached("library/a"))
        self.assertEqual(self.problems(), {})

        self.firewall("add")
        pc.run("systemctl restart edgenode")
        pc.run(f"docker pull {OTHER}/library/b:1 && docker pull {OTHER}/library/c:1")
        self.assertIn(f"pulls of {OTHER} go past the node", wait_until(lambda: self.problems().get(BYPASS), "the tunnel's fallback is noticed"))
        self.assertIn("go past the node", pc.run("edgenode doctor --offline", check=False))
        self.firewall("delete")
        wait_until(lambda: not self.problems(), "the problem ends")

        # The node does not see where a mirror's client goes next, so root tries that client's route.
        self.firewall("add")
        pc.run("systemctl restart edgenode")
        pc.run("docker pull d:1 && docker pull e:1")
        self.assertIn("docker gets there directly", wait_until(lambda: self.problems().get(BYPASS), "the mirror's fallback is noticed"))

    def test_a_node_that_gets_no_layers_is_a_problem(self) -> None:
        image = self.internet.add_image("a:1", layer_count=1)
        self.configure()
        self.internet.hook = lambda request: error(500, "UNKNOWN") if "/blobs/" in request.path else None
        pull = f"curl -s -o /dev/null 'http://127.0.0.1:4890/v2/library/a/blobs/{digest_of(image.layers[0])}?ns=docker.io'"

        def problem_after_pull() -> str | None:
            self.pc.run(pull)
            return self.problems().get(BYPASS)

        self.assertRegex(wait_until(problem_after_pull, "the node has the problem"), "pulls of docker.io go past the node.*500")
        self.internet.hook = lambda _: None
        wait_until(lambda: not problem_after_pull(), "the problem ends")

    def test_an_outage_is_no_problem(self) -> None:
        self.configure()
        self.firewall("add", is_for_node=False)
        self.pc.run("systemctl restart edgenode")
        self.pc.run("for _ in 1 2 3; do curl -s http://127.0.0.1:4890/v2/library/a/manifests/1?ns=docker.io; done")
        wait_until(lambda: "only cached content of docker.io" in self.pc.run("journalctl -u edgenode-clients"), "the update has tried the clients' routes")
        self.assertEqual(self.problems(), {})


class Sessions(OneMachine):
    def test_a_variable_that_takes_a_client_past_the_node_is_named(self) -> None:
        pc = self.pc
        pc.run("useradd --create-home ann")
        harmless = "export http_proxy=http://127.0.0.1:9 GOFLAGS=-mod=mod GOPRIVATE=corp.example CONTAINERS_REGISTRIES_CONF=/etc/own.conf"
        pc.run("touch /etc/own.conf; cat >/etc/profile.d/harmless.sh", harmless)
        pc.run("cat >>/home/ann/.bashrc", "touch /tmp/has-run\nexport GOPROXY='http://localhost:4898,direct'\noff() { export GOPROXY=direct; }\n")
        pc.run("systemd-run --unit web --setenv XDG_CONFIG_HOME=/var/lib/web sleep 600")
        self.assertRegex(self.configure(), "(?s)checked: podman pulls.*checked: go pulls")

        cases = {
            "/etc/environment": ("GOPROXY=https://ann:secret-word@proxy.golang.org", "sets GOPROXY"),
            "/etc/zsh/zshenv": ("export GONOPROXY='*'", "sets GONOPROXY"),
            "/etc/environment.d/go.conf": ("GOFLAGS=-mod=vendor", "sets GOFLAGS"),
            "/home/ann/.zshrc": ("export GOENV=$(pwd)/env", "computes GOENV"),
        }
        for path, (line, _) in cases.items():
            pc.run(f"mkdir -p $(dirname {path}) && cat >>{path}", f"\n{line}\n")
        pc.run("systemd-run --unit runner --setenv GOPROXY=direct sleep 600")
        output = self.configure(before="GO111MODULE=off")
        for origin, (_, cause) in {**cases, "runner.service": ("", "sets GOPROXY"), "this command's environment": ("", "sets GO111MODULE")}.items():
            self.assertEqual(output.count(f"not checked: go, because {origin} {cause}"), 1, output)
        self.assertNotRegex(output, "(?m)^checked: go|secret-word")
        self.assertIn("checked: podman pulls", output)
        pc.run("test ! -e /tmp/has-run")


class Daemons(OneMachine):
    def test_a_daemon_is_reloaded_or_named_until_it_has_restarted(self) -> None:
        pc = self.pc
        for name in "ab":
            self.internet.add_image(f"{name}:1", layer_count=1)
        # A stand-in for buildkitd, which has no reload.
        pc.run("cp /usr/bin/sleep /usr/local/bin/buildkitd && systemd-run --unit buildkit /usr/local/bin/buildkitd 600")
        # A service whose program has been replaced may be a release that the signal would end.
        pc.run("""
            mkdir old && cp /usr/bin/podman old/podman
            systemd-run --unit api podman system service --time=0 unix:///run/api.sock
            systemd-run --unit old-api /tmp/old/podman system service --time=0 unix:///run/old-api.sock""")
        for name in "api", "old-api":
            wait_until(lambda name=name: "OK" in pc.run(f"curl -s --unix-socket /run/{name}.sock http://d/_ping", check=False), f"{name} answers")
        pc.run("podman --url unix:///run/api.sock pull docker.io/library/a:1")
        process = pc.run("systemctl show --value --property MainPID api")

        self.assertIn("done: reload podman's API service", self.configure())
        pc.run("podman --url unix:///run/api.sock pull docker.io/library/b:1")
        self.assertTrue(self.is_cached("library/b"))
        self.assertEqual(pc.run("systemctl show --value --property MainPID api"), process)

        output = self.configure()
        self.assertNotRegex(output, "(?m)^checked: podman|done: reload")
        command = re.search(r"not checked: podman's API service, because .*; run: sudo (systemctl restart old-api.service)", output)
        assert command, output
        self.assertRegex(output, "not checked: buildkitd, because .*; run: sudo systemctl restart buildkit.service")
        wait_until(lambda: "local_daemon_outdated" in self.problems(), "the node has the problem")
        pc.run(f"{command[1]} buildkit")
        wait_until(lambda: not self.problems(), "the problem ends")
        self.assertIn("checked: podman pulls", self.configure())


@needs_tools("builders/sid/.stamp")
class Builder(OneMachine):
    shared = (NEW_DOCKER,)

    def build(self, base: str) -> None:
        self.pc.run(f"mkdir -p context && printf 'FROM {base}\\nCOPY Dockerfile /\\n' >context/Dockerfile && docker build context")

    def test_dockerd_restarts_only_for_a_builder_in_use(self) -> None:
        pc = self.pc
        for tag in "123":
            self.internet.add_image(f"base:{tag}", layer_count=1)
        pc.run("cat >/etc/docker/daemon.json", json.dumps(NEW_DOCKER_SETTINGS))
        pc.run(f"""
            mount --bind {NEW_DOCKER}/usr/sbin/dockerd /usr/sbin/dockerd && mount --bind {NEW_DOCKER}/usr/bin/docker /usr/bin/docker
            mkdir -p ~/.docker && ln -s {NEW_DOCKER}/usr/libexec/docker/cli-plugins ~/.docker && systemctl start docker""")
        self.assertNotIn("restart dockerd", self.configure())
        pc.run("edgenode clients restore")

        self.build("base:1")
        pc.run(START_CONTAINER)
        pc.run("docker create --name buildx_buildkit_own0 $(docker ps --format '{{.Image}}') /none")
        self.configure()
        output = self.configure()
        self.assertIn("not checked: the buildx builder in the container buildx_buildkit_own0", output)
        self.assertRegex(output, "not checked: dockerd's builder, because .*systemctl restart docker")
        self.assertIn("checked: docker pulls", output)
        pc.run("edgenode clients update")
        wait_until(lambda: list(self.problems()) == ["local_daemon_outdated"], "the node has only the warning")

        # This build waits for its Dockerfile, so no step of it is running.
        pc.run("docker rm --force $(docker ps --quiet)")
        pc.run("systemd-run --unit job --setenv HOME=$HOME sh -c 'sleep 600 | docker build -'")
        wait_until(lambda: "docker\n" in pc.run("cat /proc/[0-9]*/comm", check=False), "the build has started")
        self.assertNotIn("done: restart dockerd", self.configure())
        pc.run("systemctl stop job")
        self.assertIn("done: restart dockerd", self.configure())
        wait_until(lambda: not self.problems(), "the problem ends")
        self.build("base:2")
        self.assertTrue(self.is_cached("library/base:2"))
        self.assertIn("nothing was changed", self.configure())


class Redirects(Scenario):
    def test_a_refused_redirect_is_a_problem(self) -> None:
        registry, network = self.serve(Registry()), self.serve(Registry())
        image = Image("a")
        for server in registry, network:
            server.add("app", "1", image)
        registry.hook = lambda request: (307, {"Location": network.url + request.path}, b"") if "/blobs/" in request.path else None
        node = self.node(registry.table("a.test"))
        blob = f"/v2/a.test/app/blobs/{image.layer_digest}"
        for _ in range(3):
            self.expect(node.ask("GET", "/v2/a.test/app/manifests/1"), 200)
            self.expect(node.ask("GET", blob), 404)
        wait_until(lambda: BYPASS in problems(node), "the node has the problem")
        node.wait_for_log("redirect refused")
        upstream = next(each for each in json.loads(node.command("status", "--json", check=False).stdout)["node"]["upstreams"] if each["url"].startswith(registry.url))
        self.assertFalse(upstream["is_healthy"])
        self.assertIn("redirect refused", upstream["detail"])

        registry.hook = lambda _: None
        self.expect(node.ask("GET", blob), 200)
        wait_until(lambda: not problems(node), "the problem ends")


class Probes(Scenario):
    def reach(self, node: Node, source: str) -> dict[str, str]:
        result: dict[str, str] = json.loads(node.ask("GET", f"/api/v1/upstreams?sources={source}", token("child")).body)[source]
        return result

    def test_only_the_servers_own_answer_counts(self) -> None:
        registry, modules = self.serve(Registry()), self.serve(ModuleProxy())
        node = self.node(f'[go]\nupstreams = "{modules.url}"\n' + registry.table("a.test") + token_table("child"))
        for source, server, good, bad in ("a.test", registry, (200, 401), (302, 403, 500)), ("modules", modules, (200, 302, 404), (403, 500)):
            for status in good + bad:
                with self.subTest(source=source, status=status):
                    server.hook = lambda _, status=status: (status, {"Location": "/portal"}, b"")
                    result = self.reach(node, source)
                    self.assertEqual(result["state"], "reached" if status in good else "unreachable")
                    self.assertEqual(f"status {status}" in result.get("reason", ""), status in bad)

    def test_a_mirror_with_an_api_root_is_asked_at_the_top(self) -> None:
        registry = self.serve(Registry())
        registry.hook = lambda request: None if request.path == "/v2/" else error(404, "NAME_UNKNOWN")
        node = self.node(f'[[registry.upstream]]\nname = "a.test"\nurl = "{registry.url}/v2/project"\n' + token_table("child"))
        self.assertEqual(self.reach(node, "a.test"), {"state": "reached"})

    def test_a_silent_upstream_does_not_hide_the_next(self) -> None:
        silent, working, end = self.serve(ModuleProxy()), self.serve(ModuleProxy()), threading.Event()
        self.addCleanup(end.set)
        silent.hook = lambda _: end.wait() and error(503, "UNAVAILABLE")
        working.hook = lambda _: (200, {}, b"")
        node = self.node(f'[go]\nupstreams = "{silent.url}|{working.url}"\n' + token_table("child"))
        self.assertEqual(self.reach(node, "modules"), {"state": "reached"})
        self.assertEqual(len(silent.requests), 1)


class Parents(ClientNodeScenario):
    PATH = "/api/v1/upstreams?sources=a.test,b.test,other.test"

    def tables(self) -> str:
        self.registry = self.serve(Registry())
        return self.registry.table("a.test") + f'[[registry.upstream]]\nname = "b.test"\nurl = "http://127.0.0.1:{free_port()}"\n'

    def test_a_stranger_causes_no_request_and_learns_nothing(self) -> None:
        node = self.node(self.tables() + token_table("child"))
        self.assertEqual(json.loads(self.expect(node.ask("GET", self.PATH), 200).body), {})
        self.expect(node.ask("GET", self.PATH, token("wrong")), 401)
        self.assertEqual(self.registry.requests, [])
        results = json.loads(node.ask("GET", self.PATH, token("child")).body)
        self.assertEqual({name: result["state"] for name, result in results.items()}, {"a.test": "reached", "b.test": "unreachable"})
        self.assertEqual(self.registry.requests, [("GET", "/v2/", None)])

    def test_a_client_node_asks_through_its_site_and_the_head_office(self) -> None:
        self.head_office(self.tables())
        till = self.till(self.enrolled_site())
        results = json.loads(self.expect(till.ask("GET", self.PATH), 200).body)
        self.assertEqual(results["a.test"], {"state": "reached", "isThroughParent": True})
        self.assertEqual(results["b.test"]["state"], "unreachable")
        self.assertRegex(results["b.test"]["reason"], f"the site's node says: {self.hq.host} says: .* cannot be reached")
        self.assertEqual(self.registry.requests, [("GET", "/v2/", None)])

        self.members[0].stop()
        self.assertEqual(json.loads(till.ask("GET", self.PATH).body)["a.test"]["state"], "unknown")
