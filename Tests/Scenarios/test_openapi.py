"""docs/reference/openapi.yaml describes every admin and fleet route, and a running head office agrees with it."""

import json
import re
import unittest

from access_routes import ABSENT, NODE_ROWS
from declared_routes import declarations
from harness import ROOT, token, token_table, wait_until
from identity_provider import Provider, bearer
from openapi import (
    Client,
    ControlPort,
    component,
    decode,
    document,
    operations,
    validate,
)
from sites import SiteScenario
from upstreams import Image, Registry, module_zip
from vulnerability_data import DatabaseServer, advisory, database

API = "/api/v1/"
# The protocols between nodes, and the download of content. docs/reference/http.md and
# docs/fleet/reference/http.md list them instead.
OTHER_PATHS = {
    API + path
    for path in (
        "cluster/rotation", "fetch/", "fleet/claim", "fleet/pack", "fleet/platforms", "fleet/poll",
        "fleet/replica", "fleet/sync", "head-office/join", "head-office/tokens", "names", "oidc/keys",
        "fleet/relay", "fleet/diagnostics", "fleet/diagnostics/peer", "fleet/neighbor",
        "oidc/revocations", "sites/join", "sites/self", "tls/certificate",
        "clients/join", "clients/self", "clients/member", "upstreams",
    )
}
ADMIN, MODULE, TILL = token("root"), "corp.example/lib", {"name": "till"}
IMAGES = {tag: Image(tag) for tag in ("5", "6", "old")}


def paths_in_sources():
    sources = {path.name: path.read_text() for path in (ROOT / "Sources").rglob("*.swift")}
    paths = {route.path for route in declarations()}
    for text in sources.values():
        paths.update(re.findall(r'"(/api/v1/[\w/-]+)"', text))
    backup = re.search(r"enum Call: String, CaseIterable \{(.*?)static", sources["BackupResponder.swift"], re.DOTALL)[1]
    paths.update(f"{API}admin/backup/{name}" for name in re.findall(r"\w+", backup) if name != "case")
    return paths - {API + "admin/"}


class OpenAPIFile(unittest.TestCase):
    def test_has_every_path_in_the_sources(self):
        self.assertEqual(paths_in_sources() - OTHER_PATHS, {path for path in document()["paths"] if path.startswith(API)})
        pages = (ROOT / "docs/reference/http.md").read_text() + (ROOT / "docs/fleet/reference/http.md").read_text()
        self.assertEqual([path for path in OTHER_PATHS if f"`{path}" not in pages], [])

    def test_has_every_method_of_the_access_matrix(self):
        """The matrix checks that it has a row for each route, and that nodes refuse all other methods."""
        documented = {(method, path.format(name="absent")) for method, path, _ in operations().values()}
        served = {(method, row.path.split("?")[0]) for row in NODE_ROWS for method in row.needs if method != "HEAD"}
        self.assertEqual({(method, path) for method, path in served - documented if path.startswith(API) and path not in OTHER_PATHS}, set())

    def test_an_undocumented_field_fails(self):
        progress = {"done": 1, "bytes": 2}
        validate({"progress": progress}, component("ProgressLine"), "the line")
        with self.assertRaisesRegex(AssertionError, "'speed' was unexpected"):
            validate({"progress": {**progress, "speed": 3}}, component("ProgressLine"), "the line")


class OpenAPIResponses(SiteScenario):
    def setUp(self):
        self.provider, registry = self.serve(Provider()), self.serve(Registry())
        registry.add("app", "1", Image("cached"))
        vulndb = self.serve(DatabaseServer(database(advisory(1, MODULE, "0", "1.1.0"))))
        hq = self.head_office(
            f'[vulndb]\nenabled = true\nurl = "{vulndb.url}"\n'
            f'[[registry.upstream]]\nname = "registry.test"\nurl = "{registry.url}"\n'
            '[keep]\nimages = ["registry.test/app:1"]\n'
            '[[warm]]\nname = "base"\nat = ["22:00"]\nwhat = ["registry.test/app:1"]\n'
            '[[registry.hosted]]\nname = "builds"\nquota = "1GB"\nreplicas = 2\n[[registry.hosted.retention]]\nkeep_last = 1\n'
            f'[[go.hosted]]\nmodules = ["{MODULE}"]\nreplicas = 2\n'
            '[[access.rule]]\ncontent = "*"\nwho = "token:root"\ngrant = "delete"\n'
            + token_table("root", "admin") + token_table("viewer") + self.provider.table()
        )
        for tag, image in IMAGES.items():
            self.expect(hq.push("site/till", tag, image, ADMIN), 201)
            self.expect(hq.push("builds/till", tag, image, ADMIN), 201)
        for version in ("v1.0.0", "v1.1.0"):
            self.expect(hq.ask("PUT", f"/{MODULE}/@v/{version}.zip", ADMIN, module_zip(MODULE, version)), 201)
        self.succeeded = set()
        self.api = self.client(self.hq, ADMIN)

    def client(self, server, login):
        return Client(server, login, self.succeeded)

    def control(self, node):
        port = ControlPort(node)
        return self.client(port, port.login)

    def test_every_operation(self):
        self.check_authentication()
        shop = self.check_enrollment()
        self.check_rollouts()
        self.check_status(shop)
        self.check_content()
        self.check_logins()
        self.check_store_calls()
        self.check_backup_calls()
        self.check_cluster_calls(shop)
        self.check_removals()
        self.assertEqual(self.succeeded, set(operations()))

    def check_authentication(self):
        """After `edgenode setup`, the status needs a login too."""
        port = ControlPort(self.hq)
        for name, (method, path, definition) in operations().items():
            server = port if definition["tags"] == ["Control"] else self.hq
            reply = server.ask(method, path.format(**TILL) + "?until=2000")
            self.assertEqual(reply.status, 200 if definition.get("security") == [] else 401, name)
            decode(name, reply)
            if definition.get("description", "").startswith("Requires the role"):
                decode(name, self.expect(server.ask(method, path.format(**TILL) + "?until=2000", token("viewer")), 403))

    def check_enrollment(self):
        [example] = component("SiteChange")["examples"]
        site_token = self.api("changeSite", body=example)["token"]
        shop = self.join(site_token, "oslo-1")
        wait_until(lambda: any("last_seen_seconds" in site for site in self.api("getFleet")["sites"]), "the site reports")
        self.join(site_token, "oslo-2")
        wait_until(lambda: sum("health" in node for node in self.api("getFleet")["sites"][0]["nodes"]) == 2, "both nodes report")
        settings = {"time_zone": "Europe/Oslo", "certificate_names": ["cache.test"], "parent": f"https://{self.hq.host}"}
        [site] = self.api("changeSite", body={"action": "add", "name": "depot", "valid_seconds": 60, "single_use": True, **settings})["sites"]
        self.assertLessEqual(settings.items(), site.items())
        self.api("changeSiteSettings", body={"label": "region=north", "set": ["log.level=info"], "dry_run": False})
        self.assertEqual(self.api("getSiteSettings", {"label": "region=north"})["settings"], {"log.level": '"info"'})
        [used] = self.api("listSites", {"site": "shop-oslo"})["tokens"]
        self.assertEqual(len(self.api("changeSite", body={"action": "revoke", "name": used["id"]})["joined_nodes"]), 2)
        [client] = self.api("changeSite", body={"action": "client-token", "name": "depot", "addresses": ["10.0.0.1:4890"]})["tokens"]
        self.assertEqual(self.api("changeSite", body={"action": "revoke", "name": client["id"], "with_nodes": True})["client_token_site"], "depot")
        removal = {"action": "remove-client", "name": "depot", "node": "edgenode-ed25519:" + "A" * 43}
        self.assertEqual(len(self.api("changeSite", body=removal)["removed_client_nodes"]), 1)
        self.assertEqual(self.api("changeSite", body={"action": "secure-clients", "name": "*"})["secured_sites"], [])
        self.assertFalse(self.api("changeSite", body={"action": "revoke-signer", "name": "depot", "if_exists": True})["changed"])
        self.api("listSites", {"site": "absent"}, status=400)
        self.api("changeSite", body=b"{}", status=400)
        return shop

    def check_rollouts(self):
        [first] = component("RolloutDraft")["examples"]
        self.api("createRevision", {**TILL, "if-revision": 0}, first)
        wait_until(lambda: self.api("getFleet")["rollouts"][0]["states"].get("complete"), "the site has the rollout")
        second = {
            "images": [{"name": "site/till:6", "location": "compose.yaml:3"}],
            "files": [],
            "delivery": {"targets": ["shop-*", "depot"], "canaries": ["region=north"], "replicas": 1},
            "canary_seconds": 3600,
            "refresh_seconds": 3600,
        }
        planned = {**second, "files": [f"go/{MODULE}@v1.1.0.zip"], "delivery": {**first["delivery"], "window": "01:00-05:00"}}
        self.assertIn("estimate", self.api("planRevision", TILL, planned))
        self.api("createRevision", {**TILL, "if-revision": 0}, second, status=422)
        self.api("createRevision", TILL, b"{}", status=400)
        self.api("createRevision", TILL, second)
        wait_until(lambda: "canary_seconds_left" in self.api("getFleet")["rollouts"][0], "the canary has the revision")
        self.api("promoteRevision", TILL)
        self.api("retryRuns", TILL)
        self.api("rollBack", {**TILL, "revision": 1})
        self.assertEqual(self.api("getRollout", TILL)["revisions"][-1]["restores"], 1)
        self.api("getRollout", {"name": "absent"}, status=400)

    def check_status(self, shop):
        for api in (self.api, self.client(self.hq, token("viewer"))):
            for operation in ("getStatus", "getFleet", "getMetrics", "checkLiveness", "checkReadiness"):
                api(operation)
        self.assertEqual(len(self.api("listMachines", {"site": "shop-oslo"})["machines"]), 2)
        self.assertIn("till", self.control(shop)("getStatus")["node"]["site"]["rollouts"])
        self.assertEqual(self.control(shop)("getReadiness", {"rollout": "till", "image": "absent:1", "all-nodes": True})["state"], "unknown")
        self.api("getReadiness", {"rollout": "till", "image": "UPPER"}, status=400)
        self.api("listPeers")
        for query in component("DiagnosticQuery")["examples"]:
            self.assertEqual({node["state"] for node in self.api("diagnoseSite", body=query)["nodes"]}, {"answered"})
        self.control(shop)("controlDoctor", body={"offline": True})
        self.control(shop)("controlUpstreams", body={"sources": ["modules"], "timeoutMilliseconds": 4000})
        for operation in ("clearAlarms", "clearAlarmsFromPage"):
            self.api(operation, {"until": "2030-01-31T12:00:00.000Z"}, status=303)
            self.api(operation, status=400)

    def check_content(self):
        old, pin = {"name": "site/till:old"}, {"pattern": "oci/site/till:old"}
        self.expect(self.hq.ask("GET", "/v2/registry.test/app/manifests/absent", ADMIN), 404)
        for name in [item["name"] for item in self.api("listContent")["contents"]] + ["site/till", "registry.test/app:absent"]:
            self.api("explainContent", {"name": name})
        self.assertIn("site/till:old", [item["name"] for item in self.api("listSiteContent")["contents"]])
        self.assertEqual(len(self.api("listSiteContent", {"name": ["till"], "kind": "image", "unused_seconds": 0, "order": "used", "limit": 1})["contents"]), 1)
        items = [{"kind": "image", "name": "registry.test/app:absent", "platforms": ["linux/arm64"]}, {"kind": "go_mod", "name": "a.test/m@v1.0.0", "content": True}]
        self.assertEqual(len(self.api("checkSiteContent", body={"items": items})["contents"]), 2)
        self.api("addPin", pin)
        self.assertIn(pin["pattern"], self.api("listPins")["pins"])
        filters = {"name": ["old"], "kind": "image", "pinned": True, "all": True, "unused_seconds": 0, "order": "size", "limit": 1}
        self.assertEqual(len(self.api("listContent", filters)["contents"]), 1)
        self.assertTrue(self.api("removePin", pin)["changed"])
        self.api("removePin", {"pattern": "oci/site/till:5"}, status=422)
        self.assertIn("used_by", self.api("removeContent", {"name": "site/till:5", "confirm": True}, status=409))
        self.api("removeContent", {"name": "site/till:absent"}, status=404)
        self.api("removeContent", old, status=403)
        self.api("removeContent", {**old, "dry_run": True})
        self.api("removeContent", {**old, "confirm": True})
        self.assertIn("deleted", self.api("explainContent", old))
        wait_until(lambda: any(module.get("vulnerabilities") for module in self.api("scanModules")["modules"]), "the scan has a finding")

    def check_logins(self):
        self.assertEqual(self.api("listProviders")[0]["name"], "corp")
        login = self.client(self.hq, bearer(self.provider.id_token()))("logIn", body={"access_token": "unused"})
        self.client(self.hq, bearer(login["token"]))("revokeLogins")
        for user, status in {"corp/alice": 200, "corp/absent": 422, "alice": 400}.items():
            self.api("revokeLogins", {"user": user}, status=status)

    def check_store_calls(self):
        control = self.control(self.hq)
        for operation in ("controlReload", "controlListPins", "controlCheckIndex", "controlVerify", "controlInventory"):
            control(operation)
        for operation in ("controlAddPin", "controlRemovePin"):
            control(operation, body={"pattern": "oci/registry.test/*"})
            control(operation, body={"pattern": ""}, status=400)
        control("controlSetPinOwner", body={"patterns": ["oci/registry.test/*"], "owner": "warm --pin"})
        self.assertEqual(control("controlFindMissing", body={"contents": [ABSENT, IMAGES["5"].digest]}), {"lacking": [ABSENT]})
        self.assertTrue(control("controlUndelete", body={"name": "site/till:old", "isDryRun": False})["undeleted"]["restored"])
        self.assertTrue(control("controlApplyRetention", body={"isDryRun": True})["retention"]["deleted"])
        control("controlCollectGarbage", body={"purge": True})
        export = {"images": ["site/till:5"], "modules": [], "modFiles": [], "platforms": [], "includesPrivate": True, "isIncomplete": False}
        control("controlPlanExport", body=export)
        bundle = self.hq.folder / "till.bundle"
        request = {"path": str(bundle), "isPublic": False, "trusted": []}
        self.assertIn("error", control("controlImport", body=request))
        bundle.write_bytes(control("controlExport", body=export))
        self.assertIn("imported", control("controlImport", body=request))

    def check_backup_calls(self):
        control, image = self.control(self.hq), Image("restored")
        header, digest = {"Edgenode-Digest": image.layer_digest}, b"\x01" + bytes.fromhex(image.layer_digest.split(":")[1])
        self.assertEqual(control("controlBackupMissing", body=digest), digest)
        self.assertEqual(control("controlBackupReserve", body=digest), b"")
        self.assertEqual(control("controlBackupWrite", header, image.layer), b"")
        self.assertEqual(control("controlBackupRead", {"Edgenode-Digest": IMAGES["5"].layer_digest}), IMAGES["5"].layer)
        control("controlBackupRead", {"Edgenode-Digest": ABSENT}, status=500)
        state = control("controlBackupContents")
        for operation in ("controlBackupMerge", "controlBackupPush"):
            validate(json.loads(control(operation, body=state)), component("RestoreReport"), operation)

    def check_cluster_calls(self, shop):
        control = self.control(shop)
        [peer] = wait_until(lambda: control("controlListPeers").get("cluster", {}).get("peers"), "the site's nodes meet")
        self.assertTrue(control("getStatus")["node"]["peers"])
        self.assertTrue(control("controlProbePeers")["trials"])
        known = control("controlCertificate", body={"node": peer["node"]})
        self.assertEqual(control("controlCertificate", body={"node": peer["node"], **known}), {"changed": False})
        control("controlApplyRevocations")
        self.assertTrue(control("controlRunner", body={**TILL, "action": "poll"})["runner"]["changed"])
        self.control(self.hq)("controlRotateKeys", body={"force": False})
        self.assertEqual(control("controlFindClientNodes", body={"pattern": "till-1"}), {"nodes": []})
        member = self.machine("member")
        member.command("cluster", "init")
        member.start()
        invitation = self.control(member)("controlCreateClientToken", body={"validSeconds": 60, "addresses": []})
        self.assertEqual(invitation["addresses"], [f"127.0.0.1:{member.port}"])

    def check_removals(self):
        self.api("removeRollout", TILL)
        self.assertEqual(self.api("forgetSite", {"site": "shop-oslo"}), {"nodes": 2})
        self.api("forgetSite", {"site": "absent"}, status=400)
        self.assertIn("seconds_left", self.api("changeRecovery", body={"action": "open"}))
        self.assertEqual(self.api("getFleet")["recovery"]["pending"], [])
        self.api("changeRecovery", body={"action": "approve", "ids": ["absent"]}, status=400)
        self.assertEqual(len(self.api("changeSite", body={"action": "remove", "name": "shop-oslo"})["revoked_nodes"]), 2)
