/// The manifests of a rollout's active revision, by which a client's pulls are attributed to it.
struct WatchedRevision: Sendable, Equatable {
    struct Manifest: Sendable, Equatable {
        /// The registry name that clients need in their settings, if any.
        var registry: String?
        /// Whether a pull shows that the client has moved on from the previous revision.
        var isNew = true
        /// For an entry of an index: its platform, and the digest of that index.
        var platform: String?
        var index: String?
    }

    /// The same for revisions with the same images.
    var fingerprint: String
    /// By digest.
    var manifests: [String: Manifest] = [:]
    var registries: Set<String> = []
    var platforms = ImagePlatforms()
    /// Those of the previous revision.
    var earlierPlatforms = ImagePlatforms()
}
