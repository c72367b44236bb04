"""What `status`, `ls --site`, `why` and `warm --check` say about an outage, compared with real pulls (docs/reference/copies.md)."""

import http.client
import io
import json
import os
import random
import re
import sqlite3
import time
import urllib.request
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from attested_images import ARCHITECTURE, AttestedImage
from checksum_database import ChecksumDatabase, proof_paths
from cluster import status, wait_for_states
from harness import freeze, token, token_table, wait_until
from requirements import IS_SOAK, LATEST, needs_latest
from test_client_nodes import Tills
from test_zone_eviction import MIB, ZoneScenario
from test_zone_private import GRANT, PRIVATE
from test_zone_private import ZoneScenario as PrivateZoneScenario
from upstreams import (
    INDEX,
    MANIFEST,
    Image,
    ModuleProxy,
    Registry,
    Server,
    digest_of,
    module_zip,
)

BASE = random.Random("base").randbytes(300_000)
PULLABLE = {"safe", "available"}


def get(node, path, seconds=30):
    """Returns the body, or None for any failure."""
    request = urllib.request.Request(node.url + path, headers={"Accept": f"{INDEX}, {MANIFEST}"})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=seconds) as response:
            return response.read()
    except (OSError, http.client.HTTPException):
        return None


def pull_image(node, name, has=(), seconds=30):
    """Makes the requests of docker 29, except for the blobs that the client `has`."""
    repository, reference = name.split("@") if "@" in name else name.split(":")
    skipped, pending = set(map(digest_of, has)), [reference]
    while pending:
        if not (body := get(node, f"/v2/{repository}/manifests/{pending.pop(0)}", seconds)):
            return False
        manifest = json.loads(body)
        entries = manifest.get("manifests", [])
        own = [entry["digest"] for entry in entries if entry["platform"]["architecture"] == ARCHITECTURE]
        pending += own + [entry["digest"] for entry in entries if entry.get("annotations", {}).get("vnd.docker.reference.digest") in own]
        for blob in [] if entries else [manifest["config"], *manifest["layers"]]:
            if blob["digest"] not in skipped and digest_of(get(node, f"/v2/{repository}/blobs/{blob['digest']}", seconds) or b"") != blob["digest"]:
                return False
    return True


def pull_module(node, name, seconds=30):
    """Makes the requests of `go mod download` in an empty GOPATH."""
    path, version = name.split("@")
    if not all(get(node, f"/{path}/@v/{version}.{kind}", seconds) for kind in ("info", "mod", "zip")):
        return False
    lookup = get(node, f"/sumdb/sum.test/lookup/{name}", seconds)
    return bool(lookup) and all(get(node, f"/sumdb/sum.test{tile}", seconds) for tile in proof_paths(lookup))


def listing(node, *words):
    return json.loads(node.command("ls", "--site", "--json", *words).stdout)


def states(node):
    return {item["name"]: item["state"] for item in listing(node)["contents"]}


def wait_for_listing(nodes, expected):
    wait_until(lambda: all(states(node) == expected for node in nodes), f"every node lists {expected}", 60)


def restart(node):
    node.process.terminate()
    node.process.wait()
    node.start()


class SiteScenario(ZoneScenario):
    def site(self, *capacities, copies=2, tables="[registry]\npublic = false\ncomplete_images = false\n"):
        self.proxy, self.sums, self.files = self.serve(Server()), self.serve(ChecksumDatabase([module_zip("m.test/first")])), {}
        self.proxy.hook = lambda request: (200, {}, self.files[request.path]) if request.path in self.files else (404, {}, b"not found")
        return self.zone(*capacities, copies=copies, tables=f'{tables}[go]\nupstreams = "{self.proxy.url}"\n{self.sums.table}')

    def publish_image(self, name, seed, size=1000):
        """The image has the layer BASE, one of its own, and an attestation."""
        image = AttestedImage({"seed": seed}, [BASE, random.Random(seed).randbytes(size)])
        repository, tag = name.removeprefix("r.test/").split(":")
        for part in image.parts:
            self.registry.add(repository, part.digest, part)
        self.registry.add(repository, tag, image)
        return image

    def publish_module(self, name, size=1000, requires=""):
        path, version = name.split("@")
        go_mod, archive = f"module {path}\ngo 1.21\n{requires}".encode(), io.BytesIO()
        with zipfile.ZipFile(archive, "w") as files:
            files.writestr(f"{name}/go.mod", go_mod)
            files.writestr(f"{name}/data", random.Random(name).randbytes(size))
        contents = {"info": json.dumps({"Version": version}).encode(), "mod": go_mod, "zip": archive.getvalue()}
        self.files |= {f"/{path}/@v/{version}.{kind}": body for kind, body in contents.items()}
        self.sums.add([archive.getvalue()], after=70)

    def set_link(self, is_up):
        self.registry.down = self.proxy.down = self.sums.down = not is_up

    def upstream_requests(self):
        return sum(len(server.requests) for server in (self.registry, self.proxy, self.sums))


class States(SiteScenario):
    def test_every_view_gives_the_states_of_the_site(self):
        nodes = first, second, third = self.site(64, 64, 64)
        whole, based, seen, module = "r.test/whole:1", "r.test/based:1", "r.test/seen:1", "m.test/lib@v1.0.0"
        for name in whole, based, seen:
            self.publish_image(name, name)
        self.publish_module(module)
        self.assertTrue(pull_image(first, based, has=[BASE]))
        self.assertTrue(get(second, "/v2/r.test/seen/manifests/1"))
        wait_for_listing(nodes, {based: "incomplete", seen: "unavailable"})
        self.assertRegex(third.command("ls", "--site").stdout, rf"{based} +incomplete .* linux/{ARCHITECTURE} lacks 1 of 2 layers; run: edgenode warm {based}\n")
        self.assertRegex(third.command("why", seen).stdout, rf"offline +unavailable: no layer is cached; run: edgenode warm {seen}\n")

        # The base layer of another image completes it.
        self.assertTrue(pull_image(first, whole) and pull_image(first, whole) and pull_module(second, module))
        wait_for_listing(nodes, {whole: "safe", based: "safe", seen: "unavailable", module: "safe"})
        sentence = "Of the 3 images and 1 module used in the last 7 days, 2 and 1 can be pulled offline; 2 and 1 also after losing any one node."
        text, page = third.command("status").stdout, third.ask("GET", "/").body.decode()
        self.assertRegex(text, rf"offline +{sentence}\ncopies +66 % of these images and 100 % of these modules survive")
        self.assertIn(sentence, page)
        self.assertIn(f"edgenode warm {seen}", page)
        for item in listing(third)["contents"]:
            self.assertEqual(json.loads(third.command("why", item["name"], "--json").stdout)["offline"], item)
        self.assertEqual([item["name"] for item in listing(third, "--images", "se")["contents"]], [based, seen])

        reports = [json.loads(node.ask("GET", "/api/v1/status").body) for node in nodes]
        served = sum(share["bytes"] for report in reports for share in report["traffic"]["by_source"])
        self.assertEqual(reports[2]["node"]["site_traffic"]["served_bytes"], served)
        self.assertGreater(reports[2]["node"]["site_traffic"]["saved_bytes"], len(BASE) // 2)
        self.assertRegex(text, r"site saved +[\d.]+ KiB of [\d.]+ KiB served by 3 nodes")

        freeze(first.process)
        self.assertEqual(states(third)[seen], "unknown")
        self.assertEqual(third.command("warm", "--check", seen, check=False).returncode, 69)
        first.stop()
        wait_for_states(third, n1="dead")
        self.assertRegex(third.command("status").stdout, r"members +2 of 3 are up; down: n1\noffline .* Not counted: n1 \(down\)")
        self.assertIn(b"down: n1", third.ask("GET", "/").body)

    def test_a_script_asks_about_a_project_without_fetching(self):
        first, second = self.site(64, 64, copies=1)
        web, database, library, base = "r.test/web:1.2", "r.test/db:1", "m.test/lib@v1.0.0", "m.test/base@v1.1.0"
        for name in web, database:
            self.publish_image(name, name)
        self.publish_module(base)
        self.publish_module(library, requires="require m.test/base v1.1.0\n")
        compose = second.write("compose.yaml", f"services:\n  web:\n    image: {web}\n  db:\n    image: {database}\n")
        program = second.write("go.mod", "module app\ngo 1.21\nrequire m.test/lib v1.0.0\n")
        self.assertTrue(pull_image(first, web) and pull_module(first, library))
        wait_until(lambda: second.command("warm", "--check", "r.test/web:1.*", check=False).returncode == 0, "the selector finds the image")

        before = status(second)["store"]["objects"]
        result = second.command("warm", "--check", compose, program, check=False)
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertEqual([line.split()[:2] for line in result.stdout.splitlines()[1:]], [[database, "unavailable"], [base, "unavailable"]])
        self.assertIn("--platform linux/s390x", second.command("warm", "--check", database, "--platform", "linux/s390x", check=False).stdout)
        self.assertEqual(status(second)["store"]["objects"], before)
        self.assertFalse([path for _, path, _ in self.registry.requests if "/db/" in path] + [path for _, path, _ in self.proxy.requests if path.endswith("v1.1.0.zip")])

        first.command("warm", compose, program)
        self.assertEqual(second.command("warm", "--check", compose, program).stdout, "everything can be pulled offline: 4 available\n")

    def test_an_evicted_zip_stays_listed_and_a_replaced_build_is_not_in_use(self):
        [node] = self.site(3)
        self.publish_module(module := "m.test/lib@v1.0.0", size=MIB)
        self.assertTrue(pull_module(node, module))
        for build in range(40):
            self.publish_image("r.test/app:latest", build, size=MIB)
            # Images that are pulled again outlast the module.
            self.assertTrue(pull_image(node, "r.test/app:latest") and pull_image(node, "r.test/app:latest"))
            if build > 3 and module not in node.command("ls").stdout:
                break
        restart(node)
        self.assertEqual([item["name"] for item in listing(node)["contents"] if item["in_use"]], ["r.test/app:latest", module])
        self.assertEqual(states(node)[module], "unavailable")

    def test_a_deleted_tag_is_not_pullable_and_a_build_without_its_attestation_yields_to_a_whole_one(self):
        nodes = self.site(64, 64)
        deleted, moved = "r.test/old:1", "r.test/app:1"
        for name in deleted, moved:
            self.publish_image(name, name)
            self.assertTrue(pull_image(nodes[0], name))
        wait_for_listing(nodes, {deleted: "safe", moved: "safe"})
        del self.registry.manifests["old", "1"]
        self.assertFalse(pull_image(nodes[0], deleted))
        build = self.publish_image(moved, "next").images[ARCHITECTURE]
        for path in "manifests/1", f"manifests/{build.digest}", *(f"blobs/{digest}" for digest in build.blobs):
            self.assertTrue(get(nodes[0], f"/v2/r.test/app/{path}"))
        for node in nodes:
            wait_until(lambda node=node: (states(node).get(deleted), states(node)[moved] in PULLABLE) == (None, True), "only the moved tag is pullable", 60)
        self.assertRegex(nodes[1].command("why", moved).stdout, "serves the previous build, because in the new one .* lacks its attestation")
        self.set_link(False)
        self.assertFalse(pull_image(nodes[0], deleted))
        for node in nodes:
            self.assertTrue(pull_image(node, moved))

    def test_an_index_that_repeats_its_entries_does_not_stall_the_survey(self):
        [node] = self.site(64)
        image = self.publish_image("r.test/app:1", "app")
        index = json.loads(image.manifest)
        index["manifests"] *= 5000
        self.registry.manifests["app", "huge"] = INDEX, json.dumps(index).encode()
        self.assertTrue(get(node, "/v2/r.test/app/manifests/huge"))
        wait_for_listing([node], {"r.test/app:huge": "unavailable"})
        self.assertLess(node.peak_memory, 400)

    @needs_latest
    def test_an_older_neighbor_makes_unknown_what_the_others_lack(self):
        first, second, older = self.site(64, 64, 64, tables="")
        older.program = LATEST
        older.write("cluster.toml", (older.folder / "cluster.toml").read_text().replace("copies = 2\n", ""))
        restart(older)
        for name in "r.test/whole:1", "r.test/seen:1":
            self.publish_image(name, name)
        self.assertTrue(pull_image(first, "r.test/whole:1") and pull_image(second, "r.test/whole:1") and get(first, "/v2/r.test/seen/manifests/1"))
        wait_until(lambda: "Unknown for n3 (older release)." in first.command("status").stdout, "the older node is named")
        wait_for_listing([first, second], {"r.test/whole:1": "safe", "r.test/seen:1": "unknown"})


class Warnings(SiteScenario):
    def test_content_that_stays_unavailable_is_a_warning_until_its_command_has_run(self):
        first, second = self.site(64, 64)
        self.publish_image("r.test/app:1", 1)
        self.assertTrue(pull_image(first, "r.test/app:1", has=[BASE]))
        self.assertNotIn("WARNING", second.command("status").stdout)
        wait_until(lambda: "problem=content_unavailable_offline" in second.log, "the node warns without being asked again", 150)
        command = re.search(r"WARNING .*offline: r.test/app:1; .* run edgenode (.*)", second.command("status").stdout)[1]
        second.command(*command.split())
        self.assertNotIn("WARNING", second.command("status").stdout)


class Privacy(PrivateZoneScenario):
    def test_private_names_reach_only_the_members_and_callers_that_may_see_them(self):
        proxy = self.serve(ModuleProxy())
        tables = f'[go]\nupstreams = "{proxy.url}"\nprivate = ["corp.test"]\n{GRANT}{token_table("admin", "admin")}'
        holder, member, outsider = self.zone(tables, PRIVATE, ())
        secret, public = "corp.test/lib@v1.0.0", "m.test/lib@v1.0.0"
        for path in "corp.test/lib", "m.test/lib":
            for kind in "info", "mod", "zip":
                self.expect(holder.ask("GET", f"/{path}/@v/v1.0.0.{kind}"), 200)
        wait_for_listing([holder, member], {secret: "available", public: "available"})
        wait_for_listing([outsider], {public: "available"})
        for path in "/", "/api/v1/status", "/api/v1/contents/site":
            self.assertNotIn(b"corp.test/lib", self.expect(member.ask("GET", path), 200).body)
        self.assertIn(b"corp.test/lib", member.ask("GET", "/", token("admin")).body)

        def check(name, login=None):
            question = json.dumps({"items": [{"kind": "go_mod", "name": name, "content": True}]})
            return self.expect(member.ask("POST", "/api/v1/contents/site", login, question), 200).body

        self.assertEqual(check(secret), check("corp.test/absent@v1.0.0").replace(b"absent", b"lib"))
        self.assertEqual(json.loads(check(secret, token("admin")))["files"], {secret: "module corp.test/lib\n"})


class ClientNode(Tills):
    def test_a_client_node_answers_for_its_site(self):
        till = self.till(self.seed_list_site(2, self.public), more=self.public)
        self.pull(till, *self.publish("nginx"))
        wait_for_listing([till], {"docker.io/library/nginx:1": "safe"})
        self.assertIn("1 can be pulled offline; 1 also after losing any one node.", till.command("status").stdout)
        self.assertRegex(till.command("why", "nginx:1").stdout, r"offline +safe\n")
        self.assertEqual([till.command("warm", "--check", name, check=False).returncode for name in ("nginx:1", "redis:1")], [0, 1])
        self.assertRegex(till.command("warm", "--check", "redis:1", check=False).stdout, r"run: edgenode warm .* # on one of the site's nodes")
        for member in self.members:
            member.stop()
        self.assertIn("Unknown for the site (no response).", till.command("status").stdout)
        self.assertEqual(till.command("warm", "--check", "nginx:1", check=False).returncode, 69)


class Prefetched(SiteScenario):
    def test_what_only_the_node_has_fetched_is_not_in_use(self):
        node, self.registry = self.node(), self.serve(Registry())
        self.registry.add("app", "1", Image("kept"))
        node.configure(f'{self.registry.table("r.test")}[keep]\nimages = ["r.test/app:1"]\n')
        node.start()
        wait_for_listing([node], {"r.test/app:1": "available"})
        self.assertRegex(node.command("status").stdout, r"offline +No image or module was used in the last 7 days.\n")
        self.assertTrue(pull_image(node, "r.test/app:1"))
        self.assertRegex(node.command("status").stdout, r"offline +Of the 1 image used in the last 7 days, 1 can be pulled offline.\n")


class LargeStore(SiteScenario):
    def test_a_neighbor_lists_100000_names(self):
        """The versions are copies of one version's rows in the index, because pulling them would take minutes."""
        full, empty = self.site(64, 64, copies=1)
        self.publish_module(module := "m.test/lib@v1.0.0")
        self.assertTrue(pull_module(full, module))
        full.process.terminate()
        full.process.wait()
        with closing(sqlite3.connect(next(full.folder.rglob("index.sqlite")))) as index, index:
            index.execute(
                """WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 24999)
                INSERT INTO refs SELECT replace(name, '/lib@', '/lib' || n || '@'), blob, learned, checked, origin, validator, type, verified, access, h1, used
                FROM numbers, (SELECT * FROM refs WHERE name LIKE '%/lib@v1.0.0%')"""
            )
        full.start()
        start = time.monotonic()
        wait_until(lambda: status(empty)["offline"].get("modules", {}).get("available") == 25_000, "the neighbor counts all modules", 240)
        counted = time.monotonic()
        self.assertEqual(len(states(empty)), 25_000)
        print(f"counted in {counted - start:.1f} s, listed in {time.monotonic() - counted:.1f} s, peak {empty.peak_memory} and {full.peak_memory} MiB", flush=True)


class RandomHistory(SiteScenario):
    """EDGENODE_SEED repeats a history."""

    def test_the_listing_predicts_which_pulls_succeed(self):
        seed = int(os.environ.get("EDGENODE_SEED") or (random.randrange(1 << 32) if IS_SOAK else 1))
        print(f"seed {seed}", flush=True)
        chance, nodes = random.Random(seed), self.site(8, 12, 16)
        # Only one node completes images.
        nodes[0].environment["EDGENODE_REGISTRY_COMPLETE_IMAGES"] = "true"
        restart(nodes[0])
        self.use(nodes, chance)
        self.assertTrue(any(status(node)["store"]["evicted_objects"] for node in nodes))
        self.set_link(False)
        before = self.settle(nodes)
        lost = chance.choice(nodes)
        name = status(lost)["name"]
        lost.stop()
        survivors = [node for node in nodes if node is not lost]
        for node in survivors:
            wait_for_states(node, **{name: "dead"})
        now = listing(survivors[0])["contents"]
        after = {item["name"]: item["state"] for item in now}
        # The result of pulling these depends on the node.
        mixed = {item["name"] for item in before + now if "only some nodes" in item.get("reason", "")}
        print({state: [item["state"] for item in before].count(state) for state in sorted({item["state"] for item in before})}, flush=True)

        def pulls(job):
            node, item = job
            # A node waits for minutes for a layer whose upstream is down, so a pull that is expected to fail gets less time.
            seconds = 60 if after.get(item["name"]) in PULLABLE else 8
            return pull_image(node, item["name"], seconds=seconds) if item["kind"] == "image" else pull_module(node, item["name"], seconds)

        jobs = [(node, item) for node in survivors for item in before if item["name"] not in mixed]
        with ThreadPoolExecutor(32) as pool:
            results = list(pool.map(pulls, jobs))
        wrong = []
        for (node, item), result in zip(jobs, results, strict=True):
            predicted = item["state"] == "safe" or (item["state"] == "available" and name not in item["reason"].partition("depends on")[2])
            if not result == predicted == (after.get(item["name"]) in PULLABLE):
                wrong.append(f"{item} became {after.get(item['name'])} without {name}, and pulling through n{nodes.index(node) + 1} gave {result}")
        assert not wrong, "\n".join(wrong)
        self.assertEqual(set(results), {True, False})

    def use(self, nodes, chance):
        names = [f"r.test/app{number // 2}:v{number % 2}" for number in range(24)]
        images = {name: self.publish_image(name, name, chance.randrange(200_000, MIB)) for name in names}
        modules = set()
        weights = {"pull": 22, "client has parts": 15, "look": 8, "new build": 10, "module": 25, "remove": 8, "crash": 3, "outage": 2}
        for step in range(100):
            node, image, module = chance.choice(nodes), chance.choice(names), f"m.test/lib{chance.randrange(12)}@v1.0.0"
            [action] = chance.choices(list(weights), list(weights.values()))
            if action == "new build":
                images[image] = self.publish_image(image, step, chance.randrange(200_000, MIB))
            elif action == "module" and module not in modules:
                modules.add(module)
                self.publish_module(module, chance.randrange(20_000, 400_000))
            # A request may fail because of an earlier fault.
            if action in ("pull", "new build"):
                pull_image(node, image, seconds=10)
            elif action == "client has parts":
                blobs = [blob for part in images[image].parts for blob in part.blobs.values()]
                pull_image(node, image, has=[blob for blob in blobs if chance.random() < 0.3], seconds=10)
            elif action == "look":
                get(node, "/v2/{}/manifests/{}".format(*image.split(":")), 10)
            elif action == "module":
                pull_module(node, module, 10)
            elif action == "remove":
                node.command("rm", chance.choice([image, module]), check=False)
            elif action == "crash":
                node.stop()
                node.start()
            else:
                self.set_link(False)
                pull_image(node, image, seconds=1)
                self.set_link(True)
            # The nodes make copies in the pauses.
            time.sleep(3 if step % 33 == 0 else 0.05)

    def settle(self, nodes):
        """Ends copying and eviction, which would change the site while it is checked, and returns the listing of all nodes."""
        for node in nodes:
            node.process.terminate()
        for node in nodes:
            node.process.wait()
            node.environment |= {"EDGENODE_STORE_GUARANTEED_SIZE": str(256 * MIB), "EDGENODE_CLUSTER_COPIES": "1"}
            node.start()
        self.wait_for_peers(nodes)

        def agreed():
            listings = [listing(node) for node in nodes]
            views = [[(item["name"], item["state"], item.get("reason")) for item in one["contents"]] for one in listings]
            return not any(one["unknown"] for one in listings) and views[0] == views[1] == views[2] and listings[0]["contents"]

        return wait_until(agreed, "all nodes give the same listing", 60)
