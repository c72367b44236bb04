import Support

extension HotCache {
    /// The requests for one blob.
    struct Touch: Sendable {
        private(set) var hits: Int64 = 0
        /// The number of bursts of requests.
        private(set) var pulls: Int64 = 0
        private(set) var first: Int64 = 0
        private(set) var used: Int64 = 0

        mutating func count(hits: Int64, at now: Int64) {
            if pulls == 0 { first = now }
            if pulls == 0 || now - used >= ContentUse.pullGap { pulls += 1 }
            self.hits += hits
            used = now
        }

        mutating func add(_ other: Touch) {
            guard pulls > 0 else {
                self = other
                return
            }
            let gap = max(first, other.first) - min(used, other.used)
            pulls += other.pulls - (gap < ContentUse.pullGap ? 1 : 0)
            hits += other.hits
            first = min(first, other.first)
            used = max(used, other.used)
        }
    }

    /// The accesses since the last write to the index.
    struct Accesses: Sendable {
        var blobs: [Digest: Touch] = [:]
        var references: [ReferenceName: Int64] = [:]
        var count: Int { blobs.count + references.count }
        /// The number of entries that may accumulate before they are written.
        static let limit = 4096
        /// The most entries that one index operation writes. SQLite keeps a copy of each changed page in memory until
        /// the operation ends, and in a large index each entry is on a page of its own.
        static let batchSize = 1024

        mutating func add(_ later: Accesses) {
            for (digest, touch) in later.blobs { blobs[digest, default: Touch()].add(touch) }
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
