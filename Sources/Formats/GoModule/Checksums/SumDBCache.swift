/// Chooses the signed tree head that a node serves with its cached lookups, so that a client without prior
/// state can verify all of them from the cached tiles, even while the database is unreachable.
///
/// All lookups are served with one head: the newest one whose tiles are all cached. These are the tiles that
/// verify the cached records, and those that link every previously served head to this one. A newer head
/// waits until its tiles are cached. This is a pure value without a clock or I/O; the caller persists its
/// state.
public struct SumDBCache: Sendable {
    /// The number of previously served heads that are remembered.
    public static let rememberedHeadCount = 64

    /// The head that is served with lookups.
    public private(set) var served: SignedTreeHead?
    /// A newer head whose tiles are not all cached yet.
    public private(set) var waiting: SignedTreeHead?
    /// The sizes of heads that were served before, the newest last.
    public private(set) var servedSizes: [Int64]
    /// The record numbers of the cached lookups.
    public private(set) var records: Set<Int64>

    /// Restores the state that the caller persisted in an earlier run.
    public init(served: SignedTreeHead? = nil, servedSizes: [Int64] = [], records: Set<Int64> = []) {
        self.served = served
        self.servedSizes = Array(servedSizes.suffix(Self.rememberedHeadCount))
        self.records = records
    }

    /// Adds a record whose lookup is now cached.
    public mutating func insert(record: Int64) { records.insert(record) }

    /// Offers a head that was verified to be consistent with all earlier heads. It is ignored unless it is
    /// newer than the known heads.
    public mutating func offer(_ head: SignedTreeHead) {
        let known = max(served?.size ?? -1, waiting?.size ?? -1)
        if head.size > known { waiting = head }
    }

    /// Returns the tiles that must be cached before `head` can be served, in the order in which to fetch
    /// them.
    public func missingTiles(for head: SignedTreeHead, tileStore: TileStore) -> [Tile] {
        let reachable = records.filter { $0 < head.size }.sorted()
        let sizes = servedSizes + (served.map { [$0.size] } ?? [])
        return Self.tiles(for: head.head, records: reachable, olderSizes: sizes).filter {
            !tileStore.holds($0)
        }
    }

    /// Starts serving the waiting head if its tiles are all cached and it covers every record.
    ///
    /// - Returns: whether the served head changed. If so, the caller persists `served` and `servedSizes`.
    public mutating func advance(tileStore: TileStore) -> Bool {
        guard let next = waiting, records.allSatisfy({ $0 < next.size }),
            missingTiles(for: next, tileStore: tileStore).isEmpty
        else { return false }
        if let served { servedSizes = Array((servedSizes + [served.size]).suffix(Self.rememberedHeadCount)) }
        served = next
        waiting = nil
        return true
    }

    /// Returns the response for a cached lookup with the served head. Returns nil if that head does not cover
    /// the record, or if tiles needed to verify it are missing.
    public func answer(_ lookup: SumDBLookup, tileStore: TileStore) -> [UInt8]? {
        guard let served, lookup.record < served.size else { return nil }
        let tiles = Self.tiles(for: served.head, records: [lookup.record], olderSizes: [])
        return tiles.allSatisfy(tileStore.holds) ? lookup.answer(with: served) : nil
    }

    /// Returns the tiles that a client needs to verify `records` under `head`, if it knows either no head or
    /// a head with one of `olderSizes`.
    public static func tiles(for head: TreeHead, records: [Int64], olderSizes: [Int64]) -> [Tile] {
        TilePlan(head: head, nodes: nodes(for: head, records: records, olderSizes: olderSizes)).tiles
    }

    static func nodes(for head: TreeHead, records: [Int64], olderSizes: [Int64]) -> [TreeNode] {
        records.filter { $0 >= 0 && $0 < head.size }.map { TreeNode(level: 0, number: $0) }
            + olderSizes.filter { $0 >= 0 && $0 <= head.size }.flatMap(TreeNode.peaks)
    }
}
