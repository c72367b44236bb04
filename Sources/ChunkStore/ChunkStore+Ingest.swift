import Support

extension ChunkStore {
    /// False when an object of this size exceeds the capacity or the disk even with everything else evicted.
    package func couldHold(_ size: Int64) async -> Bool {
        // If the disk cannot be queried, the first write reports the error.
        return (try? await environment.pool.run { try self.space.couldFit(min(size, 1 << 60)) }) ?? true
    }

    /// Starts writing a new blob.
    /// - Parameters:
    ///   - expected: the digest that the blob must have. With a digest, the ingest can be parked and survives
    ///     restarts.
    ///   - size: the blob's length, if known.
    ///   - observer: receives the blob's bytes in order.
    /// - Throws: `StoreError.noSpace` if `size` would not fit even in an empty store; nothing is evicted in
    ///   that case. A small ingest, which is kept in memory, throws this on its first write instead.
    public func beginIngest(
        expected: Digest? = nil, size: Int64? = nil, observer: (any PrefixObserver)? = nil
    ) async throws -> Ingest {
        let id = try ingests.registry.withLock { registry throws(StoreError) in try registry.takeID() }
        let old = expected.flatMap(ingests.takeParked)
        var memory: OpenFile?
        if let size, size <= Int64(min(environment.configuration.smallObjectLimit, Ingest.inMemoryLimit)),
            old == nil
        {
            memory = OpenFile.inMemory(named: "ingest")
        }
        let file =
            if let memory {
                memory
            } else {
                try await partial(id, replacing: old, size: size)
            }
        var state = IngestState()
        state.size = size
        let ingest = Ingest(
            id: id, file: file, isInMemory: memory != nil, expected: expected, state: state,
            observer: observer, ingests: ingests)
        ingests.registry.withLock { $0.running[id] = IngestRegistry.Weak(ingest: ingest) }
        return ingest
    }

    private func partial(_ id: Int64, replacing old: ParkedPartial?, size: Int64?) async throws -> OpenFile {
        do {
            let lacksFiles = try await environment.pool.run {
                if let old { self.ingests.discardPartial(old.id, reserved: old.reserved) }
                if let size, try !self.space.couldFit(size) { throw StoreError.noSpace }
                return self.space.lacksFiles()
            }
            if lacksFiles { _ = await space.reclaimSpace(for: size ?? 0) }
            do { return try await ingests.makePartial(id) } catch StoreError.noSpace {
                guard await space.makeSpace(to: size ?? 0) else { throw StoreError.noSpace }
                return try await ingests.makePartial(id)
            }
        } catch {
            // A blob that exceeds the capacity does not indicate a disk problem.
            if space.isWithinCapacity(size ?? 0) { health.refused(error, size: size ?? 0) }
            throw error
        }
    }

    /// Resumes a partial that was parked or survived a restart. Returns nil if there is none. Its bytes are
    /// rehashed from the start in the background.
    public func parkedIngest(
        expected: Digest, observer: (any PrefixObserver)? = nil
    ) async throws -> Ingest? {
        guard let parked = ingests.takeParked(expected) else { return nil }
        let file = try await environment.pool.run {
            try storing { () throws(FileError) in
                try self.environment.files.open(self.environment.layout.partial(parked.id), .readWrite)
            }
        }
        var state = IngestState()
        state.size = parked.size
        state.present = parked.present
        state.claimed = parked.present
        state.reserved = parked.reserved
        state.hasMap = true
        let catchUp = state.takeCatchUp()
        let ingest = Ingest(
            id: parked.id, file: file, expected: expected, state: state, offer: parked.offer,
            observer: observer,
            ingests: ingests)
        ingests.registry.withLock { $0.running[parked.id] = IngestRegistry.Weak(ingest: ingest) }
        if let catchUp { ingest.hashFromDisk(catchUp) }
        return ingest
    }

    /// A partial blob that no ingest is currently writing.
    public struct Parked: Sendable, Equatable {
        public let expected: Digest
        /// The number of bytes already written.
        public let present: Int64
        /// The paths of its files.
        package let files: [String]
    }

    /// The parked partials, sorted by digest.
    public var parked: [Parked] {
        let parked = ingests.registry.withLock { Array($0.parked.values) }
        return parked.map { partial in
            Parked(
                expected: partial.expected, present: partial.present.count,
                files: [environment.layout.partial(partial.id), environment.layout.partialMap(partial.id)])
        }.sorted { $0.expected < $1.expected }
    }

    /// Drops a parked partial.
    public func dropParked(_ expected: Digest) async {
        try? await ingests.discardParked(expected)
    }
}
