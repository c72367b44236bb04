"""Pins, immutable tags, rollouts and `[keep]` protect hosted content on every node, from every kind of deletion."""

import json
import shutil
import tarfile
from pathlib import Path

from dates import at_date_of
from harness import token, token_table, wait_until
from hosted_images import APP, DeletionScenario, hosted, referrer, rule, signature_tag
from layer_updates import below
from rollouts import FAST, advised, key_of, pins, site_of
from upstreams import Image, Index, module_zip

REPLICATED = hosted("replicas = 2")
IMMUTABLE = 'immutable_tags = ["v*"]\n'


def alarms(node):
    return node.command("alarms", check=False).stdout


def uses(node):
    return json.loads(node.command("rm", "--dry-run", "--json", APP, check=False).stdout)["pins"]


def reload(node, text):
    node.configure(getattr(node, "base", "") + text)
    node.command("reload")


class Pins(DeletionScenario):
    def test_a_pin_stops_every_deletion_on_every_node_and_survives_its_disk(self):
        one, two = nodes = self.cluster(2, REPLICATED + rule("keep_last = 1"))
        platform = Image("platform")
        index = self.push(one, "1", Index(platform), platform)
        self.push(one, "2", Image("2"))
        one.command("pin", f"{APP}:1")
        one.stop()
        shutil.rmtree(next(one.folder.rglob("hosted.log")).parent)
        one.start()
        self.wait_for_peers(nodes)
        for node in nodes:
            wait_until(lambda node=node: node.command("retention", check=False).returncode == 0, "retention runs")
            self.assertEqual(pins(node), [f"oci/{APP}:1"])
            self.assertIn("edgenode unpin", self.refused(node, 1, "rm", "--yes", APP))
            for name in ("1", index.digest, platform.digest):
                self.assertIn(b"edgenode unpin", self.delete(node, name, 409).body)
            self.expect(node.ask("DELETE", f"/v2/{APP}/blobs/{platform.layer_digest}"), 409)
            self.assert_pullable(node, index, platform)
        two.command("unpin", f"{APP}:1")
        self.delete(one, index.digest)

    def test_a_module_is_pinned_on_one_node_and_unpinned_on_another(self):
        one, two = self.cluster(2, '[[go.hosted]]\nmodules = ["corp.test/*"]\npush = ["anyone"]\nreplicas = 2\n')
        self.expect(one.ask("PUT", "/corp.test/lib/@v/v1.0.0.zip", body=module_zip("corp.test/lib", "v1.0.0")), 201)
        one.command("pin", "corp.test/lib", "other.test/lib")
        self.assertEqual(pins(two), ["go/corp.test/lib@*"])
        self.assertIn("edgenode unpin", self.refused(two, 1, "rm", "corp.test/lib@v1.0.0"))
        two.command("unpin", "corp.test/lib")
        wait_until(lambda: len(pins(one)) == 1, "the pin leaves the first node's store")
        one.command("rm", "corp.test/lib@v1.0.0")

    def test_a_backup_has_the_pins(self):
        node, spare = self.node(hosted()), self.node()
        self.push(node, "1", Image("1"))
        node.command("pin", f"{APP}:*")
        node.command("backup", node.folder / "backup")
        spare.configure(hosted())
        spare.command("restore", "--no-identity", node.folder / "backup")
        spare.start()
        self.delete(spare, "1", 409)

    @at_date_of("protections")
    def test_the_released_records_are_read(self):
        node = self.node()
        with tarfile.open(Path(__file__).parents[1] / "Data/releases/protections/store.tar.gz") as archive:
            archive.extractall(node.folder / "data")
        node.base = f'[node]\ndata_dir = "{node.folder}/data"\n'
        node.configure(node.base + REPLICATED)
        node.start()
        for tag, reason in [("v1", b"`immutable_tags` on office"), ("pinned", b"pinned;"), ("rollout", b"till on office")]:
            self.assertIn(reason, self.delete(node, tag, 409).body)
        self.assertIn("retention is paused", node.command("status", check=False).stdout)
        reload(node, REPLICATED + IMMUTABLE + rule('tags = ["b*"]\nkeep_last = 0'))
        for number in range(4):
            self.push(node, f"b{number}", Image(number))
        self.assertIn("deleted 4 tags", node.command("retention").stdout)

    @at_date_of("holds")
    def test_the_released_name_sets_and_owners_are_read(self):
        node = self.node()
        with tarfile.open(Path(__file__).parents[1] / "Data/releases/holds/data.tar.gz") as archive:
            archive.extractall(node.folder / "data")
        node.configure(f'[node]\ndata_dir = "{node.folder}/data"\n{hosted()}')
        for tag, owner in [("1", "[keep] on north, south"), ("2", "[keep] on south"), ("3", "warm --pin")]:
            self.assertIn(owner, self.refused(node, 1, "rm", "--yes", f"{APP}:{tag}"))


class Merges(DeletionScenario):
    def test_a_deletion_that_missed_a_protection_is_undone(self):
        one, two = nodes = self.cluster(2, REPLICATED + IMMUTABLE)
        platform = Image("platform")
        release = self.push(one, "build", Index(platform), platform)
        signatures = [self.push(one, None, referrer("a", release)), self.push(one, signature_tag(release), Image("b"))]
        pinned, other = self.push(one, "pinned", Image("pinned")), self.push(one, "other", Image("other"))
        one.stop()
        self.push(two, "v1", release)
        two.command("pin", f"{APP}:pinned")
        two.stop()
        one.command("rm", "--yes", APP)
        one.command("gc", "--purge")
        for node in nodes:
            node.start()
        expected = ["pinned", signature_tag(release), "v1"]
        wait_until(lambda: all(self.tags(node) == expected for node in nodes), "the nodes converge")
        self.assertIn("undid the deletion", alarms(one) + alarms(two))
        for node in nodes:
            node.command("gc", "--purge")
            self.assert_pullable(node, release, platform, pinned, *signatures)
            self.assert_deleted(node, other)

    def test_an_immutable_tag_that_a_lenient_node_moved_returns(self):
        strict, lenient = nodes = self.cluster(2, REPLICATED + IMMUTABLE)
        release = self.push(strict, "v1", Image("release"))
        strict.stop()
        reload(lenient, REPLICATED)
        lenient.command("retention", "--forget", "n1")
        self.push(lenient, "v1", Image("rebuild"))
        strict.start()
        path = f"/v2/{APP}/manifests/v1"
        wait_until(lambda: all(node.ask("GET", path).body == release.manifest for node in nodes), "the tag returns")
        self.assertIn(f"protected content: {APP}:v1", alarms(strict))

    def test_a_deletion_between_two_pins_stays(self):
        one, two = self.cluster(2, REPLICATED)
        for tag in "12":
            self.push(one, tag, Image(tag))
        one.command("pin", f"{APP}:*")
        two.stop()
        one.command("unpin", f"{APP}:*")
        one.command("rm", "--yes", f"{APP}:1")
        one.command("pin", f"{APP}:*")
        two.start()
        wait_until(lambda: self.tags(two) == ["2"], "the deletion arrives")
        self.assertNotIn("undid", alarms(two))


class Settings(DeletionScenario):
    def test_the_strictest_immutability_applies_and_other_rules_pause_retention(self):
        strict, lenient = nodes = self.cluster(2, REPLICATED + IMMUTABLE)
        for tag in ("v1", "b1", "b2"):
            self.push(strict, tag, Image(tag))
        reload(lenient, REPLICATED + rule("keep_last = 1"))
        self.assertIn("of n1 differ", self.refused(lenient, 1, "retention", "--yes"))
        self.assertIn("retention is paused", alarms(lenient))
        for node in nodes:
            self.assertIn("retention is paused", node.command("status", check=False).stdout)
        self.assertIn(b"`immutable_tags` on n1", self.delete(lenient, "v1", 409).body)
        self.expect(lenient.push(APP, "v1", Image("other")), 409)
        self.refused(lenient, 77, "rm", "--yes", f"{APP}:v1")

        for node in nodes:
            reload(node, REPLICATED + IMMUTABLE + rule("keep_last = 1"))
        lenient.command("retention")
        self.assertEqual(self.tags(strict), ["b2", "v1"])

        strict.stop()
        reload(lenient, REPLICATED)
        self.delete(lenient, "v1", 409)
        lenient.command("retention", "--forget", "n1")
        self.delete(lenient, "v1")


class InUse(DeletionScenario):
    def shop(self, office, *names, name="shop"):
        images = ", ".join(f'"{image}"' for image in names)
        return self.node(f'[node]\nname = "{name}"\n{below(office.url)}{FAST}[keep]\nimages = [{images}]\ninterval = "1s"\n')

    def test_rollouts_and_keep_protect_their_tags_on_all_replicas(self):
        table = REPLICATED + rule("keep_last = 1")
        office, replica = self.cluster(2, table)
        images = {tag: self.push(office, tag, Image(tag)) for tag in ("shop", "keep", "rollout", "unused", "last")}
        office.command("rollout", "create", "till", "--from", f"{APP}:rollout", "--to", "none")
        reload(office, table + f'[keep]\nimages = ["{APP}:keep"]\n')
        shop = self.shop(office, f"{APP}:shop")
        wait_until(lambda: {f"oci/{APP}:shop", f"oci/{APP}:keep"} <= set(uses(replica)), "the uses are recorded")
        shop.stop()
        replica.command("retention")
        self.assertEqual(self.tags(replica), ["keep", "last", "rollout", "shop"])
        for node in office, replica:
            for name in f"{APP}:rollout", f"{APP}@{images['rollout'].digest}":
                self.assertIn("rollout till on n1", self.refused(node, 1, "unpin", name))
        rollout = self.refused(replica, 1, "rm", "--yes", f"{APP}:rollout")
        self.assertIn("rollout till on n1", rollout)
        self.assertNotIn("unpin", rollout)
        self.push(office, "shop", Image("moved"))
        site = self.delete(replica, images["shop"].digest, 409).body.decode()
        self.assertIn("[keep] on shop", site)

        office.command(*advised(site, "fleet"))
        office.command(*advised(rollout, "rollout"))
        reload(office, table)
        wait_until(lambda: not uses(replica), "the uses end")
        replica.command("rm", "--yes", APP)

    def test_the_holds_of_a_node_are_released_only_once_it_is_gone(self):
        office, replica = self.cluster(2, REPLICATED)
        self.push(office, "1", Image("1"))
        office.command("rollout", "create", "till", "--from", f"{APP}:1", "--to", "none")
        wait_until(lambda: uses(replica), "the use is recorded")
        forget = advised(self.refused(replica, 1, "rm", "--yes", APP), "retention")
        replica.command(*forget)
        self.delete(replica, "1", 409)
        office.stop()
        replica.stop()
        replica.start()
        # The status depends on whether the replica has noted its peer again since it forgot it.
        replica.command("retention", "--forget", "n1", check=False)
        self.delete(replica, "1", 409)
        replica.command(*forget)
        replica.command("rm", "--yes", APP)

    def test_sites_with_the_same_images_share_their_protection(self):
        office = self.node(hosted())
        self.push(office, "1", Image("1"))
        shops = [self.shop(office, f"{APP}:1", name=name) for name in ("north", "south")]
        wait_until(lambda: "on north, south" in office.command("why", f"{APP}:1").stdout, "both sites report")
        for node in *shops, office:
            node.stop()
        office.start()
        office.command("fleet", "forget", "north")
        self.assertIn(b"[keep] on south;", self.delete(office, "1", 409).body)
        office.stop()
        next(office.folder.rglob("reports")).unlink()
        office.start()
        self.delete(office, "1", 409)
        office.command("fleet", "forget", "south")
        self.delete(office, "1")

    def test_a_sites_active_revision_is_protected_after_the_office_forgot_it(self):
        office = self.node(hosted())
        self.push(office, "1", Image("1"))
        shop = self.node(f'[node]\nname = "shop"\n{below(office.url)}{FAST}trusted_keys = ["{key_of(office)}"]\n')
        office.command("rollout", "create", "till", "--from", f"{APP}:1", "--to", "shop")
        wait_until(lambda: "on shop" in self.refused(office, 1, "rm", "--dry-run", APP), "the site reports its image")
        shop.stop()
        office.command("rollout", "remove", "till")
        self.assertIn(b"on shop", self.delete(office, "1", 409).body)
        shop.start()
        wait_until(lambda: not uses(office), "the site has dropped the rollout")

    def test_a_site_protects_only_what_it_may_pull(self):
        office = self.node(hosted())
        self.push(office, "1", Image("1"))
        shop = self.shop(office, f"{APP}:1")
        wait_until(lambda: len(uses(office)) == 2, "the site's image is protected")
        reload(office, hosted().replace("anyone", "token:ci") + token_table("ci"))
        shop.stop()
        office.command("fleet", "forget", "shop")
        shop.start()
        wait_until(lambda: site_of(office, "shop"), "the site reports again")
        self.assertEqual(uses(office), [])
        self.expect(office.ask("DELETE", f"/v2/{APP}/manifests/1", token("ci")), 202)
