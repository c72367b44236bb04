import Synchronization

/// Limits the size of the writes that are visible but not yet committed.
final class PendingWrites: Sendable {
    /// The limit on the total size of their records, in bytes.
    static let limit = 8 << 20
    private let bytes = Mutex(0)

    /// Reserves `count` bytes. Returns false if that would exceed the limit.
    func tryReserve(_ count: Int) -> Bool {
        bytes.withLock { bytes in
            guard bytes + count <= Self.limit else { return false }
            bytes += count
            return true
        }
    }

    func release(_ count: Int) {
        bytes.withLock { $0 -= count }
    }

    var isPending: Bool { bytes.withLock { $0 > 0 } }
}
