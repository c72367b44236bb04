import Support

extension ChunkStore {
    /// Marks a blob's file as suspect, so that it is verified before it is served again. Never blocks.
    public func markSuspect(_ digest: Digest) { cache.markSuspect(digest) }

    /// Returns the object, or nil if it is not stored. Its bytes match the digest: small objects are verified
    /// on every read from disk, and files if they were not verified within `VerifiedFile.lifetime`.
    ///
    /// A corrupt object is removed with its references and reported as an event, and the result is nil.
    /// - Parameter limit: a file larger than this is returned before it is verified
    ///   (`StoredObject.comparison`). If nil, the caller verifies the bytes itself.
    public func object(_ digest: Digest, comparedUpTo limit: Int64? = .max) async throws -> StoredObject? {
        if let hot = cache.object(digest) { return hot }
        if cache.isAbsent(digest) { return nil }
        let isSuspected = index.suspectReason != nil
        for _ in 0..<3 {
            let version = cache.version(of: digest)
            let found = try await index.readers.read { try self.blobReader.load(digest, with: $0) }
            switch found {
            case .cached(let cached):
                cache.fill(cached, version: version)
                return used(cached.object)
            case .unproven(let row, let file):
                guard let limit else {
                    return used(StoredObject(digest: digest, size: row.size, body: .file(file)))
                }
                let isAwaited = row.size <= limit
                let byPieces = isAwaited ? nil : try await verifier.comparePieces(row, file, version: version)
                let comparison = byPieces ?? verifier.compare(row, file, version: version)
                let object = StoredObject(
                    digest: digest, size: row.size, body: .file(comparison.file),
                    comparison: isAwaited ? nil : comparison)
                guard isAwaited else { return used(object) }
                switch try await comparison.finding() {
                case .sound: return used(object)
                case .damaged: return nil
                case .changed, .stopped: continue
                }
            case .unprovenRecipe(let row, let reader, let rebuilt):
                // A closing store no longer verifies blobs.
                guard let opener = blobReader.recipes.opener else { throw StoreError.closed }
                do {
                    try await opener.verify(reader, rebuilt: rebuilt)
                } catch StoreError.damaged(_, let what) {
                    // A blob that was removed or rehydrated in the meantime is not corrupt. Its access count
                    // may have changed, so only the ID and location are compared.
                    let now = try await index.readers.read { try $0.blob(digest) }
                    guard let now, now.id == row.id, now.location == .recipe else { continue }
                    try await blobWriter.dropDamaged(digest, what)
                    return nil
                }
                return used(StoredObject(digest: digest, size: row.size, body: .recipe(reader)))
            case .absent:
                if !isSuspected { cache.fill(absent: digest, version: version) }
                return nil
            case .moved: continue
            case .damaged(let what):
                try await blobWriter.dropDamaged(digest, what)
                return nil
            }
        }
        throw StoreError.database(
            code: 5,
            message: "disk space compaction moved \(digest) during every attempt to read it; try again",
            doing: "reading an object")
    }

    /// Like `object`, for the node's own reads, which do not count as use.
    package func peekObject(_ digest: Digest, comparedUpTo limit: Int64? = .max) async throws -> StoredObject?
    {
        try await StoreUse.unrecorded { try await object(digest, comparedUpTo: limit) }
    }

    /// Returns the states with which a peer can verify each piece of a blob, or nil if they are not known.
    package func pieceStates(of digest: Digest) async throws -> PieceStates? {
        try await index.readers.read { connection in
            try connection.blob(digest).flatMap { try connection.pieceStates(of: $0) }
        }
    }

    /// Records an access.
    private func used(_ object: StoredObject) -> StoredObject {
        if StoreUse.isRecorded {
            cache.touch(object.digest)
            if case .recipe(let reader) = object.body {
                (reader as? PackRecipeReader)?.rehydrateWhenRead(in: maintenance.rehydrations)
            }
        }
        flushManyTouches()
        return object
    }

    /// Returns the widest visibility with which the object was ever referenced, or nil if it is not stored.
    public func access(of digest: Digest) async throws -> Visibility? {
        await blobWriter.commitPendingWrites()
        return try await index.readers.read { try $0.blob(digest)?.access }
    }

    /// Commits the writes made without sync. Those that the disk rejects stay uncommitted.
    package func commitPendingWrites() async { await blobWriter.commitPendingWrites() }

    /// Stores a small object in a pack, with references to it. Sets the references' digest and size.
    ///
    /// - Parameter sync: if true, the object is durable on return. If false, it is visible immediately and is
    ///   committed later (see `Configuration.groupCommitDelay`); a crash before then loses it.
    /// - Returns: the object's SHA-256 digest.
    /// - Throws: `StoreError.noSpace`, or `.badConfiguration` if `bytes` exceeds the small object limit.
    @discardableResult
    public func put(_ bytes: [UInt8], references: [Reference] = [], sync: Bool = true) async throws -> Digest
    {
        let digest = Digest(.sha256, of: bytes)
        try await put(bytes, as: digest, references: references, sync: sync)
        return digest
    }

    /// Like `put`, with a digest that the caller already knows.
    /// - Throws: `StoreError.digestMismatch` if `bytes` does not match `expected`.
    public func put(
        _ bytes: [UInt8], expecting expected: Digest, references: [Reference] = [], sync: Bool = true
    ) async throws {
        let digest = Digest(expected.algorithm, of: bytes)
        guard digest == expected else { throw StoreError.digestMismatch(expected: expected, found: digest) }
        try await put(bytes, as: digest, references: references, sync: sync)
    }

    private func put(_ bytes: [UInt8], as digest: Digest, references: [Reference], sync: Bool) async throws {
        guard bytes.count <= environment.configuration.smallObjectLimit else {
            throw StoreError.badConfiguration(
                "an object of \(bytes.count) bytes exceeds the small object limit of "
                    + "\(environment.configuration.smallObjectLimit): use an ingest")
        }
        let references = references.map { $0.pointing(at: digest, size: Int64(bytes.count)) }
        if sync {
            _ = try await blobWriter.putRecord(bytes, digest: digest, references: references)
        } else {
            try await blobWriter.putRecordLater(bytes, digest: digest, references: references)
        }
    }

    /// Removes a blob and its references. Readers that have it open can continue reading. An original is
    /// quarantined instead, and comes back without its cached names if it matches its digest.
    /// - Returns: false if the blob was not stored.
    @discardableResult
    public func remove(_ digest: Digest, because reason: String) async throws -> Bool {
        try await blobWriter.remove(digest, because: reason)
    }

    /// Returns at most `limit` blob rows with an ID above `after`, for paging through all blobs without a
    /// long read transaction.
    package func blobs(after: Int64 = 0, limit: Int = 1000) async throws -> [BlobRow] {
        try await index.readers.read { try $0.blobs(after: after, limit: limit) }
    }
}
