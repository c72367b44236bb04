"""go uses its next source while the node cannot connect to its upstreams (docs/reference/go-proxy.md).

Every address belongs to the test's network namespace, whose firewall drops the packets for DROPPED and for the DNS. The
time limits only tell one wait of 4 s from several.
"""

import http.client
import json
import re
import subprocess
import tempfile
import time
from contextlib import closing
from pathlib import Path

from checksum_database import NAME, ChecksumDatabase
from client_nodes import ClientNodeScenario, data_directory
from harness import Scenario, wait_until
from networks import isolate
from requirements import needs_root, needs_tools
from test_private_modules import GO
from upstreams import ModuleProxy, module_zip

DROPPED = "192.0.2"
MODULES = [f"example.com/m{number}" for number in range(8)]
GO_COMMAND = {"User-Agent": "Go-http-client/1.1"}
ONE_WAIT, ONE_WAIT_AND_GO = 7.9, 20


def firewall(rule):
    subprocess.run(["/usr/sbin/nft", rule], check=True)


class Proxy(ModuleProxy):
    """Has MODULES, and offers the checksum database."""

    def __init__(self, database):
        self.database = database
        super().__init__()

    def answer(self, request):
        if request.path.startswith(f"/sumdb/{NAME}/"):
            request.path = request.path.removeprefix(f"/sumdb/{NAME}")
            return (200, {}, b"") if request.path == "/supported" else self.database.answer(request)
        return super().answer(request) if request.path[1:].partition("/@")[0] in MODULES else (404, {}, b"not found")


@needs_root
@needs_tools("go/1.26.6", "go/1.27.3")
class Firewalled(Scenario):
    go = GO

    def setUp(self):
        isolate(self, "0.0.0.0/0")
        firewall("add table inet wall; add chain inet wall in { type filter hook input priority 0; }")
        firewall(f"add rule inet wall in ip daddr {DROPPED}.0/24 drop; add rule inet wall in udp dport 53 drop")
        self.database = self.serve(ChecksumDatabase([module_zip(module) for module in MODULES]))
        self.next = self.serve(Proxy(self.database))
        self.dead_database = self.database.table.replace(self.database.url, f"http://{DROPPED}.9")
        super().setUp()

    def cut(self, *servers):
        firewall(f"add rule inet wall in tcp dport {{ {', '.join(str(server.listener.server_port) for server in servers)} }} drop")

    def project(self, *modules):
        """Returns a directory with a go.mod and an empty module cache."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        (folder / "go.mod").write_text("module m.test\ngo 1.21\n" + "".join(f"require {module} v1.0.0\n" for module in modules))
        return folder

    def run_go(self, folder, proxies, *words):
        variables = {"GOPROXY": proxies, "GOSUMDB": re.search(r'key = "(.*)"', self.database.table)[1], "GOENV": "off"}
        variables |= {"GOPATH": f"{folder}/path", "GOCACHE": f"{folder}/cache", "GOFLAGS": "-modcacherw", "GOTOOLCHAIN": "local"}
        return subprocess.run([self.go / "bin/go", *words], cwd=folder, env=variables, capture_output=True, text=True, timeout=120, check=False)

    def go_get(self, proxies, modules=MODULES):
        """Returns the result and the seconds of a run with an empty module cache."""
        start = time.monotonic()
        result = self.run_go(self.project(), proxies, "get", *modules)
        return result, time.monotonic() - start

    def expect_build(self, proxies, modules=MODULES):
        result, seconds = self.go_get(proxies, modules)
        print(f"{self.id()}: go get took {seconds:.1f} s")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assert_budget(seconds, ONE_WAIT_AND_GO)

    def expect_one_wait(self, node, path=f"/{MODULES[0]}/@v/v1.0.0.zip"):
        start = time.monotonic()
        reply = node.ask("GET", path)
        seconds = time.monotonic() - start
        print(f"{self.id()}: the first request took {seconds:.1f} s")
        self.expect(reply, 503)
        self.assert_budget(seconds, ONE_WAIT)


class OneNode(Firewalled):
    def test_the_timeouts_of_several_upstreams_do_not_add_up(self):
        node = self.node(f'[go]\nupstreams = "http://{DROPPED}.1|http://modules.test|http://127.0.0.1:1|http://{DROPPED}.2"\n{self.dead_database}')
        self.expect_build(self.next.url)
        self.expect_one_wait(node)
        self.expect_build(f"{node.url}|{self.next.url}")

    def test_a_comma_leads_on_only_for_names_that_a_public_proxy_would_get(self):
        unreachable = f'[upstream]\nproxy = "http://{DROPPED}.1:3128"\n'
        public = '[go]\nupstreams = "https://proxy.golang.org|http://athens"\nprivate = ["corp.example"]\n'
        rule = '[[access.rule]]\ncontent = "*"\nwho = "network:127.0.0.0/8"\ngrant = "private"\n'
        node = self.node()
        node.write("cluster.toml", f"[registry]\npublic = false\n{public}{unreachable}{rule}")
        node.start()
        self.expect_one_wait(node)
        for file, status in {"@v/v1.0.0.info": 404, "@v/v1.0.0.mod": 404, "@v/list": 503, "@latest": 503, "@v/main.info": 503}.items():
            self.expect(node.ask("GET", f"/{MODULES[0]}/{file}", headers=GO_COMMAND), status)
        self.expect(node.ask("GET", f"/{MODULES[0]}/@v/v1.0.0.mod", headers=GO_COMMAND | {"Edgenode-Relay": "1"}), 503)
        result = self.run_go(self.project(*MODULES), f"{node.url},{self.next.url}", "mod", "download")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("503", self.go_get(f"{node.url},{self.next.url}", ["corp.example/secret@v1.0.0"])[0].stderr)
        self.assertEqual([path for _, path, _ in self.next.requests if "corp.example" in path], [])

        # go has chosen the node for its lookups, and can only be redirected.
        lookup = "/sumdb/sum.golang.org/lookup/"
        redirect = self.expect(node.ask("GET", f"{lookup}{MODULES[0]}@v1.0.0", headers=GO_COMMAND), 302)
        self.assertEqual(redirect.headers["Location"], f"https://sum.golang.org/lookup/{MODULES[0]}@v1.0.0")
        self.expect(node.ask("GET", f"{lookup}corp.example/secret@v1.0.0", headers=GO_COMMAND), 404)
        self.expect(node.ask("GET", f"{lookup}{MODULES[0]}@v1.0.0"), 503)


class Outage(Firewalled):
    def test_cached_builds_and_builds_with_a_next_source_work_side_by_side(self):
        upstream = self.serve(Proxy(self.database))
        node = self.node(f'[go]\nupstreams = "{upstream.url}"\n{self.database.table}')
        self.expect_build(node.url, MODULES[:2])
        # The node still has open connections to both.
        self.cut(upstream, self.database)
        self.expect_one_wait(node, f"/{MODULES[2]}/@v/v1.0.0.zip")
        self.expect_build(f"{node.url}|{self.next.url}", MODULES[2:])
        self.expect_build(node.url, MODULES[:2])
        self.assertIn("503", self.go_get(f"{node.url},{self.next.url}", MODULES[2:3])[0].stderr)

        firewall("flush chain inet wall in")
        wait_until(lambda: node.ask("GET", f"/{MODULES[2]}/@v/v1.0.0.zip").status == 200, "the node uses its upstream again")

    def test_a_used_store_lets_downloads_pass_a_comma_and_fails_a_search_for_updates(self):
        upstream = self.serve(Proxy(self.database))
        node = self.node(f'[go]\nupstreams = "{upstream.url}|https://proxy.golang.org"\n{self.database.table}')
        self.expect_build(node.url, MODULES[:1])
        self.cut(upstream)
        project = self.project(MODULES[1])
        result = self.run_go(project, f"{node.url},{self.next.url}", "mod", "download", "all")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn(f"/{MODULES[1]}/@v/v1.0.0.zip", [path for _, path, _ in self.next.requests])
        result = self.run_go(project, node.url, "list", "-m", "-u", "all")
        self.assertEqual(result.returncode, 1, result.stdout)
        self.assertIn("503", result.stderr)
        self.expect_build(f"{node.url}|{self.next.url}", [f"{MODULES[2]}@v1.0.0"])

    def test_a_miss_affects_only_its_own_run(self):
        upstream = self.serve(Proxy(self.database))
        node = self.node(f'[go]\nupstreams = "{upstream.url}"\n{self.database.table}')
        self.expect_build(node.url, MODULES[:1])
        self.cut(upstream, self.database)

        def statuses(fields):
            """Returns those of a miss and of two requests for `supported` on one connection."""
            found = []
            with closing(http.client.HTTPConnection("127.0.0.1", node.port)) as connection:
                for path in [f"/{MODULES[1]}/@v/v1.0.0.mod"] + 2 * [f"/sumdb/{NAME}/supported"]:
                    connection.request("GET", path, headers=GO_COMMAND | fields)
                    with connection.getresponse() as response:
                        response.read()
                        found.append(response.status)
            return found

        self.assertEqual(statuses({}), [503, 503, 200])
        for fields in {"X-Forwarded-For": "198.51.100.7"}, {"Forwarded": "for=198.51.100.7"}:
            self.assertEqual(statuses(fields), [503, 200, 200])

    def test_go_verifies_elsewhere_if_only_the_database_is_unreachable(self):
        # It has another User-Agent than its successor.
        self.go = GO.parent / "1.26.6"
        upstream = self.serve(Proxy(self.database))
        node = self.node(f'[go]\nupstreams = "{upstream.url}"\nsumdb_wait = "200ms"\n{self.dead_database}')
        self.expect_build(f"{node.url}|{self.next.url}")
        self.assertEqual([path for _, path, _ in self.next.requests if path.endswith(".zip")], [])


class AbsentProxy(Firewalled):
    def test_the_first_request_goes_around_it(self):
        upstream = self.serve(type("RemoteProxy", (Proxy,), {"address": "198.51.100.1"})(self.database))
        node = self.node()
        data_directory(node).mkdir(parents=True, mode=0o700)
        route = {"version": 1, "withoutProxy": "everything", "directMirrors": [], "authorities": "", "registries": {}}
        route["proxy"] = dict.fromkeys(("url", "plainURL"), f"http://{DROPPED}.1:3128")
        node.write("route", json.dumps(route)).rename(data_directory(node) / "machine-route.json")
        node.configure(f'[go]\nupstreams = "{upstream.url}"\n')
        node.start()
        start = time.monotonic()
        self.expect(node.ask("GET", f"/{MODULES[0]}/@v/v1.0.0.zip"), 200)
        self.assertGreater(time.monotonic() - start, 1, "the node has not tried the proxy")


class SlowUpstream(Firewalled):
    def test_it_is_waited_for_on_new_and_pooled_connections(self):
        upstream = self.serve(Proxy(self.database))
        node = self.node(f'[go]\nupstreams = "{upstream.url}"\n[upstream]\nconnect_timeout = "2s"\n')
        upstream.hook = lambda request: time.sleep(3)
        for module in MODULES[:2]:
            self.assertEqual(self.expect(node.ask("GET", f"/{module}/@v/v1.0.0.zip"), 200).body, module_zip(module))


class Chain(Firewalled, ClientNodeScenario):
    def test_a_client_node_of_a_cluster_behind_a_parent_waits_once(self):
        parent = self.node(f'[go]\nupstreams = "http://{DROPPED}.1"\n{self.dead_database}')
        database = re.sub(r"url = .*\n", "", self.database.table)
        token = self.seed_list_site(2, f'[upstream]\nparent = "{parent.url}"\n[go]\n{database}')
        till = self.new_till(more=f'[go]\nupstreams = "http://{DROPPED}.2"\n{database}')
        del till.environment["HTTPS_PROXY"]
        till.command("join", "-", "--no-configure", stdin=token)
        self.start_till(till)
        self.expect_one_wait(till)
        self.expect_build(f"{till.url}|{self.next.url}")
