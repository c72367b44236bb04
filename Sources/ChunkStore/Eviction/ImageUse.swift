import Support

/// Extends the use of a manifest to everything that its image needs. A client that has the layers requests only the
/// manifest, so the layers' own access times do not show whether the image is in use.
struct ImageUse {
    let index: StoreIndex
    let pinResolver: PinResolver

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

    func reach(_ images: [Reference]) async throws -> Set<Digest> {
        guard !images.isEmpty, let reach = pinResolver.pinReach.withLock({ $0.closure }) else { return [] }
        return try await reach(images)
    }
}
