import Support

/// What a manifest or index lists that a client fetches from the registry.
package struct ManifestOutline: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package var digest: Digest
        package var platform: Platform?
        /// For an attestation, the entry that it describes.
        package var attested: Digest?

        package init(_ digest: Digest, platform: Platform? = nil, attested: Digest? = nil) {
            self.digest = digest
            self.platform = platform
            self.attested = attested
        }
    }

    package var entries: [Entry]
    package var configuration: Digest?
    /// Without foreign layers.
    package var layers: [Digest]

    /// The configuration and the layers.
    package var blobs: [Digest] { [configuration].compactMap(\.self) + layers }

    package init(entries: [Entry], configuration: Digest?, layers: [Digest]) {
        self.entries = entries
        self.configuration = configuration
        self.layers = layers
    }

    /// Returns nil if the manifest lists something that no client can request.
    package init?(_ manifest: Manifest) {
        guard manifest.unreadable == 0 else { return nil }
        configuration = manifest.config?.digest
        // BuildKit's caches list layers in an index.
        let blobs = manifest.layers + manifest.manifests.filter { !MediaType.isManifest($0.mediaType) }
        layers = blobs.filter { !$0.isForeign }.map(\.digest)
        entries = manifest.manifests.filter { MediaType.isManifest($0.mediaType) }.map { entry in
            Entry(
                entry.digest, platform: entry.platform,
                attested: entry.attestedDigest.flatMap { try? Digest(parsing: $0) })
        }
    }
}
