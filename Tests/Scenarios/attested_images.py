"""Images as `docker buildx build --push` makes them: an index with several platforms and an attestation for each."""

import json
import platform
from collections.abc import Callable, Mapping, Sequence
from urllib.parse import urlsplit

from harness import Reply
from upstreams import INDEX, MANIFEST, descriptor, digest_of

CONFIG = "application/vnd.oci.image.config.v1+json"
PROVENANCE = "https://slsa.dev/provenance/v0.2"
ARCHITECTURES = "amd64", "arm64"
# That of this machine.
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]

# Sends a method, a path, a body and its media type to a registry.
Send = Callable[[str, str, bytes | None, str], Reply]


class Part:
    """A manifest with its blobs. It has the attributes of `upstreams.Image` that a push needs."""

    def __init__(self, config: Mapping[str, object], layers: Sequence[bytes], layer_type: str, **layer_fields: object) -> None:
        self.config, self.type = json.dumps(config).encode(), MANIFEST
        self.blobs = {digest_of(blob): blob for blob in (self.config, *layers)}
        entries = [{**descriptor(layer, layer_type), **layer_fields} for layer in layers]
        self.manifest = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, "config": descriptor(self.config, CONFIG), "layers": entries}).encode()
        self.digest: str = digest_of(self.manifest)


def attestation_of(image: Part, padding: int) -> Part:
    subject = {"name": "image", "digest": {"sha256": image.digest.removeprefix("sha256:")}}
    document = {"_type": "https://in-toto.io/Statement/v0.1", "predicateType": PROVENANCE, "subject": [subject], "predicate": {}}
    statement = json.dumps(document).encode() + b" " * padding
    config = {"architecture": "unknown", "os": "unknown", "config": {}, "rootfs": {"type": "layers", "diff_ids": [digest_of(statement)]}}
    return Part(config, [statement], "application/vnd.in-toto+json", annotations={"in-toto.io/predicate-type": PROVENANCE})


class AttestedImage:
    """The platforms share the gzip `layers`. `padding` bytes enlarge each attestation."""

    def __init__(self, config: Mapping[str, object], layers: Sequence[bytes], padding: int = 0) -> None:
        kind = "application/vnd.oci.image.layer.v1.tar+gzip"
        self.images = {name: Part({**config, "os": "linux", "architecture": name}, layers, kind) for name in ARCHITECTURES}
        self.attestations = {name: attestation_of(image, padding) for name, image in self.images.items()}
        self.parts = [*self.images.values(), *self.attestations.values()]
        entries = [{**descriptor(image.manifest, MANIFEST), "platform": {"os": "linux", "architecture": name}} for name, image in self.images.items()]
        for name, attestation in self.attestations.items():
            notes = {"vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": self.images[name].digest}
            entries.append({**descriptor(attestation.manifest, MANIFEST), "platform": {"os": "unknown", "architecture": "unknown"}, "annotations": notes})
        self.manifest, self.type = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode(), INDEX
        self.digest: str = digest_of(self.manifest)
        self.blobs: dict[str, bytes] = {}

    def push(self, send: Send, repository: str, tag: str) -> None:
        def succeed(method: str, path: str, body: bytes | None = None, media_type: str = "application/octet-stream") -> Reply:
            reply = send(method, path, body, media_type)
            assert reply.status < 300 or method == "HEAD", reply
            return reply

        for part in self.parts:
            for digest, blob in part.blobs.items():
                if succeed("HEAD", f"/v2/{repository}/blobs/{digest}").status != 200:
                    location = urlsplit(succeed("POST", f"/v2/{repository}/blobs/uploads/").headers["Location"])
                    succeed("PUT", f"{location.path}?digest={digest}&{location.query}", blob)
            succeed("PUT", f"/v2/{repository}/manifests/{part.digest}", part.manifest, MANIFEST)
        succeed("PUT", f"/v2/{repository}/manifests/{tag}", self.manifest, INDEX)
