"""The arm64 program, under qemu-user, works together with the amd64 program."""

import json

import test_layer_deltas
from emulation import TwoArchitectures, needs_arm64
from harness import Node, wait_until
from layer_updates import UpdateScenario, build, changed, layers, program
from other_programs import DeltasBetweenPrograms
from sites import SiteScenario
from upstreams import INDEX, Image, Index, descriptor, digest_of


class Release(Index):
    """An index with a build for each architecture. Every build after the first is a small change to it."""

    def __init__(self, number: int) -> None:
        self.images: dict[str, Image] = {}
        for seed, name in enumerate(("amd64", "arm64"), 1):
            data = program(1_000_000, seed)
            self.images[name] = build(data if number == 1 else changed(data, number), 10 * number + seed)
        entries = [
            {**descriptor(image.manifest, image.type), "platform": {"os": "linux", "architecture": name}}
            for name, image in self.images.items()
        ]
        self.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        self.digest, self.type, self.blobs = digest_of(self.manifest), INDEX, {}


@needs_arm64
class Deltas(TwoArchitectures, DeltasBetweenPrograms):
    def test_from_amd64_to_arm64(self) -> None:
        self.check(self.amd64, self.arm64)

    def test_from_arm64_to_amd64(self) -> None:
        self.check(self.arm64, self.amd64)


@needs_arm64
class Peers(TwoArchitectures, UpdateScenario):
    def test_each_serves_the_content_of_the_other(self) -> None:
        images = [build(program(2_000_000, seed), seed, bytes, "") for seed in (1, 2)]
        source, self.programs = self.registry(*images), [self.amd64, self.arm64]
        nodes = self.cluster(2, self.upstream(source))
        for number, (node, image) in enumerate(zip(nodes, images, strict=True), 1):
            self.pull(node, f"v{number}", image)
        source.down = True
        for node, image in zip(reversed(nodes), images, strict=True):
            for part in f"manifests/{image.digest}", *(f"blobs/{digest}" for digest in image.blobs):
                wait_until(lambda node=node, part=part: node.ask("GET", f"/v2/registry.test/app/{part}").status == 200, "gossip has spread")
            self.pull(node, image.digest, image)

    def test_replicas_cross_zones_as_deltas(self) -> None:
        for programs in [self.amd64, self.arm64], [self.arm64, self.amd64]:
            self.programs = programs
            test_layer_deltas.Cluster.test_replicas_between_zones(self)


@needs_arm64
class Rollouts(TwoArchitectures, SiteScenario):
    def roll_out(self, number: int) -> Release:
        release = Release(number)
        for image in release.images.values():
            self.expect(self.hq.push("site/till", image.digest, image, self.hq.ci), 201)
        self.expect(self.hq.push("site/till", str(number), release, self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--to", "shop-*", "--from", f"site/till:{number}")
        self.hq.command("rollout", "wait", "till", "--timeout", "150s")
        return release

    def assert_serves(self, node: Node, tag: str, release: Release, architecture: str) -> None:
        image = release.images[architecture]
        parts = {f"manifests/{tag}": release.manifest, f"manifests/{image.digest}": image.manifest}
        for path, body in (parts | {f"blobs/{digest}": blob for digest, blob in image.blobs.items()}).items():
            self.assertTrue(self.expect(node.ask("GET", f"/v2/site/till/{path}"), 200).body == body, path)

    def test_an_arm64_site_serves_its_platform_offline(self) -> None:
        self.programs = [self.amd64, self.arm64]
        self.head_office()
        shop = self.enrolled_shop("shop-a")
        self.roll_out(1)
        release = self.roll_out(2)
        counts = layers(shop)
        self.assertEqual(counts["deltas"], 1, counts)
        self.assertLess(counts["delta_bytes"], 0.05 * len(release.images["arm64"].layer))

        self.hq.stop()
        shop.stop()
        shop.start()
        self.assert_serves(shop, "2", release, "arm64")
        self.assertNotIn("linux/amd64", shop.command("ls").stdout)

    def test_an_arm64_node_takes_over_the_clients_of_its_amd64_neighbor(self) -> None:
        self.programs = [self.amd64, self.amd64, self.arm64]
        self.head_office()
        first = self.enrolled_shop("shop-a")
        self.expect(first.ask("GET", "/client-config?name=till&platform=linux/amd64", headers={"Accept": "*/*"}, source="127.0.0.7"), 200)
        second = self.join(first.token, "shop-a-2")
        release = self.roll_out(1)
        wait_until(lambda: "linux/amd64" in second.command("ls").stdout, "the arm64 node has the platform of the till")
        self.hq.stop()
        first.stop()
        for architecture in release.images:
            self.assert_serves(second, "1", release, architecture)
