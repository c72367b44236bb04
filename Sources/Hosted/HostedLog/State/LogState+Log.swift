import Support

/// The state as a log: suffixes for peers, and compaction.
extension LogState {
    /// The number of runs that compaction keeps. A peer whose cursor is older reads the whole log again.
    private static let runLimit = 256

    /// Returns the records that changed after a cursor, in log order.
    ///
    /// A cursor from a log that was lost, or from beyond the end of a log that was restored from a copy, is moved back
    /// to the last position that both histories share.
    /// - Parameters:
    ///   - scope: a hash of everything that `isWanted` depends on.
    ///   - take: returns false to end the page before a record.
    package func suffix(
        after cursor: LogCursor, scope: UInt64, where isWanted: (HostedKey) -> Bool,
        take: (HostedRecord) -> Bool
    ) -> (cursor: LogCursor, hasMore: Bool) {
        var end = cursor.scope == scope ? sharedPosition(cursor) : 0
        var hasMore = false
        for slot in table.slots(after: end) {
            if let record = table.record(in: slot), isWanted(record.key), !take(record) {
                hasMore = true
                break
            }
            end = slot.position
        }
        var next = LogCursor()
        next.position = hasMore ? end : position
        (next.run, next.end, next.scope) = (runs.last?.id ?? 0, position, scope)
        return (next, hasMore)
    }

    /// Returns the position up to which a peer with this cursor has read this log.
    package func sharedPosition(_ cursor: LogCursor) -> UInt64 {
        var shared = position
        if let run = runs.lastIndex(where: { $0.id == cursor.run }) {
            if run + 1 < runs.count { shared = runs[run + 1].start }
        } else if cursor.run != 0 || !runs.isEmpty {
            // A corrupt log can have records but no runs, and must still be readable in pages.
            return 0
        }
        // The pages so far skipped superseded records, and the changes that superseded them may now be lost.
        if cursor.position < cursor.end, shared < cursor.end { return 0 }
        return min(cursor.position, shared)
    }

    /// Forgets superseded positions, and the deletions that are no longer needed.
    ///
    /// The deletion of a module version is kept forever, because the version must never get other contents. So is
    /// that of a blob: a later push can undo it on the peers only if this node knows of it.
    /// - Parameters:
    ///   - time: deletions before this time may be forgotten.
    ///   - readByAll: the position up to which all peers have read this log. Later deletions are kept.
    package mutating func compact(forgettingBefore time: Int64, readByAll: UInt64) {
        var kept = table
        table = RecordTable()
        kept.retain { record, slot in
            let isExpired = !slot.isCounted && slot.position <= readByAll && record.legacyTime < time
            // On a peer that remembers it, a write that lost to the deletion would compete with the next one.
            let hidesWrite = record.versions.contains { $0.presence == .live }
            return !isExpired || hidesWrite || slot.position >= position || !isForgettable(record.key)
        }
        (table, runs) = (kept, runs.suffix(Self.runLimit))
    }

    private func isForgettable(_ key: HostedKey) -> Bool {
        switch key {
        case .tag, .protection: true
        // Pushing the manifest again must not bring back a tag that its deletion hides.
        case .manifest(let repository, let digest): tags(of: digest, in: repository).isEmpty
        case .blob, .module: false
        }
    }

    /// Calls `body` with the entries of the shortest log that produces this state.
    package func forEachLogEntry(_ body: (LogEntry) throws -> Void) rethrows {
        for run in runs { try body(.run(id: run.id, start: run.start)) }
        for slot in table.slots {
            if let record = table.record(in: slot) { try body(.record(record, position: slot.position)) }
        }
        for (peer, cursor) in cursors.sorted(by: { $0.key < $1.key }) {
            try body(.cursor(peer: peer, cursor))
        }
        let pending = uploads.all.sorted { ($0.blob.digest, $0.repository) < ($1.blob.digest, $1.repository) }
        for upload in pending {
            try body(.upload(repository: upload.repository, upload.blob, time: upload.time))
        }
    }
}
