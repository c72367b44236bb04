import Support

extension HotCache {
    /// The accesses since the last write to the index.
    struct Accesses: Sendable {
        var blobs: [Digest: (hits: Int64, used: Int64)] = [:]
        var references: [ReferenceName: Int64] = [:]
        var count: Int { blobs.count + references.count }
        /// The number of entries that may accumulate before they are written.
        static let limit = 4096
        /// The most entries that one index operation writes. SQLite keeps a copy of each changed page in memory until
        /// the operation ends, and in a large index each entry is on a page of its own.
        static let batchSize = 1024

        mutating func add(_ later: Accesses) {
            for (digest, touch) in later.blobs {
                let before = blobs[digest]?.hits ?? 0
                blobs[digest] = (before + touch.hits, touch.used)
            }
            references.merge(later.references, uniquingKeysWith: max)
        }

        /// Splits the accesses into batches of at most `batchSize` entries. There is always at least one.
        func batches() -> [Accesses] {
            if count <= Self.batchSize { return [self] }
            var batches = [Accesses]()
            func room() -> Int {
                if batches.last?.count ?? Self.batchSize == Self.batchSize { batches.append(Accesses()) }
                return batches.count - 1
            }
            for (digest, touch) in blobs {
                let last = room()
                batches[last].blobs[digest] = touch
            }
            for (name, used) in references {
                let last = room()
                batches[last].references[name] = used
            }
            return batches
        }

        func write(to connection: SQLiteConnection) throws(StoreError) {
            for (digest, touch) in blobs {
                try connection.run(
                    "UPDATE blobs SET hits = hits + ?, used = max(used, ?) WHERE digest = ?",
                    .integer(touch.hits), .integer(touch.used), .digest(digest))
            }
            for (name, used) in references {
                try connection.run(
                    "UPDATE refs SET used = max(used, ?) WHERE name = ?", .integer(used), .text(name.text))
            }
        }
    }
}
