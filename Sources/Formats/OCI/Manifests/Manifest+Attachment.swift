import Support

extension Manifest {
    private static let attachmentLayerLimit = 128
    /// The prefixes of the media types of signatures, attestations and SBOMs.
    private static let attachmentTypes = [
        "application/vnd.dev.cosign.simplesigning", "application/vnd.dev.sigstore.bundle",
        "application/vnd.dsse.envelope", "application/vnd.in-toto", "application/jose+json", "text/spdx",
        "application/spdx", "application/vnd.cyclonedx", "application/vnd.syft",
    ]

    /// The configuration and the layers.
    package var blobs: [Descriptor] { layers + [config].compactMap(\.self) }

    /// Returns nil unless the manifest has the form of a signature, an attestation, an SBOM or an index of referrers.
    /// - Parameter byteLimit: the most that its blobs may have together.
    package init?(attachment bytes: [UInt8], byteLimit: Int64) {
        guard let manifest = try? Manifest(parsing: bytes), manifest.unreadable == 0, Self.isPlain(bytes)
        else { return nil }
        if manifest.isIndex {
            guard manifest.blobs.isEmpty, manifest.manifests.allSatisfy({ $0.artifactType != nil }) else {
                return nil
            }
        } else {
            guard (1...Self.attachmentLayerLimit).contains(manifest.layers.count),
                manifest.layers.allSatisfy({ Self.attachmentTypes.contains(where: $0.mediaType.hasPrefix) }),
                manifest.blobs.reduce(0, { $0 + min($1.size, byteLimit + 1) }) <= byteLimit
            else { return nil }
        }
        self = manifest
    }

    /// Returns whether every client finds the same content in the manifest as this node. Clients written in Go also
    /// accept `Layers` for `layers`, merge repeated fields, and take content from a descriptor's `data` or `urls`.
    private static func isPlain(_ bytes: [UInt8]) -> Bool {
        let common: Set = ["mediaType", "artifactType", "annotations"]
        var isPlain = true
        func descriptor(_ value: inout JSONScanner) {
            var allowed = common.union(["digest", "size", "data"])
            value.object { key, value in
                // ORAS embeds the empty configuration, `{}`.
                if allowed.remove(key) == nil || key == "data" && value.string() != "e30=" { isPlain = false }
            }
        }
        var allowed = common.union(["schemaVersion", "config", "subject", "layers", "manifests"])
        let isObject = JSONScanner.readObject(bytes) { key, value in
            if allowed.remove(key) == nil { isPlain = false }
            if key == "config", value.kind == .object { descriptor(&value) }
            if key == "layers" || key == "manifests", value.kind == .array { value.array(descriptor) }
        }
        return isObject && isPlain
    }
}
