/// Detects that a disk which refused writes accepts them again.
struct DiskProbe: Sendable {
    let environment: StoreEnvironment
    let index: StoreIndex
    let space: SpaceAccount
    let health: DiskHealth
    let ingests: IngestManager
    let recovery: IndexRecovery

    /// Tests with a probe file whether a disk that rejected writes accepts them again, even if no content
    /// arrives.
    func probe() async {
        let undeleted = ingests.registry.withLock { exchange(&$0.undeleted, with: []) }
        for id in undeleted {
            _ = try? await environment.pool.run { self.ingests.discardPartial(id, reserved: 0) }
        }
        guard let refusal = health.refusal else { return }
        do {
            let id = try ingests.registry.withLock { registry throws(StoreError) in try registry.takeID() }
            let file = try await ingests.makePartial(id)
            defer { environment.pool.submit { self.ingests.discardPartial(id, reserved: 0) } }
            let fits = try await environment.pool.run {
                try storing { () throws(FileError) in
                    try self.environment.files.write([UInt8](repeating: 1, count: 4096), to: file, at: 0)
                    try self.environment.files.synchronize(file)
                }
                return try self.space.couldFit(refusal.size)
            }
            try await recovery.rebuildSuspectIndex()
            try await index.writer.transaction { _ in }
            if fits { health.took(.max) }
        } catch { health.refused(error) }
    }
}
