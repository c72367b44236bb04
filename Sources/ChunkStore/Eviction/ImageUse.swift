import Support

/// Extends the use of a manifest to everything that its image needs. A client that has the layers requests only the
/// manifest, so the layers' own access times do not show whether the image is in use.
struct ImageUse {
    let index: StoreIndex
    let pinResolver: PinResolver

    /// Bounds the manifests that one eviction reads, because writers wait for it.
    private static let evictionLimit = 1000

    /// Whether an image can need this name. It does not need its other tags, except those of its attachments.
    static func isPart(_ name: String) -> Bool {
        name.hasPrefix("oci") && ["@", ":sha256-", ":sha512-"].contains { name.contains($0) }
    }

    /// Returns the parts of the images for which `isUsed` accepts a name.
    func parts(where isUsed: (ManifestUse) -> Bool) async throws -> Set<Digest> {
        var (parts, last) = (Set<Digest>(), "")
        while true {
            let page = try await index.readers.read { [last] in try $0.manifests(after: last, limit: 1000) }
            guard let end = page.last else { return parts }
            last = end.reference.name.text
            let used = page.filter(isUsed)
            parts.formUnion(try await reach(used.map(\.reference)))
        }
    }

    /// Returns the parts of the images that were requested since `time`, each with its image's number of pulls, up to
    /// `S3FIFO.maximumFrequency`.
    func pulls(since time: Int64) async throws -> [Digest: UInt8] {
        let used = try await index.readers.read {
            try $0.manifests(requestedSince: time, limit: Self.evictionLimit)
        }
        var pulls: [Digest: UInt8] = [:]
        for count in 1...S3FIFO.maximumFrequency {
            // A pull usually requests its manifest twice, by tag and by digest.
            let images = used.filter { min(($0.hits + 1) / 2, Int64(S3FIFO.maximumFrequency)) == count }
            for part in try await reach(images.map(\.reference)) { pulls[part] = count }
        }
        return pulls
    }

    private func reach(_ images: [Reference]) async throws -> Set<Digest> {
        guard !images.isEmpty, let reach = pinResolver.pinReach.withLock({ $0.closure }) else { return [] }
        return try await reach(images)
    }
}
