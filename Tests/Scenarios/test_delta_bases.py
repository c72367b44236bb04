"""The sender chooses the bases of a delta by their content (Sources/Cache/deltas.md#bases)."""

import gzip
import io
import random
import tarfile
import zipfile
from pathlib import Path

from dates import at_date_of
from full_stores import FullStores
from harness import basic, token, token_table, wait_until
from layer_updates import APP, TAR, Link, UpdateScenario, below, changed, layers, metric
from upstreams import Image, descriptor, digest_of

OTHER = "registry.test/other"
HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\npull = ["anyone"]\n'
RELEASED = Path(__file__).parents[1] / "Data/releases/base-offer"
FILES = [random.Random(seed).randbytes(100_000) for seed in range(40)]
# With a limit, a site waits for the choice among other repositories' layers, however busy the machine is.
LIMITED = '[bandwidth]\nrate = "1 Gbit/s"\n'
NO_BASE = b"\x03\x05"


def archive(files):
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for data in files:
            entry = tarfile.TarInfo(digest_of(data)[7:])
            entry.size = len(data)
            tar.addfile(entry, io.BytesIO(data))
    return output.getvalue()


def image(*contents, kind="+gzip"):
    """An image with a layer for each list of files. Its `layer` is the last one."""
    blobs = [gzip.compress(archive(files), 6, mtime=0) if kind else archive(files) for files in contents]
    result = Image(digest_of(blobs[-1]), blobs[-1], layers=[descriptor(blob, TAR + kind) for blob in blobs])
    result.blobs.update({digest_of(blob): blob for blob in blobs})
    return result


def fixed(files):
    return [changed(data) for data in files]


def joined(**options):
    """An image of eight layers, and its next build with one."""
    return image(*([data] for data in FILES[:8]), **options), image(fixed(FILES[:8]), **options)


class Pulls(FullStores, UpdateScenario):
    def start(self, *images):
        self.source = self.registry(*images)
        self.office = self.node(self.upstream(self.source))
        self.shop, self.link = self.site(self.office)
        self.pull(self.shop, "v1", images[0])

    def pull_other(self, node, other):
        self.source.add("other", "v1", other)
        self.pull(node, "v1", other, repository=OTHER)

    def test_a_fix_on_top_uses_the_layer_with_its_files_and_not_those_of_its_size(self):
        lower = FILES[:20], FILES[20:25], FILES[25:30]
        new = image(*lower, fixed(FILES[3:8]))
        self.start(image(*lower), new)
        self.assertLess(self.update(self.shop, self.link, new), 0.03)

    def test_a_parent_fetches_the_layer_below_a_fix(self):
        new = image(FILES[:10], fixed(FILES[3:8]))
        self.start(image(FILES[:10]), new)
        self.replace_office()
        self.assertLess(self.update(self.shop, self.link, new), 0.03)

    def test_a_split_layer(self):
        new = image(fixed(FILES[:4]), fixed(FILES[4:8]), fixed(FILES[8:20]))
        self.start(image(FILES[:20], FILES[20:24]), new)
        self.assertLess(self.update(self.shop, self.link, new), 0.03)

    def test_sites_with_different_images_share_the_delta_of_joined_layers(self):
        old, new = joined()
        self.start(old, new)
        second, link = self.site(self.office)
        self.pull(second, "v1", old)
        before = layers(second)["whole"].get("no_base", 0)
        self.pull_other(second, image(FILES[20:24]))
        self.assertEqual(layers(second)["whole"]["no_base"], before + 1)
        self.assertLess(self.update(self.shop, self.link, new), 0.03)
        self.assertLess(self.update(second, link, new), 0.03)
        self.assertEqual(metric(self.office, "layer_deltas_computed_total"), 1)

    def test_a_dependency_that_another_repository_has_in_a_jar(self):
        def jar(level):
            output = io.BytesIO()
            with zipfile.ZipFile(output, "w", zipfile.ZIP_DEFLATED, compresslevel=level) as entries:
                for number, data in enumerate(FILES[10:14]):
                    entries.writestr(f"{number}.class", data.hex())
            return output.getvalue()

        new = image([*FILES[:4], jar(6)])
        self.start(image(FILES[:8]), new)
        self.pull_other(self.shop, image([*FILES[20:28], jar(1)]))
        self.assertLess(self.update(self.shop, self.link, new), 0.03)

    def test_a_second_hosted_repository_uses_the_layers_of_the_first(self):
        first, second = image(FILES[:12]), image(fixed(FILES[:5]))
        office = self.node(HOSTED)
        shop, link = self.site(office, LIMITED + '[[access.rule]]\ncontent = "oci/site"\nwho = "anyone"\ngrant = "private"\n')
        self.expect(office.push("site/first", "v1", first), 201)
        self.pull(shop, "v1", first, repository="site/first")
        self.expect(office.push("site/second", "v2", second), 201)
        self.assertLess(self.update(shop, link, second, repository="site/second"), 0.03)

    @at_date_of("base-offer")
    def test_the_offer_of_a_release_is_understood(self):
        old, new = joined(kind="")
        office = self.node(self.upstream(self.registry(old, new)))
        self.pull(office, "v1", old)
        self.pull(office, "v2", new)
        path = (RELEASED / "request.txt").read_text().strip()
        wait_until(lambda: office.ask("GET", path).body[:1] == b"\x02", "the delta is available")
        status = office.ask("GET", path).body
        self.assertEqual(sum(bytes.fromhex(digest[7:]) in status for digest in old.blobs), 8)

    def test_an_offered_layer_is_used_only_if_the_client_may_read_it(self):
        old, new = image(FILES[:4]), image(fixed(FILES[:4]))
        source = self.registry(old, logins=[basic("node", "secret")])
        source.add("public/app", "v2", new)
        office = self.node()
        login = f'user = "node"\npassword_file = "{office.write("password", "secret")}"'
        rule = f'[[access.rule]]\ncontent = "oci/{APP}"\nwho = "token:shop"\ngrant = "private"\n'
        office.configure(token_table("shop") + rule + self.upstream(source, login))
        office.start()
        self.pull(office, "v1", old, token("shop"))
        self.pull(office, "v2", new, repository="registry.test/public/app")

        def status(offer, login=None):
            return office.ask("GET", f"/v2/public/app/_deltas/{new.layer_digest}?ns=registry.test&{offer}", login)

        prefix, whole = old.layer_digest[7:15], bytes.fromhex(old.layer_digest[7:])
        wait_until(lambda: whole in status(f"other=app@{prefix}", token("shop")).body, "the base is chosen")
        for offer in f"other=app@{prefix}", f"related={prefix}", "other=app@00000000":
            self.assertEqual(status(offer).body, NO_BASE)
        for offer in "related=123", "other=app@nonsense", "related=" + ".".join([prefix] * 129):
            self.expect(status(offer), 400)


class OtherTransfers(FullStores, UpdateScenario):
    def test_a_neighbor_has_the_base_in_another_repository(self):
        other, new = image(FILES[:12]), image(fixed(FILES[:5]))
        source = self.registry(new)
        source.add("other", "v1", other)
        shop = ("shop", "copies = 1", below("cluster") + LIMITED)
        _, first, second = self.zones(("office", "parent = true", self.upstream(source)), shop, shop)
        self.pull(second, "v1", other, repository=OTHER)
        self.pull(first, "v1", new)
        self.assert_delta(first)

    def test_a_replica_of_joined_layers(self):
        office, shop = self.zones(*[(zone, "", HOSTED + "replicas = 2\n") for zone in ("office", "shop")])
        for tag, build in zip(("v1", "v2"), joined(), strict=True):
            self.expect(shop.push("site/app", tag, build), 201)
        self.assert_delta(office)

    def test_a_push_of_joined_layers(self):
        office = self.node(HOSTED)
        link = self.serve(Link(office))
        shop = self.node(f'[[registry.upstream]]\nname = "site"\nurl = "{link.url}"\npush = ["anyone"]\n')
        for tag, build in zip(("v1", "v2"), joined(), strict=True):
            self.expect(shop.push("site/app", tag, build), 201)
            path = f"/v2/site/app/manifests/{tag}"
            wait_until(lambda path=path: office.ask("GET", path).status == 200, "the push arrives")
            self.pull(office, tag, build, repository="site/app")
        self.assert_delta(shop)

    @at_date_of("base-offer")
    def test_a_bundle_has_as_many_bases_as_the_importer_can_apply(self):
        old, new = joined(kind="")
        source = self.registry(new)
        source.add("other", "v1", old)
        office, ship = self.node(self.upstream(source)), self.node(self.upstream(source))
        for node in office, ship:
            self.pull(node, "v1", old, repository=OTHER)
        self.pull(office, "v1", new)
        source.blobs.clear()
        bundle = office.folder / "bundle"

        def share(inventory):
            office.command("export", "-o", bundle, "--inventory", inventory, "--deltas", f"{APP}:v1")
            return bundle.stat().st_size / len(new.layer)

        earlier = "\n".join(["edgenode inventory 1", *old.blobs, f"end {len(old.blobs)}\n"])
        self.assertAlmostEqual(share(office.write("earlier", earlier)), 4 / 8, delta=0.03)
        self.assertLess(share(RELEASED / "inventory"), 0.03)
        self.assertLess(share(office.write("current", ship.command("inventory").stdout)), 0.03)
        ship.command("import", "--trust", office.command("key").stdout.split()[0], bundle)
        self.pull(ship, "v1", new)
