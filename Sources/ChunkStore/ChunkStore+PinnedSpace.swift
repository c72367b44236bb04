import Support

extension ChunkStore {
    /// How large the store can grow before it evicts.
    package func sizeLimit() async throws -> Int64 {
        let (settings, disk) = (configuration, try await diskLimit())
        return settings.capacity == 0
            ? disk : min(disk, Int64(settings.highWater * Double(settings.capacity)))
    }

    /// How large the disk allows the store to grow, regardless of its capacity.
    package func diskLimit() async throws -> Int64 {
        let free = try await environment.pool.run { [environment] in
            try environment.files.freeSpace(at: environment.layout.root)
        }
        return max(0, space.watermarks.diskLimit(used: usedBytes, free: free))
    }

    /// The size of the originals that are stored as whole files. Reads every row of the index.
    package func originalBytes() async throws -> Int64 {
        let originals = environment.originals
        return try await index.readers.read { connection in
            var (bytes, last) = (Int64(0), Int64(0))
            while case let rows = try connection.blobs(after: last, limit: 1000), let end = rows.last {
                for row in rows where row.location == .file && originals.isOriginal(row.digest) {
                    bytes += row.size
                }
                last = end.id
            }
            return bytes
        }
    }

    /// The space that the content that pins protect takes.
    package func pinnedBytes() async throws -> Int64 { try await maintenance.pinResolver.pinnedBytes() }

    /// The bytes by which deduplication reduces `pinnedBytes()`.
    package func pinnedSavings() async throws -> Int64 {
        let pinned = try await maintenance.pinResolver.pinnedBlobs()
        guard pinned.contains(where: { $0.location == .recipe }) else { return 0 }
        return max(0, pinned.reduce(0) { $0 + $1.size } - (try await pinnedBytes()))
    }

    /// Keeps rehydration from taking the space of pinned content that has yet to arrive. Each call replaces the owner's
    /// previous one, and counts for a day.
    package func expectPinned(bytes: Int64, for owner: String) {
        maintenance.rehydrations.pendingPins.set(bytes, for: owner, at: environment.clock.milliseconds())
    }

    /// Deduplicates pinned content until `bytes` more fit beside it. This is the last resort for a release, because
    /// it makes reads of that content slow.
    /// - Returns: whether they fit.
    package func deduplicatePinned(toFit bytes: Int64) async throws -> Bool {
        try await maintenance.evictor.deduplicatePinned(downTo: try await sizeLimit() - bytes)
    }
}
