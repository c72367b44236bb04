import Support

/// Buffers the hits taken from the cache until they are passed to the eviction policy.
struct PendingHits: Sendable {
    /// The maximum number of blobs per maintenance round. Beyond it, the first ones serve as a sample.
    private static let limit = 16 * HotCache.Accesses.limit

    private var hits: [Digest: Int64] = [:]

    mutating func add(_ touches: HotCache.Accesses) {
        for (digest, touch) in touches.blobs where hits.count < Self.limit || hits[digest] != nil {
            hits[digest, default: 0] += touch.hits
        }
    }

    mutating func drain() -> [Digest: Int64] {
        defer { hits = [:] }
        return hits
    }
}
