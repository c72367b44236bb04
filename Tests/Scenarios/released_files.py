"""Opens the files of earlier releases that only Swift tests open in the debug build."""

import json
import shutil
import tarfile
from pathlib import Path

from full_stores import data_directory
from harness import ROOT, Node, basic
from ports import free_port
from rollouts import site_of
from test_layer_deltas import HOSTED
from upstreams import digest_of

RELEASES = ROOT / "Tests/Data/releases"
STORES = ("48882de", "f94722c8", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0")


class ReleasedFiles:
    """The tests of a scenario whose `other_node` is like `node`, but runs the program under test."""

    def released_node(self, release: str, archive: Path | None = None) -> Node:
        """Returns a stopped node with the release's configuration, whose upstreams are unreachable."""
        node = self.other_node()
        for file in (RELEASES / release / "etc").iterdir():
            node.write(file.name, file.read_text().replace("/etc/edgenode", str(node.folder)))
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        if archive:
            with tarfile.open(archive) as files:
                files.extractall(node.folder / "archive")
            data_directory(node).parent.mkdir(parents=True)
            next((node.folder / "archive").iterdir()).rename(data_directory(node))
        return node

    def assert_serves(self, node: Node, lines: list[str]) -> None:
        self.assertTrue(lines)
        for path, _, digest, content_type in (line.split("\t") for line in lines if not line.startswith("#")):
            reply = node.ask("GET", path, basic("alice", "sample user password"))
            self.assertEqual((reply.status, digest_of(reply.body), reply.headers["Content-Type"]), (200, f"sha256:{digest}", content_type), path)

    def test_the_stores_serve_what_their_release_served(self) -> None:
        for release in STORES:
            archives = [path for path in sorted((RELEASES / release / "data").glob("*.tar.gz")) if path.name != "member.tar.gz"]
            self.assertTrue(archives)
            for archive in archives:
                with self.subTest(release=release, archive=archive.name):
                    node = self.released_node(release, archive)
                    node.start()
                    self.assert_serves(node, archive.with_name(archive.name.replace(".tar.gz", ".txt")).read_text().splitlines())
                    self.assertTrue(node.command("verify").stdout.endswith(": 0 corrupt\n"))
                    node.stop()

    def test_the_first_bundle_is_imported(self) -> None:
        node, bundle = self.released_node("48882de"), RELEASES / "48882de/site.bundle"
        node.command("import", "--trust", bundle.read_bytes().split()[4].decode(), bundle)
        node.start()
        served = (RELEASES / "48882de/data/closed.txt").read_text().splitlines()
        self.assert_serves(node, [line for line in served if "kit/@v/v1.2.0." in line or "library/docker/" in line])

    def test_the_deltas_of_format_2_are_applied(self) -> None:
        node, folder = self.other_node(HOSTED), RELEASES / "layer-delta-2"
        self.expect(node.upload("site/app", (folder / "base.zst").read_bytes()), 201)
        files = sorted(folder.glob("*.delta"))
        self.assertEqual(len(files), 8)
        for file in files:
            with self.subTest(file.name):
                delta = file.read_bytes()
                target = f"sha256:{delta[8:40].hex()}"
                self.expect(node.upload("site/app", delta), 201)
                self.expect(node.ask("POST", f"/v2/site/app/_deltas/{target}?upload={digest_of(delta)}"), 201)
                self.assertEqual(digest_of(node.ask("GET", f"/v2/site/app/blobs/{target}").body), target)

    def node_with(self, fixture: str, name: str) -> Node:
        """Returns a stopped node that has the fixture as `fleet/NAME`."""
        node = self.other_node()
        node.configure("")
        (data_directory(node) / "fleet").mkdir(parents=True)
        shutil.copyfile(RELEASES / fixture, data_directory(node) / "fleet" / name).chmod(0o600)
        return node

    def test_the_fields_of_an_inventory_are_read(self) -> None:
        node = self.node_with("inventory-fields/second.jsonl", "inventory.jsonl")
        node.start()
        [site] = json.loads(node.command("site", "list", "--json").stdout)["sites"]
        self.assertEqual((site["name"], site["labels"], site["time_zone"]), ("shop", ["ring=late"], "Europe/Paris"))

    def test_saved_settings_apply(self) -> None:
        node = self.node_with("distributed-settings/fleet/settings.json", "settings.json")
        self.assertIn('rate = "8 Mbit/s"', node.command("config", "show").stdout)

    def test_a_report_with_pulls_is_read(self) -> None:
        node = self.node_with("site-clients/reports", "reports")
        node.start()
        [pull] = site_of(node, "shop-a")["nodes"][0]["health"]["failed_pulls"]
        self.assertEqual((pull["name"], pull["clients"]), ("site/till:typo", 1))
