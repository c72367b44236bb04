internal import ChunkStore
internal import CopyPlacement
internal import Support
internal import Synchronization

/// Finds the standing of the store's evictable blobs, and caches the result for the whole store.
final class BlobRanking: Sendable {
    struct Ranked: Sendable {
        let blob: EvictableBlob
        let standing: CopyStanding
        /// The neighbors that can replace the blob, the highest-ranking first.
        let holders: [Neighbor]
    }

    /// The standing and size of every evictable blob, by `EvictableBlob.key`.
    struct Census: Sendable {
        private(set) var entries: [Int64: (standing: CopyStanding, size: Int64)] = [:]
        private(set) var bytes: [CopyStanding: Int64] = [:]

        mutating func add(_ ranked: Ranked) {
            remove(ranked.blob.key)
            entries[ranked.blob.key] = (ranked.standing, ranked.blob.size)
            bytes[ranked.standing, default: 0] += ranked.blob.size
        }

        mutating func remove(_ key: Int64) {
            if let old = entries.removeValue(forKey: key) { bytes[old.standing, default: 0] -= old.size }
        }
    }

    private struct State {
        var census = Census()
        var taken: (at: ContinuousClock.Instant, cost: Duration)?
        var hasChanged = true
    }

    /// A census that takes longer than this is reused until ten times its duration has passed.
    private static let cheap = Duration.milliseconds(100)
    /// The store reports no changes to its pins, so even an unchanged census expires.
    private static let lifetime = Duration.seconds(30)

    private let view: ZoneView
    private let queries: HolderQueries
    private let keys: NameKeys
    private let state = Mutex(State())
    private let counting = AsyncMutex()

    init(view: ZoneView, queries: HolderQueries) {
        (self.view, self.queries, keys) = (view, queries, NameKeys(names: view.names))
    }

    /// Notes a change to the store or to the neighbors.
    func invalidate() { state.withLock { $0.hasChanged = true } }

    var lastCensus: Census { state.withLock { $0.census } }

    func forget(_ keys: [Int64]) { state.withLock { for key in keys { $0.census.remove(key) } } }

    /// Returns a census that is as recent as its cost allows. A write may be waiting, so the previous census
    /// stands in for one that takes longer than a second.
    func census() async throws -> Census {
        @Sendable func count() async throws -> Census {
            try await counting.locked {
                let start = view.clock.now
                if let taken = state.withLock({ $0.taken }), taken.cost > Self.cheap,
                    start - taken.at < taken.cost * 10
                {
                    return state.withLock { $0.census }
                }
                state.withLock { $0.hasChanged = false }
                var census = Census()
                try await view.store.forEachEvictable { page in
                    for ranked in await rank(page) { census.add(ranked) }
                }
                let end = view.clock.now
                state.withLock { [census] in ($0.census, $0.taken) = (census, (end, end - start)) }
                return census
            }
        }
        guard state.withLock({ $0.taken != nil }) else { return try await count() }
        let done = OneShot<Void>()
        if counting.waiterCount == 0 {
            Task {
                _ = try? await count()
                done.fulfil(())
            }
        }
        try? await done.value(until: view.clock.now + .seconds(1), clock: view.clock)
        return state.withLock { $0.census }
    }

    /// Returns the bytes of each standing. It does not wait for the census of a large store.
    func bytes() async -> [CopyStanding: Int64] {
        let (taken, hasChanged) = state.withLock { ($0.taken, $0.hasChanged) }
        let now = view.clock.now
        let isResting = taken.map { now - $0.at < $0.cost * 10 } ?? false
        if !isResting, hasChanged || taken.map({ now - $0.at > Self.lifetime }) ?? true {
            let done = OneShot<Void>()
            if counting.waiterCount == 0 {
                Task {
                    _ = try? await census()
                    done.fulfil(())
                }
            }
            try? await done.value(until: view.clock.now + .milliseconds(500), clock: view.clock)
        }
        return state.withLock { $0.census.bytes }
    }

    /// Ranks blobs by the inventories. A holder must have all of a blob's names.
    func rank(_ blobs: [EvictableBlob]) async -> [Ranked] {
        let named = blobs.map {
            $0.references.filter { $0.verified != .unverified && !keys.isServedByDigest($0) }
        }
        let ofBlobs = await view.holders(ofBlobs: blobs.map(\.digest))
        var ofNames = await view.holders(of: named.flatMap(\.self))[...]
        let counted = Set(view.neighbors.filter(queries.counts).map(\.member.node))
        return blobs.indices.map { index in
            let lists = ofNames.prefix(named[index].count)
            ofNames = ofNames.dropFirst(lists.count)
            let holders = ofBlobs[index].filter { holder in
                let node = holder.member.node
                return counted.contains(node) && lists.allSatisfy { $0.contains { $0.member.node == node } }
            }
            return rank(blobs[index], holders: holders)
        }
    }

    func rank(_ blob: EvictableBlob, holders: [Neighbor]) -> Ranked {
        guard !blob.references.isEmpty else {
            // No peer can request a blob without a name, such as an earlier version of a list.
            return Ranked(
                blob: blob, standing: view.store.isHosted(blob.digest) ? .only : .surplus, holders: [])
        }
        let item = view.item(of: blob.digest)
        return Ranked(
            blob: blob, standing: view.rule.standing(of: item, at: view.own, holders: holders.map(\.profile)),
            holders: holders.sorted { $0.profile.outranks($1.profile, for: item) })
    }
}
