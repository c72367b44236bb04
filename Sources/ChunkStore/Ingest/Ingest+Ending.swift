import Support

extension Ingest {
    /// Waits until all bytes are written and hashed, then checks the length and digest. The blob is not
    /// visible yet.
    /// - Returns: the blob's digest and size.
    /// - Throws: `StoreError.incomplete` if bytes or the size are missing (the ingest can continue),
    ///   `.digestMismatch` (the ingest has failed and its data is deleted), or the ingest's earlier failure.
    public func seal() async throws -> (Digest, Int64) { try await seal(as: expected) }

    /// Like `seal`, for a blob whose digest was not known at the start.
    /// - Parameter wanted: the required digest, or nil to accept any SHA-256 digest. If its algorithm differs
    ///   from the expected one, all bytes are read again.
    public func seal(as wanted: Digest?) async throws -> (Digest, Int64) {
        try await othersHaveWritten()
        await writing.drained()
        await hashing.drained()
        let (size, done) = try state.withLock { state -> (Int64, (Digest, Int64)?) in
            if let failure = state.failure { throw failure }
            if case .sealed(let digest, let size) = state.phase { return (size, (digest, size)) }
            guard state.phase == .open else { throw StoreError.released }
            if let refusal = state.refusal { throw refusal }
            guard let size = state.size, state.present.contains(0..<size), state.hashed == size else {
                throw StoreError.incomplete(present: state.present.count, size: state.size)
            }
            return (size, nil)
        }
        if let done { return done }
        let digest = try await digest(of: size, by: wanted?.algorithm)
        if let wanted, wanted != digest {
            let error = StoreError.digestMismatch(expected: wanted, found: digest)
            fail(error)
            throw error
        }
        state.withLock { $0.phase = .sealed(digest, size) }
        return (digest, size)
    }

    /// Returns the digest of all bytes, rereading them if the algorithm is not the expected one.
    private func digest(of size: Int64, by algorithm: DigestAlgorithm?) async throws -> Digest {
        let known = currentDigest()
        guard let algorithm, algorithm != known.algorithm else { return known }
        return try await environment.pool.run { try self.digest(of: 0..<size, algorithm) }
    }

    /// Waits for bytes that another writer has claimed but not yet written. A later write of the same range
    /// returns without waiting for them.
    private func othersHaveWritten() async throws {
        while let missing = state.withLock({ state in
            state.size.flatMap { size in
                state.claimed.contains(0..<size) ? state.present.missing(in: 0..<size).first : nil
            }
        }) {
            _ = try await available(missing)
        }
    }

    /// Makes the sealed blob durable and visible, with references to it. Sets the references' digest and
    /// size.
    ///
    /// - Parameters:
    ///   - staysWhole: whether the blob must never be chunked because its structure is untrustworthy, such as an
    ///     archive that different readers interpret differently.
    ///   - isGrouped: whether the commit waits up to `groupCommitDelay` for others. A small blob is then visible
    ///     at once, and a crash before the commit loses it.
    ///
    /// The file is synced and renamed, the directory is synced, the rows are committed, and then the blob
    /// becomes visible.
    /// - Throws: `StoreError.released` if the ingest is not sealed. After any other error, including an
    ///   earlier writeback error, nothing is published or left on disk, and the ingest's readers can still
    ///   read its bytes.
    public func publish(
        _ references: [Reference] = [], staysWhole: Bool = false, isGrouped: Bool = false
    ) async throws -> StoredObject {
        let (digest, size, reserved) = try state.withLock { state -> (Digest, Int64, Int64) in
            if let failure = state.failure { throw failure }
            guard case .sealed(let digest, let size) = state.phase else { throw StoreError.released }
            state.phase = .released
            return (digest, size, state.reserved)
        }
        let references = references.map { $0.pointing(at: digest, size: size) }
        // Only a finished commit shows that a full disk accepts writes again.
        let isGrouped = isGrouped && blobWriter.health.refusal == nil
        do {
            let object = try await blobWriter.health.noting(size) {
                if size <= Int64(environment.configuration.smallObjectLimit) {
                    try await publishSmall(
                        digest, size: size, reserved: reserved, isGrouped: isGrouped, references)
                } else {
                    try await publishFile(
                        digest, size: size, reserved: reserved, staysWhole: staysWhole, isGrouped: isGrouped,
                        references)
                }
            }
            ingests.forget(self)
            return object
        } catch {
            await discard(reserved)
            // This blob is lost, but free space for the next one.
            if error as? StoreError == .noSpace, size > Int64(environment.configuration.smallObjectLimit) {
                _ = await blobWriter.space.makeSpace(to: size)
            }
            throw error
        }
    }

    private func publishSmall(
        _ digest: Digest, size: Int64, reserved: Int64, isGrouped: Bool, _ references: [Reference]
    ) async throws -> StoredObject {
        let bytes =
            isInMemory
            ? try await read(0..<size) : try await environment.pool.run { try self.assuredBytes(0..<size) }
        if isGrouped {
            try await blobWriter.putRecordLater(bytes, digest: digest, references: references)
        } else {
            _ = try await blobWriter.putRecord(bytes, digest: digest, references: references)
        }
        await discard(reserved)
        return StoredObject(digest: digest, size: size, body: .bytes(bytes))
    }

    private func publishFile(
        _ digest: Digest, size: Int64, reserved: Int64, staysWhole: Bool, isGrouped: Bool,
        _ references: [Reference]
    ) async throws -> StoredObject {
        let (blobWriter, file, id) = (blobWriter, file, id)
        await keeping.drained()
        let hasMap = state.withLock { $0.hasMap }
        let hasOffer = offerLog.withLock { $0.offer != nil }
        let states = digest.algorithm == .sha256 ? pieceStates : nil
        try await environment.pool.run { try self.synchronize() }
        state.withLock { $0.isDurable = true }
        ingests.openBlobs.note(digest, file)
        let object = StoredObject(digest: digest, size: size, body: .file(file))
        return try await ingests.index.writer.perform(
            delay: isGrouped ? environment.configuration.groupCommitDelay : nil,
            prepare: { stage -> Bool in
                if try stage.connection.blob(digest) != nil { return true }
                try stage.moveIntoPlace(stage.layout.partial(id), as: digest, size: size)
                return false
            },
            apply: { stage, wasCached in
                let row = try stage.connection.blob(digest)
                if wasCached {
                    // Another operation in this group removed the blob. Start over, this time moving the
                    // file.
                    guard row != nil else { throw IndexWriter.StartOver() }
                    stage.unlinkAfterCommit(stage.layout.partial(id), size: reserved)
                } else if let row {
                    // Another ingest in this group published the blob, and this identical file replaced its
                    // file.
                    stage.spaceFreed(row.location == .file ? size : 0)
                    if row.location != .file { stage.dropFile(of: digest, size: size) }
                }
                let blob =
                    try row?.id
                    ?? stage.connection.insertBlob(
                        digest, size: size, location: .file, record: nil, now: stage.now)
                if let states { try stage.connection.setPieceStates(states, ofBlob: blob) }
                if staysWhole { try stage.connection.keepWhole(blob: blob) }
                for reference in references {
                    try stage.connection.setReference(reference, blob: blob, now: stage.now)
                }
                if hasMap { stage.unlinkAfterCommit(stage.layout.partialMap(id), size: 0) }
                if hasOffer { stage.unlinkAfterCommit(stage.layout.partialOffer(id), size: 0) }
                return object
            },
            visible: { object in
                blobWriter.cache.committed(object, references)
                blobWriter.events.send(.published(digest, size: size))
                blobWriter.events.named(references)
            })
    }

    /// Releases the ingest and keeps its partial on disk for `ChunkStore.parkedIngest`. A partial without an
    /// expected digest or with fewer than `smallestKept` bytes is abandoned instead.
    public func park() async {
        guard let (present, size, reserved) = release(StoreError.released) else { return }
        let offer = await finishOffer()
        await hashing.drained()
        guard !isInMemory, let expected, present.count >= Self.smallestKept, await save(present, size: size)
        else {
            return await discard(reserved)
        }
        ingests.park(
            ParkedPartial(
                id: id, expected: expected, size: size, present: present, reserved: reserved,
                offer: offer?.isEmpty == false ? offer : nil))
        ingests.forget(self)
    }

    /// Discards the ingest and its bytes. Waiting readers get `StoreError.released`.
    public func abandon() async {
        guard let (_, _, reserved) = release(StoreError.released) else { return }
        await discard(reserved)
    }

    /// Fails the ingest and deletes its data. All current and future readers get `error`.
    public func fail(_ error: any Error) {
        guard let (_, _, reserved) = release(error) else { return }
        writing.submit { self.keeping.submit { self.drop(reserved) } }
        ingests.forget(self)
    }

    private func release(_ error: any Error) -> (PresenceMap, Int64?, Int64)? {
        let released = state.withLock { state -> Released? in
            guard state.phase != .released else { return nil }
            state.phase = .released
            state.failure = error
            return Released(
                present: state.present, size: state.size, reserved: state.reserved, ready: state.takeReady(),
                hashers: state.takeHashWaiters())
        }
        guard let released else { return nil }
        Self.resume(released.ready)
        for continuation in released.hashers { continuation.resume() }
        return (released.present, released.size, released.reserved)
    }

    private struct Released {
        let present: PresenceMap
        let size: Int64?
        let reserved: Int64
        let ready: [(IngestState.Waiter, Result<Range<Int64>, any Error>)]
        let hashers: [CheckedContinuation<Void, Never>]
    }

    /// Deletes the partial after the pending writes finish.
    private func discard(_ reserved: Int64) async {
        await writing.drained()
        keeping.submit { self.drop(reserved) }
        await keeping.drained()
        ingests.forget(self)
    }

    private func drop(_ reserved: Int64) {
        if isInMemory {
            blobWriter.space.add(-reserved)
        } else {
            ingests.discardPartial(id, reserved: reserved)
        }
    }
}
