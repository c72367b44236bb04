import Support
import Synchronization

/// The network and storage operations that a `SumDBClient` depends on.
///
/// The results of `tile` and `lookup` are untrusted until they are verified.
public protocol SumDBSource: Sendable {
    /// Returns the database's response to a lookup.
    func lookup(_ module: ModuleIdentity) async throws -> [UInt8]
    /// The hashes of a tile, from the cache or else from the database.
    func tile(_ tile: Tile) async throws -> [UInt8]
    /// Stores tiles that were verified to belong to a signed tree.
    func save(_ tiles: [(tile: Tile, hashes: [UInt8])]) async
    /// Stores the newest head. It should survive a restart, because fork detection depends on it. If this
    /// throws, it is called again at the next merge.
    func save(_ head: SignedTreeHead) async throws
}

/// A client of one checksum database. It trusts a record only if the record is in a tree that the database
/// signed, and a tree only if it is consistent with the newest known tree (golang.org/x/mod/sumdb, `Client`).
///
/// All methods may be called concurrently.
public final class SumDBClient: Sendable {
    /// The maximum number of concurrent tile requests.
    public static let tilesAtOnce = 32
    /// The maximum number of tiles verified in one batch (2 MiB), not counting the tiles needed to verify
    /// them.
    private static let tilesInBatch = 256
    /// The maximum number of tiles that are remembered as authentic (512 KiB).
    private static let knownTileLimit = 64

    public let verifier: NoteVerifier
    private let source: any SumDBSource
    private let newest: Mutex<SignedTreeHead?>
    /// Whether saving the newest head failed.
    private let isUnsaved = Mutex(false)
    /// The tiles last authenticated, and their head. Lookups share the tiles near the root and at the right edge.
    private let knownTiles = Mutex<(head: TreeHead?, tiles: [Tile: [UInt8]])>((nil, [:]))

    /// - Parameter head: the newest head from an earlier run; nil on the first start.
    public init(verifier: NoteVerifier, head: SignedTreeHead?, source: any SumDBSource) {
        self.verifier = verifier
        self.source = source
        newest = Mutex(head)
    }

    /// The newest head known.
    public var head: SignedTreeHead? { newest.withLock { $0 } }

    /// Fetches and verifies a module's record.
    ///
    /// - Throws: `SumDBError` if the response fails verification (`.fork` is a security incident), or any
    ///   error from the source. The newest head may have advanced even then.
    public func lookup(_ module: ModuleIdentity) async throws -> SumDBRecord {
        try await verify(try await source.lookup(module), of: module)
    }

    /// Verifies a response that was obtained elsewhere; see `lookup`.
    public func verify(_ answer: [UInt8], of module: ModuleIdentity) async throws -> SumDBRecord {
        let lookup = try SumDBLookup(parsing: answer)
        return try await verify(lookup, of: module, under: try await merge(lookup.note))
    }

    /// Verifies a record under a head that is known to be the database's.
    public func verify(
        _ lookup: SumDBLookup, of module: ModuleIdentity, under head: SignedTreeHead
    ) async throws -> SumDBRecord {
        guard lookup.record < head.size else {
            throw SumDBError.recordBeyondTree(record: lookup.record, size: head.size)
        }
        let leaf = try await hashes(of: [TreeNode(level: 0, number: lookup.record)], in: head.head)
        guard leaf[0] == lookup.leaf else { throw SumDBError.recordNotInTree(record: lookup.record) }
        let lines = lookup.lines(about: module)
        guard !lines.isEmpty else { throw SumDBError.recordOfAnother(module) }
        return SumDBRecord(lookup: lookup, lines: lines, head: head)
    }

    /// Checks a signed head against the newest known head, and advances to it if it is newer.
    ///
    /// - Returns: the newest head now known.
    /// - Throws: as `lookup`.
    @discardableResult
    public func merge(_ note: [UInt8]) async throws -> SignedTreeHead {
        let given = try SignedTreeHead(parsing: note, verifier: verifier)
        var known = head
        while true {
            guard let older = known else {
                if let now = replace(nil, with: given) {
                    known = now
                    continue
                }
                return await persist(given)
            }
            if given.size <= older.size {
                try await check(given, isContinuedBy: older)
                return isUnsaved.withLock { $0 } ? await persist(older) : older
            }
            try await check(older, isContinuedBy: given)
            // Another task may have moved the head while tiles were fetched.
            if let now = replace(older, with: given) {
                known = now
                continue
            }
            return await persist(given)
        }
    }

    /// Saves the newest head. The head is trusted even if saving fails, because a full disk must not stop
    /// verification.
    private func persist(_ head: SignedTreeHead) async -> SignedTreeHead {
        isUnsaved.withLock { $0 = false }
        do {
            var saving = head
            while true {
                try await source.save(saving)
                // A larger head may have been saved just before this one, and been overwritten.
                guard let now = self.head, now.size > saving.size else { return head }
                saving = now
            }
        } catch {
            isUnsaved.withLock { $0 = true }
            return head
        }
    }

    /// Fetches and verifies the tiles needed to serve a head, and passes them to the source to save.
    ///
    /// - Parameter tiles: tiles of the head's tree; see `SumDBCache.missingTiles`.
    public func prefetch(_ tiles: [Tile], of head: SignedTreeHead) async throws {
        for start in stride(from: 0, to: tiles.count, by: Self.tilesInBatch) {
            let batch = tiles[start..<min(tiles.count, start + Self.tilesInBatch)]
            _ = try await hashes(of: batch.compactMap { TreeNode(firstOf: $0) }, in: head.head)
        }
    }

    /// Replaces the newest head if it still equals `old`. Returns nil on success, and otherwise the current
    /// head.
    private func replace(_ old: SignedTreeHead?, with new: SignedTreeHead) -> SignedTreeHead? {
        newest.withLock { current in
            if current == old {
                current = new
                return nil
            }
            return current
        }
    }

    private func check(_ older: SignedTreeHead, isContinuedBy newer: SignedTreeHead) async throws {
        if older.head == newer.head { return }
        if older.size == newer.size {
            // Of two trees of the same size, the one known first is reported as the older.
            throw SumDBError.fork(
                SumDBFork(older: newer, newer: older, found: older.head.hash, proof: []))
        }
        let peaks = try await hashes(of: TreeNode.peaks(of: older.size), in: newer.head)
        let found = TreeNode.fold(peaks)
        if found == older.head.hash { return }
        // The proof is built from the tiles that were just fetched and verified.
        let groups = older.size > 0 ? TreeProof.consistency(older: older.size, size: newer.size) : []
        var proof: [TreeHash] = []
        for group in groups { proof.append(TreeNode.fold(try await hashes(of: group, in: newer.head))) }
        throw SumDBError.fork(SumDBFork(older: older, newer: newer, found: found, proof: proof))
    }

    private func hashes(of nodes: [TreeNode], in head: TreeHead) async throws -> [TreeHash] {
        let plan = TilePlan(head: head, nodes: nodes)
        let data = try await plan.tiles.concurrentMap(atOnce: Self.tilesAtOnce) { try await self.fetch($0) }
        let hashes = try plan.authenticate(
            data, known: knownTiles.withLock { $0.head == head ? $0.tiles : [:] })
        knownTiles.withLock { known in
            if known.head != head || known.tiles.count + data.count > Self.knownTileLimit {
                known = (head, [:])
            }
            for (tile, bytes) in zip(plan.tiles, data).prefix(Self.knownTileLimit) {
                known.tiles[tile] = bytes
            }
        }
        await source.save(zip(plan.tiles, data).map { (tile: $0, hashes: $1) })
        return hashes
    }

    /// Fetches a tile. The database may delete a partial tile once it is full, so this falls back to the full
    /// tile.
    private func fetch(_ tile: Tile) async throws -> [UInt8] {
        do {
            return try await source.tile(tile)
        } catch {
            guard !tile.isFull, !(error is CancellationError),
                let full = try? await source.tile(tile.full), full.count == tile.full.byteCount
            else { throw error }
            return Array(full.prefix(tile.byteCount ?? 0))
        }
    }
}

/// A record that was verified to be in the database.
public struct SumDBRecord: Sendable {
    public let lookup: SumDBLookup
    /// The record's lines for the requested module. There is at least one.
    public let lines: [GoSumLine]
    /// The head under which the record was verified.
    public let head: SignedTreeHead

    /// Returns the checksums of the module's zip or go.mod. The list is empty if the database does not know
    /// the file.
    public func hashes(of subject: GoSumLine.Subject) -> [ModuleHash] {
        lines.filter { $0.subject == subject }.map(\.hash)
    }
}
