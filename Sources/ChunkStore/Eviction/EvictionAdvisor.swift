import Support

/// Knows which blobs are the smallest loss, and evicts them before the store applies its own order.
package protocol EvictionAdvisor: Sendable {
    /// Evicts through `round`. All other eviction waits meanwhile, and so do the writers that need the space.
    /// - Returns: the usage down to which the store then evicts in its own order, from `round.target` to
    ///   `round.limit`.
    func advise(_ round: EvictionRound) async throws -> Int64
}

/// A blob that may be evicted.
package struct EvictableBlob: Sendable {
    /// The blob's row in the index.
    package let key: Int64
    package let digest: Digest
    package let size: Int64
    package let references: [Reference]
}
