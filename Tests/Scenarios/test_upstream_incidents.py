"""A registry's refusal is passed on, except for imports and during an incident at Docker Hub (docs/reference/registries.md)."""

import io
import json
import shutil
import sqlite3
import tarfile
from contextlib import closing

from attested_images import attestation_of
from client_nodes import OPEN_TO_CLIENTS, ClientNodeScenario, problems
from dates import at_date_of
from harness import ROOT, Node, basic, token, token_table, wait_until
from requirements import LATEST, needs_latest
from test_mutable_names import NameScenario
from test_zone_copies import at_risk
from upstreams import (
    INDEX,
    Image,
    ModuleProxy,
    Registry,
    descriptor,
    digest_of,
    error,
    module_zip,
)

HOST, PROBLEM = "registry.test", "registry_refuses_anonymous"
LOGIN = basic("ann", "secret")
IMAGES = {name: Image(name) for name in ("a", "b", "meter", "next")}
JSON = {"Content-Type": "application/json"}
STAFF = token_table("staff") + '[[access.rule]]\ncontent = "*"\nwho = "token:staff"\ngrant = "private"\n'


class Hub(Registry):
    """Has a token service. `incident` is the part that refuses anonymous clients, with its status. `closed` repositories need LOGIN."""

    def __init__(self):
        self.incident, self.closed = None, set()
        super().__init__()
        for name in "a", "b":
            self.add(name, "1", IMAGES[name])

    def answer(self, request):
        request.path = request.path.replace("/v2/library/", "/v2/")
        offered = request.headers.get("Authorization")
        part, status = self.incident or (None, 401)
        if request.path.startswith("/token"):
            if offered not in (None, LOGIN) or (part == "tokens" and not offered):
                return status, JSON, b'{"details": "refused"}'
            return 200, JSON, json.dumps({"token": "ann" if offered else "guest"}).encode()
        is_open = not part and not any(request.path.startswith(f"/v2/{name}/") for name in self.closed)
        if offered == "Bearer ann" or (offered == "Bearer guest" and is_open):
            return super().answer(request)
        status = status if offered and part == "registry" else 401
        return status, {**JSON, "WWW-Authenticate": f'Bearer realm="{self.url}/token",service="hub"'}, error(status, "UNAUTHORIZED")[2]


class IncidentScenario(NameScenario):
    host = HOST

    def hub_nodes(self, count=1, more="", copies=1, program=None):
        self.registry = self.serve(Hub())
        self.tables = more + self.registry.table(self.host)
        if count == 1:
            return [self.node(self.tables)]
        return self.cluster(count, f"copies = {copies}\n" + self.tables, program)

    def ask_tag(self, node, name, login=None):
        return node.ask("GET", f"/v2/{self.host}/{name}/manifests/1", login)

    def assert_pulls(self, node, name, image=None, login=None):
        """Pulls as containerd does, and returns the response for the tag."""
        image, base = image or IMAGES[name], f"/v2/{self.host}/{name}"
        reply = self.expect(node.ask("HEAD", f"{base}/manifests/1", login), 200)
        self.assertEqual(reply.headers["Docker-Content-Digest"], image.digest)
        self.assertEqual(self.expect(node.ask("GET", f"{base}/manifests/{image.digest}", login), 200).body, image.manifest)
        for digest, blob in image.blobs.items():
            self.assertEqual(self.expect(node.ask("GET", f"{base}/blobs/{digest}", login), 200).body, blob)
        return reply

    def tags(self, node, name, login=None):
        return json.loads(self.expect(node.ask("GET", f"/v2/{self.host}/{name}/tags/list", login), 200).body)["tags"]


class Refusals(IncidentScenario):
    def assert_refused(self, node, name, login=None):
        self.expect(self.ask_tag(node, name, login), 401, 403)
        self.expect(node.ask("HEAD", f"/v2/{HOST}/{name}/manifests/1", login), 401, 403)
        self.assertNotIn(PROBLEM, problems(node))

    def make_private(self):
        self.registry.closed = {"a"}
        self.registry.add("a", "1", IMAGES["next"])

    def test_a_login_gets_the_new_build_of_a_repository_that_has_become_private(self):
        granted = '[[access.rule]]\ncontent = "*"\nwho = "network:127.0.0.0/8"\ngrant = "private"\n'
        for rules in "", granted:
            with self.subTest(rules):
                [node] = self.hub_nodes(more=rules)
                self.assert_pulls(node, "a")
                self.make_private()
                self.assertIn("WWW-Authenticate", self.expect(self.ask_tag(node, "a"), 401).headers)
                self.expect(node.ask("GET", f"/v2/{HOST}/a/tags/list"), 401)
                self.shut_down(node)
                node.start()
                self.assert_refused(node, "a")
                self.assert_pulls(node, "a", IMAGES["next"], LOGIN)
                self.assert_refused(node, "a")
                self.assertEqual([path for _, path, _ in self.registry.requests if path.startswith("/v2/") and "/a/" not in path], [])

    def test_only_docker_hub_has_incidents(self):
        [node] = self.hub_nodes()
        self.assert_pulls(node, "a")
        self.registry.incident = "registry", 401
        self.assert_refused(node, "a")

    def test_a_firewalls_page_and_a_rejection_of_the_nodes_login_are_no_answers(self):
        self.registry = self.serve(Hub())
        node = self.node()
        node.configure(STAFF + self.registry.table(HOST, f'user = "ann"\npassword_file = "{node.write("password", "expired")}"'))
        node.start()
        self.assert_pulls(node, "a")
        self.make_private()
        self.assertIn("Warning", self.assert_pulls(node, "a", login=token("staff")).headers)
        self.registry.hook = lambda request: (403, {"Content-Type": "text/html"}, b"<html>blocked</html>")
        self.assertIn("Warning", self.assert_pulls(node, "a").headers)

    def test_a_neighbors_statement_does_not_outrank_a_refusal(self):
        one, two = self.hub_nodes(2, STAFF)
        self.assert_pulls(one, "a")
        self.wait_for_inventories(one, two)
        self.make_private()
        for login in None, token("staff"):
            self.assert_refused(two, "a", login)
        self.assert_pulls(two, "a", IMAGES["next"], LOGIN)

    def test_a_refusal_passes_through_parents(self):
        [parent] = self.hub_nodes(more=STAFF)
        child = self.node(f'[upstream]\nparent = "{parent.url}"\n[registry]\n{STAFF}')
        grandchild = self.node(f'[upstream]\nparent = "{child.url}"\n[registry]\n')
        self.assert_pulls(grandchild, "a")
        self.make_private()
        for node, login in (child, None), (child, token("staff")), (grandchild, None):
            self.assert_refused(node, "a", login)

    def test_a_module_proxys_refusal_is_passed_on_also_through_a_parent(self):
        proxy = self.serve(ModuleProxy())
        proxy.hook = lambda request: (200, {"Content-Type": "text/plain"}, b"v1.0.0\n")
        parent = self.node(f'[go]\nupstreams = "{proxy.url}"\nfresh_for = "0s"\n')
        child = self.node(f'[upstream]\nparent = "{parent.url}"\n[go]\nfresh_for = "0s"\n')
        self.expect(child.ask("GET", "/example.test/kit/@v/list"), 200)
        for status, kind, expected in (403, "text/html", 200), (403, "text/plain", 403), (401, "text/plain", 502):
            proxy.hook = lambda request, status=status, kind=kind: (status, {"Content-Type": kind}, b"refused")
            for node in parent, child:
                self.expect(node.ask("GET", "/example.test/kit/@v/list"), expected)


class HubIncidents(IncidentScenario):
    host = "docker.io"

    def test_public_content_is_served_while_everybody_is_refused(self):
        [node] = self.hub_nodes()
        for incident in ("registry", 401), ("registry", 403), ("tokens", 401), ("tokens", 403):
            with self.subTest(incident):
                self.registry.incident = None
                for name in "a", "b":
                    self.assertNotIn("Warning", self.assert_pulls(node, name).headers)
                self.assertNotIn(PROBLEM, problems(node))
                self.registry.incident = incident
                for name, login in ("a", None), ("b", None), ("a", basic("ann", "expired")):
                    self.assertIn(str(incident[1]), self.assert_pulls(node, name, login=login).headers["Warning"])
                self.assertEqual(self.tags(node, "a"), ["1"])
                self.expect(node.ask("GET", f"/v2/{self.host}/a/manifests/2"), 401, 403)
                self.assertIn(f"{self.host} refuses anonymous requests", node.command("status", check=False).stdout)

    def test_a_login_during_the_incident_does_not_make_the_image_private(self):
        [node] = self.hub_nodes()
        self.assert_pulls(node, "a")
        self.registry.incident = "registry", 401
        self.assertNotIn("Warning", self.assert_pulls(node, "a", login=LOGIN).headers)
        self.assertIn("Warning", self.assert_pulls(node, "a").headers)

    def test_the_refusal_of_one_repository_stands(self):
        [node] = self.hub_nodes()
        self.assert_pulls(node, "a")
        self.registry.closed = {"a"}
        for has_official_image in False, True:
            if has_official_image:
                self.registry.add("alpine", "latest", IMAGES["b"])
            self.expect(self.ask_tag(node, "a"), 401)
            self.expect(node.ask("GET", f"/v2/{self.host}/a/tags/list"), 401)
            self.assertNotIn(PROBLEM, problems(node))

    def test_the_previous_build_is_served_if_the_tag_has_moved_without_its_layers(self):
        [node] = self.hub_nodes()
        self.assert_pulls(node, "a")
        # A blob is stored after its response has ended, and only a stored image becomes the previous build.
        wait_until(lambda: node.command("warm", "--check", f"{self.host}/a:1", check=False).returncode == 0, "the image is stored")
        self.registry.add("a", "1", IMAGES["next"])
        self.assertEqual(self.ask_tag(node, "a").body, IMAGES["next"].manifest)
        self.registry.incident = "registry", 401
        self.assert_pulls(node, "a")

    def test_private_content_is_refused_with_its_login(self):
        [node] = self.hub_nodes()
        self.registry.closed = {"b"}
        self.assert_pulls(node, "a")
        self.assert_pulls(node, "b", login=LOGIN)
        self.registry.hook = lambda request: error(401, "UNAUTHORIZED")
        self.assert_pulls(node, "a")
        for login in None, LOGIN:
            self.expect(self.ask_tag(node, "b", login), 401)

    def test_the_setting_passes_every_refusal_on(self):
        [node] = self.hub_nodes(more="[registry]\npublic = false\nserve_when_refused = false\n")
        self.assert_pulls(node, "a")
        self.registry.incident = "registry", 401
        self.expect(self.ask_tag(node, "a"), 401)
        self.assertNotIn(PROBLEM, problems(node))

    def test_only_a_neighbors_public_content_is_served(self):
        one, two = self.hub_nodes(2, STAFF)
        self.registry.add("vault", "1", IMAGES["next"])
        self.registry.closed = {"vault"}
        for name in "a", "b":
            self.assert_pulls(one, name)
        self.assert_pulls(one, "vault", IMAGES["next"], LOGIN)
        self.wait_for_inventories(one, two)
        self.registry.closed.add("a")
        self.expect(self.ask_tag(two, "a"), 401)
        self.registry.incident = "tokens", 401
        self.assertEqual(self.tags(two, "a"), ["1"])
        self.assertIn("Warning", self.assert_pulls(two, "a").headers)
        for login in None, token("staff"):
            self.expect(self.ask_tag(two, "vault", login), 401, 403)

    def test_a_parent_serves_its_children_but_its_denial_stands(self):
        [parent] = self.hub_nodes()
        first, second = (self.node(f'[upstream]\nparent = "{parent.url}"\n[registry]\n') for _ in range(2))
        self.assert_pulls(first, "a")
        self.registry.incident = "registry", 401
        for child in first, second:
            self.assert_pulls(child, "a")
        parent.command("rm", f"{self.host}/library/a")
        self.assert_pulls(first, "a")
        parent.configure(self.tables + '[[policy]]\nrepository = "library/a"\naction = "deny"\nreason = "recalled"\n')
        parent.command("reload")
        self.assertIn(b"recalled", self.expect(self.ask_tag(first, "a"), 403).body)
        self.assertNotIn(PROBLEM, problems(first))


class ClientNodes(IncidentScenario, ClientNodeScenario):
    def test_a_client_node_gets_the_current_image_and_keeps_it_only_in_an_incident(self):
        self.host = "docker.io"
        self.registry = self.serve(Hub())
        till = self.till(self.seed_list_site(more=self.registry.table(self.host) + OPEN_TO_CLIENTS))
        self.assert_pulls(till, "a")
        self.assert_pulls(self.members[0], "b")
        self.registry.add("a", "1", IMAGES["next"])
        self.assert_pulls(till, "a", IMAGES["next"])
        self.registry.incident = "registry", 401
        self.assert_pulls(till, "a", IMAGES["next"])
        self.assert_pulls(till, "b")
        self.registry.incident = None
        self.registry.closed = {"a"}
        self.expect(self.ask_tag(till, "a"), 401, 403)

    def test_an_enrolled_site_serves_its_import_if_the_head_office_passes_a_refusal_on(self):
        self.registry = self.serve(Hub())
        self.registry.closed = {"meter"}
        self.head_office(self.registry.table(self.host))
        self.enrolled_site(count=2)
        one, two = self.members
        self.expect(self.ask_tag(two, "meter"), 401, 403)
        import_image(one, "meter", IMAGES["meter"], "--public")
        for node in two, one:
            self.assert_pulls(node, "meter")


def import_image(node, name, image, *options):
    """Imports an OCI layout with the tag 1."""
    annotations = {"io.containerd.image.name": f"{HOST}/{name}:1"}
    index = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [descriptor(image.manifest, image.type) | {"annotations": annotations}]}
    files = {f"blobs/sha256/{digest_of(blob)[7:]}": blob for blob in (image.manifest, *image.blobs.values())}
    files |= {"index.json": json.dumps(index).encode(), "oci-layout": b'{"imageLayoutVersion": "1.0.0"}'}
    with tarfile.open(node.folder / "image.tar", "w") as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    node.command("import", *options, node.folder / "image.tar")


class Imports(IncidentScenario):
    def test_every_member_serves_an_import_whatever_the_registry_says(self):
        one, two, three = self.hub_nodes(3)
        self.assert_pulls(two, "a")
        self.registry.closed = {"refused"}
        for name in "meter", "refused":
            with self.subTest(name):
                self.expect(self.ask_tag(two, name), 401, 404)
                for image in Image(name), Image(f"{name} again"):
                    import_image(one, name, image, "--public")
                    for node in two, three, one:
                        self.assert_pulls(node, name, image)
                self.assertNotIn(PROBLEM, problems(two) | problems(three))
        one.stop()
        for self.registry.down in False, True:
            self.assert_pulls(two, "meter", Image("meter again"))

    def test_the_attestation_of_an_import_has_no_referrers_if_the_registry_refuses_its_repository(self):
        one, two = self.hub_nodes(2)
        self.assert_pulls(two, "a")
        self.registry.closed = {"meter"}
        attestation = attestation_of(IMAGES["meter"], 0)
        import_image(one, "meter", attestation, "--public")
        for node in one, two:
            self.assert_pulls(node, "meter", attestation)
            self.expect(node.ask("GET", f"/v2/{HOST}/meter/manifests/{attestation.digest.replace(':', '-')}"), 404)
            self.assertEqual(json.loads(self.expect(node.ask("GET", f"/v2/{HOST}/meter/referrers/{attestation.digest}"), 200).body)["manifests"], [])

    def test_a_copy_outlives_the_importer(self):
        one, two, three = self.hub_nodes(3, copies=2)
        import_image(one, "meter", IMAGES["meter"], "--public")
        wait_until(lambda: at_risk(one) == 0, "the image is copied")
        self.wait_for_inventories(one, two, three)
        one.stop()
        for self.registry.down in False, True:
            for node in two, three:
                self.assert_pulls(node, "meter")

    def test_a_refused_client_does_not_bring_back_an_import_that_a_private_image_has_replaced(self):
        one, two = self.hub_nodes(2)
        self.registry.closed = {"meter"}
        import_image(one, "meter", IMAGES["meter"], "--public")
        self.assert_pulls(two, "meter")
        self.registry.add("meter", "1", IMAGES["next"])
        self.assert_pulls(two, "meter", IMAGES["next"], LOGIN)
        self.expect(self.ask_tag(two, "meter"), 401)
        self.registry.down = True
        self.assert_pulls(two, "meter", IMAGES["next"], LOGIN)

    def test_a_private_import_stays_private(self):
        nodes = self.hub_nodes(2, STAFF)
        import_image(nodes[0], "meter", IMAGES["meter"])
        for self.registry.down in False, True:
            for node in reversed(nodes):
                self.expect(self.ask_tag(node, "meter"), 401)
                self.assert_pulls(node, "meter", login=token("staff"))
                for path in "manifests/1", f"manifests/{IMAGES['meter'].digest}", f"blobs/{IMAGES['meter'].layer_digest}":
                    self.expect(node.ask("GET", f"/v2/{HOST}/meter/{path}"), 401, 404)

    def test_an_import_replaces_an_older_image_until_the_registry_returns(self):
        one, two = self.hub_nodes(2)
        self.assert_pulls(two, "a")
        self.registry.down = True
        import_image(one, "a", IMAGES["next"], "--public")
        self.assert_pulls(two, "a", IMAGES["next"])
        self.registry.down = False
        wait_until(lambda: self.ask_tag(two, "a").body == IMAGES["a"].manifest, "the registry's image is served again")

    def test_a_neighbors_ordinary_tag_does_not_outrank_the_registry(self):
        one, two = self.hub_nodes(2)
        self.assert_pulls(one, "a")
        del self.registry.manifests["a", "1"]
        self.expect(self.ask_tag(two, "a"), 404)

    def test_an_untrusted_members_import_is_not_served(self):
        one, two, three = self.hub_nodes(3)
        one.command("cluster", "trust", "--withdraw", "n2")
        wait_until(lambda: "withheld" in three.command("peers", "--json").stdout, "the trust is withheld")
        import_image(two, "meter", IMAGES["meter"], "--public")
        self.expect(self.ask_tag(three, "meter"), 404)

    @at_date_of("0.7.0/imported-names")
    def test_the_stored_mark_of_an_import_is_read(self):
        one, two = self.hub_nodes(2)
        import_image(one, "meter", IMAGES["meter"], "--public")
        self.assert_pulls(two, "meter")
        one.stop()
        for fixture, status in ("0.7.0/imported-names/validator", 200), (None, 404):
            self.shut_down(two)
            validator = fixture and (ROOT / "Tests/Data/releases" / fixture).read_text()
            with closing(sqlite3.connect(next(two.folder.rglob("index.sqlite")))) as index, index:
                index.execute("UPDATE refs SET validator = ? WHERE name = ?", [validator, f"oci/{HOST}/meter:1"])
            two.start()
            self.expect(self.ask_tag(two, "meter"), status)

    @needs_latest
    def test_older_members_ignore_the_mark(self):
        self.registry = self.serve(Hub())
        one, two = self.cluster(2, self.registry.table(HOST), LATEST)
        one.stop()
        one.program = Node(one.folder).program
        one.start()
        self.wait_for_peers([one, two])
        import_image(one, "meter", IMAGES["meter"], "--public")
        self.wait_for_inventories(one, two)
        self.registry.down = True
        self.assert_pulls(two, "meter")

    def test_every_member_lists_and_serves_an_imported_module(self):
        proxy = self.serve(ModuleProxy())
        proxy.hook = lambda request: (404, {"Content-Type": "text/plain"}, b"not found")
        one, two = self.cluster(2, f'copies = 1\n[go]\nupstreams = "{proxy.url}"\n{STAFF}')
        for module, options, login in ("example.test/open", ["--public"], None), ("example.test/closed", [], token("staff")):
            files = {"v1.0.0.mod": f"module {module}\n".encode(), "v1.0.0.zip": module_zip(module)}
            shutil.rmtree(one.folder / "download", ignore_errors=True)
            (folder := one.folder / "download" / module / "@v").mkdir(parents=True)
            for name, data in files.items():
                (folder / name).write_bytes(data)
            one.command("import", *options, one.folder / "download")
            self.assertEqual(self.expect(two.ask("GET", f"/{module}/@v/list", login), 200).body, b"v1.0.0\n")
            for path in "@latest", "@v/v1.0.0.info":
                self.assertEqual(json.loads(self.expect(two.ask("GET", f"/{module}/{path}", login), 200).body)["Version"], "v1.0.0")
            for name, data in files.items():
                self.assertEqual(self.expect(two.ask("GET", f"/{module}/@v/{name}", login), 200).body, data)
        for file in "list", "v1.0.0.zip":
            self.expect(two.ask("GET", f"/example.test/closed/@v/{file}"), 401, 403, 404)
