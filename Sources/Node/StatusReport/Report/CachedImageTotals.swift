/// The totals of the cached images of one registry.
public struct CachedImageTotals: Sendable, Codable, Equatable {
    public var repositories: Int
    public var tags: Int
    /// The size of manifests, configurations and layers, each counted once even if repositories share it.
    public var bytes: Int64

    public init(repositories: Int = 0, tags: Int = 0, bytes: Int64 = 0) {
        self.repositories = repositories
        self.tags = tags
        self.bytes = bytes
    }
}
