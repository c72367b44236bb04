import Support

/// Keeps the eviction policy in step with the index and with the use of content.
extension Evictor {
    /// Updates the policy with the current blobs and their use, and begins a pass.
    func learn() async throws {
        await usage.flushTouches(isWritten: false)
        do { try await uses.update() } catch {
            // Uses affect only the order of eviction, which must still free space.
            environment.logger.log(
                level: .ofUnstored(error), "failed to record the use of content",
                metadata: ["reason": "\(error)"])
        }
        try await catchUp()
        try await reorder()
    }

    /// Passes the changed uses to the policy, and begins a pass.
    func reorder() async throws {
        try await passChangedUses()
        let now = environment.clock.milliseconds()
        state.withLock { $0.policy.reconsider(at: now) }
    }

    func passChangedUses() async throws {
        // An empty policy gets the uses together with the blobs.
        guard state.withLock({ $0.lastRow > 0 }) else { return }
        let changed = uses.takeChanges()
        guard !changed.isEmpty else { return }
        try await index.readers.read { connection in
            for case let row? in try changed.map(connection.blob(_:)) {
                var candidate = try self.candidate(row, in: connection)
                self.state.withLock { state in
                    // The ID of a removed blob can be used again.
                    if let known = state.policy[row.id], row.location == .recipe {
                        candidate.size = known.size
                        candidate.share = known.share
                    }
                    if state.policy[row.id] != candidate, row.id <= state.lastRow {
                        state.policy.insert(candidate)
                    }
                }
            }
        }
    }

    /// Adds to the policy the blobs stored since the last call, and the newly parked partials.
    private func catchUp() async throws {
        let parked = ingests.registry.withLock { $0.parked.values.sorted { $0.id < $1.id } }
        let now = environment.clock.milliseconds()
        try await passChangedUses()
        try await index.readers.read { connection in
            let index = self.index.readers.indexRepair.times
            let last = self.state.withLock { state in
                if state.index != index { state = State(policy: EvictionPolicy(), index: index) }
                return state.lastRow
            }
            if last == 0 { _ = self.uses.takeChanges() }
            let newest = try self.addRows(after: last, in: connection) { _ in }
            let known = self.state.withLock { state in
                for id in state.partials where !parked.contains(where: { $0.id == id }) {
                    state.policy.remove(-id)
                }
                state.partials = state.partials.filter { state.policy[-$0] != nil }
                return state.policy.count - state.partials.count
            }
            // If blobs were removed in another way, the counts differ, and all rows are compared.
            if try connection.totals("blobs").count != Int64(known) {
                var stored = Set<Int64>()
                _ = try self.addRows(after: 0, in: connection) { stored.insert($0) }
                self.state.withLock { $0.policy.remove { $0 > 0 && !stored.contains($0) } }
            }
            self.state.withLock { state in
                state.lastRow = max(state.lastRow, newest)
                for partial in parked where state.policy[-partial.id] == nil {
                    state.policy.insert(
                        EvictionCandidate(
                            key: -partial.id, size: partial.reserved, use: ContentUse(last: now)))
                    state.partials.append(partial.id)
                }
            }
        }
    }

    /// Adds the blobs that the policy lacks, a page at a time.
    /// - Returns: the last row.
    private func addRows(after first: Int64, in connection: SQLiteConnection, visit: (Int64) -> Void) throws
        -> Int64
    {
        var last = first
        while true {
            let page = try connection.blobs(after: last, limit: 1000)
            guard let end = page.last else { return last }
            last = end.id
            for row in page {
                visit(row.id)
                guard state.withLock({ $0.policy[row.id] == nil }) else { continue }
                let candidate = try candidate(row, in: connection)
                state.withLock { $0.policy.insert(candidate) }
            }
        }
    }

    private func candidate(_ row: BlobRow, in connection: SQLiteConnection) throws -> EvictionCandidate {
        let known = try uses.blobUse(of: row, in: connection)
        var candidate = EvictionCandidate(
            key: row.id, size: row.size, use: known.use, isSmall: row.location == .record)
        candidate.isPart = known.isPart
        return candidate
    }
}
