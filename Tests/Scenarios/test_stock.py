"""The head office has what it has released (docs/fleet/rollouts.md, "What the head office keeps")."""

import json
import random
import shutil
import threading

from dates import at_date_of
from harness import ROOT, wait_until
from hosted_images import signature_tag
from layer_updates import APP, build
from rollouts import FAST, RolloutScenario, fleet, progress, site_of
from sites import SiteScenario
from test_hosted_health import flip_bit
from test_second_node import NodesScenario
from upstreams import INDEX, Image, ModuleProxy, Registry, descriptor, digest_of, error

RELEASED = ROOT / "Tests/Data/releases/platforms"
NORTH = 'platforms = ["linux/arm64"]\n'


class Platforms:
    """An index with an image for each architecture."""

    def __init__(self, seed, *architectures):
        self.images = {name: Image(f"{seed} {name}") for name in architectures or ("amd64", "arm64", "386", "s390x")}
        entries = [{**descriptor(image.manifest, image.type), "platform": {"os": "linux", "architecture": name}} for name, image in self.images.items()]
        self.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        self.digest, self.type, self.blobs = digest_of(self.manifest), INDEX, {}

    def add_to(self, registry, repository, tag):
        for image in self.images.values():
            registry.add(repository, image.digest, image)
        registry.add(repository, tag, self)
        return self

    def fetched_from(self, registry):
        return {name for name, image in self.images.items() if image.layer_digest in str(registry.requests)}


def stock(office):
    return fleet(office)["rollouts"][0]["stock"]


def stocked(office, state="complete", platform=None):
    """Waits until the head office shows this state, for this platform among others."""

    def found():
        now = stock(office)
        return now["state"] == state and (not platform or platform in now["platforms"]) and now

    return wait_until(found, f"the stock is {state}")


def problems(node):
    return {problem["code"]: problem for problem in json.loads(node.command("status", "--json", check=False).stdout)["node"].get("active_problems", [])}


def prune(registry):
    registry.manifests.clear()
    registry.blobs.clear()


def compose(node, platform):
    return node.write("compose.yaml", f"services:\n  scale:\n    image: {APP}:v1\n    platform: {platform}\n")


class Stocking(RolloutScenario):
    def test_a_release_outlasts_the_cleanup_of_its_registry(self):
        self.office(more=FAST)
        index = Platforms("first").add_to(self.source, "app", "v1")
        signature = Image("signature")
        self.source.add("app", signature_tag(index), signature)
        self.create()
        self.assertEqual(index.fetched_from(self.source), {"amd64", "arm64"})
        prune(self.source)

        shop = self.shop("shop-a", NORTH)
        self.reaches("shop-a", "complete")
        self.cut(shop)
        self.pull(shop, index.images["arm64"].digest, index.images["arm64"])
        self.pull(shop, signature_tag(index), signature)
        self.assertEqual(stocked(self.hq)["revisions"], [{"revision": 1, "state": "complete", "missing_count": 0}])

    def test_what_is_missing_is_shown_until_it_arrives(self):
        gone, intact = Image("gone"), Image("intact")
        self.office(gone, intact, more=FAST)
        self.source.hook = lambda request: gone.layer_digest in request.path and error(404, "BLOB_UNKNOWN")
        created = self.hq.command("rollout", "create", "till", "--from", f"{APP}:v1", "--from", f"{APP}:v2", "--to", "shop-*")
        lack = "the head office lacks 1 image or module of revision 1"
        self.assertIn(f"warning: {lack}", created.stderr)
        self.assertIn(intact.layer_digest, str(self.source.requests))

        self.restart(self.hq)
        (missing,) = stocked(self.hq, "incomplete")["revisions"][0]["missing"]
        self.assertEqual(missing["name"], f"{APP}:v1")
        self.assertIn(gone.layer_digest, missing["reason"])
        self.assertRegex(self.hq.command("rollout", "status", "till").stdout, f"{lack}.*\n  {APP}:v1: .*404")
        self.assertIn(lack[1:].encode(), self.hq.ask("GET", "/?rollout=till").body)
        self.assertIn(f"{APP}:v1", problems(self.hq)["rollout_content_missing"]["text"])

        self.create(source=f"{APP}:v2")
        wait_until(lambda: set(problems(self.hq)) == {"rollback_content_missing"}, "only the earlier revision is incomplete")
        self.assertIn(f"the head office lacks parts of {APP}:v1", self.hq.command("rollout", "rollback", "till").stderr)

        self.source.hook = lambda request: None
        self.hq.command("reload")
        stocked(self.hq)
        self.assertEqual(problems(self.hq), {})

    def test_a_new_platform_is_fetched_for_all_revisions(self):
        self.office(more=FAST)
        self.shop("shop-a", NORTH)
        self.shop("lab", 'platforms = ["linux/s390x"]\n')
        wait_until(lambda: site_of(self.hq, "shop-a") and site_of(self.hq, "lab"), "the sites have reported")
        builds = []
        for seed in "old", "new":
            builds.append(Platforms(seed).add_to(self.source, "app", "v1"))
            self.create()
        self.assertEqual([index.fetched_from(self.source) for index in builds], [{"arm64"}] * 2)
        self.shop("shop-b", 'platforms = ["linux/386"]\n')
        self.assertEqual(stocked(self.hq, platform="linux/386")["platforms"], ["linux/386", "linux/arm64"])
        self.assertEqual([index.fetched_from(self.source) for index in builds], [{"arm64", "386"}] * 2)

    def test_a_download_that_stalls_ends_the_wait_but_is_not_shown_as_complete(self):
        image, released = Image("slow"), threading.Event()
        self.addCleanup(released.set)
        self.office(image)
        self.source.hook = lambda request: image.layer_digest in request.path and not released.wait(60)
        created = self.hq.command("rollout", "create", "till", "--from", f"{APP}:v1", "--to", "shop-*")
        self.assertIn("warning: the head office is fetching 1 image or module of revision 1", created.stderr)
        self.assertNotEqual(stock(self.hq)["state"], "complete")
        released.set()
        stocked(self.hq)

    def test_a_corrupt_layer_is_fetched_again(self):
        image = Image("large", random.Random(1).randbytes(2_000_000))
        self.office(image, more="[store]\nscrub_rate = 0\n")
        self.create()
        flip_bit(self.hq, image)
        self.source.requests.clear()
        self.hq.command("verify", check=False)
        wait_until(lambda: image.layer_digest in str(self.source.requests), "the layer is requested again", 60)
        wait_until(lambda: stock(self.hq)["state"] == "complete", "the layer is stored")
        prune(self.source)
        self.pull(self.hq, image.digest, image)

    def test_a_full_store_is_named_and_causes_no_repeated_downloads(self):
        image = Image("large", random.Random(1).randbytes(70_000_000))
        self.office(image, more='[store]\ncapacity = "64 MiB"\n')
        self.create()
        wait_until(lambda: "beside its pinned content" in json.dumps(stock(self.hq)), "the space is measured")
        self.source.requests.clear()
        self.create()
        self.assertNotIn(image.layer_digest, str(self.source.requests))
        self.hq.configure(self.upstream(self.source))
        self.hq.command("reload")
        stocked(self.hq)

    @at_date_of("platforms")
    def test_the_released_formats_open(self):
        office = self.node()
        shutil.copytree(RELEASED / "office", office.folder / ".local/share/edgenode")
        registry = self.serve(Registry())
        (office.folder / ".local/share/edgenode/node.key").chmod(0o600)
        office.configure(self.upstream(registry))
        office.start()
        history = json.loads(office.command("rollout", "history", "till", "--json").stdout)
        self.assertEqual(history["revisions"][0]["images"][0]["platforms"], ["linux/386"])
        self.assertEqual(stocked(office, "incomplete")["platforms"], ["linux/arm/v7", "linux/arm64"])


class DeletedTags(RolloutScenario):
    def release(self, *words, check=True):
        return self.hq.command("rollout", "create", "till", "--to", "shop-*", "--from", f"{APP}:v1", *words, check=check)

    def test_a_hotfix_keeps_the_digest_of_a_deleted_tag(self):
        database, till, fix = Image("database"), Image("till"), Image("fix")
        self.office(database, till)
        self.release("--from", f"{APP}:v2")
        prune(self.source)
        self.source.add("app", "v3", fix)

        self.assertIn(f"{APP}:typo: 404", self.release("--from", f"{APP}:typo", check=False).stderr)
        self.assertIn(f"no longer has {APP}:v1", self.release("--from", f"{APP}:v3", "--dry-run").stderr)
        created = self.release("--from", f"{APP}:v3", "--strict", "--json")
        self.assertIn(f"keeps the digest of revision 1: {database.digest}", created.stderr)
        self.assertEqual(json.loads(created.stdout)["deleted_tags"], [f"{APP}:v1"])
        shop = self.shop("shop-a")
        self.reaches("shop-a", "complete")
        self.cut(shop)
        self.assert_runs(shop, "v1", database)
        self.assert_runs(shop, "v3", fix)
        # Only the earlier revision has this tag.
        self.assertIn(f"keeps the digest of revision 1: {till.digest}", self.release("--from", f"{APP}:v2*").stderr)

    def test_a_refusal_is_no_deletion(self):
        image = Image("database")
        self.office(image)
        self.release()
        self.source.hook = lambda request: "/manifests/v1" in request.path and error(403, "DENIED")
        refused = self.release("--window", "01:00-02:00", check=False)
        self.assertNotIn("no longer has", refused.stderr)
        self.assertRegex(refused.stderr, f"name it {APP}:v1@{image.digest}")

    def test_a_refresh_goes_on_and_names_the_tag(self):
        database = Image("database")
        self.office(database, Image("till"))
        self.release("--from", f"{APP}:v2", "--refresh", "1s")
        del self.source.manifests["app", "v1"]
        self.source.add("app", "v2", Image("fix"))
        wait_until(lambda: fleet(self.hq)["rollouts"][0]["revision"] == 2, "the other image is refreshed")
        self.assertIn(f"{APP}:v1@{database.digest}", fleet(self.hq)["rollouts"][0]["images"])
        wait_until(lambda: "rollout_tag_deleted" in problems(self.hq), "the tag is named")
        self.hq.command("rollout", "rollback", "till")
        self.assertEqual(problems(self.hq), {})

    def test_a_deleted_module_does_not_block_a_revision(self):
        proxy = self.serve(ModuleProxy())
        self.office(Image("old"), more=f'[go]\nupstreams = "{proxy.url}"\n')
        program = self.hq.write("go.mod", "module till.test\ngo 1.22\nrequire lib.test/a v1.0.0\n")
        sources = "--toolchain", "none", "--from", program, "--from", "lib.test/b@v1.0.0", "--from", "lib.test/c@latest"
        self.release(*sources)
        proxy.hook = lambda request: (410, {"Content-Type": "text/plain"}, b"gone")
        self.source.add("app", "v1", Image("fix"))
        change = json.loads(self.release(*sources, "--strict", "--json").stdout)
        self.assertEqual((change["revision"], len(change["details"]["modules"])), (2, 3))
        self.assertEqual(stock(self.hq)["state"], "complete")


class ComposePlatforms(RolloutScenario):
    def test_a_rollout_brings_the_named_platform_to_the_sites(self):
        self.office()
        index = Platforms("scale").add_to(self.source, "app", "v1")
        shop = self.shop("shop-a", NORTH)
        refused = self.hq.command("rollout", "create", "till", "--to", "*", "--from", compose(self.hq, "linux/riscv64"), check=False)
        self.assertRegex(refused.stderr, r"compose.yaml:3: .*no image for the platform linux/riscv64")
        self.create()
        change = self.create("--strict", source=compose(self.hq, "linux/386"))
        self.assertEqual(change["diff"]["changes"][0]["new"], f"{index.digest} linux/386")
        prune(self.source)
        wait_until(lambda: progress(self.hq, "shop-a").get("active_revision") == 2, "the revision is active")
        self.cut(shop)
        for name in "386", "arm64":
            self.pull(shop, index.images[name].digest, index.images[name])

    def test_warming_keeping_and_exporting(self):
        node = self.office()
        index = Platforms("scale", "arm64", "386", "s390x").add_to(self.source, "app", "v1")
        file = compose(node, "linux/386")
        export = "export", "-o", node.folder / "bundle", file
        node.command("warm", "--platform", "linux/arm64", f"{APP}:v1")
        self.assertIn("edgenode warm --platform linux/386", node.command(*export, check=False).stderr)
        node.command("warm", file)
        self.assertEqual(index.fetched_from(self.source), {"arm64", "386"})
        node.command(*export, "--platform", "linux/arm64")
        self.assertIn(index.images["386"].layer, (node.folder / "bundle").read_bytes())

        node.configure(self.upstream(self.source) + f'[keep]\nimages = ["{compose(node, "linux/s390x")}"]\n')
        node.command("reload")
        wait_until(lambda: "s390x" in index.fetched_from(self.source), "[keep] fetches the platform")


class Enrolled(SiteScenario):
    def test_the_distributed_platforms_of_a_site_that_is_off_count(self):
        registry = self.serve(Registry())
        hq = self.head_office(registry.table("registry.test") + FAST)
        index = Platforms("first").add_to(registry, "app", "v1")
        self.add_site("shop-a")
        hq.command("rollout", "create", "till", "--from", f"{APP}:v1", "--to", "shop-*")
        self.site("config", "shop-a", "--set", "fleet.platforms=linux/386")
        stocked(hq, platform="linux/386")
        self.assertEqual(index.fetched_from(registry), {"amd64", "arm64", "386"})

    def test_a_rollout_that_is_removed_and_created_again_leaves_no_problem(self):
        hq = self.head_office(options=["--site-scope", "rollouts"])
        self.enrolled_shop("shop-a")
        data = random.Random(1).randbytes(150_000)
        for number in range(3):
            if number:
                hq.command("rollout", "remove", "till")
            self.expect(hq.push("site/till", "stable", build(data + bytes([number]), number), hq.ci), 201)
            hq.command("rollout", "create", "till", "--from", "site/till:stable", "--to", "shop-*")
            hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertEqual((site_of(hq, "shop-a")["state"], progress(hq, "shop-a").get("whole_layers")), ("ok", None))


class SeveralNodes(NodesScenario):
    def test_every_node_has_the_release(self):
        registry = self.serve(Registry())
        one, two = self.head_office(registry.table("registry.test") + FAST), self.new_machine("hq-2")
        self.add_site("shop-a")
        outside, hosted = Image("outside"), Image("hosted")
        registry.add("app", "v1", outside)
        self.expect(one.push("site/till", "1", hosted, one.ci), 201)
        one.command("rollout", "create", "till", "--from", f"{APP}:v1", "--from", "site/till:1", "--to", "shop-*")
        prune(registry)

        two.write("cluster.toml", (two.folder / "cluster.toml").read_text() + registry.table("registry.test"))
        two.command("join", json.loads(one.command("setup", "--add-node", "127.0.0.1", "--json").stdout)["token"])
        two.start()
        wait_until(lambda: fleet(two)["rollouts"], "the rollout is replicated")
        stocked(two)
        one.stop()
        self.assertEqual(self.expect(two.ask("GET", f"/v2/{APP}/blobs/{outside.layer_digest}", one.ci), 200).body, outside.layer)
