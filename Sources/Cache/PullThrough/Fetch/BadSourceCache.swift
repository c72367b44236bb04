import Support
import Synchronization
import Upstream

/// Remembers for a limited time which sources sent bad data for a digest. They are tried last, the most
/// recent offender at the very end, so every source is eventually tried first.
final class BadSourceCache: Sendable {
    private struct Key: Hashable, Sendable {
        let source: String
        let digest: Digest
    }

    private static let lifetime = Duration.seconds(600)
    private let clock: any MonotonicClock
    private let cache = Mutex(ExpiringCache<Key, ContinuousClock.Instant>(limit: 1024))

    init(clock: any MonotonicClock) { self.clock = clock }

    func note(_ source: String, for digest: Digest) {
        let now = clock.now
        cache.withLock { $0.set(now, for: Key(source: source, digest: digest), until: now + Self.lifetime) }
    }

    /// Returns the sources in their order, with those that sent bad data for `digest` moved to the end.
    func ordered(
        _ sources: [Fallback<any BodySource>], for digest: Digest
    ) -> [Fallback<any BodySource>] {
        let now = clock.now
        var good: [Fallback<any BodySource>] = []
        var bad: [(source: Fallback<any BodySource>, noted: ContinuousClock.Instant)] = []
        cache.withLock { cache in
            for source in sources {
                let key = Key(source: source.member.name, digest: digest)
                if let noted = cache.value(for: key, now: now) {
                    bad.append((source, noted))
                } else {
                    good.append(source)
                }
            }
        }
        return good + bad.sorted { $0.noted < $1.noted }.map(\.source)
    }
}
