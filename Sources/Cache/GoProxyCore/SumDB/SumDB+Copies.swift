import ChunkStore
import GoModule
import PullThrough
import Support
import Synchronization

/// Verifies a neighbor's copies of tree heads, records and tiles with no other source than that neighbor.
extension SumDBs {
    package func treeHeads(includingPrivate: Bool) -> [CopiedTreeHead] {
        databases.filter { includingPrivate || !$0.sumStore.isPrivate }.compactMap { database in
            database.client.head.map { CopiedTreeHead(database: database.configuration.name, note: $0.note) }
        }
    }

    package func merge(_ heads: [CopiedTreeHead], from source: CopySource) async {
        for database in databases {
            guard let head = heads.first(where: { $0.database == database.configuration.name }) else {
                continue
            }
            await StoreFirstSource.$copySource.withValue(source) { await database.merge(copied: head.note) }
        }
    }

    /// Starts to serve the heads that received records need. If a tile is missing, the next lookup fetches it.
    package func advance(from source: CopySource) async {
        await StoreFirstSource.$copySource.withValue(source) {
            for database in databases {
                do { try await database.advanceAlone() } catch {
                    database.logger.debug(
                        "\(database.configuration.name): postponed a peer's update: \(error)")
                }
            }
        }
    }

    /// Returns whether a name is a record or a tile of one of the databases, with the record's module.
    package func proof(named name: ReferenceName) -> (database: SumDB, module: ModuleIdentity?)? {
        for database in databases {
            guard let rest = database.path(of: name) else { continue }
            if Tile(path: rest) != nil { return (database, nil) }
            guard rest.hasPrefix("lookup/"),
                let file = (try? ReferenceName("go/\(rest.dropFirst("lookup/".count)).mod")).flatMap(
                    ModuleFile.init)
            else { continue }
            return (database, file.module)
        }
        return nil
    }

    /// Stores an offered record or tile.
    package func receive(_ offered: Reference, from source: CopySource) async throws -> CopyOutcome {
        guard let (database, module) = proof(named: offered.name) else { return .refused }
        return try await StoreFirstSource.$copySource.withValue(source) {
            guard let module else { return try await database.receive(tile: offered) }
            if await database.sumStore.lookup(module) != nil { return .held }
            return try await database.receive(recordOf: module, from: source) == nil ? .refused : .stored
        }
    }

    /// Returns a module's verified checksums, from the cache or else from the neighbor.
    package func checksums(of module: ModuleIdentity, from source: CopySource) async throws -> [GoSumLine]? {
        if let lines = await cached(module) { return lines }
        return try await StoreFirstSource.$copySource.withValue(source) {
            try await database(for: module.path)?.receive(recordOf: module, from: source)?.lines(
                about: module)
        }
    }
}

extension SumDB {
    /// The height of the tiles that prove records.
    private static let tileHeight = 8

    fileprivate func path(of name: ReferenceName) -> Substring? {
        let prefix = "sumdb/\(configuration.name)/"
        return name.text.hasPrefix(prefix) ? name.text.dropFirst(prefix.count) : nil
    }

    fileprivate func merge(copied note: [UInt8]) async {
        do {
            let head = note == client.head?.note ? client.head : try await client.merge(note)
            // Without a served head, a node would verify a peer's record under the head that came with it,
            // whose tiles no node may have.
            if let head { cache.withLock { if $0.served == nil { $0.offer(head) } } }
        } catch let error as SumDBError where error.isSecurityIncident {
            _ = failure(error)
        } catch {
            if error is CopySource.Failure { unlinkedHead.withLock { $0 = note } }
            logger.debug("\(configuration.name): failed to verify a peer's tree head: \(error)")
        }
    }

    /// - Returns: nil if the record is private on the neighbor, and would not be here.
    fileprivate func receive(recordOf module: ModuleIdentity, from source: CopySource) async throws
        -> SumDBLookup?
    {
        let name = try SumDBStore.lookupName(configuration.name, module)
        let file = try await source.file(name, limit: SumDBLookup.maximumByteCount)
        let isPrivate = file.metadata.access == .private
        if isPrivate || source.isTrusted { sumStore.note(isPrivate: isPrivate) }
        guard sumStore.isPrivate || !isPrivate else { return nil }
        do {
            let given = try SumDBLookup(parsing: file.bytes)
            let head = try await verify(copied: given, of: module)
            let lookup = try SumDBLookup(parsing: given.answer(with: head))
            try await sumStore.keep(lookup, of: module)
            cache.withLock { cache in
                cache.insert(record: lookup.record)
                cache.offer(head)
            }
            return lookup
        } catch let error as SumDBError {
            throw source.reject("sent an invalid lookup response for \(module): \(error)")
        }
    }

    /// Returns the head under which the record was verified.
    private func verify(copied lookup: SumDBLookup, of module: ModuleIdentity) async throws -> SignedTreeHead
    {
        var lack = CopySource.Failure("the record of \(module) is newer than every verified tree head")
        for case let head? in [served, client.head] where lookup.record < head.size {
            do {
                _ = try await client.verify(lookup, of: module, under: head)
                return head
            } catch let failure as CopySource.Failure {
                lack = failure
            }
        }
        throw lack
    }

    fileprivate func receive(tile offered: Reference) async throws -> CopyOutcome {
        guard let location = path(of: offered.name).flatMap({ Tile(path: $0) }),
            location.height == Self.tileHeight,
            let level = location.level, level < 7, location.number < 1 << 48,
            let tile = Tile(
                height: location.height, level: level, number: location.number,
                width: Int(offered.size) / TreeHash.byteCount)
        else { return .refused }
        await sumStore.find([tile])
        if sumStore.tiles.holds(tile) { return .superseded }
        let end = location.number << Self.tileHeight + Int64(tile.width)
        guard let head = client.head, end <= head.size >> (level * Self.tileHeight) else { return .failed }
        do { try await client.prefetch([tile], of: head) } catch is CopySource.Failure {
            // The neighbor's tile is too narrow for this node's head, or lacks its parents.
            return .refused
        }
        return sumStore.tiles.holds(tile) ? .stored : .failed
    }
}

extension StoreFirstSource {
    /// Returns the hashes of a tile, cut from a neighbor's tile at the same location.
    func tile(_ tile: Tile, from neighbor: CopySource) async throws -> [UInt8] {
        let name = try ReferenceName("sumdb/\(name)/\(TileStore.Location(tile).path)")
        guard let hashes = TileStore.cut(tile, from: try await neighbor.file(name, limit: 1 << 20).bytes)
        else {
            throw CopySource.Failure("the peer has only a part of \(tile)")
        }
        return hashes
    }
}
