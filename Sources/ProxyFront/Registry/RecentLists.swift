import PullThrough
import RegistryCore
import Support
import Synchronization

/// Caches recently requested lists, so that a long list that is read page by page is sorted only once.
final class RecentLists: Sendable {
    private struct Entry {
        let digest: Digest
        let names: SortedNames
        var usedAt: ContinuousClock.Instant
    }

    /// The total size limit in bytes, which a single list may exceed, and the idle time after which a list
    /// expires.
    private static let (limit, lifetime) = (16 << 20, Duration.seconds(60))

    private let entries = Mutex<[Entry]>([])

    /// - Parameter read: returns the bytes with that digest.
    func names(
        _ digest: Digest, now: ContinuousClock.Instant, read: () async throws(FetchFailure) -> [UInt8]
    ) async throws(FetchFailure) -> SortedNames {
        let known: SortedNames? = entries.withLock { entries in
            guard let position = entries.firstIndex(where: { $0.digest == digest }) else { return nil }
            entries[position].usedAt = now
            return entries[position].names
        }
        if let known { return known }
        let names = SortedNames(lines: try await read())
        entries.withLock { entries in
            entries.removeAll { $0.digest == digest || $0.usedAt + Self.lifetime < now }
            entries.append(Entry(digest: digest, names: names, usedAt: now))
            while entries.count > 1, entries.reduce(0, { $0 + $1.names.bytes.count }) > Self.limit {
                entries.removeFirst()
            }
        }
        return names
    }
}
