"""Pushed content survives damage to the store, or is quarantined until it is repaired."""

import io
import os
import random
import shutil
import sqlite3
import tarfile
import tempfile
import zlib
from contextlib import closing

from cluster import ClusterScenario
from harness import wait_until
from upstreams import Image, Registry, module_zip

HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n'
MODULES = '[[go.hosted]]\nmodules = ["corp.example/*"]\npush = ["anyone"]\n'
APP, ZIP = "site/app", "/corp.example/lib/@v/v1.0.0.zip"
DEDUPLICATE = '[store]\ndeduplicate_after = "0s"\n'


def image(seed):
    """An image whose layer has a file of its own in the store."""
    return Image(seed, random.Random(seed).randbytes(100_000))


def build(number):
    """An image whose layer shares most of its chunks with the other builds."""
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        for name in ("a", "b", "c", f"build-{number}"):
            data = random.Random(name).randbytes(40_000 if len(name) == 1 else 2000).hex().encode()
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return Image(f"build {number}", zlib.compress(output.getvalue(), 6, wbits=31))


def store(node):
    return node.folder / ".local/share/edgenode/store"


def blob_file(node, digest):
    return store(node) / "blobs" / "sha256" / digest[7:9] / digest[7:]


def quarantined(node):
    return sorted(path.name for path in store(node).glob("quarantine/*"))


def flip(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 1]))


def rows(node, query, *values):
    """Queries a copy of the index. A copy of a running node's index may be torn, and then gives no rows."""
    with tempfile.TemporaryDirectory() as folder:
        for path in store(node).glob("index.sqlite*"):
            shutil.copy(path, folder)
        try:
            with closing(sqlite3.connect(f"{folder}/index.sqlite")) as index:
                return index.execute(query, values).fetchall()
        except sqlite3.DatabaseError:
            return []


def stop_and_age(node, hours):
    """Stops a node cleanly, and makes its store look as if it had run for so many more hours."""
    node.process.terminate()
    node.process.wait(60)
    with closing(sqlite3.connect(store(node) / "index.sqlite")) as index, index:
        assert index.execute("update state set value = value + ? where key = 'time'", [hours * 3_600_000]).rowcount == 1


def last_byte(node, query, *values):
    """The pack file and the offset of the last byte of the record whose ID `query` selects."""
    [(pack, end)] = rows(node, f"select pack, offset + length from records where id = ({query})", *values)
    return store(node) / "packs" / f"{pack:016x}.pack", end - 1


def small_blob(node, digest):
    return last_byte(node, "select record from blobs where digest = ?", b"\x01" + bytes.fromhex(digest[7:]))


def lose_index(node):
    for path in [*store(node).glob("index.sqlite*"), *store(node).glob("catalog*")]:
        path.unlink()


class Originals(ClusterScenario):
    def site(self, configuration=HOSTED + MODULES):
        return self.node(configuration)

    def push(self, node, images, repository=APP):
        for tag, one in images.items():
            self.expect(node.push(repository, tag, one), 201)
        return images

    def broken(self, node, images):
        """The tags that cannot be pulled completely."""

        def is_whole(tag, one):
            parts = {f"manifests/{tag}": one.manifest, **{f"blobs/{d}": blob for d, blob in one.blobs.items()}}
            return all(node.ask("GET", f"/v2/{APP}/{path}").body == body for path, body in parts.items())

        return [tag for tag, one in images.items() if not is_whole(tag, one)]

    def wait_until_whole(self, node, images):
        wait_until(lambda: not self.broken(node, images), "all images can be pulled", 60)

    def wait_until_empty(self, node):
        wait_until(lambda: not quarantined(node), "the quarantine is empty", 60)


class Quarantine(Originals):
    def test_a_corrupt_layer_is_kept_until_it_is_repaired_or_deleted(self):
        node = self.site()
        images = self.push(node, {tag: image(tag) for tag in ("transient", "copied", "pushed", "deleted")})
        files = {tag: store(node) / "quarantine" / one.layer_digest[7:] for tag, one in images.items()}
        node.stop()
        for one in images.values():
            flip(blob_file(node, one.layer_digest), 1000)
        self.assertEqual(node.command("verify", check=False).returncode, 1)
        node.command("gc")
        flip(files["transient"], 1000)
        node.start()
        self.wait_until_whole(node, {"transient": images["transient"]})
        node.command("gc")
        self.assertEqual(self.broken(node, images), ["copied", "pushed", "deleted"])
        self.assertEqual([tag for tag, file in files.items() if file.exists()], ["copied", "pushed", "deleted"])
        self.assertEqual(node.command("verify", check=False).returncode, 1)

        files["copied"].write_bytes(images["copied"].layer)
        self.push(node, {"pushed": images["pushed"]})
        self.expect(node.ask("DELETE", f"/v2/{APP}/manifests/{images.pop('deleted').digest}"), 202)
        node.command("verify", check=False)
        self.wait_until_whole(node, images)
        self.assertEqual(quarantined(node), [])
        node.command("verify")

    def test_an_intact_file_repairs_damage_that_was_not_noticed_yet(self):
        node = self.site()
        images = self.push(node, {"v1": image("v1")})
        node.stop()
        flip(blob_file(node, images["v1"].layer_digest), 1000)
        (store(node) / "quarantine").mkdir(exist_ok=True)
        (store(node) / "quarantine" / images["v1"].layer_digest[7:]).write_bytes(images["v1"].layer)
        node.command("verify")
        node.start()
        self.assertEqual(self.broken(node, images), [])
        self.assertEqual(quarantined(node), [])

    def test_a_corrupt_manifest_is_restored_from_its_pack(self):
        node = self.site()
        images = self.push(node, {"v1": image("v1")})
        node.stop()
        damage = small_blob(node, images["v1"].digest)
        flip(*damage)
        node.start()
        self.assertEqual(self.broken(node, images), ["v1"])
        self.assertIn(images["v1"].digest[7:] + ".record", quarantined(node))
        node.wait_for_log(f"quarantined the pushed blob {images['v1'].digest}")
        node.command("gc")
        flip(*damage)
        node.command("verify", check=False)
        self.wait_until_whole(node, images)
        self.assertEqual(quarantined(node), [])

    def test_an_index_rebuild_prefers_the_repaired_record(self):
        node = self.site()
        images = self.push(node, {"v1": image("v1")})
        node.stop()
        flip(*small_blob(node, images["v1"].digest))
        node.start()
        self.assertEqual(self.broken(node, images), ["v1"])
        self.push(node, images)
        self.wait_until_empty(node)
        node.stop()
        lose_index(node)
        node.start()
        self.assertEqual(self.broken(node, images), [])

    def test_a_queued_push_with_a_corrupt_manifest_stays_queued(self):
        registry = self.serve(Registry())
        node = self.site(registry.table("far.test", 'push = ["anyone"]'))
        registry.down = True
        images = self.push(node, {"repaired": image("a"), "replaced": image("b")}, "far.test/app")
        node.stop()
        for one in images.values():
            flip(*small_blob(node, one.digest))
        self.assertEqual(node.command("verify", check=False).returncode, 1)
        node.command("gc")
        registry.down = False
        node.start()
        for tag in images:
            wait_until(lambda tag=tag: f"queued push of far.test/app:{tag} is refused" in node.log, "an alarm")
        later = self.push(node, {"replaced": image("c")}, "far.test/app")["replaced"]
        node.stop()
        for one in images.values():
            (store(node) / "quarantine" / one.digest[7:]).write_bytes(one.manifest)
        node.command("verify")
        node.start()
        wait_until(lambda: registry.digest("app", "repaired") == images["repaired"].digest, "the push arrives")
        self.push(node, {"last": image("d")}, "far.test/app")
        self.assertEqual(registry.digest("app", "replaced"), later.digest)
        self.assertEqual(quarantined(node), [])


class Recovery(Originals):
    def fill(self):
        """Returns a stopped node that has three images, a deleted one and a module."""
        node = self.site()
        self.expect(node.ask("PUT", ZIP, body=module_zip("corp.example/lib")), 201)
        self.images = self.push(node, {tag: image(tag) for tag in ("v0", "v1", "v2")})
        self.expect(node.ask("DELETE", f"/v2/{APP}/manifests/{self.images.pop('v0').digest}"), 202)
        self.images |= self.push(node, {"v3": image("v3")})
        node.stop()
        return node

    def expect_everything(self, node):
        """Checks the content, and that it is in the log again."""
        self.logs = ""
        for _ in range(2):
            node.start()
            node.command("gc")
            self.assertEqual(self.broken(node, self.images), [])
            self.assertEqual(node.ask("GET", ZIP).body, module_zip("corp.example/lib"))
            self.expect(node.ask("GET", f"/v2/{APP}/manifests/v0"), 404)
            self.logs += node.log
            node.stop()
            lose_index(node)

    def test_the_index_and_the_catalog_are_lost(self):
        node = self.fill()
        lose_index(node)
        self.expect_everything(node)

    def test_the_log_is_deleted(self):
        node = self.fill()
        (store(node) / "hosted.log").unlink()
        self.expect_everything(node)

    def test_a_bit_flips_in_the_middle_of_the_log(self):
        node = self.fill()
        log = store(node) / "hosted.log"
        flip(log, log.read_bytes().index(b"site/app\x02v1"))
        self.expect_everything(node)
        self.assertEqual(self.logs.count("the log of hosted content is corrupt"), 1)

    def test_the_log_has_a_torn_tail(self):
        node = self.fill()
        log = store(node) / "hosted.log"
        os.truncate(log, log.read_bytes().rindex(b"site/app\x02v3"))
        self.expect_everything(node)
        self.assertNotIn("corrupt", self.logs)

    def test_the_index_and_the_catalog_are_older_than_the_content(self):
        node = self.fill()
        node.command("gc")
        old = {path: path.read_bytes() for path in [*store(node).glob("index.sqlite*"), *store(node).glob("catalog*")]}
        node.start()
        self.images |= self.push(node, {"v4": image("v4")})
        node.stop()
        lose_index(node)
        for path, content in old.items():
            path.write_bytes(content)
        node.start()
        self.wait_until_whole(node, self.images)
        self.wait_until_empty(node)


def deduplicated(node):
    return {"sha256:" + key[1:].hex() for (key,) in rows(node, "select digest from blobs where place = 2")}


def wait_until_deduplicated(node, images):
    # The store deduplicates on an idle-priority thread, which a loaded machine would starve.
    for thread in map(int, os.listdir(f"/proc/{node.process.pid}/task")):
        try:
            os.sched_setscheduler(thread, os.SCHED_OTHER, os.sched_param(0))
            os.setpriority(os.PRIO_PROCESS, thread, os.nice(0))
        except OSError:
            continue
    layers = {one.layer_digest for one in images.values()}
    wait_until(lambda: layers <= deduplicated(node), "the layers are deduplicated", 180)


class Deduplication(Originals):
    def test_only_replicated_layers_are_deduplicated(self):
        shared = HOSTED.replace('"site"', '"shared"') + "copies = 2\n"
        node, peer = self.cluster(2, HOSTED + shared)
        sole = self.push(node, {f"v{n}": build(n) for n in range(2)})
        replicated = self.push(node, {f"v{n}": build(n) for n in range(2, 4)}, "shared/app")
        node.stop()
        node.configure(node.base + HOSTED + shared + DEDUPLICATE)
        node.start()
        # Blobs are deduplicated in the order of their last use, so the sole copies had their turn.
        wait_until_deduplicated(node, replicated)
        self.assertEqual(deduplicated(node), {one.layer_digest for one in replicated.values()})
        self.assertEqual(self.broken(node, sole), [])

        node.stop()
        flip(*last_byte(node, "select record from chunks order by refs desc limit 1"))
        self.assertEqual(node.command("verify", check=False).returncode, 1)
        node.start()
        self.wait_until_empty(node)
        peer.stop()
        for one in replicated.values():
            self.assertEqual(node.ask("GET", f"/v2/shared/app/blobs/{one.layer_digest}").body, one.layer)

    def test_deduplicated_sole_copies_survive_a_lost_index_and_a_transient_error(self):
        node = self.site(HOSTED + DEDUPLICATE + "deduplicate_sole_copies = true\n")
        images = self.push(node, {f"v{n}": build(n) for n in range(3)})
        wait_until_deduplicated(node, images)
        node.stop()
        node.configure(HOSTED)
        lose_index(node)
        node.command("verify")
        self.assertEqual(len(deduplicated(node)), 3)

        damage = last_byte(node, "select record from chunks order by refs desc limit 1")
        flip(*damage)
        self.assertEqual(node.command("verify", check=False).returncode, 1)
        node.command("gc")
        self.assertEqual(len(quarantined(node)), 3)
        flip(*damage)
        node.start()
        self.wait_until_whole(node, images)
        self.assertEqual(quarantined(node), [])
