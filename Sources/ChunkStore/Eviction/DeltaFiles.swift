import Support
import Synchronization

/// Cached deltas, whose space the store can reclaim.
package protocol EvictableDeltas: AnyObject, Sendable {
    /// Deletes deltas, least recently used first, while `isNeeded` returns true. Blocks.
    /// - Parameter includesRecent: whether to include those that a transfer is likely to read again.
    func evict(includesRecent: Bool, while isNeeded: () -> Bool)
}

/// What eviction knows about deltas: their cache, and the blobs that running deltas read.
final class DeltaFiles: Sendable {
    private struct State {
        weak var cache: (any EvictableDeltas)?
        var leases: [Digest: Int] = [:]
    }
    private let state = Mutex(State())

    var cache: (any EvictableDeltas)? {
        get { state.withLock { $0.cache } }
        set { state.withLock { $0.cache = newValue } }
    }

    var hasBases: Bool { state.withLock { !$0.leases.isEmpty } }

    func isBase(_ digest: Digest) -> Bool { state.withLock { $0.leases[digest] != nil } }

    fileprivate func count(_ digests: [Digest], _ change: Int) {
        state.withLock { state in
            for digest in digests {
                let count = state.leases[digest, default: 0] + change
                state.leases[digest] = count > 0 ? count : nil
            }
        }
    }
}

/// Keeps the bases of a delta from eviction until it is released. The only exception is a download that fits into the
/// store's capacity in no other way.
package final class BaseLease: Sendable {
    private let digests: [Digest]
    private let files: DeltaFiles

    init(_ digests: [Digest], in files: DeltaFiles) {
        (self.digests, self.files) = (digests, files)
        files.count(digests, 1)
    }

    deinit { files.count(digests, -1) }
}
