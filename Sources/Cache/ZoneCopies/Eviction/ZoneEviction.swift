package import ChunkStore
package import CopyPlacement
internal import Gossip
internal import PeerExchange
package import PullThrough
package import Support
internal import Synchronization

/// Makes a store evict in the order in which its zone can spare the content, and hands the content that it
/// cannot keep over to its neighbors (Sources/Cache/copies.md).
package final class ZoneEviction: Sendable {
    /// Offers references to the neighbors at once, and returns when they have taken or refused them. The result
    /// is a neighbor that took any of them.
    package typealias CopyNow = @Sendable ([Reference]) async -> PeerName?

    private struct State {
        var copyNow: CopyNow?
        /// Until this time, no write waits for a handover.
        var pausedUntil: ContinuousClock.Instant?
        var isHandingOverAhead = false
    }

    /// How long a write waits for a handover.
    private static let handoverTimeout = Duration.seconds(3)
    /// How long no write waits after a handover has failed.
    private static let handoverPause = Duration.seconds(10)
    /// The most bytes of only copies that are freed beyond a write's need, so that the next write finds space.
    private static let marginLimit: Int64 = 16 << 20

    private let store: ChunkStore
    private let unstored: UnstoredContent
    private let view: ZoneView
    private let queries: HolderQueries
    private let ranking: BlobRanking
    private let keys: NameKeys
    private let state = Mutex(State())

    package init(coordinator: FetchCoordinator, view: ZoneView) {
        (store, unstored, self.view) = (coordinator.store, coordinator.unstored, view)
        keys = NameKeys(names: view.names)
        queries = HolderQueries(view: view)
        ranking = BlobRanking(view: view, queries: queries)
        store.observe { [weak ranking] _ in ranking?.invalidate() }
        view.observe { [weak ranking] in ranking?.invalidate() }
    }

    /// Advises the store and answers the neighbors until the task is canceled.
    package func run(copyNow: @escaping CopyNow) async {
        state.withLock { $0.copyNow = copyNow }
        view.network.services.handle(.eviction) { [queries] in await queries.answer($0, from: $1) }
        store.setEvictionAdvisor(self)
        unstored.setRecipient(self)
        try? await OneShot<Void>().value()
        unstored.setRecipient(nil)
        store.setEvictionAdvisor(nil)
        view.network.services.handle(.eviction, with: nil)
        state.withLock { $0.copyNow = nil }
    }

    // MARK: room for copies

    /// Returns the bytes that the store can give to copies.
    package func room() async -> CopyRoom { await room(evictable: ranking.bytes()) }

    private func room(evictable bytes: [CopyStanding: Int64]) async -> CopyRoom {
        guard store.refusal == nil, let levels = try? await store.usageLevels() else {
            return CopyRoom(free: 0, surplus: 0, duplicate: 0)
        }
        return CopyRoom(
            free: levels.low - store.usedBytes, surplus: bytes[.surplus, default: 0],
            duplicate: bytes[.secondary, default: 0] + bytes[.primary, default: 0])
    }

    /// Evicts just enough, and nothing above `standing`, for `bytes` more to fit below the low watermark. It
    /// never evicts an only copy.
    /// - Returns: false if that is not possible.
    package func makeRoom(for bytes: Int64, displacing standing: CopyStanding) async -> Bool {
        guard store.refusal == nil else { return false }
        do {
            let target = try await store.usageLevels().low - bytes
            if store.usedBytes <= target { return true }
            guard await room(evictable: try await ranking.census().bytes).fits(bytes, displacing: standing)
            else {
                return false
            }
            return try await store.evict(toward: target) { round in
                try await evicting(round) { _ = try await $0.evict(upTo: standing) }
            }
        } catch {
            view.logger.warning("failed to make room for a copy: \(error)")
            return false
        }
    }

    private func evicting<Result>(
        _ round: EvictionRound, _ body: (inout DuplicateEviction) async throws -> Result
    ) async throws -> Result {
        var dropped: [Int64] = []
        // The census is changed only after its last use, because the change would copy it.
        defer { ranking.forget(dropped) }
        var duplicates = try await DuplicateEviction(round, view: view, ranking: ranking, queries: queries)
        defer { dropped = duplicates.dropped }
        return try await body(&duplicates)
    }

    /// The size of the largest new content that a neighbor can take.
    private var largestRoom: Int64 {
        guard view.rule.copies > 1 else { return 0 }
        return view.neighbors.filter(queries.counts).compactMap(\.room).map {
            $0.free + $0.surplus + $0.duplicate
        }
        .reduce(0, max)
    }
}

// MARK: eviction

extension ZoneEviction: EvictionAdvisor {
    package func advise(_ round: EvictionRound) async throws -> Int64 {
        guard !possibleHolders.isEmpty else { return round.target }
        return try await evicting(round) { duplicates in
            if try await duplicates.evict(upTo: .primary) { return round.target }
            try await duplicates.searchNewest()
            if try await duplicates.evict(upTo: .primary) { return round.target }
            let margin = min((round.limit - round.target) / 3, Self.marginLimit)
            let needed = try await round.used() > round.limit ? round.limit - margin : round.limit
            let zoneHasRoom = try await handOver(&duplicates, needing: needed)
            // A neighbor that is slow to respond, or not measured yet, may have duplicates or room soon.
            return zoneHasRoom || !possibleHolders.allSatisfy(queries.counts) ? needed : round.target
        }
    }

    private var possibleHolders: [Neighbor] {
        view.neighbors.filter { neighbor in
            if case .remote = neighbor.locality {
                false
            } else {
                !view.isEarlierRelease(neighbor.member.node)
            }
        }
    }

    /// Has the next only copies copied to neighbors. It waits for those that must go to reach a usage of `needed`,
    /// and evicts them. The others are copied in the background, and are duplicates in the next round.
    /// - Returns: whether a neighbor has room for any of them.
    private func handOver(_ duplicates: inout DuplicateEviction, needing needed: Int64) async throws -> Bool {
        let urgent = try await nextOnlyCopies(duplicates, downTo: needed)
        let now = view.clock.now
        if !urgent.isEmpty, state.withLock({ $0.pausedUntil ?? now <= now }) {
            let done = OneShot<Void>()
            Task {
                _ = await take(urgent.flatMap(\.references))
                done.fulfil(())
            }
            try? await done.value(until: view.clock.now + Self.handoverTimeout, clock: view.clock)
            let isTaken = await duplicates.search(urgent)
            // The neighbors have responded and taken nothing, so their room is of no use.
            if !isTaken, done.current != nil { return false }
            if done.current == nil { state.withLock { $0.pausedUntil = view.clock.now + Self.handoverPause } }
            try await duplicates.evict(upTo: .primary)
        }
        let next = try await nextOnlyCopies(duplicates, downTo: duplicates.round.target)
        if !next.isEmpty, !state.withLock({ exchange(&$0.isHandingOverAhead, with: true) }) {
            Task {
                _ = await take(next.flatMap(\.references))
                state.withLock { $0.isHandingOverAhead = false }
            }
        }
        return !urgent.isEmpty || !next.isEmpty
    }

    /// Returns the only copies that the policy would evict to reach a usage, and that a neighbor could take.
    private func nextOnlyCopies(_ duplicates: DuplicateEviction, downTo usage: Int64) async throws
        -> [EvictableBlob]
    {
        let (excess, largest) = (try await duplicates.round.used() - usage, largestRoom)
        guard excess > 0, largest > 0 else { return [] }
        let takesPrivate = view.neighbors.contains {
            queries.counts($0) && $0.room != nil && $0.member.roles.contains(.private)
        }
        // The store passes over a blob that is being read, and evicts the next one instead.
        var busy: Set<Int64> = []
        while true {
            let nominated = try await duplicates.round.nominate(
                bytes: excess, limit: EvictionRequest.blobLimit
            ) {
                !busy.contains($0) && duplicates.standing(of: $0) == .only
                    && duplicates.size(of: $0) <= largest
            }
            let passedOver = Set(nominated.keys).subtracting(nominated.blobs.map(\.key))
            if passedOver.isEmpty || busy.count >= EvictionRequest.blobLimit {
                return nominated.blobs.filter { blob in
                    keys.shared(blob.references).contains { $0.access == .public || takesPrivate }
                }
            }
            busy.formUnion(passedOver)
        }
    }
}

// MARK: content that the store cannot hold

extension ZoneEviction: UnstoredContent.Recipient {
    package func accepts(_ name: ReferenceName, size: Int64) -> Bool {
        view.names.kind(of: name) != .own && max(size, 1) <= largestRoom
    }

    package func take(_ references: [Reference]) async -> PeerName? {
        await state.withLock { $0.copyNow }?(keys.shared(references))
    }
}
