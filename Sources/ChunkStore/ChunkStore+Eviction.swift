import Support

extension ChunkStore {
    /// Sets or removes the advisor. The store releases it when it closes.
    package func setEvictionAdvisor(_ advisor: (any EvictionAdvisor)?) {
        maintenance.evictor.advisor.withLock { $0 = advisor }
    }

    /// Returns the usage at which eviction stops, and the usage that no write may exceed.
    package func usageLevels() async throws -> (low: Int64, limit: Int64) {
        try await environment.pool.run { try self.space.levels() }
    }

    /// Passes all evictable blobs to `body`, a page at a time. Small objects are omitted.
    package func forEachEvictable(_ body: ([EvictableBlob]) async -> Void) async throws {
        let pins = try await maintenance.evictor.pins()
        let keys = try await index.readers.read { connection in
            try connection.blobsInFiles() + connection.all("SELECT blob FROM recipes") { $0.integer(0) }
        }
        for start in stride(from: 0, to: keys.count, by: 1000) {
            let page = Array(keys[start...].prefix(1000))
            await body(try await maintenance.evictor.evictable(page, pins: pins))
        }
    }

    /// Lets `body` look at the order of eviction. It must evict nothing.
    package func previewEviction<Result: Sendable>(_ body: (EvictionRound) async throws -> Result)
        async throws
        -> Result?
    {
        let evictor = maintenance.evictor
        return try await evictor.gate.lockedIfFree {
            try await evictor.learn()
            return try await body(EvictionRound(evictor, target: .max, limit: .max))
        }
    }

    /// Returns whether the store has evicted this blob lately, is still about full, and has no pin for it.
    package func wouldEvictAgain(_ digest: Digest, size: Int64, name: ReferenceName) async -> Bool {
        let evictor = maintenance.evictor
        guard evictor.uses.wasEvicted(digest), let low = try? await usageLevels().low,
            space.used + size > low - low / 4, let pins = try? await evictor.pins()
        else { return false }
        return !pins.keeps(name.text, digest)
    }

    /// Evicts down to the low watermark if usage exceeds the high one.
    package func trim() async { await maintenance.evictor.trim() }

    /// Ensures that `bytes` more can be stored without an eviction, by evicting only content that is not in use.
    /// - Returns: false if there is too little such content.
    package func makeRoomSparingUsedContent(for bytes: Int64) async throws -> Bool {
        let needed = try await sizeLimit() - bytes
        if space.used <= needed { return true }
        guard needed >= 0 else { return false }
        let target = min(needed, try await usageLevels().low - bytes)
        return try await maintenance.evictor.evictUnused(needing: needed, toward: target)
    }

    /// Lets `body` evict whatever the watermarks are. The store evicts nothing else.
    /// - Parameter body: returns the usage that it needs.
    package func evict(choosing body: (EvictionRound) async throws -> Int64) async throws {
        let evictor = maintenance.evictor
        try await evictor.throttle.hurrying {
            try await evictor.gate.locked {
                guard try await evictor.canDelete() else { return }
                try await evictor.learn()
                let target = try await body(EvictionRound(evictor, target: .max, limit: .max))
                _ = try await evictor.packRewriter.rewritePacks(toFree: space.used - target)
            }
        }
    }
}
