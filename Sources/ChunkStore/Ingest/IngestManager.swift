import Logging
import Support
import Synchronization

/// Tracks the running ingests and the parked partials, and creates and deletes their files.
final class IngestManager: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let blobWriter: BlobWriter
    let openBlobs: OpenBlobs
    let registry: Mutex<IngestRegistry>

    init(
        environment: StoreEnvironment, index: StoreIndex, blobWriter: BlobWriter, openBlobs: OpenBlobs,
        registry: IngestRegistry
    ) {
        self.environment = environment
        self.index = index
        self.blobWriter = blobWriter
        self.openBlobs = openBlobs
        self.registry = Mutex(registry)
    }

    /// The disk space that the running ingests of known size still need.
    var outstandingBytes: Int64 {
        // The last reference to an ingest must not be released under the registry's lock.
        let running = registry.withLock { $0.running.values.compactMap(\.ingest) }
        return running.reduce(0) { sum, ingest in sum + ingest.state.withLock { $0.outstandingBytes } }
    }

    func forget(_ ingest: Ingest) {
        registry.withLock { $0.running[ingest.id] = nil }
    }

    /// Creates the file for a new ingest.
    func makePartial(_ id: Int64) async throws -> OpenFile {
        try await environment.pool.run {
            try storing { () throws(FileError) in
                try self.environment.files.open(self.environment.layout.partial(id), .createNew)
            }
        }
    }

    /// Keeps a partial for later. Of two partials with the same digest, the smaller one is deleted.
    func park(_ partial: ParkedPartial) {
        let needless: ParkedPartial? = registry.withLock { registry in
            if let cached = registry.parked[partial.expected], cached.present.count > partial.present.count {
                return partial
            }
            return registry.parked.updateValue(partial, forKey: partial.expected)
        }
        if (partial.offer ?? needless?.offer) != nil {
            blobWriter.events.send(.offerChanged(partial.expected))
        }
        if let needless {
            environment.pool.submit { self.discardPartial(needless.id, reserved: needless.reserved) }
        }
    }

    /// Removes and returns the parked partial of a digest. Its files stay.
    func takeParked(_ expected: Digest) -> ParkedPartial? {
        let partial = registry.withLock { $0.parked.removeValue(forKey: expected) }
        if partial?.offer != nil { blobWriter.events.send(.offerChanged(expected)) }
        return partial
    }

    /// Removes a damaged block from a partial that is still parked, so that it is neither offered nor resumed.
    func removeBlock(at offset: Int64, of partial: ParkedPartial) {
        let removed: Int64? = registry.withLock { registry in
            guard var parked = registry.parked[partial.expected], parked.id == partial.id else { return nil }
            let (block, before) = (PresenceMap([PartialOffer.block(at: offset)]), parked.present.count)
            parked.present = PresenceMap(parked.present.ranges.flatMap(block.missing))
            parked.reserved -= before - parked.present.count
            parked.offer?.removeBlock(at: offset)
            if parked.offer?.isEmpty == true { parked.offer = nil }
            registry.parked[partial.expected] = parked
            return before - parked.present.count
        }
        guard let removed else { return }
        blobWriter.space.add(-removed)
        blobWriter.events.send(.offerChanged(partial.expected))
        environment.logger.warning(
            "the partial download of \(partial.expected) is damaged at byte \(offset); that part is not offered to peers"
        )
    }

    /// Deletes the parked partial of a digest, unless it has been resumed.
    func discardParked(_ expected: Digest) async throws {
        guard let partial = takeParked(expected) else { return }
        try await environment.pool.run { self.discardPartial(partial.id, reserved: partial.reserved) }
    }

    /// Deletes the parked partials whose blobs have since been stored in another way.
    func discardNeedlessPartials() async throws {
        let parked = registry.withLock { $0.parked.keys.sorted() }
        if parked.isEmpty || index.suspectReason != nil { return }
        let cached = try await index.readers.read { connection in
            try parked.filter { try connection.blob($0) != nil }
        }
        for digest in cached { try await discardParked(digest) }
    }

    /// Deletes a partial, its map and its offer. Blocks.
    func discardPartial(_ id: Int64, reserved: Int64) {
        // Delete the map first: a partial without a map is discarded at the next start, and a map alone is
        // meaningless.
        let layout = environment.layout
        for path in [layout.partialMap(id), layout.partialOffer(id), layout.partial(id)] {
            do throws(FileError) { try environment.files.unlink(path) } catch  where error.isNotFound {
                continue
            } catch {
                registry.withLock { _ = $0.undeleted.insert(id) }
                environment.logger.log(
                    level: .ofUnstored(StoreError(error)), "failed to remove a partial download",
                    metadata: ["reason": "\(error)"])
            }
        }
        blobWriter.space.add(-reserved)
    }
}
