import Support

/// How a name has been used.
package struct NameUse: Sendable, Equatable {
    /// The time since the name was stored or last used. A part of an image is in use as long as the image is.
    package var idle: Duration
    /// Whether a client or a peer has read the name's blob from the store.
    package var wasRead: Bool

    package init(idle: Duration, wasRead: Bool) { (self.idle, self.wasRead) = (idle, wasRead) }
}

/// The use of names, which a copy on another node inherits.
extension ChunkStore {
    /// Returns the use of each name, or nil for one that does not exist. Writes nothing.
    package func uses(of names: [ReferenceName]) async throws -> [NameUse?] {
        await blobWriter.commitPendingWrites()
        let (recent, now) = (usage.unwrittenAccesses, environment.clock.milliseconds())
        return try await index.readers.read { connection in
            try names.map { name -> NameUse? in
                guard let row = try connection.use(of: name) else { return nil }
                let used = max(row.used, recent.references[name] ?? 0, self.cache.names.lastUse(name) ?? 0)
                return NameUse(
                    idle: .milliseconds(max(0, now - used)),
                    wasRead: row.hits > 0 || recent.blobs[row.digest] != nil)
            }
        }
    }

    /// Makes names that were just stored expire as if they had been unused for the given times.
    package func backdate(_ names: [ReferenceName: Duration]) async throws {
        guard !names.isEmpty else { return }
        await blobWriter.commitPendingWrites()
        try await index.writer.transaction { stage in
            for (name, idle) in names {
                try stage.connection.run(
                    "UPDATE refs SET used = min(used, ?) WHERE name = ?",
                    .integer(stage.now - Int64(clamping: idle.nanoseconds / 1_000_000)), .text(name.text))
            }
        } visible: { _ in
            // The memory cache has the time of the write.
            self.cache.removed(nil, Array(names.keys))
        }
    }

    /// The time on the clock of `ContentUse`.
    package var now: Int64 { environment.clock.milliseconds() }

    /// Whether that clock runs at double speed to catch up with the system's.
    package var isClockFast: Bool { usage.ages.isFast }

    /// Returns the zone's use of each blob, or nil for one that is not stored. The present is at time 0.
    package func uses(ofBlobs digests: [Digest]) async throws -> [ContentUse?] {
        await blobWriter.commitPendingWrites()
        let ledger = maintenance.evictor.uses
        let now = environment.clock.milliseconds()
        return try await index.readers.read { connection in
            try digests.map {
                try connection.blob($0).map { try ledger.use(of: $0, in: connection).shifted(by: -now) }
            }
        }
    }

    /// Records the latest requests, and returns the use of what has been pulled through this node since the last call.
    /// The present is at time 0.
    package func takePulls() async throws -> [Digest: ContentUse] {
        try await recordPulls()
        let now = environment.clock.milliseconds()
        return maintenance.evictor.uses.takePulls().mapValues { $0.shifted(by: -now) }
    }

    /// Makes the uses include the latest requests.
    package func recordPulls() async throws {
        await usage.flushTouches(isWritten: false)
        try await maintenance.evictor.uses.update()
    }

    /// Adds what other nodes know about the use of blobs. The present is at time 0.
    /// - Parameter copies: what is about to arrive as a copy, which is then no pull.
    package func merge(uses: [Digest: ContentUse], expecting copies: [Reference] = []) async throws {
        guard !uses.isEmpty else { return }
        let now = environment.clock.milliseconds()
        let parts = copies.map {
            ($0.digest, $0.size > configuration.smallObjectLimit && ImageUse.isPart($0.name.text))
        }
        try await maintenance.evictor.uses.merge(
            uses.mapValues { $0.shifted(by: now) }, copies: Dictionary(parts) { $0 || $1 })
    }

    /// Notes that these blobs will not arrive as copies after all.
    package func forgetExpectedCopies(_ digests: [Digest]) { maintenance.evictor.uses.forgetCopies(digests) }

    /// Returns whether an age limit removes a name that has been unused for this long.
    package func isExpired(_ name: ReferenceName, idle: Duration) -> Bool {
        configuration.maxUnused.contains { idle >= $0.age && TextPattern($0.pattern).matches(name.text) }
    }
}

extension SQLiteConnection {
    fileprivate func use(of name: ReferenceName) throws(StoreError) -> (
        digest: Digest, used: Int64, hits: Int64
    )? {
        try first(
            """
            SELECT blobs.digest, blobs.hits, max(refs.used, coalesce((
                SELECT max(used) FROM refs WHERE +name GLOB 'oci/*'
                    AND blob = (SELECT blob FROM refs WHERE name = 'oci-part/' || substr(?1, 5))), 0))
            FROM refs JOIN blobs ON blobs.id = refs.blob WHERE refs.name = ?1
            """, .text(name.text)
        ) { row throws(StoreError) in (try row.digest(0), row.integer(2), row.integer(1)) }
    }
}
