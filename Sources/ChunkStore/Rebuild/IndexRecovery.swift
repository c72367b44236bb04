/// Checks the index of an open store, and replaces a corrupt one with a rebuilt one.
struct IndexRecovery: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let health: DiskHealth
    let events: EventHub
    let nameLoader: NameLoader
    let sweeper: OrphanSweeper

    /// Rebuilds the index on the writer's thread. Writes wait, and reads use the readable part of the old
    /// index.
    func replaceIndex(because error: StoreError) async throws {
        let rebuild = IndexRebuild(
            layout: environment.layout, databases: index.databases, clock: environment.clock,
            logger: environment.logger, watch: StartupMonitor())
        try await index.writer.performOnce(
            cost: 0, rebuilds: true,
            prepare: { stage in
                try stage.replaceIndex { isReplaced in
                    try rebuild.make(because: "\(error)")
                    try self.index.readers.renew { try rebuild.replaceOldIndex(isReplaced) }
                    return try self.claimNewIndex()
                }
            },
            apply: { _, _ in }, visible: { _ in })
        nameLoader.forgetNames()
        index.catalog.compareAll()
        let logSize = try? await environment.pool.run {
            try environment.files.size(at: environment.layout.hostedLog)
        }
        if logSize != nil {
            events.send(
                .alarm("the store index was rebuilt; the names of hosted content are restored from its log"))
        }
        // Delete the files that the new index does not refer to.
        environment.pool.submit { self.sweeper.sweep() }
    }

    /// Rebuilds an index that has been suspect since startup, if the disk now accepts writes.
    /// - Throws: the reason why it cannot be rebuilt.
    func rebuildSuspectIndex() async throws {
        guard let refusal = index.suspectReason else { return }
        let damage = StoreError.database(
            code: 11, message: "the rebuild failed", doing: "opening the store")
        let indexRepair = index.readers.indexRepair
        guard try await indexRepair.repair(damage, since: indexRepair.times) else { throw refusal }
    }

    /// Opens the new index and marks it as in use. If the disk rejects that write, the log is kept in memory.
    private func claimNewIndex() throws -> SQLiteConnection {
        do { return try claimIndex() } catch let refusal as StoreError where refusal.isRefusedWrite {
            try index.databases.detach(environment.layout.index)
            health.refused(refusal)
            return try claimIndex()
        }
    }

    private func claimIndex() throws -> SQLiteConnection {
        let connection = try SQLiteConnection(
            path: environment.layout.index, writable: true, files: index.databases)
        try connection.prepareForWriting()
        try connection.setLeftState(.open)
        return connection
    }
}
