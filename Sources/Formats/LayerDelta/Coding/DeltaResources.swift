import Support

/// The threads, the memory and the temporary space with which deltas are computed and applied.
package struct DeltaResources: Sendable {
    /// The most threads to use. Each needs about 50 MB.
    package static let threadLimit = 4

    private var choosePool: @Sendable () -> BlockingPool
    package let space: ScratchSpace
    let memory: MemoryGuard
    /// The number of jobs that one delta has in progress.
    let width: Int

    package init(pool: BlockingPool, threads: Int, space: ScratchSpace, memory: MemoryGuard = .unlimited) {
        width = threads + 1
        self.space = space
        self.memory = memory
        choosePool = { pool }
    }

    package var pool: BlockingPool { choosePool() }

    /// Returns resources that start their jobs on another pool while a condition holds.
    package func using(_ other: BlockingPool, while condition: @escaping @Sendable () -> Bool) -> Self {
        var resources = self
        resources.choosePool = { condition() ? other : pool }
        return resources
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
