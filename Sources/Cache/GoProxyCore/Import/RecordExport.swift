import GoModule
import Support

extension SumDBs {
    /// Returns the reference names of all cached data needed to verify the checksums of `modules`.
    package func names(proving modules: [ModuleIdentity]) async -> [ReferenceName] {
        var names: [ReferenceName] = []
        for database in databases {
            let covered = modules.filter { self.database(for: $0.path) === database }
            names += await database.names(proving: covered)
        }
        return names
    }
}

extension SumDB {
    /// Returns the reference names of the cached lookups, tiles and tree head that a client without prior
    /// state needs to verify the records of `modules`.
    package func names(proving modules: [ModuleIdentity]) async -> [ReferenceName] {
        let (served, sizes) = cache.withLock { ($0.served, $0.servedSizes) }
        var lookups: [ReferenceName] = []
        var tiles: Set<TileStore.Location> = []
        var records: [Int64] = []
        for module in modules {
            guard let lookup = await sumStore.lookup(module),
                let name = try? SumDBStore.lookupName(configuration.name, module)
            else { continue }
            lookups.append(name)
            if let served, lookup.record < served.size {
                records.append(lookup.record)
            } else if let own = try? SignedTreeHead(parsing: lookup.note, verifier: configuration.verifier) {
                let needed = SumDBCache.tiles(for: own.head, records: [lookup.record], olderSizes: [])
                tiles.formUnion(needed.map { TileStore.Location($0) })
            }
        }
        guard !lookups.isEmpty else { return [] }
        var names = lookups
        if let served {
            // Include the tiles that link earlier served heads to this one, for targets that have already
            // imported a bundle.
            let needed = SumDBCache.tiles(for: served.head, records: records, olderSizes: sizes)
            await sumStore.find(needed)
            let cached = sumStore.tiles
            tiles.formUnion(needed.filter { cached.holds($0) }.map { TileStore.Location($0) })
            if let name = try? ReferenceName("sumdb/\(configuration.name)/served") { names.append(name) }
        }
        for location in tiles {
            if let name = try? ReferenceName("sumdb/\(configuration.name)/\(location.path)") {
                names.append(name)
            }
        }
        return names.sorted { $0.text < $1.text }
    }
}
