"""During an outage, the nodes of a zone give the newest answer that any of them has for a name."""

import json
import sqlite3
import subprocess
import time
import uuid
from contextlib import closing

from checksum_database import NAME, ChecksumDatabase
from cluster import ClusterScenario, wait_for_states
from dates import at_date_of
from harness import ROOT, Node, freeze, wait_until
from requirements import LATEST, needs_latest
from upstreams import (
    INDEX,
    Image,
    Index,
    ModuleProxy,
    Registry,
    descriptor,
    digest_of,
    module_zip,
)

APP = "/v2/registry.test/app"
OLD, NEW, THIRD = Image("old"), Image("new"), Image("third")
YEAR = 365 * 86400
RENEW = {"Cache-Control": "no-cache"}


class NameScenario(ClusterScenario):
    def zone(self, count=3, fresh_for="1s", more="", program=None):
        """Starts nodes that make no copies, so that each has only what its clients have pulled."""
        self.registry, self.proxy = self.serve(Registry()), self.serve(ModuleProxy())
        self.tables = f'[go]\nupstreams = "{self.proxy.url}"\nfresh_for = "{fresh_for}"\n{more}'
        self.tables += self.registry.table("registry.test", f'fresh_for = "{fresh_for}"')
        self.nodes = self.cluster(count, ("" if program else "copies = 1\n") + self.tables, program)
        return self.nodes

    def release(self, image, *nodes):
        """Moves the tag, and pulls it through `nodes`."""
        self.registry.add("app", "prod", image)
        for node in nodes:
            self.assertEqual(self.pull(node, RENEW), image.digest)

    def pull(self, node, headers=None, reference="prod"):
        manifest = self.expect(node.ask("GET", f"{APP}/manifests/{reference}", headers=headers), 200).body
        document = json.loads(manifest)
        for part in [document["config"], *document["layers"]] if "config" in document else []:
            self.expect(node.ask("GET", f"{APP}/blobs/{part['digest']}"), 200)
        return digest_of(manifest)

    def cut(self):
        self.registry.down = self.proxy.down = True

    def reboot(self, node: Node, clock=0):
        """Starts the node as after a power cut, with a wall clock that is off by `clock` seconds."""
        library = self.nodes[0].folder / "clock.so"
        if not library.exists():
            subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/cluster/clock.c"], check=True)
        node.stop()
        boot = node.write("boot_id", f"{uuid.uuid4()}\n")
        node.environment.update(LD_PRELOAD=str(library), CLOCK_OFFSET=str(int(clock)), BOOT_ID_FILE=str(boot))
        node.start()

    def shut_down(self, node: Node):
        """Stops the node once its writes are on disk."""
        node.process.terminate()
        node.process.wait()

    def wait_for_inventories(self, *nodes):
        def is_known():
            counts = {}
            for node in nodes:
                for peer in json.loads(node.command("peers", "--json").stdout)["peers"]:
                    counts.setdefault(peer["name"], set()).add(peer["holds"])
            return any(max(seen) for seen in counts.values()) and all(len(seen) == 1 for seen in counts.values())

        time.sleep(1)
        wait_until(is_known, "the nodes know each other's inventories")


class Tags(NameScenario):
    def test_a_node_without_a_clock_returns_during_an_outage(self):
        one, two, three = self.zone()
        self.release(OLD, one, three)
        self.shut_down(three)
        self.release(NEW, one)
        self.cut()
        self.reboot(three, clock=-time.time() + 100)
        self.assertEqual(self.pull(three), NEW.digest)

        # The third node has the tag only from its neighbor, and passes it on.
        one.stop()
        self.wait_for_inventories(two, three)
        self.assertEqual(self.pull(two), NEW.digest)

        self.registry.down = False
        self.registry.add("app", "prod", THIRD)
        wait_until(lambda: self.pull(two) == THIRD.digest, "the upstream is asked again")

    def test_a_fresh_tag_expires_when_a_neighbor_sees_it_move(self):
        one, two = self.zone(2, fresh_for="1h")
        self.release(OLD, one)
        self.wait_for_inventories(one, two)
        self.release(NEW, two)
        self.cut()
        wait_until(lambda: self.pull(one) == NEW.digest, "the first node follows", 20)

    def test_an_image_that_nobody_has_whole_replaces_no_working_one(self):
        one, two, three = self.zone()
        self.release(OLD, one)
        self.registry.add("app", "prod", NEW)
        self.expect(two.ask("GET", f"{APP}/manifests/prod"), 200)
        self.wait_for_inventories(one, two, three)
        self.cut()
        for node in one, three, two:
            self.assertEqual(self.pull(node), OLD.digest)

    def test_dates_show_a_rollback_that_a_node_has_missed(self):
        one, two = self.zone(2)
        self.release(OLD, one)
        self.release(NEW, one)
        self.shut_down(one)
        self.release(OLD, two)
        self.shut_down(two)
        self.cut()
        for node in one, two:
            self.reboot(node, clock=3600)
        self.wait_for_peers([one, two])
        self.wait_for_inventories(one, two)
        self.assertEqual([self.pull(one), self.pull(two)], [OLD.digest] * 2)

    @at_date_of("name-records")
    def test_the_released_record_is_read(self):
        one, two = self.zone(2)
        self.release(OLD, one)
        self.shut_down(one)
        self.release(NEW, two)
        self.shut_down(two)
        self.cut()
        # This clock makes the newer answer look older than its date says.
        self.reboot(two, clock=3600)
        self.reboot(one)
        self.wait_for_peers([one, two])
        wait_until(lambda: "Warning" in one.ask("GET", f"{APP}/manifests/prod").headers, "the tag expires")
        self.assertEqual([self.pull(one), self.pull(two)], [OLD.digest, NEW.digest], "the order is unknown")

        self.shut_down(one)
        validator = (ROOT / "Tests/Data/releases/name-records/validator").read_text()
        with closing(sqlite3.connect(next(one.folder.rglob("index.sqlite")))) as index, index:
            index.execute("UPDATE refs SET validator = ? WHERE name = 'oci/registry.test/app:prod'", [validator])
        one.start()
        self.assertEqual(self.pull(one), NEW.digest)


class Modules(NameScenario):
    def test_lists_queries_and_not_found_follow_the_newest_response(self):
        database = self.serve(ChecksumDatabase([module_zip("example.test/lib")]))
        one, two = self.zone(2, more=database.table)
        files = {}
        self.proxy.hook = lambda request: (200, {}, files[request.path]) if request.path in files else (404, {}, b"not found")

        def info(version):
            return json.dumps({"Version": version, "Time": "2020-01-01T00:00:00Z"}).encode()

        moved, added, removed = "/example.test/lib/@v/main.info", "/example.test/new/@latest", "/example.test/lib/@v/branch.info"
        listed = "/example.test/lib/@v/list"

        def publish(state, *nodes):
            files.clear()
            files.update(state)
            for node in nodes:
                for path in listed, moved, added, removed:
                    self.expect(node.ask("GET", path, headers=RENEW), 200 if path in files else 404)

        publish({listed: b"v1.0.0\n", moved: info("v1.0.0"), removed: info("v1.0.0")}, one, two)
        self.shut_down(one)
        publish({listed: b"v1.0.0\nv1.1.0\n", moved: info("v1.1.0"), added: info("v0.1.0")}, two)
        head = self.expect(two.ask("GET", f"/sumdb/{NAME}/latest"), 200).body
        self.cut()
        database.down = True
        # The second node has not rebooted, so its first responses stay fresh for this long.
        time.sleep(1)
        self.reboot(one, clock=YEAR)
        self.wait_for_peers([one, two])
        for node in one, two:
            for path, body in files.items():
                self.assertEqual(self.expect(node.ask("GET", path), 200).body, body)
            self.expect(node.ask("GET", removed), 404)
        self.assertEqual(self.expect(one.ask("GET", f"/sumdb/{NAME}/latest"), 200).body, head)


class Faults(NameScenario):
    def test_all_nodes_offer_a_version_that_one_has_fetched_without_listing_it(self):
        zips = {version: module_zip("example.test/lib", version) for version in ("v1.0.0", "v1.1.0")}
        database = self.serve(ChecksumDatabase(list(zips.values())))
        one, two = self.zone(2, more=database.table)
        self.proxy.hook = lambda request: (200, {}, zips["v1.1.0"]) if request.path.endswith("/v1.1.0.zip") else None
        for node in one, two:
            for file in "@v/list", "@v/v1.0.0.zip":
                self.expect(node.ask("GET", f"/example.test/lib/{file}"), 200)
        self.expect(two.ask("GET", "/example.test/lib/@v/v1.1.0.zip"), 200)
        self.proxy.close()
        self.cut()
        for node in two, one:
            wait_until(lambda node=node: node.ask("GET", "/example.test/lib/@v/list").body == b"v1.0.0\nv1.1.0\n", "both versions", 30)

    def test_a_silent_upstream_and_a_hung_neighbor(self):
        one, two, three = self.zone()
        self.release(OLD, one, three)
        self.shut_down(one)
        self.release(NEW, two)
        self.registry.hook = lambda request: time.sleep(60)
        one.start()
        self.wait_for_peers(self.nodes)
        self.wait_for_inventories(one, two, three)
        freeze(three.process)
        self.assertEqual(self.expect(one.ask("GET", f"{APP}/manifests/prod"), 200).body, NEW.manifest)
        start = time.monotonic()
        for _ in range(5):
            self.assertEqual(self.expect(one.ask("GET", f"{APP}/manifests/prod"), 200).body, NEW.manifest)
        self.assertLess(time.monotonic() - start, 3)

    def test_a_power_cut_corrects_a_fast_clock(self):
        one, two, three = self.zone()
        self.reboot(one, clock=3 * YEAR)
        self.wait_for_peers(self.nodes)
        self.release(OLD, one)
        self.wait_for_inventories(one, two, three)
        self.release(NEW, two)
        time.sleep(1)
        self.cut()
        for node in self.nodes:
            self.shut_down(node)
        for node in self.nodes:
            self.reboot(node)
        self.wait_for_peers(self.nodes)
        self.wait_for_inventories(one, two, three)
        self.assertEqual([self.pull(node) for node in (three, two, one)], [NEW.digest] * 3)

    def test_a_deleted_tag_stays_deleted_and_a_pinned_tag_stays(self):
        one, two, three = self.zone()
        self.release(OLD, one, two, three)
        three.command("pin", "registry.test/app:prod")
        self.release(NEW, two)
        del self.registry.manifests["app", "prod"]
        self.expect(two.ask("GET", f"{APP}/manifests/prod", headers=RENEW), 404)
        self.cut()
        time.sleep(1)
        for node in one, two:
            self.expect(node.ask("GET", f"{APP}/manifests/prod"), 404)
        self.assertEqual(self.pull(three), OLD.digest)

    def test_a_new_index_must_work_on_the_platforms_of_the_old_one(self):
        one, two = self.zone(2)

        def release(seed):
            images = {architecture: Image(seed + architecture) for architecture in ("amd64", "arm64")}
            entries = [descriptor(i.manifest, i.type) | {"platform": {"os": "linux", "architecture": a}} for a, i in images.items()]
            index = Index()
            index.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
            index.digest = digest_of(index.manifest)
            for image in *images.values(), index:
                self.registry.add("app", "prod", image)
            return index, images

        old, images = release("old")
        self.pull(one)
        self.pull(one, reference=images["amd64"].digest)
        new, images = release("new")
        self.pull(two)
        self.pull(two, reference=images["arm64"].digest)
        self.expect(two.ask("GET", f"{APP}/manifests/{images['amd64'].digest}"), 200)
        self.cut()
        time.sleep(1)
        self.assertEqual(self.pull(one), old.digest)

        self.shut_down(one)
        self.registry.down = False
        wait_until(lambda: two.ask("GET", f"{APP}/blobs/{images['amd64'].layer_digest}").status == 200, "the upstream is back")
        self.pull(two, reference=images["amd64"].digest)
        self.cut()
        one.start()
        self.assertEqual(self.pull(one), new.digest)


@needs_latest
class Upgrade(NameScenario):
    def test_an_upgrade_grants_no_trust_and_older_nodes_get_no_second_hand_answers(self):
        one, two, three = self.zone(program=LATEST)
        three.stop()
        three.program = Node(three.folder).program
        three.configure(three.base + "copies = 1\n" + self.tables)
        three.start()
        self.wait_for_peers(self.nodes)
        self.release(OLD, one)
        self.registry.add("app", "own", NEW)
        self.pull(three, reference="own")
        self.wait_for_inventories(one, two, three)
        self.cut()

        def explains_refusal():
            self.expect(three.ask("GET", f"{APP}/manifests/prod"), 503)
            return "n1 has it cached, but a single peer is not trusted" in three.log

        # The log is written in the background, and a busy peer may answer too late for one request.
        wait_until(explains_refusal, "the node logs why it refuses the tag")
        three.wait_for_log("edgenode cluster trust")

        for name in "n1", "n3":
            one.command("cluster", "grant", name, "resolver")
        wait_until(lambda: three.ask("GET", f"{APP}/manifests/prod").status == 200, "the older node is trusted")
        wait_until(lambda: two.ask("GET", f"{APP}/manifests/own").status == 200, "the newer node is trusted")
        one.stop()
        wait_for_states(two, n1="dead")
        self.expect(two.ask("GET", f"{APP}/manifests/prod"), 503)
