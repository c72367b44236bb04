import Support

extension ChunkStore {
    /// How large the store can grow before it evicts.
    package func sizeLimit() async throws -> Int64 {
        let (settings, used) = (configuration, usedBytes)
        let free = try await environment.pool.run { [environment] in
            try environment.files.freeSpace(at: environment.layout.root)
        }
        let disk = max(0, space.watermarks.diskLimit(used: used, free: free))
        return settings.capacity == 0
            ? disk : min(disk, Int64(settings.highWater * Double(settings.capacity)))
    }

    /// The size of the content that pins protect, before deduplication.
    package func pinnedBytes() async throws -> Int64 {
        let pins = try await maintenance.pinResolver.pinnedContent()
        return try await index.readers.read { connection in
            var digests = pins.reached
            for pattern in pins.patterns {
                for reference in try connection.references(prefix: pattern.prefix)
                where pattern.matches(reference.name.text) {
                    digests.insert(reference.digest)
                }
            }
            return try digests.reduce(0) { $0 + (try connection.blob($1)?.size ?? 0) }
        }
    }
}
