import LayerDelta

/// How much work on deltas a machine does at a time.
package struct DeltaLimits: Sendable {
    private static let memoryPerThread: Int64 = 256 << 20
    /// With less memory, only one delta of each kind runs at a time.
    private static let memoryForTwoJobs: Int64 = 1 << 30

    /// The number of threads for urgent work, and for other work.
    let threads: Int
    /// The number of deltas of each kind that are computed or applied at a time.
    let jobs: Int
    let memory: MemoryGuard

    /// - Parameters:
    ///   - memory: the bytes that the process may use.
    ///   - hasRoom: returns whether the process can allocate this many more bytes now.
    package init(cores: Int, memory: Int64, hasRoom: @escaping @Sendable (_ bytes: Int64) -> Bool) {
        threads = max(1, min(cores, DeltaResources.threadLimit, Int(memory / Self.memoryPerThread)))
        jobs = memory < Self.memoryForTwoJobs ? 1 : 2
        self.memory = MemoryGuard(hasRoom: hasRoom)
    }
}
