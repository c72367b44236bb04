internal import ChunkStore
internal import CopyPlacement
internal import PeerExchange
internal import Support

/// Evicts the blobs that neighbors promise to keep, for the duration of one `EvictionRound`.
struct DuplicateEviction {
    /// The number of a blob's holders that are asked, one after another.
    private static let attempts = 3
    /// The number of neighbors that are asked about blobs which their inventories do not list.
    private static let searchLimit = 16

    let round: EvictionRound
    private let view: ZoneView
    private let ranking: BlobRanking
    private let queries: HolderQueries
    private let census: BlobRanking.Census
    /// The standings that differ from the census. Nil stands for a blob that has gone or cannot be evicted now.
    private var corrections: [Int64: CopyStanding?] = [:]
    /// The holders that neighbors have reported directly.
    private var found: [Int64: [Neighbor]] = [:]
    /// How often the round may still wait for a neighbor that does not respond.
    private var timeoutsLeft = 2
    private(set) var dropped: [Int64] = []

    init(_ round: EvictionRound, view: ZoneView, ranking: BlobRanking, queries: HolderQueries) async throws {
        (self.round, self.view, self.ranking, self.queries) = (round, view, ranking, queries)
        census = try await ranking.census()
    }

    func standing(of key: Int64) -> CopyStanding? { corrections[key] ?? census.entries[key]?.standing }

    func size(of key: Int64) -> Int64 { census.entries[key]?.size ?? 0 }

    /// Evicts by standing, and in the policy's order within a standing, until the round's target is reached.
    /// - Returns: whether it was reached.
    @discardableResult
    mutating func evict(upTo highest: CopyStanding) async throws -> Bool {
        for tier in CopyStanding.allCases where tier <= highest && tier != .only {
            // Each search reads the policy's queues from the start, so every further one asks for twice as much.
            for doubling in 0... {
                let excess = try await round.used() - round.target
                guard excess > 0 else { return true }
                guard timeoutsLeft > 0 else { return false }
                let bytes = excess << min(doubling, excess.leadingZeroBitCount - 1)
                let (keys, blobs) = try await round.nominate(bytes: bytes, limit: .max) {
                    standing(of: $0) == tier
                }
                if keys.isEmpty { break }
                for key in keys { corrections[key] = .some(nil) }
                for batch in blobs.batches(of: EvictionRequest.blobLimit) {
                    if try await evict(Array(batch), in: tier) { return true }
                }
            }
        }
        return try await round.used() <= round.target
    }

    /// Asks the neighbors about the newest only copies, whose duplicates the inventories may not list yet.
    mutating func searchNewest() async throws {
        let keys = census.entries.keys.filter { standing(of: $0) == .only }.sorted(by: >)
        await search(try await view.store.evictable(Array(keys.prefix(EvictionRequest.blobLimit))))
    }

    /// Asks the neighbors which of these blobs they have.
    /// - Returns: whether they have any.
    @discardableResult
    mutating func search(_ blobs: [EvictableBlob]) async -> Bool {
        guard timeoutsLeft > 0, !blobs.isEmpty else { return false }
        let neighbors = view.neighbors.filter(queries.counts).sorted {
            $0.profile.capacity > $1.profile.capacity
        }
        let (holders, isComplete) = await queries.ask(
            .query, neighbors.prefix(Self.searchLimit).map { ($0, blobs) })
        if !isComplete { timeoutsLeft -= 1 }
        for blob in blobs {
            guard let holders = holders[blob.key] else { continue }
            found[blob.key] = holders
            corrections[blob.key] = ranking.rank(blob, holders: holders).standing
        }
        return !holders.isEmpty
    }

    /// Evicts those of the nominated blobs that are still in the tier and that a holder promises to keep.
    /// - Returns: whether the target was reached.
    private mutating func evict(_ blobs: [EvictableBlob], in tier: CopyStanding) async throws -> Bool {
        let ranked = await ranking.rank(blobs).map { listed in
            found[listed.blob.key].map { ranking.rank(listed.blob, holders: $0) } ?? listed
        }
        for later in ranked where later.standing > tier { corrections[later.blob.key] = later.standing }
        let due = ranked.filter { $0.standing <= tier }
        let items = due.map { view.item(of: $0.blob.digest) }
        queries.marks.withLock { for item in items { $0.mark(item) } }
        defer { queries.marks.withLock { for item in items { $0.clear(item) } } }
        let promised = await promises(for: due)
        for (victim, item) in zip(due, items) {
            let isReplaceable = promised.contains(victim.blob.key) || victim.blob.references.isEmpty
            guard isReplaceable, queries.marks.withLock({ $0.commit(item) }) else {
                corrections[victim.blob.key] = .only
                continue
            }
            guard try await round.drop(victim.blob) else { continue }
            dropped.append(victim.blob.key)
            if try await round.used() <= round.target { return true }
        }
        return false
    }

    /// Returns the keys of the blobs that one of their holders promises to keep.
    private mutating func promises(for victims: [BlobRanking.Ranked]) async -> Set<Int64> {
        var promised = Set<Int64>()
        for attempt in 0..<Self.attempts where timeoutsLeft > 0 {
            let open = victims.filter {
                !promised.contains($0.blob.key) && attempt < $0.holders.count
                    && queries.counts($0.holders[attempt])
            }
            let questions = Dictionary(grouping: open) { $0.holders[attempt].member.node }.values.map {
                ($0[0].holders[attempt], $0.map(\.blob))
            }
            let (holders, isComplete) = await queries.ask(.leaving, questions)
            if !isComplete { timeoutsLeft -= 1 }
            promised.formUnion(holders.keys)
        }
        return promised
    }
}
