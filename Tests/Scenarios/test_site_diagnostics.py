"""`site doctor` and `site logs` (docs/fleet/monitoring.md#diagnose-a-site-from-the-head-office), and `doctor` asking the running node."""

import json
import re
import socketserver
import threading

import test_head_office
from cluster import alive_peers
from harness import token, token_table, wait_until
from rollouts import FAST, site_of
from sites import SiteScenario
from test_head_office import data

QUERY = "/api/v1/sites/diagnostics"
# Only the end of a poll can make such a node report during a test.
HOURLY = '[fleet]\ninterval = "1h"\n'


def ask(office, verb, site, *words, status=0):
    """Returns the result of each node, by name."""
    result = office.command("site", verb, site, *words, "--json", check=False)
    assert result.returncode == status, result.stdout + result.stderr
    return {node["name"]: node for node in json.loads(result.stdout)["nodes"]}


def states(nodes):
    return {name: node["state"] for name, node in nodes.items()}


def messages(node):
    return [line["message"] for line in node["lines"]]


def join_quietly(scenario, site_token, name):
    node = scenario.machine(name)
    node.write("cluster.toml", (node.folder / "cluster.toml").read_text().replace(FAST, HOURLY))
    node.command("join", site_token)
    node.start()
    return node


def online(office, site):
    return sum(node.get("last_seen_seconds") is not None and node["state"] != "offline" for node in site_of(office, site)["nodes"])


class Diagnostics(SiteScenario):
    def test_both_nodes_of_an_idle_site_answer(self):
        hq = self.head_office()
        site_token = self.add_site("shop")
        nodes = {name: join_quietly(self, site_token, name) for name in ("shop-1", "shop-2")}
        wait_until(lambda: online(hq, "shop") == 2 and all(alive_peers(node) for node in nodes.values()), "the nodes have met")

        for name, answer in ask(hq, "logs", "shop").items():
            self.assertIn(f"serving url=http://127.0.0.1:{nodes[name].port}", messages(answer))
            nodes[name].wait_for_log_match("diagnostic request .* verb=logs")
        text = hq.command("site", "doctor", "shop", "--offline", check=False).stdout
        self.assertNotIn("has not applied", text)
        for node in nodes.values():
            self.assertRegex(text, f"ok +node +.* as process {node.process.pid}\n")
        only = ask(hq, "logs", "shop", "--node", "shop-2", "--lines", "1", "--since", "1h", "--level", "notice")
        self.assertEqual({name: len(node["lines"]) for name, node in only.items()}, {"shop-2": 1})
        wait_until(lambda: re.search("(?s)logs by.*doctor by.*node shop-2", (data(hq) / "audit.log").read_text()), "the audit")
        for words in ["absent"], ["shop", "--node", "absent"], ["shop", "--lines", "0"], ["shop", "--level", "loud"]:
            self.assertEqual(hq.command("site", "logs", *words, check=False).returncode, 64, words)

        # The head office counts a node as online for four hours after its last report.
        second = nodes["shop-2"]
        second.stop()
        self.assertEqual(states(ask(hq, "logs", "shop", status=1)), {"shop-1": "answered", "shop-2": "timeout"})
        second.environment["EDGENODE_FLEET_REPORT"] = "false"
        second.start()
        wait_until(lambda: all(alive_peers(node) for node in nodes.values()), "the nodes have met again")
        self.assertIn(f"serving url=http://127.0.0.1:{second.port}", messages(ask(hq, "logs", "shop")["shop-2"]))

    def test_the_log_survives_a_kill_and_arrives_without_secrets(self):
        hq = self.head_office()
        shop = self.enrolled_shop("shop", more="[log]\nrequests = true\n")
        shop.ask("GET", "/healthz")
        path, port = data(shop) / "recent.log", shop.port
        wait_until(lambda: f":{port}" in path.read_text(), "the line is in the file")
        shop.stop()
        login = (data(shop) / "site/login.token").read_text().strip()
        secret = json.loads((data(shop) / "site/enrollment.json").read_text())["profile"]["secret"]
        planted = [login, f"<{secret}>", hq.ci_token, "https://ada:hunter2@proxy/", "Authorization: Basic aHVudGVyMg==", "\x1b[2J\rshop-2:"]
        with path.open("a") as file:
            file.writelines(f"2001-01-01T00:00:00.000Z error   planted {text}\n" for text in planted)
        wait_until(lambda: site_of(hq, "shop")["state"] == "offline", "the site is offline")
        self.assertEqual(states(ask(hq, "doctor", "shop", status=1)), {"shop-1": "offline"})

        shop.start()
        wait_until(lambda: online(hq, "shop"), "the site is back")
        text = hq.command("site", "logs", "shop").stdout
        self.assertRegex(text, f"(?s)127.0.0.1:{port}\n.*127.0.0.1:{shop.port}\n")
        self.assertEqual((text.count("planted"), text.count("[redacted]")), (6, 5), text)
        for hidden in login, secret, hq.ci_token, "hunter2", "aHVudGVyMg", "\x1b", "\nshop-2", "/healthz":
            self.assertNotIn(hidden, text)
        self.assertNotIn("planted", hq.command("site", "logs", "shop", "--since", "1d").stdout)

    def test_only_operators_may_ask(self):
        hq = self.head_office(token_table("ada", "operator") + token_table("viewer"))
        shop = self.enrolled_shop("shop")
        site_login = "Bearer " + (data(shop) / "site/login.token").read_text().strip()
        body = json.dumps({"verb": "logs", "site": "shop"})
        for login in None, hq.ci, token("viewer"), site_login:
            self.expect(hq.ask("POST", QUERY, login, body), 401, 403)
        self.expect(hq.ask("POST", QUERY, token("ada"), body, {"Origin": "https://a.test"}), 403)
        self.expect(hq.ask("POST", QUERY, token("ada"), body.replace("logs", "exec")), 400)
        self.expect(hq.ask("POST", "/api/v1/fleet/diagnostics?id=AA", token("ada"), b"x"), 403)
        self.expect(hq.ask("POST", "/api/v1/fleet/diagnostics?id=AA", site_login, b"x"), 404)
        self.assertNotIn("diagnostic request", shop.log)

        laptop = self.node("")
        laptop.environment["SSL_CERT_FILE"] = str(data(hq) / "tls/ca.crt")
        laptop.write(".netrc", "machine localhost login ada password edgenode_ada\n")
        self.assertEqual(states(ask(laptop, "logs", "shop", "--url", f"https://{hq.host}")), {"shop-1": "answered"})
        wait_until(lambda: re.search("diagnostic request.* user=.*ada", shop.log), "the node names the operator", 30)
        statuses = [json.loads(hq.ask("POST", QUERY, token("ada"), body).body)["nodes"][0]["state"] for _ in range(30)]
        self.assertEqual(statuses, ["answered"] * 29 + ["failed"])


class TwoOffices(SiteScenario):
    setUp = test_head_office.Replicated.setUp
    member = test_head_office.Replicated.member

    def test_either_node_reaches_the_site(self):
        offices = [self.hq, self.member("hq-2", "private", "rollout")]
        shop = join_quietly(self, self.add_site("shop"), "shop-1")
        wait_until(lambda: f":{offices[1].port}" in shop.command("status", check=False).stdout, "the shop knows both nodes")
        for office in offices * 2:
            wait_until(lambda office=office: online(office, "shop"), "the site is online")
            self.assertEqual(states(ask(office, "logs", "shop")), {"shop-1": "answered"})
        self.assertEqual(shop.log.count("diagnostic request"), 4)


class RefusingProxy(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.recv(4096)
        self.request.sendall(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")


class Doctor(SiteScenario):
    def test_the_node_runs_the_checks_without_the_shells_proxy(self):
        node = self.node("")
        node.environment["https_proxy"] = "http://ada:hunter2@127.0.0.1:9"
        result = node.command("doctor", "--offline", "--json")
        [finding] = [finding for finding in json.loads(result.stdout) if finding["subject"] == "proxy"]
        self.assertEqual(finding["text"], "this shell has the proxy http://127.0.0.1:9, but the node uses none")
        self.assertEqual((result.stderr, json.loads(result.stdout)[0]["verdict"]), ("", "ok"))
        node.stop()
        self.assertIn("these checks use this shell's environment", node.command("doctor", "--offline", check=False).stderr)
        node.start()
        self.assertNotIn("this shell", node.command("doctor", "--offline").stdout)

    def test_a_proxy_that_refuses_the_port_gets_a_remedy(self):
        self.head_office()
        proxy = socketserver.TCPServer(("127.0.0.1", 0), RefusingProxy)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.server_close)
        self.addCleanup(proxy.shutdown)
        node = self.machine("shop-1")
        node.environment["HTTPS_PROXY"] = f"http://127.0.0.1:{proxy.server_address[1]}"
        result = node.command("join", self.add_site("shop", "--parent", "https://hq.test:4890"), check=False)
        self.assertEqual(result.returncode, 69, result.stderr)
        self.assertRegex(result.stderr, "the proxy refused to connect .*hq.test:4890.*setup --port 443")
