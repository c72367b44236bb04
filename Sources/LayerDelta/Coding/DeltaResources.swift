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

/// Jobs that run in parallel, and whose results are taken in order.
struct OrderedJobs<Value: Sendable> {
    /// The total weight, in bytes, above which no further job is started.
    private static var weightLimit: Int { 24 << 20 }

    private let resources: DeltaResources
    private var jobs: [(weight: Int, result: OneShot<Result<Value, any Error>>)] = []

    init(_ resources: DeltaResources) { self.resources = resources }

    var isEmpty: Bool { jobs.isEmpty }
    var isFull: Bool {
        jobs.count { $0.weight > 0 } >= resources.width
            || jobs.reduce(0) { $0 + $1.weight } > Self.weightLimit
            || jobs.count >= 64
    }

    /// - Parameter weight: the size of the job's data in bytes; 0 for a trivial job.
    mutating func start(weight: Int, _ work: @escaping @Sendable () throws -> Value) {
        let result = OneShot<Result<Value, any Error>>()
        jobs.append((weight, result))
        resources.pool.submit { result.fulfil(Result(catching: work)) }
    }

    /// Waits for the oldest job. Returns nil if there is none.
    mutating func next() async throws -> Value? {
        guard let job = jobs.first else { return nil }
        let value = try await job.result.value().get()
        jobs.removeFirst()
        return value
    }
}
