internal import ChunkStore
internal import CopyPlacement
internal import Logging
internal import PeerExchange
internal import Support

/// Evicts a store's least valuable copies, for the duration of one `EvictionRound`. A duplicate goes only if a
/// neighbor promises to keep its own.
struct ValueEviction {
    struct Victim: Comparable, Sendable {
        let candidate: EvictionCandidate
        let standing: CopyStanding
        let value: CopyValue

        var key: Int64 { candidate.key }

        /// The layers of an image go before its manifest.
        static func < (left: Victim, right: Victim) -> Bool {
            (left.value, left.candidate.isSmall ? 1 : 0, left.key) < (
                right.value, right.candidate.isSmall ? 1 : 0, right.key
            )
        }

        func continues(_ previous: Victim?) -> Bool { previous?.candidate.belongs(with: candidate) ?? false }
    }

    /// The number of a blob's holders that are asked, one after another.
    private static let attempts = 3
    /// The number of neighbors that are asked about blobs which their inventories do not list.
    private static let searchLimit = 16
    private static let dropsAtOnce = 32

    let round: EvictionRound
    let values: ValueRule
    private let view: ZoneView
    private let ranking: BlobRanking
    private let queries: HolderQueries
    private let uses: ZoneUses
    /// The standings of the duplicates. Everything else counts as an only copy.
    private var duplicates: [Int64: CopyStanding]
    /// The duplicates by the values that they had when they were first needed.
    private var orderedDuplicates: [Victim]?
    private let newestOnlyCopies: [Int64]
    /// The blobs that have gone or cannot be evicted now.
    private var skipped: Set<Int64> = []
    /// The holders that neighbors have reported directly.
    private var found: [Int64: [Neighbor]] = [:]
    private var hasSearchedNewest = false
    /// How often the round may still wait for a neighbor that does not respond.
    private var timeoutsLeft = 2
    private(set) var dropped: [Int64] = []

    init(
        _ round: EvictionRound, by values: ValueRule, census: BlobRanking.Census, view: ZoneView,
        ranking: BlobRanking,
        queries: HolderQueries, uses: ZoneUses
    ) {
        self.round = round
        self.values = values
        self.view = view
        self.ranking = ranking
        self.queries = queries
        self.uses = uses
        duplicates = census.entries.compactMapValues { $0.standing == .only ? nil : $0.standing }
        let only = census.entries.lazy.filter { $0.value.standing == .only }.map(\.key)
        newestOnlyCopies = Array(only.sorted(by: >).prefix(EvictionRequest.blobLimit))
    }

    /// Returns the least valuable copies that can be evicted, in order, until they have `bytes`. The last image is
    /// not split. Each has its blob, unless it is a parked download.
    mutating func victims(of bytes: Int64, below limit: CopyValue? = nil) async throws
        -> [(victim: Victim, blob: EvictableBlob?)]
    {
        // Each pass can reveal pins, readers and the neighbors' uses, and then looks twice as far.
        var reach = max(bytes, 64 << 10)
        while true {
            reach = min(reach, 1 << 60) * 2
            let lowest = try await lowest(bytes: reach)
            let blobs = try await round.evictable(lowest.map(\.key).filter { $0 > 0 })
            await uses.apply(to: blobs.map(\.digest))
            let byKey = Dictionary(blobs.map { ($0.key, $0) }) { first, _ in first }
            skipped.formUnion(lowest.map(\.key).filter { $0 > 0 && byKey[$0] == nil })
            var chosen: [Victim] = []
            var left = bytes
            for victim in try await self.lowest(bytes: reach) {
                guard left > 0 || victim.continues(chosen.last), limit?.displaces(victim.value) ?? true else {
                    break
                }
                chosen.append(victim)
                left -= victim.candidate.size
            }
            if chosen.allSatisfy({ $0.key < 0 || byKey[$0.key] != nil }) {
                return chosen.map { ($0, byKey[$0.key]) }
            }
        }
    }

    private func victim(_ candidate: EvictionCandidate, at now: Int64) -> Victim {
        let standing = duplicates[candidate.key] ?? .only
        return Victim(
            candidate: candidate, standing: standing,
            value: candidate.value(as: standing, by: values, at: now))
    }

    private mutating func lowest(bytes: Int64) async throws -> [Victim] {
        let only = try await round.lowest(bytes: bytes) { [duplicates, skipped] in
            duplicates[$0.key] == nil && !skipped.contains($0.key)
        }
        let now = round.now
        let ordered =
            orderedDuplicates ?? round.candidates(duplicates.keys).map { victim($0, at: now) }.sorted()
        orderedDuplicates = ordered
        // Values only rise during a round, so the duplicates beyond these cannot be among the lowest.
        var shared: [Victim] = []
        var left = bytes
        for earlier in ordered where duplicates[earlier.key] != nil && !skipped.contains(earlier.key) {
            guard left > 0 || earlier.continues(shared.last) else { break }
            guard let current = round.candidates([earlier.key]).first.map({ victim($0, at: now) }) else {
                continue
            }
            shared.append(current)
            if current.standing == earlier.standing, current.candidate.use == earlier.candidate.use {
                left -= current.candidate.size
            }
        }
        var lowest: [Victim] = []
        left = bytes
        for victim in (only.map { victim($0, at: now) } + shared).sorted() {
            guard left > 0 || victim.continues(lowest.last) else { break }
            lowest.append(victim)
            left -= victim.candidate.size
        }
        return lowest
    }

    /// Evicts in the order of value until the usage is at most `target`.
    /// - Parameters:
    ///   - limit: the value of a copy that needs the space. Only what it displaces is evicted.
    ///   - isSpared: whether an only copy stays for now. Its bytes count as freed.
    /// - Returns: the spared copies, the least valuable first.
    @discardableResult
    mutating func evict(
        downTo target: Int64, below limit: CopyValue? = nil,
        sparing isSpared: (Victim, EvictableBlob) -> Bool = { _, _ in false }
    ) async throws -> [EvictableBlob] {
        var spared: [EvictableBlob] = []
        defer { skipped.subtract(spared.map(\.key)) }
        while true {
            let excess = try await round.used() - spared.reduce(0) { $0 + $1.size } - target
            guard excess > 0 else { return spared }
            var victims = try await victims(of: excess, below: limit)
            // If pinned or open layers keep the store full, it decides itself whether small objects are worth evicting.
            if victims.reduce(0, { $0 + $1.victim.candidate.size }) < excess {
                victims.removeAll(where: \.victim.candidate.isSmall)
            }
            guard !victims.isEmpty else { return spared }
            let shared = victims.filter { $0.victim.standing != .only }.compactMap(\.blob)
            if !shared.isEmpty {
                for batch in shared.batches(of: EvictionRequest.blobLimit) {
                    try await dropDuplicates(Array(batch))
                }
            } else if !hasSearchedNewest {
                try await searchNewest()
            } else {
                // A small object that a neighbor has needs no handover.
                let small = victims.filter(\.victim.candidate.isSmall).compactMap(\.blob)
                let copied = Set(await ranking.rank(small).filter { !$0.holders.isEmpty }.map(\.blob.key))
                let last = victims.filter { victim, blob in
                    guard let blob, !copied.contains(blob.key), isSpared(victim, blob) else { return true }
                    spared.append(blob)
                    return false
                }
                skipped.formUnion(victims.map(\.victim.key))
                var due: [(blob: EvictableBlob, standing: CopyStanding)] = []
                for (victim, blob) in last {
                    if let blob {
                        if try await !round.deduplicate(blob) { due.append((blob, .only)) }
                    } else {
                        try await round.dropPartial(victim.key)
                    }
                }
                try await drop(due)
            }
        }
    }

    /// Asks the neighbors about the newest only copies, whose duplicates the inventories may not list yet.
    private mutating func searchNewest() async throws {
        hasSearchedNewest = true
        await search(try await round.evictable(newestOnlyCopies))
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
            duplicates[blob.key] = ranking.rank(blob, holders: holders).standing
            orderedDuplicates = nil
        }
        return !holders.isEmpty
    }

    /// Evicts those of the blobs whose standing has not risen, and that a holder promises to keep.
    mutating func dropDuplicates(_ blobs: [EvictableBlob]) async throws {
        let ranked = await ranking.rank(blobs).map { listed in
            found[listed.blob.key].map { ranking.rank(listed.blob, holders: $0) } ?? listed
        }
        var due: [BlobRanking.Ranked] = []
        for entry in ranked {
            if entry.standing > duplicates[entry.blob.key] ?? .only || entry.standing == .only {
                duplicates[entry.blob.key] = entry.standing == .only ? nil : entry.standing
            } else {
                due.append(entry)
            }
        }
        let items = due.map { view.item(of: $0.blob.digest) }
        queries.marks.withLock { for item in items { $0.mark(item) } }
        defer { queries.marks.withLock { for item in items { $0.clear(item) } } }
        let promised = await promises(for: due)
        var leaving: [(blob: EvictableBlob, standing: CopyStanding)] = []
        for (victim, item) in zip(due, items) {
            let key = victim.blob.key
            duplicates[key] = nil
            guard promised.contains(key) || victim.blob.references.isEmpty,
                queries.marks.withLock({ $0.commit(item) })
            else { continue }
            skipped.insert(key)
            leaving.append((victim.blob, victim.standing))
        }
        try await drop(leaving)
    }

    /// Drops several blobs at once, so that they share a commit.
    private mutating func drop(_ victims: [(blob: EvictableBlob, standing: CopyStanding)]) async throws {
        let round = round
        let logger = view.logger
        let keys = try await victims.concurrentMap(atOnce: Self.dropsAtOnce) { blob, standing -> Int64? in
            guard let use = round.candidates([blob.key]).first?.use, try await round.drop(blob) else {
                return nil
            }
            logger.debug(
                "evicted \(blob.digest): \(blob.size) bytes, \(standing) copy, last used \((round.now - use.last) / 1000) s ago"
            )
            return blob.key
        }
        dropped += keys.compactMap(\.self)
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
