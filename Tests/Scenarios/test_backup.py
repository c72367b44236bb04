"""Follows docs/hosting/backup.md, and checks that an import into a hosted registry is a push."""

import hashlib
import io
import json
import shutil
import signal
import subprocess
import tarfile
import tempfile
import threading
import zipfile
from pathlib import Path

from cluster import ClusterScenario, alive_peers
from dates import at_date_of
from harness import PROGRAM, ROOT, basic, freeze, token, token_table, wait_until
from upstreams import Image, Index, Registry, descriptor, digest_of, module_zip

CI, APP, LIB = token("ci"), "site/app", "corp.test/lib"
FIXTURE = ROOT / "Tests/Data/releases/hosted-log/backup.tar.gz"


def hosted(replicas=1):
    rights = f'push = ["token:ci"]\npull = ["token:ci"]\nreplicas = {replicas}\n'
    return (
        f'[[registry.hosted]]\nname = "site"\n{rights}delete = ["token:ci"]\nimmutable_tags = ["v*"]\n'
        f'[[go.hosted]]\nmodules = ["corp.test"]\n{rights}' + token_table("ci", "admin")
    )


def large(seed, size=300_000):
    """An image whose layer has a file of its own in the store."""
    return Image(seed, layer=hashlib.shake_128(seed.encode()).digest(size))


def flip(path):
    with open(path, "r+b") as file:
        byte = file.read(1)[0]
        file.seek(0)
        file.write(bytes([byte ^ 1]))


AMD, ARM, PLAIN = large("amd"), Image("arm"), large("plain")
MULTI = Index(AMD, ARM)
SIGNATURE = Image("signature", subject=descriptor(MULTI.manifest, MULTI.type))


class BackupScenario(ClusterScenario):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="edgenode-backup-")
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.backup = self.folder / "backup"

    def stopped(self, configuration):
        node = self.node()
        node.configure(configuration)
        return node

    def data(self, node):
        return next(node.folder.rglob("store")).parent

    def saved(self, digest):
        return self.backup / "blobs" / digest.replace(":", "/")

    def stored(self, node, digest):
        return self.data(node) / "store/blobs/sha256" / digest[7:9] / digest[7:]

    def fails(self, node, status, *words):
        result = node.command(*words, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stderr

    def push(self, node, reference, image):
        self.expect(node.push(APP, reference, image, CI), 201)

    def delete(self, node, image):
        self.expect(node.ask("DELETE", f"/v2/{APP}/manifests/{image.digest}", CI), 202)

    def fill(self, node):
        for image in (AMD, ARM):
            self.push(node, image.digest, image)
        for reference, image in [("multi", MULTI), (SIGNATURE.digest, SIGNATURE), ("prod", PLAIN)]:
            self.push(node, reference, image)
        self.expect(node.ask("PUT", f"/{LIB}/@v/v1.0.0.zip", CI, module_zip(LIB)), 201)

    def pulls(self, node, reference, image):
        self.assertEqual(self.expect(node.ask("GET", f"/v2/{APP}/manifests/{reference}", CI), 200).body, image.manifest)
        for digest, blob in image.blobs.items():
            self.assertTrue(self.expect(node.ask("GET", f"/v2/{APP}/blobs/{digest}", CI), 200).body == blob)

    def lacks(self, node, reference):
        self.expect(node.ask("GET", f"/v2/{APP}/manifests/{reference}", CI), 404)

    def serves_multi(self, node):
        self.pulls(node, "multi", MULTI)
        for image in (AMD, ARM, SIGNATURE):
            self.pulls(node, image.digest, image)
        self.assertIn(SIGNATURE.digest.encode(), node.ask("GET", f"/v2/{APP}/referrers/{MULTI.digest}", CI).body)

    def serves_module(self, node):
        self.assertEqual(self.expect(node.ask("GET", f"/{LIB}/@v/v1.0.0.zip", CI), 200).body, module_zip(LIB))
        self.expect(node.ask("GET", f"/{LIB}/@v/v1.0.0.info", CI), 200)

    def serves_all(self, node):
        self.serves_multi(node)
        self.pulls(node, "prod", PLAIN)
        self.serves_module(node)


class OneNode(BackupScenario):
    def test_a_machine_is_replaced(self):
        login = basic("builder", "secret")
        registry = self.serve(Registry([login]))
        configuration = hosted() + registry.table("far.test", 'push = ["token:ci"]')
        old = self.node(configuration)
        self.fill(old)
        self.expect(old.push("far.test/app", "0", Image("first"), login), 201)
        registry.down = True
        self.assertIn("queued", self.expect(old.push("far.test/app", "1", ARM, login), 201).headers["Warning"])
        old.command("pin", "public.test/lib")
        self.assertIn("4 names, 1 queued push", old.command("backup", self.backup).stdout)
        for path in [self.backup, *self.backup.rglob("*")]:
            self.assertEqual(path.stat().st_mode & 0o777, 0o700 if path.is_dir() else 0o600, path)
        old.stop()
        self.assertIn("copied 0 of", old.command("backup", self.backup).stdout)

        new = self.stopped(configuration)
        self.assertEqual(len(new.command("restore", "--list", self.backup).stdout.splitlines()), 2)
        listing = new.command("restore", "--dry-run", self.backup).stdout
        for line in (f"{APP}:prod {PLAIN.digest}", "queued push: far.test/app:1", "2 pinned checksums"):
            self.assertIn(line, listing)
        self.fails(new, 66, "backup", self.backup)
        new.command("restore", self.backup)
        self.assertEqual(new.command("key").stdout, old.command("key").stdout)
        self.assertIn("public.test/lib", new.command("pins").stdout)
        registry.down = False
        new.start()
        self.serves_all(new)
        self.expect(new.ask("GET", f"/v2/{APP}/manifests/prod"), 401)
        wait_until(lambda: registry.digest("app", "1") == ARM.digest, "the queued push is delivered")
        self.assertIn("skipped 1 queued push", new.command("restore", self.backup).stderr)

        other = self.node(configuration)
        key = other.command("key").stdout
        self.assertIn("another node", other.command("restore", self.backup).stderr)
        self.serves_all(other)
        self.assertEqual(other.command("key").stdout, key)
        self.assertIn("another key", self.fails(other, 73, "backup", self.backup))
        self.assertIn("stop it first", self.fails(other, 69, "restore", "--replace-identity", self.backup))
        other.stop()
        self.assertIn("queued again", other.command("restore", "--queued-pushes", self.backup).stderr)
        other.command("restore", "--replace-identity", self.backup)
        self.assertEqual(other.command("key").stdout, old.command("key").stdout)
        self.assertEqual(len(list(self.data(other).glob("replaced-identity-*/node.key"))), 1)

    def test_a_mistake_survives_the_next_backup(self):
        node = self.node(hosted())
        self.fill(node)
        node.command("backup", "--keep", "2", self.backup)
        newer = Image("newer")
        for image in (MULTI, SIGNATURE):
            self.delete(node, image)
        self.push(node, "prod", newer)
        node.command("rm", f"{LIB}@v1.0.0")
        node.command("gc", "--purge")
        node.command("backup", "--keep", "2", self.backup)

        self.assertIn(f"{APP}:multi", node.command("restore", "--snapshot", "1", self.backup).stderr)
        self.lacks(node, "multi")
        self.pulls(node, "prod", newer)
        self.fails(node, 66, "restore", self.backup, f"{APP}:unknown")
        node.command("restore", self.backup, f"{APP}:multi", f"{LIB}@v1.0.0")
        self.serves_multi(node)
        self.serves_module(node)
        self.pulls(node, "prod", newer)
        node.stop()
        node.command("restore", "--snapshot", "1", self.backup, APP)
        node.start()
        self.serves_all(node)

        self.delete(node, PLAIN)
        node.command("backup", "--keep", "1", self.backup)
        self.assertFalse(self.saved(PLAIN.layer_digest).exists())
        self.assertEqual(len(node.command("restore", "--list", self.backup).stdout.splitlines()), 1)
        node.command("restore", "--dry-run", self.backup)

    def test_the_backup_of_a_lost_store_does_not_displace_the_good_one(self):
        node = self.node(hosted())
        self.fill(node)
        node.command("backup", self.backup)
        node.stop()
        shutil.rmtree(self.data(node) / "store")
        node.start()
        for _ in range(2):
            self.assertIn("restore --snapshot 1", self.fails(node, 1, "backup", "--keep", "1", self.backup))
        node.command("restore", "--snapshot", "1", self.backup)
        self.serves_all(node)
        node.command("backup", "--keep", "1", self.backup)

    def test_corruption(self):
        node = self.node(hosted())
        self.fill(node)
        node.command("backup", self.backup)
        flip(self.stored(node, PLAIN.layer_digest))
        self.assertIn("copied 1 blob,", node.command("restore", self.backup).stdout)
        self.serves_all(node)

        flip(self.saved(PLAIN.layer_digest))
        self.assertIn(str(self.saved(PLAIN.layer_digest)), self.fails(node, 65, "restore", "--dry-run", self.backup))
        empty = self.node(hosted())
        errors = self.fails(empty, 65, "restore", self.backup)
        self.assertIn(str(self.saved(PLAIN.layer_digest)), errors)
        self.assertIn(f"{APP}:prod", errors)
        self.serves_multi(empty)
        self.assertIn("copied 1 of", node.command("backup", self.backup).stdout)
        empty.command("restore", self.backup)
        self.serves_all(empty)

        lost = large("lost")
        self.push(node, "lost", lost)
        flip(self.stored(node, lost.layer_digest))
        self.assertIn(f"{APP}:lost", self.fails(node, 1, "backup", "--keep", "1", self.backup))
        self.assertIn("1 incomplete", node.command("restore", "--list", self.backup).stdout)
        self.push(node, "lost", lost)
        node.command("backup", self.backup)

        newest = max(self.backup.glob("snapshots/*"))
        flip(newest)
        self.assertIn(str(newest), self.fails(node, 65, "restore", self.backup))
        node.command("restore", "--snapshot", "1", self.backup)
        self.assertIn(str(newest), self.fails(node, 65, "backup", "--keep", "2", self.backup))
        newest.unlink()
        node.command("backup", "--keep", "2", self.backup)
        self.fails(node, 73, "backup", self.folder)

    def test_a_paused_backup_keeps_its_blobs_and_a_killed_one_does_no_harm(self):
        node = self.node(hosted())
        self.fill(node)
        node.command("backup", self.backup)
        for ending in (signal.SIGCONT, signal.SIGKILL):
            images = [large(f"{ending}-{number}", 100_000) for number in range(25)]
            for number, image in enumerate(images):
                self.push(node, f"t{number}", image)
            blobs = self.backup / "blobs/sha256"
            known = len(list(blobs.iterdir()))
            words = [PROGRAM, "backup", self.backup, "--config", node.folder / "cluster.toml"]
            with subprocess.Popen(words, env=node.environment, stdout=subprocess.DEVNULL) as process:
                try:
                    while process.poll() is None and len(list(blobs.iterdir())) == known:
                        pass
                    freeze(process)
                    for image in images:
                        self.delete(node, image)
                    node.command("gc", "--purge")
                finally:
                    process.send_signal(ending)
            node.command("restore", "--dry-run", self.backup)
            if ending == signal.SIGCONT:
                self.assertEqual(process.returncode, 0)
                self.assertTrue(all(self.saved(image.layer_digest).exists() for image in images))

            def is_collected(images=images):
                node.command("gc", "--purge")
                return not any(self.stored(node, image.layer_digest).exists() for image in images)

            wait_until(is_collected, "the blobs are no longer reserved", 60)
        node.command("backup", "--keep", "1", self.backup)
        self.assertFalse(list(self.backup.rglob("*.new")))

    def test_snapshots_are_consistent_while_clients_push_and_delete(self):
        node = self.node(hosted())
        done, images, replies = threading.Event(), [], []

        def churn():
            while not done.is_set():
                images.append(Image(f"churn {len(images)}"))
                replies.append(node.push(APP, f"t{len(images) - 1}", images[-1], CI).status)
                if len(images) > 3:
                    replies.append(node.ask("DELETE", f"/v2/{APP}/manifests/{images[-4].digest}", CI).status)
                    node.command("gc", "--purge")

        thread = threading.Thread(target=churn)
        thread.start()
        try:
            wait_until(lambda: len(images) > 4, "the client deletes")
            for _ in range(4):
                node.command("backup", self.backup)
        finally:
            done.set()
            thread.join()
        self.assertEqual(set(replies), {201, 202})
        for snapshot in "14":
            new = self.stopped(hosted())
            new.command("restore", "--no-identity", "--snapshot", snapshot, self.backup)
            self.assertFalse((self.data(new) / "node.key").exists())
            new.start()
            tags = json.loads(new.ask("GET", f"/v2/{APP}/tags/list", CI).body)["tags"]
            self.assertIn(len(tags), (3, 4))
            for tag in tags:
                self.pulls(new, tag, images[int(tag[1:])])

    @at_date_of("hosted-log")
    def test_a_released_backup_is_restored(self):
        with tarfile.open(FIXTURE) as archive:
            archive.extractall(self.folder)
        node = self.stopped(hosted())
        node.command("restore", self.backup)
        self.assertIn("public.test/lib", node.command("pins").stdout)
        node.start()
        self.pulls(node, "multi", Index(ARM))
        self.pulls(node, ARM.digest, ARM)
        self.lacks(node, "deleted")
        self.serves_module(node)

        snapshot = next(self.backup.glob("snapshots/*"))
        text = json.dumps({**json.loads(snapshot.read_text()), "time": 0}).encode()
        snapshot.with_name(f"000002-{digest_of(text)[7:23]}.json").write_bytes(text)
        self.assertIn("--allow-old", self.fails(node, 65, "restore", self.backup))
        node.command("restore", "--allow-old", self.backup)


class ThreeNodes(BackupScenario):
    def test_backup_and_restore_in_a_live_cluster(self):
        first, second, third = nodes = self.cluster(3, hosted(2))
        self.fill(first)
        # The node with the fewest layers has to fetch them.
        saver = min(nodes, key=lambda node: self.stored(node, PLAIN.layer_digest).exists())
        self.assertFalse(self.stored(saver, PLAIN.layer_digest).exists())
        saver.command("backup", self.backup)
        self.assertTrue(self.saved(PLAIN.layer_digest).exists())

        newer = Image("newer")
        self.delete(first, MULTI)
        self.push(second, "prod", newer)
        saver.stop()
        shutil.rmtree(self.data(saver))
        saver.command("restore", self.backup)
        saver.start()
        wait_until(lambda: all(alive_peers(node) == 2 for node in nodes), "the restored node rejoins")
        saver.command("restore", self.backup)
        for node in nodes:
            self.lacks(node, "multi")
            self.pulls(node, "prod", newer)
        first.command("rm", f"{LIB}@v1.0.0")
        third.command("restore", self.backup, f"{APP}:multi", LIB)
        third.stop()
        for node in (first, second):
            self.serves_multi(node)
            self.serves_module(node)

    def layout(self, image, tag):
        path = Path(tempfile.mkdtemp(dir=self.folder))
        (path / "blobs/sha256").mkdir(parents=True)
        (path / "oci-layout").write_text('{"imageLayoutVersion":"1.0.0"}')
        entry = {**descriptor(image.manifest, image.type), "annotations": {"io.containerd.image.name": f"{APP}:{tag}"}}
        (path / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [entry]}))
        for blob in (image.manifest, *image.blobs.values()):
            (path / "blobs/sha256" / digest_of(blob)[7:]).write_bytes(blob)
        return path

    def test_an_import_is_a_push(self):
        nodes = self.cluster(3, hosted(2))
        self.fill(nodes[0])
        node = min(nodes, key=lambda node: self.stored(node, AMD.layer_digest).exists())
        others = [other for other in nodes if other is not node]
        bundle = self.folder / "site.bundle"
        node.command("export", "--include-private", "-o", bundle, f"{APP}:multi", f"{LIB}@v1.0.0")
        for image in (MULTI, SIGNATURE):
            self.delete(others[0], image)
        others[0].command("rm", f"{LIB}@v1.0.0")

        tree = self.folder / "modules" / LIB / "@v"
        tree.mkdir(parents=True)
        for version in ("v1.0.0", "v1.1.0"):
            (tree / f"{version}.mod").write_text(f"module {LIB}\n")
            (tree / f"{version}.zip").write_bytes(module_zip(LIB, version))
        with zipfile.ZipFile(tree / "v1.0.0.zip", "a") as archive:
            archive.writestr(f"{LIB}@v1.0.0/other.go", "package lib\n")
        self.assertIn("v1.0.0", self.fails(node, 1, "import", self.folder / "modules"))
        self.assertNotEqual(node.ask("GET", f"/{LIB}/@v/v1.0.0.zip", CI).status, 200)
        node.command("import", bundle)

        node.command("import", self.layout(ARM, "v1"))
        self.assertIn("immutable_tags", self.fails(node, 1, "import", self.layout(large("other"), "v1")))
        node.command("backup", self.backup)

        layer = b"uncompressed layer"
        files = {
            "layer.tar": layer,
            "config.json": json.dumps({"rootfs": {"diff_ids": [digest_of(layer)]}}).encode(),
            "manifest.json": json.dumps(
                [{"Config": "config.json", "RepoTags": [f"{APP}:saved"], "Layers": ["layer.tar"]}]
            ).encode(),
        }
        with tarfile.open(self.folder / "saved.tar", "w") as archive:
            for name, content in files.items():
                member = tarfile.TarInfo(name)
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))
        node.command("import", self.folder / "saved.tar")

        node.stop()
        for other in others:
            self.serves_all(other)
            self.pulls(other, "v1", ARM)
            self.expect(other.ask("GET", f"/{LIB}/@v/v1.1.0.zip", CI), 200)
            self.expect(other.ask("GET", f"/v2/{APP}/manifests/saved", CI), 200)
            self.expect(other.ask("GET", f"/v2/{APP}/blobs/{digest_of(layer)}", CI), 200)

        elsewhere = self.node(hosted())
        self.push(elsewhere, "v1", PLAIN)
        self.assertIn("immutable_tags", self.fails(elsewhere, 1, "restore", self.backup, f"{APP}:v1"))
        self.pulls(elsewhere, "v1", PLAIN)
