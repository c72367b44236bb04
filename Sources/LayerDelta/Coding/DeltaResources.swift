import Support

/// The threads and the temporary space with which deltas are computed and applied.
package struct DeltaResources: Sendable {
    /// The most threads to use. Each needs about 50 MB.
    package static let threadLimit = 4

    package let pool: BlockingPool
    package let space: ScratchSpace
    /// The number of jobs that one delta has in progress.
    let width: Int

    package init(pool: BlockingPool, threads: Int, space: ScratchSpace) {
        (self.pool, width, self.space) = (pool, threads + 1, space)
    }

    /// Runs long work on the pool, and tells it whether the calling task was canceled.
    func run<Value: Sendable>(_ work: @escaping @Sendable (_ isCancelled: () -> Bool) throws -> Value)
        async throws
        -> Value
    {
        let cancelled = OneShot<Void>()
        return try await withTaskCancellationHandler {
            try await pool.run { try work { cancelled.current != nil } }
        } onCancel: {
            cancelled.fulfil(())
        }
    }
}
