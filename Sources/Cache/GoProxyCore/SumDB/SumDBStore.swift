import ChunkStore
import FeatureSettings
import GoModule
import Logging
import PullThrough
import Support
import Synchronization

/// The persistent cache of one checksum database: verified tiles (the widest at each location), lookups, the
/// newest tree head and the served head. They are small objects under `sumdb/<name>/`.
///
/// Tiles from earlier runs are looked up individually when needed, and are listed in full only before a new
/// head is served. There may be a hundred thousand of them, and listing them must not delay startup.
final class SumDBStore: Sendable {
    private let name: String
    let store: ChunkStore
    private let unstored: UnstoredContent
    private let clock: StoreClock
    private let origin: Origin
    /// Whether reading a lookup requires access to the private content of its module.
    private let closed: Mutex<Bool>
    /// Whether a parent reports the visibility with each lookup.
    private let isTold: Bool
    private let logger: Logger
    /// The index of the tiles known to be cached.
    private let tileStore = Mutex(TileStore())
    private let isListed = Mutex(false)
    /// The last content written under the names `head` and `served`.
    private let heads = Mutex<[String: [UInt8]]>([:])

    init(_ configuration: SumDBConfiguration, coordinator: FetchCoordinator, logger: Logger) {
        name = configuration.name
        origin = .upstream(configuration.locations[0].name)
        closed = Mutex(configuration.isPrivate)
        isTold = !configuration.parents.isEmpty && !configuration.isWellKnown
        (store, unstored, clock) = (coordinator.store, coordinator.unstored, coordinator.clock)
        self.logger = logger
    }

    var isPrivate: Bool { closed.withLock { $0 } }

    /// Records the visibility that a parent reports. Ignored for databases that the go command knows by name,
    /// which are public.
    func note(isPrivate: Bool) {
        if isTold { closed.withLock { $0 = isPrivate } }
    }

    /// A snapshot of the tiles known to be cached.
    var tiles: TileStore { tileStore.withLock { $0 } }

    // MARK: names

    private func reference(_ rest: String, _ bytes: [UInt8], note: String? = nil) throws -> Reference {
        let now = clock.now
        return Reference(
            name: try ReferenceName("sumdb/\(name)/\(rest)"), digest: Digest(of: bytes),
            size: Int64(bytes.count), learned: now, checked: now, origin: origin, validator: note,
            verified: .verified,
            access: isPrivate && (rest == "head" || rest.hasPrefix("lookup/")) ? .private : .public)
    }

    static func lookupName(_ database: String, _ module: ModuleIdentity) throws -> ReferenceName {
        try ReferenceName("sumdb/\(database)/lookup/\(module)")
    }

    private func bytes(_ rest: String) async throws -> [UInt8]? {
        guard let reference = try await store.reference(try ReferenceName("sumdb/\(name)/\(rest)")),
            let object = try await store.object(reference.digest)
        else { return nil }
        // Restore the visibility from before a restart.
        if rest == "head" { note(isPrivate: reference.access == .private) }
        return try await object.wholeBytes(atMost: .max)
    }

    /// Does not wait for the commit. The store commits in order, so a crash never keeps a head without the tiles
    /// before it, or a lookup without the head that verified it.
    private func keep(_ rest: String, _ bytes: [UInt8], note: String? = nil) async throws {
        try await store.keep(bytes, as: try reference(rest, bytes, note: note), sync: false)
    }

    /// Leaves a tile or lookup that could not be stored to a neighbor, which needs it to verify modules.
    private func handOver(_ rest: String, _ bytes: [UInt8]) {
        if let reference = try? reference(rest, bytes) { unstored.handOver(bytes, as: [reference]) }
    }

    // MARK: tiles

    /// Looks in the store for tiles from earlier runs at the locations of `tiles`, except at locations
    /// already indexed.
    func find(_ tiles: [Tile]) async {
        for tile in tiles where !isListed.withLock({ $0 }) {
            let location = TileStore.Location(tile)
            guard !tileStore.withLock({ $0.holds(location) }),
                let name = try? ReferenceName("sumdb/\(name)/\(location.path)"),
                let reference = try? await store.reference(name)
            else { continue }
            note([reference])
        }
    }

    /// Indexes everything from earlier runs, once. Afterwards all cached tiles are known.
    /// - Parameter take: receives the record numbers of the cached lookups.
    func list(_ take: (_ records: Set<Int64>) -> Void) async throws {
        if isListed.withLock({ $0 }) { return }
        try await walk("tile/") { note($0) }
        var records: Set<Int64> = []
        try await walk("lookup/") { page in
            records.formUnion(page.compactMap { $0.validator.flatMap { Int64($0) } })
        }
        take(records)
        isListed.withLock { $0 = true }
    }

    private func walk(_ kind: String, _ visit: ([Reference]) -> Void) async throws {
        let prefix = "sumdb/\(name)/\(kind)"
        var last = prefix
        while true {
            let page = try await store.references(prefix: prefix, after: last, limit: 1000)
            guard let end = page.last else { return }
            visit(page)
            last = end.name.text
        }
    }

    private func note(_ references: [Reference]) {
        let tiles = references.compactMap { reference -> Tile? in
            guard let full = Tile(path: reference.name.text.dropFirst("sumdb/\(name)/".utf8.count)) else {
                return nil
            }
            return Tile(
                height: full.height, level: full.level, number: full.number,
                width: Int(reference.size) / TreeHash.byteCount)
        }
        tileStore.withLock { tileStore in for tile in tiles { tileStore.keep(tile) } }
    }

    /// Returns the hashes of a tile that is cached, or is part of a wider cached tile.
    func tile(_ tile: Tile) async -> [UInt8]? {
        let location = TileStore.Location(tile)
        await find([tile])
        guard tileStore.withLock({ $0.holds(tile) }) else { return nil }
        if let bytes = try? await bytes(location.path), let cut = TileStore.cut(tile, from: bytes) {
            return cut
        }
        // The tile was evicted or is corrupt. It is fetched again when needed.
        tileStore.withLock { $0.remove(location) }
        return nil
    }

    /// Stores verified tiles, skipping those that are not wider than the cached ones.
    func keep(_ tiles: [(tile: Tile, hashes: [UInt8])]) async {
        await find(tiles.map(\.tile))
        for (tile, hashes) in tiles where tileStore.withLock({ $0.holder(of: tile) == nil }) {
            do {
                try await keep(TileStore.Location(tile).path, hashes)
                tileStore.withLock { _ = $0.keep(tile) }
            } catch {
                logger.log(level: .ofUnstored(error), "\(name): failed to store \(tile): \(error)")
                handOver(TileStore.Location(tile).path, hashes)
            }
        }
    }

    // MARK: lookups

    func lookup(_ module: ModuleIdentity) async -> SumDBLookup? {
        guard let bytes = try? await bytes("lookup/\(module)") else { return nil }
        return try? SumDBLookup(parsing: bytes)
    }

    /// Stores a verified lookup. The record number is also saved in the reference, so that later runs can
    /// list it without reading the body.
    func keep(_ lookup: SumDBLookup, of module: ModuleIdentity) async throws {
        let (path, bytes) = ("lookup/\(module)", lookup.recordBytes + lookup.note)
        do {
            // The commit of a head may have failed after its write returned.
            for rest in heads.withLock({ Array($0.keys) }) {
                let stored = try await store.reference(try ReferenceName("sumdb/\(name)/\(rest)"))
                if stored?.digest != heads.withLock({ $0[rest] }).map({ Digest(of: $0) }) {
                    try await writeHead(rest)
                }
            }
            try await keep(path, bytes, note: String(lookup.record))
        } catch {
            handOver(path, bytes)
            throw error
        }
    }

    // MARK: heads

    /// - Parameter bytes: the new content, or nil to write the last content again.
    private func writeHead(_ rest: String, _ bytes: [UInt8]? = nil) async throws {
        if let bytes { heads.withLock { $0[rest] = bytes } }
        // A concurrent write of newer content may have been overwritten.
        var written: [UInt8]?
        while let latest = heads.withLock({ $0[rest] }), latest != written {
            try await keep(rest, latest)
            written = latest
        }
    }

    func newestHead(_ verifier: NoteVerifier) async throws -> SignedTreeHead? {
        try await bytes("head").flatMap { try? SignedTreeHead(parsing: $0, verifier: verifier) }
    }

    func keepNewest(_ head: SignedTreeHead) async throws {
        do {
            try await writeHead("head", head.note)
        } catch {
            logger.log(
                level: .ofUnstored(error),
                "\(name): failed to store the checksum database's latest signed state (\(head.size) records): \(error)"
            )
            throw error
        }
    }

    /// Loads the served tree head and the sizes of the heads served before it.
    func served(_ verifier: NoteVerifier) async throws -> (head: SignedTreeHead, sizes: [Int64])? {
        guard let bytes = try await bytes("served"), let lineEnd = bytes.firstIndex(of: 0x0a),
            let head = try? SignedTreeHead(parsing: Array(bytes[(lineEnd + 1)...]), verifier: verifier)
        else { return nil }
        let sizes = bytes[..<lineEnd].split(separator: 0x20).compactMap {
            Int64(String(decoding: $0, as: UTF8.self))
        }
        return (head, sizes)
    }

    func keepServed(_ head: SignedTreeHead, sizes: [Int64]) async throws {
        let line = sizes.map(String.init).joined(separator: " ") + "\n"
        try await writeHead("served", Array(line.utf8) + head.note)
    }
}
