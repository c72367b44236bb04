package import ChunkStore
package import CopyPlacement
internal import Gossip
internal import PeerExchange
package import PullThrough
package import Support
internal import Synchronization

/// Makes a store evict in the order of the value that its copies have for the zone, and hands the content that it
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
        /// The next victim when it was last looked for, on the clock of the store.
        var victim: CopyRoom.Victim?
        var nextSearch: ContinuousClock.Instant?
        /// The blobs that no neighbor has taken in the last handover ahead of need.
        var refused: Set<Digest> = []
    }

    /// How long a write waits for a handover.
    private static let handoverTimeout = Duration.seconds(3)
    /// How long no write waits after a handover has failed.
    private static let handoverPause = Duration.seconds(10)
    /// The most blobs that one round hands over ahead of need.
    private static let aheadLimit = 1024
    /// The most bytes of only copies that are freed beyond a write's need, so that the next write finds space.
    private static let marginLimit: Int64 = 16 << 20

    private let store: ChunkStore
    private let unstored: UnstoredContent
    private let view: ZoneView
    private let queries: HolderQueries
    private let ranking: BlobRanking
    private let keys: NameKeys
    let uses: ZoneUses
    let shortage: SpaceShortage
    private let state = Mutex(State())
    private let victimSearches = SingleFlight<Bool, Void>()

    package init(coordinator: FetchCoordinator, view: ZoneView) {
        (store, unstored, self.view) = (coordinator.store, coordinator.unstored, view)
        keys = NameKeys(names: view.names)
        uses = ZoneUses(view: view)
        shortage = SpaceShortage(view: view)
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

    /// Returns what the store can give to copies.
    package func room() async -> CopyRoom {
        guard store.refusal == nil, let levels = try? await store.usageLevels() else {
            return CopyRoom(free: 0, surplus: 0, duplicate: 0)
        }
        let bytes = await ranking.bytes()
        var room = CopyRoom(
            free: levels.low - store.usedBytes, surplus: bytes[.surplus, default: 0],
            duplicate: bytes[.secondary, default: 0] + bytes[.primary, default: 0])
        room.ranksByValue = true
        // Ordering a store takes memory, which one that is half empty does not need.
        if store.usedBytes > levels.low / 2 { room.victim = await nextVictim() }
        return room
    }

    /// The previous victim stands in while the store evicts, and after a long search.
    private func nextVictim() async -> CopyRoom.Victim? {
        let start = view.clock.now
        if state.withLock({ $0.nextSearch ?? start <= start }) {
            _ = try? await victimSearches.value(for: true, within: .milliseconds(500), clock: view.clock) {
                await self.searchVictim()
            }
        }
        return state.withLock { $0.victim }.map {
            CopyRoom.Victim(use: $0.use.shifted(by: -store.now), standing: $0.standing)
        }
    }

    private func searchVictim() async {
        let census = ranking.lastCensus
        let start = view.clock.now
        let found = try? await store.previewEviction { round -> [CopyRoom.Victim] in
            var eviction = eviction(round, by: view.values(), census: census)
            return try await eviction.victims(of: 1).prefix(1).map { victim, _ in
                CopyRoom.Victim(use: victim.candidate.use, standing: victim.standing)
            }
        }
        let cost = view.clock.now - start
        state.withLock { state in
            if let found { state.victim = found.first }
            state.nextSearch = cost > .milliseconds(100) ? start + cost * 10 : nil
        }
    }

    /// Makes room below the low watermark for copies, each of which displaces only what is clearly less valuable.
    /// - Parameter demands: the most valuable first.
    /// - Returns: for each of them, whether it fits.
    func makeRoom(for demands: [(bytes: Int64, value: CopyValue)], by values: ValueRule) async -> [Bool] {
        let refused = demands.map { _ in false }
        guard store.refusal == nil, !demands.isEmpty else { return refused }
        do {
            let low = try await store.usageLevels().low
            if store.usedBytes + demands.reduce(0, { $0 + $1.bytes }) <= low {
                return demands.map { _ in true }
            }
            var fitting = refused
            try await store.evict { round in
                try await evicting(round, by: values) { eviction in
                    var target = low
                    for (index, demand) in demands.enumerated() {
                        let excess = try await round.used() + demand.bytes - target
                        if excess > 0 {
                            let victims = try await eviction.victims(of: excess, below: demand.value)
                            guard victims.reduce(0, { $0 + $1.victim.candidate.size }) >= excess else {
                                continue
                            }
                            if victims.contains(where: { mayMove($0.victim, by: values) }) { continue }
                            try await eviction.evict(downTo: target - demand.bytes, below: demand.value)
                        }
                        fitting[index] = try await round.used() + demand.bytes <= target
                        if fitting[index] { target -= demand.bytes }
                    }
                    return target
                }
            }
            return fitting
        } catch {
            view.logger.warning("failed to make room for a copy: \(error)")
            return refused
        }
    }

    /// Returns whether a victim is the only copy of content in use, and a neighbor has room to keep it.
    private func mayMove(_ victim: ValueEviction.Victim, by values: ValueRule) -> Bool {
        victim.standing == .only && victim.value.tier == .inUse && !victim.candidate.isSmall
            && view.neighbors.contains {
                queries.counts($0)
                    && $0.room?.sparesContentInUse(taking: victim.candidate.size, by: values) == true
            }
    }

    private func eviction(_ round: EvictionRound, by values: ValueRule, census: BlobRanking.Census)
        -> ValueEviction
    {
        ValueEviction(
            round, by: values, census: census, view: view, ranking: ranking, queries: queries, uses: uses)
    }

    private func evicting<Result>(
        _ round: EvictionRound, by values: ValueRule, _ body: (inout ValueEviction) async throws -> Result
    ) async throws -> Result {
        var eviction = eviction(round, by: values, census: try await ranking.census())
        defer { ranking.forget(eviction.dropped) }
        return try await body(&eviction)
    }

    /// Returns whether a neighbor may take an only copy.
    private func hasPlace(for size: Int64, of value: CopyValue, by values: ValueRule, isPrivate: Bool) -> Bool
    {
        view.rule.copies > 1
            && view.neighbors.contains { neighbor in
                queries.counts(neighbor) && (!isPrivate || neighbor.member.roles.contains(.private))
                    && size <= neighbor.profile.capacity
                    && neighbor.room?.mayTake(size, of: value, by: values, isNew: true) == true
            }
    }
}

// MARK: eviction

extension ZoneEviction: EvictionAdvisor {
    package func advise(_ round: EvictionRound) async throws -> Int64 {
        guard !possibleHolders.isEmpty else { return round.target }
        let values = view.values()
        return try await evicting(round, by: values) { eviction in
            // A neighbor that is slow to respond, or not measured yet, may have duplicates or room soon.
            let isUncertain = !possibleHolders.allSatisfy(queries.counts)
            let refused = state.withLock { exchange(&$0.refused, with: []) }
            let movable = try await eviction.evict(downTo: round.target) { victim, blob in
                let shared = keys.shared(blob.references)
                let isPrivate = !shared.contains { $0.access == .public }
                guard !isUncertain, !shared.isEmpty else { return isUncertain }
                if !refused.contains(blob.digest),
                    hasPlace(for: blob.size, of: victim.value, by: values, isPrivate: isPrivate)
                {
                    return true
                }
                if victim.value.tier == .inUse {
                    shortage.noteLoss(of: blob.digest, size: blob.size, use: victim.candidate.use)
                }
                return false
            }
            guard !movable.isEmpty else { return round.target }
            let margin = min((round.limit - round.target) / 3, Self.marginLimit)
            let needed = try await round.used() > round.limit ? round.limit - margin : round.limit
            let isTaken = try await handOver(movable, &eviction, needing: needed)
            let usage = isTaken || isUncertain ? needed : round.target
            try await eviction.evict(downTo: usage)
            return usage
        }
    }

    private var possibleHolders: [Neighbor] {
        view.neighbors.filter { !$0.locality.isRemote && !view.isEarlierRelease($0.member.node) }
    }

    /// Has only copies copied to neighbors. It waits for those that must go to reach a usage of `needed`, and evicts
    /// them. The others are copied and evicted in the background.
    /// - Returns: false if the neighbors have responded and taken nothing.
    private func handOver(_ blobs: [EvictableBlob], _ eviction: inout ValueEviction, needing needed: Int64)
        async throws -> Bool
    {
        var excess = try await eviction.round.used() - needed
        let urgent = Array(
            blobs.prefix(EvictionRequest.blobLimit).prefix { blob in
                defer { excess -= blob.size }
                return excess > 0
            })
        let now = view.clock.now
        if !urgent.isEmpty, state.withLock({ $0.pausedUntil ?? now <= now }) {
            let done = OneShot<Void>()
            Task {
                _ = await take(urgent.flatMap(\.references))
                done.fulfil(())
            }
            try? await done.value(until: view.clock.now + Self.handoverTimeout, clock: view.clock)
            let isTaken = await eviction.search(urgent)
            if !isTaken, done.current != nil { return false }
            if done.current == nil { state.withLock { $0.pausedUntil = view.clock.now + Self.handoverPause } }
            try await eviction.dropDuplicates(urgent)
        }
        let next = blobs.dropFirst(urgent.count).prefix(Self.aheadLimit)
        if !next.isEmpty, !state.withLock({ exchange(&$0.isHandingOverAhead, with: true) }) {
            Task {
                let taker = await take(next.flatMap(\.references))
                if taker != nil { await dropHandedOver(Array(next)) }
                state.withLock { state in
                    state.isHandingOverAhead = false
                    if taker == nil { state.refused = Set(next.map(\.digest)) }
                }
            }
        }
        return true
    }

    /// The neighbor's copy has the low value of a duplicate until this node has dropped its own.
    private func dropHandedOver(_ blobs: [EvictableBlob]) async {
        // After a failure, they leave in the next round.
        try? await store.evict { round in
            try await evicting(round, by: view.values()) { eviction in
                for batch in blobs.batches(of: EvictionRequest.blobLimit) {
                    let evictable = try await round.evictable(batch.map(\.key)).filter { blob in
                        batch.contains { $0.digest == blob.digest }
                    }
                    if await eviction.search(evictable) { try await eviction.dropDuplicates(evictable) }
                }
            }
            return try await round.used()
        }
    }
}

// MARK: content that the store cannot hold

extension ZoneEviction: UnstoredContent.Recipient {
    package func accepts(_ name: ReferenceName, size: Int64) -> Bool {
        let values = view.values()
        let value = values.value(of: ContentUse(last: 0), as: .only, at: 0)
        return view.names.kind(of: name) != .own
            && hasPlace(for: max(size, 1), of: value, by: values, isPrivate: false)
    }

    package func isSurplus(_ digest: Digest, size: Int64, name: ReferenceName) async -> Bool {
        guard await store.wouldEvictAgain(digest, size: size, name: name) else { return false }
        let holders = await view.holders(ofBlobs: [digest])[0]
        return holders.count(where: queries.counts) >= view.rule.copies
    }

    package func take(_ references: [Reference]) async -> PeerName? {
        await state.withLock { $0.copyNow }?(keys.shared(references))
    }
}
