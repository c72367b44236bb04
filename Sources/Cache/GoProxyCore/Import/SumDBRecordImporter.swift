import GoModule
import Support

/// Imports checksum database records together with the tiles that verify them. Each record must be in a tree
/// that the database signed and that is consistent with every tree seen before.
struct SumDBRecordImporter {
    private let database: SumDB

    init(_ database: SumDB) { self.database = database }

    private var sumStore: SumDBStore { database.sumStore }
    private var name: String { database.configuration.name }

    func absorb(_ material: any SumDBImportData) async -> SumDBImportResult {
        let tiles: ImportedTiles.Read = { await material.tile($0) }
        return await database.source.borrowed.lending(tiles) {
            var intake = SumDBImportResult()
            var arrivals: [Arrival] = []
            for module in material.modules {
                if await sumStore.lookup(module) != nil {
                    intake.cached += 1
                    continue
                }
                do {
                    arrivals.append(
                        try Arrival(
                            module, try await material.lookup(module), head: material.head,
                            verifier: database.configuration.verifier))
                } catch {
                    intake.refused.append("\(name): \(module): \(error)")
                }
            }
            for arrival in await ordered(arrivals, tiles: tiles) {
                do {
                    try await importArrival(arrival)
                    intake.kept += 1
                } catch {
                    intake.refused.append(
                        "\(name): \(arrival.module): \(Self.message(of: database.failure(error)))")
                }
            }
            await database.advance()
            await sumStore.store.commitPendingWrites()
            return intake
        }
    }

    private struct Arrival {
        let module: ModuleIdentity
        let lookup: SumDBLookup
        let head: SignedTreeHead

        init(_ module: ModuleIdentity, _ answer: [UInt8], head common: [UInt8]?, verifier: NoteVerifier)
            throws
        {
            self.module = module
            let given = try SumDBLookup(parsing: answer)
            let shared = try common.map { try SignedTreeHead(parsing: $0, verifier: verifier) }
            if let shared, given.record < shared.size {
                head = shared
                lookup = try SumDBLookup(parsing: given.answer(with: shared))
            } else {
                head = try SignedTreeHead(parsing: given.note, verifier: verifier)
                lookup = given
            }
        }

        private init(_ module: ModuleIdentity, _ lookup: SumDBLookup, _ head: SignedTreeHead) {
            self.module = module
            self.lookup = lookup
            self.head = head
        }

        /// Returns the same record under another tree head, or nil if that head does not cover the record.
        func moved(to head: SignedTreeHead) -> Arrival? {
            guard lookup.record < head.size, let lookup = try? SumDBLookup(parsing: lookup.answer(with: head))
            else { return nil }
            return Arrival(module, lookup, head)
        }
    }

    /// Chooses the order and the tree heads that verify the most records with the available tiles.
    ///
    /// A bundle, or a module cache that was filled all at once, has all records under the newest head. A
    /// cache that was filled over years has, for each record, the tiles of its own time and those that link
    /// each head to the next.
    private func ordered(_ arrivals: [Arrival], tiles read: @escaping ImportedTiles.Read) async -> [Arrival] {
        let ascending = arrivals.sorted { $0.head.size < $1.head.size }
        guard let newest = ascending.last?.head else { return [] }
        let joint = ascending.map { $0.moved(to: newest) ?? $0 }
        var cached = AvailableTiles(sumStore: sumStore, read: read)
        guard await count(joint, &cached) < count(ascending, &cached) else { return joint }
        return ascending
    }

    /// Returns how many of the records can be verified in this order without network requests.
    private func count(_ arrivals: [Arrival], _ cached: inout AvailableTiles) async -> Int {
        var known = database.client.head
        var count = 0
        for arrival in arrivals {
            if let older = known, older.size < arrival.head.size {
                let steps = SumDBCache.tiles(for: arrival.head.head, records: [], olderSizes: [older.size])
                guard await cached.hasAll(steps) else { continue }
            }
            if arrival.head.size > known?.size ?? -1 { known = arrival.head }
            let proof = SumDBCache.tiles(
                for: arrival.head.head, records: [arrival.lookup.record], olderSizes: [])
            if await cached.hasAll(proof) { count += 1 }
        }
        return count
    }

    /// Tracks which tiles are available without fetching.
    private struct AvailableTiles {
        let sumStore: SumDBStore
        let read: ImportedTiles.Read
        private var seen: [Tile: Bool] = [:]

        init(sumStore: SumDBStore, read: @escaping ImportedTiles.Read) {
            self.sumStore = sumStore
            self.read = read
        }

        mutating func hasAll(_ tiles: [Tile]) async -> Bool {
            for tile in tiles {
                if seen[tile] == nil {
                    await sumStore.find([tile])
                    var isHere = sumStore.tiles.holds(tile)
                    if !isHere { isHere = await read(tile) != nil }
                    seen[tile] = isHere
                }
                if seen[tile] == false { return false }
            }
            return true
        }
    }

    private func importArrival(_ arrival: Arrival) async throws {
        try await database.client.merge(arrival.head.note)
        _ = try await database.client.verify(arrival.lookup, of: arrival.module, under: arrival.head)
        try await sumStore.keep(arrival.lookup, of: arrival.module)
        database.cache.withLock { cache in
            cache.insert(record: arrival.lookup.record)
            cache.offer(arrival.head)
        }
    }

    private static func message(of failure: SumDBFailure) -> String {
        switch failure {
        case .upstream(let failure):
            "checksum database data needed to verify the record is missing: \(failure)"
        case .invalid(let reason), .store(let reason): reason
        }
    }
}

extension SumDBs {
    /// Imports the records of one database.
    /// - Returns: nil if no such database is configured.
    package func absorb(_ material: any SumDBImportData) async -> SumDBImportResult? {
        guard let database = databases.first(where: { $0.configuration.name == material.database }) else {
            return nil
        }
        return await SumDBRecordImporter(database).absorb(material)
    }

    /// Returns the checksums in a module's cached record, or nil if there is none. Makes no network requests.
    package func cached(_ module: ModuleIdentity) async -> [GoSumLine]? {
        await database(for: module.path)?.sumStore.lookup(module)?.lines(about: module)
    }
}
