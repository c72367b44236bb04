extension ChunkStore {
    /// The object counts and disk usage of the store.
    public struct Totals: Sendable, Equatable {
        /// Whole blobs, small objects and recipes.
        public var objects: Int
        public var references: Int
        /// Disk space used by blobs, packs, ingests and the files of deltas, excluding the index.
        public var usedBytes: Int64
    }

    /// Reads the totals from counters in the index, which is cheap enough for every status request.
    public func totals() async throws -> Totals {
        let (objects, references) = try await index.readers.read { connection in
            (try connection.totals("blobs").count, try connection.totals("refs").count)
        }
        return Totals(
            objects: Int(clamping: objects), references: Int(clamping: references),
            usedBytes: space.used)
    }

    /// Returns the image totals, one row per registry. As cheap as `totals`.
    package func images() async throws -> [ImageRow] {
        try await index.readers.read { try $0.images() }
    }
}
