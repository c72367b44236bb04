import Support

extension ChunkStore {
    /// Returns a reference that is in memory, and its object if that is in memory too. Counts as an access to
    /// both. Never blocks, so it is safe to call on an event loop.
    public func hotReference(_ name: ReferenceName) -> (Reference, StoredObject?)? {
        cache.reference(name)
    }

    /// Like `hotReference`, but only for a small object that is public and not unverified. It is cheaper, because it does
    /// not decode the reference.
    package func hotPublicObject(_ name: ReferenceName) -> StoredObject? { cache.publicObject(name) }

    /// Watches a reference that was just looked up, so that a result derived from it can be reused until it
    /// changes. Returns nil if it has already changed. Never blocks.
    /// - Parameter version: the result of `version(of:)` before the lookup; passing it saves a second lookup.
    public func watch(_ reference: Reference, since version: UInt32? = nil) -> ReferenceWatch? {
        cache.watch(reference, since: version)
    }

    /// Returns the name's change counter, for passing to `watch`.
    public func version(of name: ReferenceName) -> UInt32 { cache.version(of: name) }

    /// Records accesses to a watched reference and its object.
    public func touch(_ reference: Reference, times: Int) { cache.touch(reference, times: times) }

    /// Returns the reference with this name, or nil if there is none.
    public func reference(_ name: ReferenceName) async throws -> Reference? {
        if let (hot, _) = cache.reference(name) { return hot }
        if cache.isAbsent(name) { return nil }
        let version = cache.version(of: name)
        if index.suspectReason != nil { return try await index.readers.read { try $0.reference(name) } }
        guard let (found, location) = try await index.readers.read({ try $0.placedReference(name) }) else {
            cache.fill(absent: name, version: version)
            return nil
        }
        cache.fill(found, at: location, version: version)
        nameLoader.noteNameRead()
        if StoreUse.isRecorded { cache.touch(name) }
        flushManyTouches()
        return found
    }

    /// Like `reference`, for the node's own reads, which do not count as use.
    package func peekReference(_ name: ReferenceName) async throws -> Reference? {
        try await StoreUse.unrecorded { try await reference(name) }
    }

    /// Returns all references whose name starts with `prefix`, sorted bytewise. Commits pending writes first.
    ///
    /// The result includes the `kept` names of quarantined blobs, so that a queued push stays queued.
    public func references(prefix: String) async throws -> [Reference] {
        await blobWriter.commitPendingWrites()
        // A name can move to or from the quarantine while the index is read.
        let before = environment.quarantine.references
        let stored = try await index.readers.read { try $0.references(prefix: prefix) }
        let quarantined = (environment.quarantine.references + before).filter {
            $0.name.text.utf8.starts(with: prefix.utf8)
        }
        if quarantined.isEmpty { return stored }
        var seen: Set<ReferenceName> = []
        return (stored + quarantined).filter { seen.insert($0.name).inserted }
            .sorted { $0.name.text.utf8.lexicographicallyPrecedes($1.name.text.utf8) }
    }

    /// Returns the names that start with `prefix` and whose content is `Verification.unverified`. There are
    /// usually few, and they are found without a full scan.
    public func unverifiedNames(prefix: String) async throws -> [ReferenceName] {
        await blobWriter.commitPendingWrites()
        return try await index.readers.read { try $0.unverifiedNames(prefix: prefix) }
    }

    /// Selects a few of many references whose name starts with `prefix`, in bytewise order, without reading
    /// them all. Starts with the first one, then seeks to the first name at or after the result of `next`,
    /// until there is none or `next` returns nil. `next` runs on one of the store's threads.
    public func references(
        prefix: String, next: @escaping @Sendable (Reference) -> String?
    ) async throws -> [Reference] {
        await blobWriter.commitPendingWrites()
        return try await index.readers.read { connection in
            var found: [Reference] = []
            var from: String? = prefix
            while let start = from,
                let reference = try connection.firstReference(from: start),
                reference.name.text.utf8.starts(with: prefix.utf8)
            {
                found.append(reference)
                from = next(reference)
            }
            return found
        }
    }

    /// Points a name at a stored blob, replacing its previous target. `reference.size` is taken from the
    /// blob.
    /// - Parameter sync: if false, the change is committed within `Configuration.groupCommitDelay`. Use this
    ///   for changes that may be lost, such as a new validation time.
    /// - Throws: `StoreError.unknownDigest` if the blob is not stored; the old reference is then unchanged.
    public func setReference(_ reference: Reference, sync: Bool = true) async throws {
        let (cache, events, logger) = (cache, events, environment.logger)
        let apply: @Sendable (WriteStage) throws -> (Reference, RecordLocation?) = { stage in
            guard let row = try stage.connection.blob(reference.digest) else {
                throw StoreError.unknownDigest(reference.digest)
            }
            try stage.connection.setReference(reference, blob: row.id, now: stage.now)
            let location = try row.record.flatMap { try stage.connection.record($0) }
            return (reference.pointing(at: row.digest, size: row.size), location)
        }
        let visible: @Sendable ((Reference, RecordLocation?)) -> Void = { committed in
            cache.committed(nil, [committed.0], at: committed.1)
            events.named([committed.0])
        }
        if sync {
            _ = try await index.writer.transaction(apply, visible: visible)
            return
        }
        index.writer.enqueue(
            cost: 0, delay: environment.configuration.groupCommitDelay, prepare: { _ in },
            apply: { stage, _ in try apply(stage) }, visible: visible,
            finish: { result in
                if case .failure(let error) = result {
                    logger.log(
                        level: .ofUnstored(error), "failed to store a reference",
                        metadata: ["name": "\(reference.name)", "reason": "\(error)"])
                }
            })
    }

    /// Removes a name. The blob stays until it is evicted.
    /// - Returns: false if the name did not exist.
    @discardableResult
    public func removeReference(_ name: ReferenceName) async throws -> Bool {
        return try await index.writer.transaction { stage -> Bool in
            self.environment.quarantine.forget(name)
            return try stage.connection.removeReference(name)
        } visible: { _ in
            self.cache.removed(nil, [name])
            self.events.unnamed([name])
        }
    }

    /// Writes the accesses counted in memory to the index, for decisions that depend on them.
    package func flushTouches() async { await usage.flushTouches() }

    /// Bounds the access counts in memory if `flushTouches` is not called.
    func flushManyTouches() {
        guard cache.touchCount >= HotCache.Accesses.limit else { return }
        guard let touches = usage.takeTouches(isWritten: false) else { return }
        let logger = environment.logger
        for batch in touches.batches() {
            index.writer.enqueue(
                cost: 0, delay: .seconds(1), prepare: { _ in },
                apply: { stage, _ in try batch.write(to: stage.connection) }, visible: { _ in },
                finish: { result in
                    guard case .failure(let error) = result else { return }
                    logger.log(
                        level: .ofUnstored(error), "failed to record access times",
                        metadata: ["reason": "\(error)"])
                })
        }
    }

    /// Protects every reference whose name matches the glob, and its blob, from eviction.
    public func pin(_ pattern: String) async throws {
        try await changePins(adding: [pattern], removing: [])
    }

    /// - Parameter evenIfFull: keeps the change in memory if the disk is full. A restart can then undo it.
    /// - Returns: whether the change is durable.
    @discardableResult
    package func changePins(
        adding added: Set<String>, removing removed: Set<String>, evenIfFull: Bool = false
    )
        async throws -> Bool
    {
        let apply: @Sendable (WriteStage) throws -> Void = { stage in
            for pattern in added {
                try stage.connection.run(
                    "INSERT OR IGNORE INTO pins(pattern, made) VALUES (?, ?)", .text(pattern),
                    .integer(stage.now))
            }
            for pattern in removed {
                try stage.connection.run("DELETE FROM pins WHERE pattern = ?", .text(pattern))
            }
        }
        var isDurable = true
        if evenIfFull {
            isDurable = try await index.writer.transactionEvenIfFull(apply)
        } else {
            try await index.writer.transaction(apply)
        }
        index.catalog.notePins()
        if !added.isEmpty { maintenance.rehydrations.notePinsChanged() }
        return isDurable
    }

    /// Sets the function that finds the content that pinned names protect in addition to their own blobs. By
    /// default there is none.
    public func setPinReach(_ reach: @escaping PinClosure) {
        maintenance.pinResolver.pinReach.withLock { $0.closure = reach }
    }

    /// - Returns: false if the pin did not exist.
    @discardableResult
    public func unpin(_ pattern: String) async throws -> Bool {
        let isGone = try await index.writer.transaction {
            try $0.connection.run("DELETE FROM pins WHERE pattern = ?", .text(pattern))
            return $0.connection.changedRows > 0
        }
        index.catalog.notePins()
        return isGone
    }

    /// Whether a pin protects this name.
    public func isPinned(_ name: ReferenceName) async throws -> Bool {
        try await pins().contains { TextPattern($0).matches(name.text) }
    }

    /// Returns the pinned patterns in order.
    public func pins() async throws -> [String] {
        try await index.readers.read { try $0.pins() }
    }
}
