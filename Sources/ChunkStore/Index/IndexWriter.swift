import DequeModule
import Support
import Synchronization

/// The single thread that serializes all changes to the index, the packs and the file names in `blobs/`.
/// Operations that are queued together are committed as one group.
package final class IndexWriter: Sendable {
    private struct Operation: Sendable {
        let cost: Int
        /// Whether the operation only deletes, and so must succeed on a full disk. A crash may undo it.
        let frees: Bool
        /// Whether the operation replaces the index. It is committed alone, because changes to the new index
        /// may be in memory only.
        let rebuilds: Bool
        let prepare: @Sendable (WriteStage) throws -> Void
        let apply: @Sendable (WriteStage) throws -> Void
        /// Makes the outcome visible in memory.
        let visible: @Sendable () -> Void
        let finish: @Sendable (Result<Void, any Error>) -> Void
    }

    private struct Queue {
        var operations = Deque<Operation>()
        var cost = 0
        /// The earliest commit deadline of the queued operations; 0 means immediately.
        var deadline: UInt64?
        /// When the last group was taken.
        var lastGroup: UInt64 = 0
        var stopped = false
    }

    /// The values that one operation passes from step to step.
    // Unchecked: only the writer's thread touches it until `finish`, which comes last.
    private final class CarriedOver<Prepared, Value>: @unchecked Sendable {
        var prepared: Prepared?
        var value: Value?
    }

    /// Thrown to restart an operation when an earlier one in the same group changed its rows after it had
    /// prepared.
    package struct StartOver: Error {
        package init() {}
    }

    private let indexRepair: IndexRepair
    private let queue = Monitor(Queue())
    private let thread: Mutex<Thread?>
    private static let groupLimit = 512
    private static let groupCost = 16 << 20

    init(indexRepair: IndexRepair, makeStage: @escaping @Sendable () -> WriteStage) throws(StoreError) {
        self.indexRepair = indexRepair
        let queue = queue
        do {
            thread = Mutex(
                try Thread(name: "store-writer") {
                    let stage = makeStage()
                    while let group = Self.nextGroup(queue) { Self.run(group, on: stage) }
                })
        } catch { throw StoreError(error) }
    }

    /// Runs one operation: `prepare` changes files, the files are synced, `apply` changes rows, the commit is
    /// synced, and `visible` runs before this returns.
    /// - Parameters:
    ///   - cost: the bytes that the operation writes, used to limit the group's size.
    ///   - frees: whether the operation only deletes. It then succeeds even if the disk has no space to
    ///     record it, but a crash before space is available may undo it.
    ///   - delay: how long the operation may wait to share a commit with others.
    /// - Throws: errors from `prepare` or `apply`, in which case the operation has no effect, or the failure
    ///   of the group's sync or commit.
    package func perform<Prepared, Value: Sendable>(
        cost: Int = 0, frees: Bool = false, delay: Duration? = nil,
        prepare: @escaping @Sendable (WriteStage) throws -> Prepared,
        apply: @escaping @Sendable (WriteStage, Prepared) throws -> Value,
        visible: @escaping @Sendable (Value) -> Void = { _ in }
    ) async throws -> Value {
        for _ in 0..<16 {
            do {
                return try await indexRepair.repairing {
                    try await performOnce(
                        cost: cost, frees: frees, delay: delay, prepare: prepare, apply: apply,
                        visible: visible)
                }
            } catch is StartOver {
                continue
            }
        }
        throw StoreError.database(
            code: 5, message: "an index write reached its retry limit", doing: "writing")
    }

    /// Like `perform`, but never retries.
    /// - Parameter rebuilds: whether `prepare` replaces the index.
    func performOnce<Prepared, Value: Sendable>(
        cost: Int = 0, frees: Bool = false, rebuilds: Bool = false, delay: Duration? = nil,
        prepare: @escaping @Sendable (WriteStage) throws -> Prepared,
        apply: @escaping @Sendable (WriteStage, Prepared) throws -> Value,
        visible: @escaping @Sendable (Value) -> Void
    ) async throws -> Value {
        try await withCheckedThrowingContinuation { continuation in
            enqueue(
                cost: cost, frees: frees, rebuilds: rebuilds, delay: delay, prepare: prepare, apply: apply,
                visible: visible
            ) { continuation.resume(with: $0) }
        }
    }

    /// Runs one transaction that touches no files.
    package func transaction<Value: Sendable>(
        frees: Bool = false, _ apply: @escaping @Sendable (WriteStage) throws -> Value,
        visible: @escaping @Sendable (Value) -> Void = { _ in }
    ) async throws -> Value {
        try await perform(
            frees: frees, prepare: { _ in }, apply: { stage, _ in try apply(stage) }, visible: visible)
    }

    /// Like `transaction`, but keeps the commit in memory if the disk has no room for it. The caller must repeat the
    /// change at the next start, because a restart before space is available undoes it.
    /// - Returns: whether the commit is durable.
    func transactionEvenIfFull<Value: Sendable>(
        _ apply: @escaping @Sendable (WriteStage) throws -> Value,
        visible: @escaping @Sendable (Value) -> Void = { _ in }
    ) async throws -> Bool {
        do {
            _ = try await transaction(apply, visible: visible)
            return true
        } catch let error where Self.reported(error) as? StoreError == .noSpace {
            _ = try await transaction(frees: true, apply, visible: visible)
            return false
        }
    }

    /// Like `perform`, but the operation may wait up to `delay` to be grouped with others. Nil commits
    /// immediately.
    /// - Parameter spacing: how long after the previous commit the operation may wait, if that is later.
    func enqueue<Prepared, Value: Sendable>(
        cost: Int, frees: Bool = false, rebuilds: Bool = false, delay: Duration?, spacing: Duration? = nil,
        prepare: @escaping @Sendable (WriteStage) throws -> Prepared,
        apply: @escaping @Sendable (WriteStage, Prepared) throws -> Value,
        visible: @escaping @Sendable (Value) -> Void,
        finish: @escaping @Sendable (Result<Value, any Error>) -> Void
    ) {
        let carried = CarriedOver<Prepared, Value>()
        let operation = Operation(
            cost: cost, frees: frees, rebuilds: rebuilds,
            prepare: { carried.prepared = try prepare($0) },
            apply: { stage in
                guard let prepared = carried.prepared else { throw StoreError.closed }
                carried.value = try apply(stage, prepared)
            },
            visible: { if let value = carried.value { visible(value) } },
            finish: { result in
                finish(
                    result.flatMap {
                        carried.value.map { .success($0) } ?? .failure(StoreError.closed)
                    })
            })
        let deadline = delay.map { monotonicNanoseconds() + $0.nanoseconds } ?? 0
        let accepted = queue.update { queue in
            if queue.stopped { return false }
            queue.operations.append(operation)
            queue.cost += cost
            let deadline = max(deadline, spacing.map { queue.lastGroup + $0.nanoseconds } ?? 0)
            queue.deadline = min(queue.deadline ?? deadline, deadline)
            return true
        }
        if !accepted { finish(.failure(StoreError.closed)) }
    }

    private static func nextGroup(_ queue: Monitor<Queue>) -> [Operation]? {
        queue.wait { queue -> Waited<[Operation]?> in
            guard let deadline = queue.deadline else { return queue.stopped ? .done(nil) : .until(nil) }
            let due =
                queue.stopped || deadline <= monotonicNanoseconds() || queue.operations.count >= groupLimit
                || queue.cost >= groupCost
            guard due else { return .until(deadline) }
            var group: [Operation] = []
            var cost = 0
            while group.count < groupLimit, cost < groupCost, let next = queue.operations.first,
                group.isEmpty || !next.rebuilds
            {
                _ = queue.operations.popFirst()
                group.append(next)
                cost += next.cost
                if next.rebuilds { break }
            }
            queue.cost -= cost
            queue.lastGroup = monotonicNanoseconds()
            if queue.operations.isEmpty { queue.deadline = nil }
            return .done(group)
        }
    }

    /// Returns the operations that may run and fails the rest. While the log is in memory only, operations
    /// that must be durable require writing it back to disk first. While the index is suspect, only its
    /// replacement runs.
    private static func admitted(_ group: [Operation], to connection: SQLiteConnection) -> [Operation] {
        if let refusal = connection.suspectReason {
            for operation in group where !operation.rebuilds { operation.finish(.failure(refusal)) }
            return group.filter(\.rebuilds)
        }
        guard connection.isDetached, !group.allSatisfy(\.frees) else { return group }
        do {
            try connection.attach()
            return group
        } catch {
            for operation in group where !operation.frees { operation.finish(.failure(error)) }
            return group.filter(\.frees)
        }
    }

    private static func run(_ group: [Operation], on stage: WriteStage) {
        let group = admitted(group, to: stage.connection)
        if group.isEmpty { return }
        var prepared: [Operation] = []
        var outcomes: [(Operation, Result<Void, any Error>)] = []
        for operation in group {
            do {
                try operation.prepare(stage)
                prepared.append(operation)
            } catch { outcomes.append((operation, .failure(reported(error)))) }
        }
        do {
            try stage.synchronize()
            let applied = try commit(prepared, on: stage)
            let failed = applied.contains { if case .failure = $0.1 { true } else { false } }
            for case (let operation, .success) in applied { operation.visible() }
            stage.finish(committed: true, anyFailed: failed)
            outcomes += applied
        } catch {
            stage.finish(committed: false, anyFailed: true)
            let freeing = prepared.filter(\.frees)
            if !freeing.isEmpty, reported(error) as? StoreError == .noSpace, !stage.connection.isDetached,
                (try? stage.connection.detach()) != nil
            {
                prepared.removeAll(where: \.frees)
                run(freeing, on: stage)
            }
            outcomes += prepared.map { ($0, .failure(reported(error))) }
        }
        for (operation, outcome) in outcomes { operation.finish(outcome) }
    }

    private static func commit(
        _ operations: [Operation], on stage: WriteStage
    ) throws -> [(Operation, Result<Void, any Error>)] {
        let connection = stage.connection
        let changes = connection.totalChanges
        try connection.run("BEGIN IMMEDIATE")
        do {
            try stage.recordPacks()
            var outcomes: [(Operation, Result<Void, any Error>)] = []
            for operation in operations {
                try connection.run("SAVEPOINT operation")
                let mark = stage.mark()
                do {
                    try operation.apply(stage)
                    outcomes.append((operation, .success(())))
                } catch {
                    guard connection.isInTransaction else { throw error }
                    try connection.run("ROLLBACK TO operation")
                    stage.rewind(to: mark)
                    outcomes.append((operation, .failure(reported(error))))
                }
                try connection.run("RELEASE operation")
            }
            if connection.totalChanges != changes { try connection.countCommit() }
            try connection.run("COMMIT")
            return outcomes
        } catch {
            if connection.isInTransaction { try? connection.run("ROLLBACK") }
            throw error
        }
    }

    private static func reported(_ error: any Error) -> any Error {
        (error as? FileError).map { StoreError($0) } ?? error
    }

    /// Commits the queued operations and stops the thread. Blocks.
    func stop() {
        queue.update(waking: .all) { $0.stopped = true }
        let thread = thread.withLock { $0.take() }
        thread?.join()
    }
}

extension Duration {
    var nanoseconds: UInt64 {
        let (seconds, attoseconds) = components
        return UInt64(clamping: seconds) * 1_000_000_000 + UInt64(clamping: attoseconds / 1_000_000_000)
    }
}
