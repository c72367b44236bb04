import OCI

/// The platforms for which the images of a revision were built.
struct ImagePlatforms: Sendable, Equatable {
    /// The manifests that name a platform, by repository. Artifacts have none.
    var manifests: [String: [Descriptor]] = [:]
    /// The repositories with an image that may suit any platform, because the node does not know its platforms.
    var unknown: Set<String> = []

    /// Whether any image may run on the platform.
    func offers(_ platform: Platform) -> Bool {
        !unknown.isEmpty || manifests.values.contains { !platform.choice(of: $0).isEmpty }
    }

    /// Returns a repository whose images ran on the platform in the earlier revision, and no longer do.
    func repository(thatDropped platform: Platform, since earlier: ImagePlatforms) -> String? {
        let dropped = manifests.filter { repository, entries in
            !unknown.contains(repository) && platform.choice(of: entries).isEmpty
                && !platform.choice(of: earlier.manifests[repository] ?? []).isEmpty
        }
        return dropped.keys.min()
    }
}
