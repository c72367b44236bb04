import Support

/// An object as the eviction policy sees it.
package struct EvictionCandidate: Sendable {
    /// The blob's row in the index, or the negated ID of a parked partial.
    package var key: Int64
    package var digest: Digest
    /// Bytes that its eviction frees.
    package var size: Int64
    package var rank: EvictionRank

    package init(key: Int64, digest: Digest, size: Int64, rank: EvictionRank) {
        self.key = key
        self.digest = digest
        self.size = size
        self.rank = rank
    }
}

/// Eviction classes. A later class is evicted only when nothing in an earlier one can be.
package enum EvictionRank: Int, Sendable, CaseIterable {
    /// Blobs: module zips, layers.
    case bulk = 0
    /// Manifests, `.mod` and `.info` files and lists, which are small and useful even without their blobs.
    case metadata = 1
}

/// Chooses what to evict next: ranks in order, and S3-FIFO within each rank.
///
/// A pure value type, without clock or disk access. Pins, readers and last replicas are checked when a victim
/// is chosen.
package struct EvictionPolicy: Sendable {
    private var bulk = S3FIFO()
    private var metadata = S3FIFO()

    package init() {}

    package var count: Int { bulk.count + metadata.count }
    package var bytes: Int64 { bulk.bytes + metadata.bytes }
    /// An upper bound of the disk space of the small objects, including their record headers.
    var metadataBytes: Int64 { metadata.bytes + Int64(metadata.count) * 128 }

    package func contains(_ key: Int64) -> Bool { bulk.contains(key) || metadata.contains(key) }

    /// Adds an object. After a restart, insert existing objects from least to most recently used.
    /// - Parameter hits: the number of reads so far.
    package mutating func insert(_ candidate: EvictionCandidate, hits: Int64 = 0) {
        update(candidate.rank) {
            $0.insert(
                candidate.key, fingerprint: Self.fingerprint(candidate.digest), size: candidate.size,
                hits: hits)
        }
    }

    package mutating func hit(_ key: Int64) {
        if bulk.contains(key) { bulk.hit(key) } else { metadata.hit(key) }
    }

    mutating func raise(_ key: Int64, to frequency: UInt8) {
        bulk.raise(key, to: frequency)
        metadata.raise(key, to: frequency)
    }

    package mutating func remove(_ key: Int64) {
        bulk.remove(key)
        metadata.remove(key)
    }

    package mutating func remove(where isGone: (Int64) -> Bool) {
        for key in bulk.keys.filter(isGone) + metadata.keys.filter(isGone) { remove(key) }
    }

    /// Makes objects that were skipped earlier candidates again.
    package mutating func reconsider() {
        bulk.reconsider()
        metadata.reconsider()
    }

    /// Removes and returns the next victim, or nil if nothing is evictable. Objects that cannot be evicted
    /// now are skipped until `reconsider`.
    package mutating func evict(_ isEvictable: (Int64) -> Bool) -> Int64? {
        bulk.evict(isEvictable) ?? metadata.evict(isEvictable)
    }

    /// Returns the next victims among the candidates of the rank `bulk`, as `S3FIFO.nominate` does.
    mutating func nominate(bytes: Int64, limit: Int, among isCandidate: (Int64) -> Bool) -> [Int64] {
        bulk.nominate(bytes: bytes, limit: limit, among: isCandidate)
    }

    /// Removes a victim that `nominate` returned.
    mutating func evict(key: Int64) { bulk.evict(key: key) }

    private mutating func update(_ rank: EvictionRank, _ body: (inout S3FIFO) -> Void) {
        switch rank {
        case .bulk: body(&bulk)
        case .metadata: body(&metadata)
        }
    }

    private static func fingerprint(_ digest: Digest) -> UInt64 {
        digest.bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
