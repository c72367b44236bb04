import Synchronization

/// The size of the pinned content that has yet to arrive, such as the missing parts of a release. Times are in
/// milliseconds since 1970.
final class PendingPins: Sendable {
    /// An entry expires unless it is renewed, because its owner may be gone. A release may have to wait for its download
    /// window.
    static let lifetime: Int64 = 86_400_000

    private let entries = Mutex<[String: (bytes: Int64, since: Int64)]>([:])

    func set(_ bytes: Int64, for owner: String, at now: Int64) {
        entries.withLock { $0[owner] = bytes > 0 ? (bytes, now) : nil }
    }

    func bytes(at now: Int64) -> Int64 {
        entries.withLock { entries in
            entries = entries.filter { now - $0.value.since < Self.lifetime }
            // The sizes come from manifests, so their sum could overflow.
            return entries.values.reduce(0) { min($0 + min($1.bytes, 1 << 60), 1 << 60) }
        }
    }
}
