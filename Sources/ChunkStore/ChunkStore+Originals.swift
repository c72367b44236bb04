import Support

extension ChunkStore {
    /// Sets the source that tells which blobs are originals. The store never evicts, expires or removes those.
    package func protect(_ originals: any OriginalContent) {
        environment.originals.attach(originals)
        maintenance.checkQuarantineSoon()
    }

    /// Whether a blob was pushed, even if a copy in remote storage makes it evictable.
    package func isHosted(_ digest: Digest) -> Bool {
        environment.originals.isOriginal(digest) || environment.originals.remoteCopy(of: digest) != .notNeeded
    }

    /// Whether a name only awaits collection, as the layer of a deleted hosted image does.
    package func isUnusedLink(_ reference: Reference) -> Bool {
        environment.originals.isUnusedLink(reference)
    }

    /// Returns the names that a quarantined blob gets back when it is restored, or nil if it is not quarantined.
    package func quarantinedNames(of digest: Digest) -> [ReferenceName]? {
        environment.quarantine.item(digest)?.entry.names.compactMap { try? ReferenceName($0.name) }
    }

    /// Returns the digests whose blobs are not stored. It runs after all pending evictions, so a blob that became an
    /// original before this call and is not returned stays in the store.
    package func absentBlobs(among digests: [Digest]) async throws -> [Digest] {
        try await index.writer.transaction(frees: true) { stage in
            try digests.filter { try stage.connection.blob($0) == nil }
        }
    }

    /// Sets references in one durable commit, skipping those whose blob is not stored.
    /// - Parameter evenIfFull: keeps the commit in memory if the disk is full. A restart can then undo it.
    package func setReferences(_ references: [Reference], evenIfFull: Bool = false) async throws {
        let (cache, events) = (cache, events)
        let apply: @Sendable (WriteStage) throws -> [(Reference, RecordLocation?)] = { stage in
            try references.compactMap { reference in
                guard let row = try stage.connection.blob(reference.digest) else { return nil }
                try stage.connection.setReference(reference, blob: row.id, now: stage.now)
                let location = try row.record.flatMap { try stage.connection.record($0) }
                return (reference.pointing(at: row.digest, size: row.size), location)
            }
        }
        let visible: @Sendable ([(Reference, RecordLocation?)]) -> Void = { committed in
            for (reference, location) in committed { cache.committed(nil, [reference], at: location) }
            events.named(committed.map(\.0))
        }
        if evenIfFull {
            _ = try await index.writer.transactionEvenIfFull(apply, visible: visible)
        } else {
            _ = try await index.writer.transaction(apply, visible: visible)
        }
    }
}
