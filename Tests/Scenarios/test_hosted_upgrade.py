"""Hosted content of earlier releases: a stored log, and a cluster that is upgraded one node at a time."""

import json
import random
import tarfile

from cluster import ClusterScenario, alive_peers, status
from dates import at_date_of
from harness import PROGRAM, ROOT, Scenario, wait_until
from requirements import LEGACY, OLDER, needs_legacy, needs_older
from upstreams import Image, Index, descriptor, digest_of, module_zip

FIXTURE = ROOT / "Tests/Data/releases/hosted-log"
TABLES = (
    '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\nimmutable_tags = ["v*"]\ncopies = {0}\n'
    '[[go.hosted]]\nmodules = ["corp.test"]\npush = ["anyone"]\ncopies = {0}\n'
)


@at_date_of("hosted-log")
class ReleasedLog(Scenario):
    def check(self, without):
        node = self.node()
        with tarfile.open(FIXTURE / "store.tar.gz") as archive:
            archive.extractall(node.folder / "data")
        for pattern in without:
            for path in (node.folder / "data/store").glob(pattern):
                path.unlink()
        node.configure(f'[node]\ndata_dir = "{node.folder}/data"\n' + TABLES.format(1))
        node.start()
        for line in (FIXTURE / "store.txt").read_text().splitlines():
            path, expected = line.split()
            reply = node.ask("GET", path)
            self.assertEqual(digest_of(reply.body) if reply.status == 200 else str(reply.status), expected, path)
        self.expect(node.push("site/app", "v1", Image("other")), 409)
        self.assertNotIn("corrupt", node.log)

    def test_it_serves_what_the_release_served(self):
        self.check(without=[])

    def test_the_log_alone_has_all_names(self):
        self.check(without=["index.sqlite*", "catalog*"])


class RollingUpgrade(ClusterScenario):
    def setUp(self):
        self.served, self.gone, self.count = {}, set(), 0

    def push(self, node, reference, image):
        self.expect(node.push("site/app", reference, image), 201)
        for name in (reference, image.digest):
            self.served[f"/v2/site/app/manifests/{name}"] = image.manifest
        self.served.update({f"/v2/site/app/blobs/{digest}": blob for digest, blob in image.blobs.items()})

    def forget(self, *paths):
        for path in paths:
            del self.served[path]
            self.gone.add(path)

    def converge(self, nodes):
        def differences():
            found = [path for node in nodes for path in self.gone if node.ask("GET", path).status != 404]
            return found + [p for node in nodes for p, body in self.served.items() if node.ask("GET", p).body != body]

        try:
            wait_until(lambda: not differences(), "all nodes serve the same")
        except AssertionError:
            self.assertEqual(differences(), [])

    def change_everything(self, nodes):
        """Each node pushes and publishes; the next one then deletes some of that."""
        made = []
        for node in nodes:
            self.count += 1
            name = f"build{self.count}"
            kept = Image(name, random.Random(self.count).randbytes(200_000))
            doomed = Image(f"{name} deleted", subject=descriptor(kept.manifest, kept.type))
            self.push(node, kept.digest, kept)
            self.push(node, f"v{self.count}", Index(kept))
            self.push(node, name, doomed)
            paths = []
            for patch in (0, 1):
                version = f"v1.{self.count}.{patch}"
                paths.append(f"/corp.test/lib/@v/{version}.zip")
                self.served[paths[-1]] = module_zip("corp.test/lib", version)
                self.expect(node.ask("PUT", paths[-1], body=self.served[paths[-1]]), 201)
            made.append((name, kept, doomed, paths[1], version))
        self.push(nodes[self.count // len(nodes) % len(nodes)], "latest", Image(f"latest {self.count}"))
        self.converge(nodes)
        for node, (name, _, doomed, path, version) in zip(nodes[1:] + nodes[:1], made, strict=True):
            self.expect(node.ask("DELETE", f"/v2/site/app/manifests/{doomed.digest}"), 202)
            node.command("rm", f"corp.test/lib@{version}")
            self.forget(f"/v2/site/app/manifests/{name}", f"/v2/site/app/manifests/{doomed.digest}", path)
            for digest in doomed.blobs:
                del self.served[f"/v2/site/app/blobs/{digest}"]
        # On a node of f94722c8, a download that precedes the removal's arrival publishes the version again.
        removed = {version.encode() for *_, version in made}
        wait_until(
            lambda: all(removed.isdisjoint(node.ask("GET", "/corp.test/lib/@v/list").body.split()) for node in nodes),
            "no node lists a removed version",
        )
        self.converge(nodes)
        for node in nodes:
            for _, kept, *_ in made:
                self.assertEqual(json.loads(node.ask("GET", f"/v2/site/app/referrers/{kept.digest}").body)["manifests"], [])

    @needs_older
    def test_every_mix_of_versions_converges(self):
        self.upgrade(OLDER)

    @needs_legacy
    def test_nodes_without_a_hosted_log_converge(self):
        self.upgrade(LEGACY)

    def upgrade(self, program):
        nodes = self.cluster(3, TABLES.format(2), program=program)
        self.change_everything(nodes)
        for node in nodes:
            node.stop()
            node.program = PROGRAM
            node.start()
            wait_until(lambda: all(alive_peers(one) == 2 for one in nodes), "the nodes see each other")
            self.converge(nodes)
            self.change_everything(nodes)

        def short(node):
            return [one["hosting"].get("lacking_copies") for one in status(node)["registries"] if "hosting" in one]

        wait_until(lambda: all(short(node) == [0] for node in nodes), "all replicas exist")
        for node in nodes:
            self.assertEqual(status(node)["alarms"], [])
