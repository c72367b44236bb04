"""Warming, rollouts, `[keep]` and bundles hold the same content for the same name (docs/images.md)."""

import json

from harness import Node, wait_until
from layer_updates import APP
from rollouts import RolloutScenario, advised, key_of, pins
from upstreams import INDEX, Image, Index, descriptor, digest_of

ARM = 'platforms = ["linux/arm64"]\n'


def entry(image: Image, architecture: str) -> dict[str, object]:
    return {**descriptor(image.manifest, image.type), "platform": {"os": "linux", "architecture": architecture}}


def with_foreign_layer() -> Image:
    layer = descriptor(b"base", "application/vnd.oci.image.layer.nondistributable.v1.tar")
    return Image("arm", b"base", layers=[{**layer, "urls": ["https://layers.test/base"]}])


def paths(*images: Image | Index) -> set[str]:
    return {f"manifests/{image.digest}" for image in images} | {f"blobs/{blob}" for image in images for blob in image.blobs}


class Prefetch(RolloutScenario):
    def attach(self, subject: Image, *referrers: Image) -> None:
        reply = 200, {"Content-Type": INDEX}, Index(*referrers).manifest
        self.source.hook = lambda request: reply if f"/referrers/{subject.digest}" in request.path else None

    def scheduled(self, more: str = ARM) -> Node:
        """Starts a node that has missed a run of its `[[warm]]` list."""
        node = self.node(self.upstream(self.source) + f'[[warm]]\nname = "a"\nat = "00:00"\nwhat = ["{APP}:v1"]\n{more}')
        node.stop()
        record = {"known": "2020-01-01T00:00:00Z", "files": 0, "bytes": 0, "failed": 0}
        next(node.folder.rglob("warm.json")).write_text(json.dumps({"a": record}))
        node.start()
        return node

    def test_a_list_owns_its_pins_until_they_are_removed(self) -> None:
        self.source = self.registry(Image("a"))
        node = self.scheduled("pin = true\n")
        wait_until(lambda: "[[warm]] a" in node.command("pins").stderr, "the list has run")
        node.stop()
        node.configure(self.upstream(self.source))
        node.start()
        self.assertEqual(pins(node), [f"oci/{APP}:v1"])
        refusal = node.command("rm", f"{APP}:v1", check=False).stderr
        self.assertIn("held by [[warm]] a", refusal)
        self.assertIn("pins it again, unless", node.command(*advised(refusal, "unpin")).stderr)
        node.command("rm", f"{APP}:v1")

    def test_every_way_to_prefetch_an_image_stores_the_same_content(self) -> None:
        arm, intel, signature = with_foreign_layer(), Image("intel"), Image("signature")
        provenance = {image: Image(f"provenance of {image.digest}") for image in (arm, intel)}
        sbom = Image("sbom", subject=descriptor(arm.manifest, arm.type), artifactType="application/spdx+json")
        entries = [entry(arm, "arm64"), entry(intel, "amd64")]
        for image, attestation in provenance.items():
            entries.append({**entry(attestation, "unknown"), "annotations": {"vnd.docker.reference.digest": image.digest}})
        index = Index()
        index.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        index.digest = digest_of(index.manifest)
        self.office(index, arm, intel, sbom, *provenance.values())
        signature_tag = index.digest.replace(":", "-") + ".sig"
        self.source.add("app", signature_tag, signature)
        self.attach(arm, sbom)

        upstream = self.upstream(self.source)
        nodes = {"[keep]": self.node(upstream + f'[keep]\nimages = ["{APP}:v1"]\n[fleet]\n{ARM}')}
        wait_until(lambda: arm.layer_digest in str(self.source.requests), "[keep] fetches the foreign layer")
        nodes["[[warm]]"], nodes["rollout"] = self.scheduled(), self.shop("shop-a", ARM)
        self.create()
        warmed = nodes["warm"] = self.node(upstream)
        warmed.command("warm", "--platform", "linux/arm64", f"{APP}:v1")
        warmed.command("export", "--platform", "linux/arm64", f"{APP}:v1", "-o", warmed.folder / "bundle")
        nodes["export"] = self.node(upstream)
        nodes["export"].command("import", "--trust", key_of(warmed), warmed.folder / "bundle")
        self.reaches("shop-a", "complete")
        wait_until(lambda: b"edgenode_warming_age_seconds{" in nodes["[[warm]]"].ask("GET", "/metrics").body, "the run ends")

        self.source.down = True
        self.cut(nodes["rollout"])
        wanted = paths(index, arm, provenance[arm], sbom, signature) | {"manifests/v1", f"manifests/{signature_tag}"}
        for name, node in nodes.items():
            with self.subTest(name):
                self.assertEqual({path for path in wanted if node.ask("GET", f"/v2/{APP}/{path}").status == 200}, wanted)
        requested = {path.removeprefix("/v2/app/").partition("?")[0] for _, path, _ in self.source.requests}
        self.assertEqual(requested & paths(arm, intel, provenance[intel]), paths(arm))

    def test_a_rollout_completes_without_a_foreign_layer_that_the_registry_lacks(self) -> None:
        image = with_foreign_layer()
        del image.blobs[image.layer_digest]
        self.office(image)
        self.shop("shop-a")
        self.create()
        self.reaches("shop-a", "complete")
        self.assertIn(image.layer_digest, str(self.source.requests))

    def test_a_failed_attachment_does_not_skip_those_of_other_images(self) -> None:
        images, signatures = [Image("a"), Image("b")], [Image("signature a"), Image("signature b")]
        self.office(*images)
        for image, signature in zip(images, signatures, strict=True):
            self.source.add("app", image.digest.replace(":", "-") + ".sig", signature)
        self.source.hook = lambda request: (500, {}, b"") if signatures[0].layer_digest in request.path else None
        self.create("--from", f"{APP}:v2")
        self.assertIn(signatures[1].layer_digest, str(self.source.requests))

    def test_warm_reports_an_attachment_that_exceeds_the_size_limit(self) -> None:
        image, large = Image("app"), Image("sbom", b"sbom", layers=[{**descriptor(b"sbom", "text/plain"), "size": 33 << 20}])
        self.office(image, large)
        self.attach(image, large)
        self.assertIn("skipped attachments", self.hq.command("warm", f"{APP}:v1").stderr)
        self.assertNotIn(large.layer_digest, str(self.source.requests))

    def test_commands_print_the_tags_that_a_selector_chose(self) -> None:
        self.office(Image("a"), Image("b"), Image("c"))
        selector = f"{APP}:v*,newest=2"
        note = f"{selector} selects v2, v3"
        self.assertIn(note, self.hq.command("warm", selector).stderr)
        self.assertIn(note, self.hq.command("export", selector, "-o", self.hq.folder / "bundle").stderr)
        self.assertEqual(self.create(source=selector)["notes"], [note])
