import OCI
import Support
import Synchronization

/// Records the requests of the pulls in progress. The methods that note a request run on event loops.
package final class PullTracker: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// Identifies a pull.
    package struct Key: Hashable, Sendable {
        /// The client's address.
        package let client: String
        package let repository: Repository

        package init(client: String, repository: Repository) {
            self.client = client
            self.repository = repository
        }
    }

    private struct Entry {
        var pull: ObservedPull
        var lastRequest: Instant
        /// The last time at which `hasNews` was set.
        var lastNews: Instant
        /// The number of blobs that are being sent.
        var transfers = 0
        /// Whether the client has received something new since the pull was last examined.
        var hasNews = false
    }

    private struct State {
        var entries: [Key: Entry] = [:]
        /// The sum of the pulls' counts.
        var count = 0
    }

    /// A pull has ended, or paused, when no blob has been in transfer for this long.
    private static let quietTime = Duration.seconds(1)
    /// A repeated request for a manifest is news only after this long, so that polling causes little work.
    private static let repetitionTime = Duration.seconds(60)
    /// How long after its last request a pull is forgotten.
    private static let lifetime = Duration.seconds(600)
    /// The most manifests and blobs of all pulls.
    private static let countLimit = 16_384

    private let state = Mutex(State())
    private let removals = Atomic(0)
    /// Changes when `takeQuietPulls` must be called earlier than it has said.
    let changes = Watched(0)

    package init() {}

    /// Changes whenever pulls are forgotten. Until then, a client's repeated request for a manifest need not be noted.
    package var generation: Int { removals.load(ordering: .relaxed) }

    package func noteManifest(_ digest: Digest, of key: Key, rights: PullRights) {
        let now = Instant.now
        let becomesDue = state.withLock { state in
            if state.count >= Self.countLimit { removeOlderHalf(&state) }
            var entry =
                state.entries.removeValue(forKey: key)
                ?? Entry(pull: ObservedPull(of: key.repository), lastRequest: now, lastNews: now)
            let hadNews = entry.hasNews
            state.count -= entry.pull.count
            if entry.pull.noteManifest(digest, rights: rights) || now - entry.lastNews > Self.repetitionTime {
                entry.hasNews = true
                entry.lastNews = now
            }
            entry.lastRequest = now
            state.count += entry.pull.count
            state.entries[key] = entry
            return entry.hasNews && !hadNews
        }
        if becomesDue { changes.update { $0 += 1 } }
    }

    /// Notes a client node's report of a pull. `noteManifest` must precede it.
    package func noteReport(of manifest: Digest, by key: Key) {
        state.withLock { state in
            state.entries[key]?.pull.noteReport(of: manifest)
            state.entries[key]?.hasNews = true
        }
        changes.update { $0 += 1 }
    }

    /// Notes that the node begins to answer a request for a blob.
    /// - Returns: false if the client has requested no manifest. Otherwise, `noteBlob` must follow.
    package func beginTransfer(of key: Key) -> Bool {
        state.withLock { state in
            guard let index = state.entries.index(forKey: key) else { return false }
            state.entries.values[index].transfers += 1
            return true
        }
    }

    package func noteBlob(_ digest: Digest, of key: Key, _ delivery: ObservedPull.Delivery?) {
        let becomesDue = state.withLock { state in
            if state.count >= Self.countLimit { removeOlderHalf(&state) }
            guard let index = state.entries.index(forKey: key) else { return false }
            func update(_ entry: inout Entry) -> (added: Int, becomesDue: Bool) {
                let count = entry.pull.count
                let hadNews = entry.hasNews
                entry.pull.noteBlob(digest, delivery)
                entry.hasNews = true
                entry.lastRequest = .now
                entry.lastNews = entry.lastRequest
                entry.transfers = max(0, entry.transfers - 1)
                return (entry.pull.count - count, !hadNews)
            }
            let (added, becomesDue) = update(&state.entries.values[index])
            state.count += added
            return becomesDue
        }
        if becomesDue { changes.update { $0 += 1 } }
    }

    /// Whether the client is receiving a blob, or its last requests have not been examined.
    func isActive(_ key: Key) -> Bool {
        state.withLock { $0.entries[key].map { $0.transfers > 0 || $0.hasNews } ?? false }
    }

    /// Returns the pulls that have news and have been quiet, and forgets the expired ones.
    /// - Parameter isFinal: whether to include those that have only just become quiet.
    /// - Returns: also the delay until the next call, or nil if there are no pulls.
    func takeQuietPulls(isFinal: Bool) -> (pulls: [(Key, ObservedPull)], delay: Duration?) {
        let now = Instant.now
        return state.withLock { state in
            var quiet: [(Key, ObservedPull)] = []
            var delay = Self.lifetime
            for (key, entry) in state.entries {
                let idle = entry.transfers > 0 ? .zero : now - entry.lastNews
                if entry.transfers == 0, now - entry.lastRequest >= Self.lifetime {
                    remove(key, from: &state)
                } else if entry.hasNews, entry.transfers == 0, isFinal || idle >= Self.quietTime {
                    state.entries[key]?.hasNews = false
                    state.entries[key]?.pull.examinedEvents = entry.pull.events
                    quiet.append((key, entry.pull))
                } else if entry.hasNews {
                    delay = min(delay, max(Self.quietTime - idle, Self.quietTime / 4))
                }
            }
            return (quiet, state.entries.isEmpty ? nil : delay)
        }
    }

    func forget(_ blobs: Set<Digest>, of key: Key) {
        state.withLock { state in
            guard var entry = state.entries.removeValue(forKey: key) else { return }
            state.count -= entry.pull.count
            entry.pull.forget(blobs)
            state.count += entry.pull.count
            state.entries[key] = entry
        }
    }

    private func removeOlderHalf(_ state: inout State) {
        let keys = state.entries.sorted { $0.value.lastRequest < $1.value.lastRequest }.map(\.key)
        for key in keys where state.count > Self.countLimit / 2 { remove(key, from: &state) }
    }

    private func remove(_ key: Key, from state: inout State) {
        state.count -= state.entries.removeValue(forKey: key)?.pull.count ?? 0
        removals.add(1, ordering: .relaxed)
    }
}
