"""Opens what commit 862ec42a stored for each of its features (Tests/Data/releases/862ec42a/README.md)."""

import json
import subprocess
import tarfile
from pathlib import Path

from bucket_nodes import BucketScenario, await_saved, large
from dates import at_date_of
from harness import ROOT, Node, basic, wait_until
from hosted_images import APP, DeletionScenario, hosted
from ports import free_network
from rollouts import FAST, pins, progress
from test_originals import lose_index, quarantined, store
from test_tls import authority, handshake
from test_webhooks import Endpoint
from upstreams import Image, Registry, digest_of

RELEASED = ROOT / "Tests/Data/releases/862ec42a"
MODULES = '[[go.hosted]]\nmodules = ["corp.example/*"]\npush = ["anyone"]\n'
REPLICATED = hosted('replicas = 2\nimmutable_tags = ["v*"]\nexpire_untagged = "3650d"')
KEEP = f'[keep]\nimages = ["{APP}:build-4"]\n'
WARM = '[[warm]]\nname = "nightly"\nwhat = ["far.test/public/app:v2"]\nat = ["03:00"]\n'
BUILDS = [f"build-{number}" for number in range(1, 9)]


def retention(count: int) -> str:
    return f'[[registry.hosted.retention]]\ntags = ["build-*"]\nkeep_last = {count}\n'


def unpack(name: str, folder: Path) -> Path:
    with tarfile.open(RELEASED / f"{name}.tar.gz") as archive:
        archive.extractall(folder)
    return folder


@at_date_of("862ec42a")
class ReleasedScenario(DeletionScenario):
    def released(self, name: str) -> Node:
        """Returns a node with this data directory, which has not been started."""
        node = self.node()
        unpack(name, store(node).parent)
        return node

    def assert_tags(self, node: Node, *tags: str) -> None:
        for tag in tags:
            self.assertEqual(node.ask("GET", f"/v2/{APP}/manifests/{tag}").body, Image(tag).manifest, tag)
            self.assert_pullable(node, Image(tag))


class Cluster(ReleasedScenario):
    def start_cluster(self, days_later: int = 0) -> tuple[Node, Node]:
        office, shop, network = self.released("office"), self.released("shop"), free_network()
        for number, node in enumerate([office, shop], 1):
            base = f'[node]\nname = "n{number}"\n[cluster]\nlisten = "{network}.{number}:22891"\nseeds = ["{network}.1:22891"]\n'
            own = KEEP + '[tls]\nnames = ["till.internal"]\n' if node is shop else ""
            node.configure(base + own + FAST + REPLICATED + retention(3) + MODULES + "replicas = 2\n")
            node.environment["CLOCK_OFFSET"] = str(days_later * 86_400)
            node.start()
        return office, shop

    def test_a_member_whose_token_has_expired_joins_again(self) -> None:
        """Follows docs/upgrade.md: that release did not save the shop, which stopped first."""
        office, shop = self.start_cluster(days_later=8)
        wait_until(lambda: "invitation expired" in shop.command("peers").stdout, "the shop is rejected")
        token = office.command("cluster", "invite", "--role", "private").stdout
        shop.stop()
        shop.command("cluster", "leave")
        shop.command("join", "-", stdin=token)
        shop.start()
        self.wait_for_peers([office, shop])
        self.assert_tags(shop, *BUILDS)

    def test_certificates_and_protections_stay_in_effect(self) -> None:
        trusted = authority(self.released("office"))
        office, shop = self.start_cluster()
        self.wait_for_peers([office, shop])
        for node, name in (office, "n1"), (shop, "till.internal"), (shop, "registry.corp.example"):
            wait_until(lambda node=node, name=name: handshake(node, name, trusted), f"a certificate for {name}", 30)
        wait_until(lambda: progress(office, "n2").get("state") == "complete", "the rollout is complete", 30)
        for node in office, shop:
            self.assert_tags(node, *BUILDS, "v1", "moved", "split")
            self.assert_pullable(node, Image("untagged"), Image("displaced"))
            self.assert_deleted(node, Image("deleted"))
        self.refused(office, 1, "rm", "--yes", f"{APP}:build-1")
        self.refused(office, 1, "rm", "--yes", "corp.example/lib@v1.0.0")
        self.expect(shop.push(APP, "v1", Image("other")), 409)

        # This needs the journal, without which retention would wait for the forgotten third node.
        wait_until(lambda: office.command("retention", check=False).returncode == 0, "retention runs", 30)
        for node in office, shop:
            self.assert_deleted(node, Image("build-5"))
            self.assert_tags(node, "build-1", *BUILDS[5:])
            self.assert_pullable(node, *map(Image, BUILDS[:4]), Image("untagged"))

    def test_a_backup_restores_the_ca_and_the_pins(self) -> None:
        node = self.node()
        node.configure(f'[node]\nname = "n1"\n[cluster]\nlisten = "{free_network()}.1:22891"\n' + hosted() + MODULES)
        node.command("restore", unpack("backup", node.folder / "backup"))
        node.start()
        self.assert_tags(node, *BUILDS, "v1", "split")
        self.assertIn(f"oci/{APP}:build-1", pins(node))
        trusted = authority(self.released("office"))
        wait_until(lambda: handshake(node, "registry.corp.example", trusted), "the earlier CA is in use", 30)


class OneNode(ReleasedScenario):
    def test_queued_events_and_pushes_are_delivered(self) -> None:
        node, registry, endpoint = self.released("killed"), self.serve(Registry()), self.serve(Endpoint())
        node.configure(hosted() + registry.table("far.test", 'push = ["anyone"]') + endpoint.table(node))
        node.start()
        self.assertEqual(endpoint.summary(2), [("image.push", "event"), ("image.delete", "event")])
        wait_until(lambda: registry.digest("app", "queued") == Image("queued").digest, "the push is delivered")
        self.assertEqual(registry.blobs["app", Image("queued").layer_digest], Image("queued").layer)

    def test_chunk_maps_and_the_quarantine_restore_layers(self) -> None:
        node = self.released("killed")
        node.configure(hosted())
        self.assertEqual(node.command("verify", check=False).returncode, 1)
        for image in large("corrupt", 70_000), Image("corrupt record"):
            (store(node) / "quarantine" / image.layer_digest[7:]).write_bytes(image.layer)
        node.command("verify")
        self.assertEqual(quarantined(node), [])
        lose_index(node)
        node.start()
        self.assert_pullable(node, large("corrupt", 70_000), Image("corrupt record"))
        for tag in "chunks-0", "chunks-1":
            [layer] = json.loads(node.ask("GET", f"/v2/{APP}/manifests/{tag}").body)["layers"]
            self.assertEqual(digest_of(node.ask("GET", f"/v2/{APP}/blobs/{layer['digest']}").body), layer["digest"])

    def test_a_missed_warming_is_made_up_for(self) -> None:
        node, registry = self.released("killed"), self.serve(Registry())
        registry.add("public/app", "v2", Image("newer"))
        node.configure(registry.table("far.test") + WARM)
        node.start()
        wait_until(lambda: any(Image("newer").layer_digest in path for _, path, _ in registry.requests), "the list is warmed")

    def test_a_git_clone_serves_a_version_without_its_server(self) -> None:
        node = self.released("killed")
        node.configure('[[go.git]]\nmodules = ["corp.test/*"]\nurl = "https://127.0.0.1:1/{name}"\nprivate = false\n')
        node.start()
        self.assertEqual(self.expect(node.ask("GET", "/corp.test/lib/@v/v1.1.0.mod"), 200).body, b"module corp.test/lib\n")

    def test_a_site_still_trusts_the_ca_of_its_parent(self) -> None:
        office, site, registry = self.released("office"), self.released("killed"), self.serve(Registry())
        registry.add("other", "v1", Image("v1"))
        office.configure(f'[node]\nname = "n1"\n[cluster]\nlisten = "{free_network()}.1:22891"\n' + registry.table("near.test"))
        office.start()
        wait_until(lambda: handshake(office, "localhost", authority(office)), "HTTPS is served")
        site.configure(f'[[registry.upstream]]\nname = "near.test"\nurl = "https://127.0.0.1:{office.port}"\n')
        site.start()
        self.assert_pullable(site, Image("v1"), repository="near.test/other")

    def test_the_files_of_setup_and_login_are_read(self) -> None:
        node = self.node()
        unpack("home", node.folder)
        node.configure("")
        node.start()
        self.expect(node.push(APP, "v1", Image("v1")), 401)
        self.expect(node.push(APP, "v1", Image("v1"), basic("ci", (node.folder / "token").read_text())), 201)
        saved = subprocess.check_output([node.program, "credentials", "go"], env=node.environment, text=True)
        self.assertIn("https://shop.test:4890\n\nAuthorization: Bearer edgenode_sso_", saved)


class Bucket(BucketScenario, ReleasedScenario):
    def setUp(self) -> None:
        super().setUp()
        objects = unpack("objects", self.node().folder)
        for path in filter(Path.is_file, objects.rglob("*")):
            self.s3.put(f"{self.prefix}/{path.relative_to(objects)}", path.read_bytes())
        self.backup, self.prefix = f"s3://{self.s3.name}/{self.prefix}/backup", f"{self.prefix}/live"

    def test_a_node_saves_its_queued_push_and_keeps_using_its_bucket(self) -> None:
        registry, cached = self.serve(Registry()), large("cached", 70_000)
        registry.add("public/app", "v1", cached)
        tables = hosted() + MODULES + registry.table("far.test")
        node = self.office('cache_for = "1d"\ncollect_after = "0s"\n', tables=tables, node=self.released("bucket-node"))
        await_saved(node)
        self.push(node, "new", Image("new"))
        node.command("gc")
        self.assert_tags(node, *BUILDS, "queued", "of-another-node", "new")
        self.assert_deleted(node, Image("deleted"))
        self.assert_module(node)
        self.assertEqual(self.s3.get(self.blob_key(Image("queued").layer_digest)), Image("queued").layer)
        self.refused(node, 1, "rm", "--yes", f"{APP}:build-1")
        self.assert_pullable(node, cached, repository="far.test/public/app")
        self.assertEqual([path for method, path, _ in registry.requests if method == "GET" and cached.layer_digest in path], [])

    def test_a_backup_in_a_bucket_is_restored(self) -> None:
        node = self.node()
        node.configure(hosted() + MODULES + self.s3.settings(node, None))
        node.command("restore", self.backup)
        node.start()
        self.assert_tags(node, *BUILDS)
        self.assert_module(node)
        self.assertIn(f"oci/{APP}:build-1", pins(node))
