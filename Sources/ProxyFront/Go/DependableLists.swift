import ChunkStore
import Support
import Synchronization

/// The version lists and `@latest` responses that were just found to need no probe of the upstream, so that the event
/// loop can serve them.
final class DependableLists: Sendable {
    /// Short, because the finding depends on the zips that the node and its peers have.
    private static let lifetime = Duration.seconds(1)

    private let digests = Mutex(ExpiringCache<ReferenceName, Digest>(limit: 4096))

    func contains(_ list: Reference, now: ContinuousClock.Instant) -> Bool {
        digests.withLock { $0.value(for: list.name, now: now) } == list.digest
    }

    func insert(_ list: Reference, now: ContinuousClock.Instant) {
        digests.withLock { $0.set(list.digest, for: list.name, until: now + Self.lifetime) }
    }
}
