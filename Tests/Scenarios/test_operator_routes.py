"""Every operator route checks the method, the role, the origin and the input, and every change is audited."""

import http.client
import json
import unittest
from collections import namedtuple
from contextlib import closing
from itertools import product

from access_routes import METHODS
from declared_routes import ADMIN_PREFIX, Declaration, declarations, declarations_in
from harness import Node, token, token_table, wait_until
from openapi import ControlPort, operations
from sites import SiteScenario
from upstreams import Image

API = "/api/v1/"
# They use POST for their input, and change nothing.
QUERIES = {
    API + "contents/site",
    API + "rollouts/{name}/plan",
    *(ADMIN_PREFIX + name for name in ("client-nodes", "doctor", "export", "export-plan", "inventory", "lacking", "peers", "pins", "trials", "upstreams")),
}
ROLES = {
    "viewer": {"viewer"},
    "deployer": {"viewer", "deployer"},
    "operator": {"viewer", "operator"},
    "admin": {"viewer", "deployer", "operator", "admin"},
}

# `input` is a query or a body with which the handler runs and responds with `status`. Each of `invalid` gets 400.
# `pages` says which web pages may call the route.
Route = namedtuple("Route", "method path role pages input status invalid", defaults=("", 200, ()))
BAD_JSON = [b"", b"{", b"[]", b"[" * 17]
DRAFT = {"images": [{"name": "site/till:1"}], "files": [], "delivery": {"targets": ["*"], "canaries": [], "replicas": 1}, "canary_seconds": 0}
ROUTES = [
    Route("GET", "fleet", "viewer", "any"),
    Route("GET", "fleet/machines", "viewer", "any", "", 200, ["?site=absent"]),
    Route("DELETE", "fleet", "admin", "none", "?site=*", 200, ["", "?site=absent"]),
    Route("POST", "fleet/recovery", "admin", "none", {"action": "close"}, 200, [*BAD_JSON, {"action": "approve"}]),
    Route("GET", "rollouts/{name}", "deployer", "any", "", 400),
    Route("POST", "rollouts/{name}", "deployer", "none", "?if-revision=x", 400, BAD_JSON),
    Route("DELETE", "rollouts/{name}", "admin", "none", "", 400, ["?if-revision=1"]),
    Route("POST", "rollouts/{name}/plan", "deployer", "none", {}, 400, BAD_JSON),
    Route("POST", "rollouts/{name}/promote", "deployer", "none", "", 400, ["?if-revision=-1"]),
    Route("POST", "rollouts/{name}/retry", "deployer", "none", "", 400, ["?if-revision=-1"]),
    Route("POST", "rollouts/{name}/rollback", "deployer", "none", "", 400, ["?revision=x"]),
    Route("GET", "sites", "operator", "any", "", 200, ["?site=absent"]),
    Route("POST", "sites", "admin", "none", {"action": "set", "name": "shop", "labels": ["a=b"]}, 200, BAD_JSON),
    Route("GET", "sites/settings", "operator", "any", "?all=true", 200, ["", "?label=%20"]),
    Route("POST", "sites/settings", "admin", "none", {"all": True, "set": ["log.level=info"], "dry_run": True}, 200, [*BAD_JSON, {}]),
    Route("POST", "sites/diagnostics", "operator", "none", {"verb": "logs", "site": "absent"}, 400, [*BAD_JSON, {"verb": "logs", "site": "shop", "lines": 0}]),
    Route("GET", "contents", "viewer", "any", "", 200, ["?limit=-1"]),
    Route("DELETE", "contents", "operator", "any", "?name=a.test/m@v1.0.0", 404, ["", "?name=a&confirm=maybe"]),
    Route("GET", "contents/why", "viewer", "any", "?name=a.test/m@v1.0.0", 200, [""]),
    Route("GET", "contents/site", "viewer", "any", "", 200, ["?limit=-1", "?pinned"]),
    Route("POST", "contents/site", "viewer", "none", {"items": []}, 200, [*BAD_JSON, {"items": [{"kind": "module", "name": "a.test/m"}]}]),
    Route("GET", "pins", "operator", "any"),
    Route("POST", "pins", "operator", "none", "?pattern=go/a.test/*", 200, ["", "?pattern=%00"]),
    Route("DELETE", "pins", "operator", "none", "?pattern=absent", 200, [""]),
    Route("GET", "peers", "operator", "any"),
    Route("GET", "scan", "viewer", "any"),
    Route("DELETE", "alarms", "operator", "own", "?until=2000", 303, ["", "?until="]),
    Route("POST", "alarms", "operator", "own", "?until=2000", 303, [""]),
]


def unaudited(routes):
    return {route.path for route in routes if route.method != "GET" and route.audit == ".changesNothing"}


def undocumented(routes):
    return {(route.method, route.path) for route in routes} - {(method, path) for method, path, _ in operations().values()}


class Declarations(unittest.TestCase):
    def test_every_change_has_an_audit_action(self):
        self.assertEqual(unaudited(declarations()), QUERIES)

    def test_openapi_has_every_route(self):
        self.assertEqual(undocumented(declarations()), set())

    def test_the_table_has_every_route(self):
        declared = {(route.method, route.path) for route in declarations() if not route.path.startswith(ADMIN_PREFIX)}
        self.assertEqual(declared, {(route.method, API + route.path) for route in ROUTES})

    def test_a_new_route_without_an_audit_action_or_a_description_is_found(self):
        source = 'static let drop = OperatorRoute<[String], Void>(\n.delete, "/api/v1/peers", request: .json(),\naudit: .changesNothing)'
        routes = list(declarations_in(source))
        self.assertEqual(routes, [Declaration("DELETE", "/api/v1/peers", ".changesNothing")])
        self.assertEqual(unaudited(routes), {"/api/v1/peers"})
        self.assertEqual(undocumented(routes), {("DELETE", "/api/v1/peers")})


class OperatorScenario(SiteScenario):
    def setUp(self):
        self.head_office("".join(token_table(role, role) for role in ROLES))
        self.add_site("shop")

    def send(self, method, path, role, given="", origin=None):
        query = given if isinstance(given, str) else ""
        body = json.dumps(given).encode() if isinstance(given, dict) else given if isinstance(given, bytes) else None
        return Node.ask(self.hq, method, API + path.format(name="till") + query, role and token(role), body, origin and {"Origin": origin})


class Checks(OperatorScenario):
    def expected(self, route, role, origin, is_valid):
        is_foreign = origin not in (None, self.hq.url)
        if route.pages == "own" and (is_foreign or not is_valid):
            return 403 if is_foreign else 400
        if role is None:
            return 401
        if route.role not in ROLES[role] or (origin and route.pages == "none"):
            return 403
        return route.status if is_valid else 400

    def test_methods_roles_origins_and_input(self):
        for route, role, origin in product(ROUTES, [None, *ROLES], [None, self.hq.url, "https://other.test"]):
            for index, given in enumerate([route.input, *route.invalid]):
                reply = self.send(route.method, route.path, role, given, origin)
                with self.subTest(route=route[:2], role=role, origin=origin, input=given):
                    self.assertEqual(reply.status, self.expected(route, role, origin, index == 0), reply.body)
        self.check_other_methods()
        self.check_unknown_paths()
        self.check_refusals_precede_the_upload()
        self.check_admin_calls()

    def check_other_methods(self):
        """All paths of a rollout allow the same methods."""
        for path in {route.path for route in ROUTES}:
            own = [route.method for route in ROUTES if route.path == (path.split("}")[0] + "}" if "{" in path else path)]
            allow = ", ".join(own).replace("GET", "GET, HEAD")
            for method in set(METHODS) - set(allow.split(", ")):
                reply = self.send(method, path, None)
                self.assertEqual((reply.status, reply.headers["Allow"]), (405, allow), (method, path))

    def check_unknown_paths(self):
        for method, path in ("POST", "rollouts/"), ("POST", "rollouts/till/other"), ("DELETE", "rollouts/till/plan"):
            self.assertEqual([self.send(method, path, role).status for role in (None, "viewer", "admin")], [401, 403, 404], path)
        self.expect(self.send("GET", "rollouts/till/plan", "admin"), 400)

    def check_refusals_precede_the_upload(self):
        refusals = [("", None, {}, 401), ("", "viewer", {}, 403), ("", "admin", {"Origin": self.hq.url}, 403), ("?if-revision=x", "admin", {}, 400)]
        for query, role, headers, status in refusals:
            with closing(http.client.HTTPConnection("127.0.0.1", self.hq.port, timeout=60)) as connection:
                login = {"Authorization": token(role)} if role else {}
                connection.request("POST", f"{API}rollouts/till{query}", headers={"Content-Length": str(4 << 20), **login, **headers})
                self.assertEqual(connection.getresponse().status, status)
        self.assertIn(b"exceeds 8 MiB", self.expect(self.send("POST", "rollouts/till", "admin", b" " * ((8 << 20) + 1)), 400).body)

    def check_admin_calls(self):
        port = ControlPort(self.hq)
        for path in {path for _, path, _ in operations().values() if path.startswith(ADMIN_PREFIX) and "/backup/" not in path}:
            replies = [port.ask("GET", path, port.login), port.ask("POST", path, token("admin")), port.ask("POST", path, port.login, b"{")]
            self.assertEqual([reply.status for reply in replies], [405, 401, 400], path)


class Audit(OperatorScenario):
    def records(self):
        lines = next(self.hq.folder.rglob("audit.log")).read_text().split("\n")[:-1]
        return [json.loads(line) for line in lines]

    def recorded(self, steps):
        """Returns the action, subject and reason of the changes that `steps` makes. Pins mark their start and end."""

        def mark():
            subject = f"mark-{len(self.records())}"
            self.expect(self.send("POST", "pins", "admin", f"?pattern={subject}"), 200)
            return wait_until(lambda: [index + 1 for index, record in enumerate(self.records()) if record["subject"] == subject], "the pin is recorded")[0]

        start = mark()
        steps()
        end = mark() - 1
        records = [record for record in self.records()[start:end] if record["action"] != "allow"]
        self.assertEqual({record.get("client") for record in records}, {"127.0.0.1"}, records)
        return [(record["action"], record["subject"], record.get("reason")) for record in records]

    def test_changes_of_the_fleet_and_of_pins(self):
        self.expect(self.hq.push("site/till", "1", Image("till"), self.hq.ci), 201)

        def steps():
            for method, path, role, given, status in [
                ("POST", "rollouts/till/plan", "admin", DRAFT, 200),
                ("POST", "rollouts/till", "viewer", DRAFT, 403),
                ("POST", "rollouts/till", "admin", DRAFT, 200),
                ("DELETE", "rollouts/till", "admin", "", 200),
                ("POST", "sites", "admin", {"action": "set", "name": "shop", "labels": ["a=b"]}, 200),
                ("POST", "sites/settings", "admin", {"site": "shop", "set": ["log.level=info"], "dry_run": True}, 200),
                ("POST", "sites/settings", "admin", {"site": "shop", "set": ["log.level=info"]}, 200),
                ("POST", "sites/diagnostics", "operator", {"verb": "logs", "site": "absent", "node": "n"}, 400),
                ("POST", "fleet/recovery", "admin", {"action": "close"}, 200),
                ("POST", "pins", "operator", "?pattern=go/a.test/*", 200),
                ("DELETE", "pins", "operator", "?pattern=go/a.test/*", 200),
                ("DELETE", "pins", "operator", "?pattern=go/a.test/*", 200),
            ]:
                self.expect(self.send(method, path, role, given), status)

        self.assertEqual(self.recorded(steps), [
            ("rollout", "till", "create by token admin: revision 1"),
            ("rollout", "till", "remove by token admin: revision 1"),
            ("site", "shop", "set by token admin"),
            ("site", "shop", 'config by token admin; log.level = "info"'),
            ("site", "absent", "logs by token operator; node n"),
            ("site", "recovery", "close by token admin"),
            ("pin", "go/a.test/*", None),
            ("unpin", "go/a.test/*", None),
        ])

    def test_forgetting_a_site_clearing_alarms_and_changes_of_the_node(self):
        self.enrolled_shop("depot").stop()

        def steps():
            self.expect(self.send("DELETE", "fleet", "admin", "?site=absent"), 400)
            self.hq.command("fleet", "forget", "depot")
            self.expect(self.send("POST", "alarms", "operator", "?until=2000", self.hq.url), 303)
            for command in "reload", "pins", "verify", "gc":
                self.hq.command(command)

        *records, (action, subject, reason) = self.recorded(steps)
        self.assertEqual(records, [
            ("site", "depot", "forget by command; 1 node"),
            ("admin", "alarms", "clear by token operator; until 2000"),
            ("admin", "configuration", "reload by command; no changes applied"),
            ("admin", "store", "verify by command; 0 corrupt"),
        ])
        self.assertRegex(f"{action} {subject} {reason}", r"^admin store gc by command; freed \d+ bytes$")
