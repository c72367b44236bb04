"""Signatures, attestations and SBOMs are listed, exported and kept with their image."""

import json

from harness import Node, Scenario
from hosted_images import hosted, referrer, signature_tag
from rollouts import key_of
from upstreams import INDEX, MANIFEST, Image, Index, Registry, descriptor, digest_of

APP = "registry.test/app"


def listed(node: Node, *flags: str) -> dict[str, int]:
    items = json.loads(node.command("ls", "--json", *flags).stdout)["contents"]
    return {item["name"]: item.get("attachments", 0) for item in items}


class Attachments(Scenario):
    def setUp(self) -> None:
        self.registry = self.serve(Registry())
        self.text = f'[[registry.upstream]]\nname = "registry.test"\nurl = "{self.registry.url}"\n'

    def pull(self, node: Node, reference: str, image: Image) -> None:
        self.registry.add("app", reference, image)
        for path in [f"manifests/{reference}", *(f"blobs/{digest}" for digest in image.blobs)]:
            self.expect(node.ask("GET", f"/v2/{APP}/{path}"), 200)

    def test_attachments_are_listed_on_their_own_only_without_their_image(self) -> None:
        node, image = self.node(self.text), Image("app")
        sbom, tag = referrer("sbom", image), signature_tag(image)
        self.pull(node, tag, Image("signature"))
        self.pull(node, sbom.digest, sbom)
        self.assertEqual(listed(node), {f"{APP}:{tag}": 0, f"{APP}@{sbom.digest}": 0})
        self.pull(node, "v1", image)
        self.assertEqual(listed(node), {f"{APP}:v1": 2})
        self.assertIn(f"{APP}:{tag}", listed(node, "--all"))
        self.assertRegex(node.command("ls").stdout, r":v1 .* 2 attachments\n")
        page = node.ask("GET", f"/?image={APP}").body.decode()
        self.assertIn("2, not verified", page)
        self.assertNotIn(tag, page)

    def test_a_referrers_tag_is_grouped_but_an_image_named_after_itself_is_listed(self) -> None:
        node, image, other = self.node(hosted()), Image("app"), Image("other")
        sbom, own = referrer("sbom", image), signature_tag(other, "")
        for reference, pushed in ("v1", image), (sbom.digest, sbom), (signature_tag(image, ""), Index(sbom)), (own, other):
            self.expect(node.push("site/app", reference, pushed), 201)
        self.assertEqual(listed(node), {"site/app:v1": 1, f"site/app:{own}": 0})

    def test_pinned_attachments_are_listed_on_their_own_until_their_image_is_pinned(self) -> None:
        node, image = self.node(self.text), Image("app")
        sbom, tag = referrer("sbom", image), signature_tag(image)
        for reference, pulled in ("v1", image), (tag, Image("signature")), (sbom.digest, sbom):
            self.pull(node, reference, pulled)
        attachments = {f"{APP}:{tag}": 0, f"{APP}@{sbom.digest}": 0}
        node.command("pin", *attachments)
        self.assertEqual(listed(node), {f"{APP}:v1": 2})
        self.assertEqual(listed(node, "--pinned"), attachments)
        node.command("pin", f"{APP}:v1")
        self.assertEqual(listed(node, "--pinned"), {f"{APP}:v1": 2})

    def test_referrers_stay_until_the_last_tag_is_removed(self) -> None:
        node, image = self.node(self.text), Image("app")
        sbom = referrer("sbom", image)
        for reference, pulled in ("v1", image), ("latest", image), (sbom.digest, sbom):
            self.pull(node, reference, pulled)
        node.command("rm", f"{APP}:latest")
        self.assertEqual(listed(node), {f"{APP}:v1": 1})
        node.command("rm", f"{APP}:v1")
        self.assertEqual(listed(node), {})

    def test_rm_keeps_layers_that_a_corrupt_manifest_may_list(self) -> None:
        node, image = self.node(self.text), Image("app")
        large = Image("large", image.layer, annotations={"padding": "x" * 2_000_000})
        self.pull(node, "v1", image)
        self.pull(node, "v2", large)
        node.stop()
        (stored,) = node.folder.rglob(f"*{large.digest[-40:]}")
        stored.write_bytes(large.manifest.upper())
        self.assertIn(f"{APP}:v2 may need the same layers", node.command("rm", f"{APP}:v1", check=False).stderr)
        self.assertIn(f"{APP}:v1", listed(node))
        node.command("rm", f"{APP}:v2", f"{APP}:v1")
        self.assertEqual(listed(node), {})

    def test_a_bundle_has_what_warm_stored(self) -> None:
        amd64, arm64, neutral, provenance, incomplete, signature = (Image(str(number)) for number in range(6))
        about = {"annotations": {"vnd.docker.reference.digest": arm64.digest}}
        fields: dict[Image, dict[str, dict[str, str]]] = {neutral: {}, provenance: about, incomplete: about}
        for image, architecture in (amd64, "amd64"), (arm64, "arm64"):
            fields[image] = {"platform": {"os": "linux", "architecture": architecture}}
        index = Index()
        entries = [descriptor(image.manifest, MANIFEST) | more for image, more in fields.items()]
        index.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        index.digest = digest_of(index.manifest)
        for image in fields:
            self.registry.add("app", image.digest, image)
        del self.registry.blobs["app", incomplete.layer_digest]
        self.registry.add("app", "v1", index)
        self.registry.add("app", signature_tag(index), signature)
        office = self.node(self.text)
        office.command("warm", "--platform", "linux/arm64", f"{APP}:v1", check=False)
        self.registry.down = True
        for flags in [], ["--platform", "linux/arm64"]:
            bundle = office.folder / f"bundle{len(flags)}"
            result = office.command("export", "-o", bundle, *flags, f"{APP}:v1")
            self.assertIn(f"{incomplete.digest} is not fully cached", result.stdout + result.stderr)
            ship = self.node(self.text + f'[import]\ntrusted_keys = ["{key_of(office)}"]\n')
            ship.command("import", bundle)
            self.assertEqual(listed(ship), {f"{APP}:v1": 2})
            for image in arm64, neutral, provenance, signature:
                self.pull(ship, image.digest, image)
