import Support
import Synchronization

/// A blob that is being written to the store. It can be written at any offset, is hashed as its contiguous
/// prefix grows, and can be read while it is incomplete. It has one owner and any number of readers.
///
/// Written bytes never change: a second write to the same range writes only the missing parts.
public final class Ingest: Sendable {
    /// The digest that the bytes must have, or nil to accept any SHA-256 digest.
    public let expected: Digest?
    let id: Int64
    let file: OpenFile
    /// Whether the bytes stay in memory until they are published. The ingest's queues then run inline.
    let isInMemory: Bool
    /// The file system that contains `file`.
    let files: any FileSystem
    let ingests: IngestManager
    let observer: (any PrefixObserver)?
    let state: Mutex<IngestState>
    /// The hash state of the contiguous prefix.
    let hashed: Mutex<PieceHasher>
    /// Changes only on the `writing` queue.
    let offerLog: Mutex<OfferLog>
    let writing: SerialQueue
    let hashing: SerialQueue
    /// Serializes saving and discarding the partial.
    let keeping: SerialQueue
    private let runningWrites = Atomic(0)

    /// The maximum size of an in-memory ingest, regardless of the small object limit. Using a file, with its
    /// thread switches, would take a third of the CPU time of storing a small body.
    static let inMemoryLimit = StoredObject.inMemoryLimit

    init(
        id: Int64, file: OpenFile, isInMemory: Bool = false, expected: Digest?, state: IngestState,
        offer: PartialOffer? = nil, observer: (any PrefixObserver)?, ingests: IngestManager
    ) {
        self.id = id
        self.file = file
        self.isInMemory = isInMemory
        files = isInMemory ? PosixFileSystem() : ingests.environment.files
        self.expected = expected
        self.observer = observer
        self.ingests = ingests
        self.state = Mutex(state)
        hashed = Mutex(PieceHasher(expected?.algorithm ?? .sha256))
        offerLog = Mutex(OfferLog(offer, at: ingests.environment.layout.partialOffer(id), in: files))
        let workers = isInMemory ? nil : ingests.environment.workers
        writing = SerialQueue(on: workers)
        hashing = SerialQueue(on: observer?.isQuick ?? true ? workers : ingests.environment.workers)
        keeping = SerialQueue(on: workers)
    }

    var environment: StoreEnvironment { ingests.environment }
    var blobWriter: BlobWriter { ingests.blobWriter }

    deinit {
        let left = state.withLock { state in
            defer { state.phase = .released }
            return state.phase == .released ? nil : state.reserved
        }
        guard let left else { return }
        if isInMemory { return blobWriter.space.add(-left) }
        let (ingests, id) = (ingests, id)
        environment.pool.submit { ingests.discardPartial(id, reserved: left) }
    }

    /// The blob's size once it is known.
    public var size: Int64? { state.withLock { $0.size } }
    /// The byte ranges that are present, in order.
    public var present: [Range<Int64>] { state.withLock { $0.present.ranges } }
    /// The number of bytes present.
    public var presentCount: Int64 { state.withLock { $0.present.count } }

    /// Sets the blob's size.
    /// - Throws: `StoreError.lengthMismatch` if a different size is known or more bytes were written. The
    ///   ingest has then failed.
    public func setSize(_ size: Int64) throws {
        do {
            let ready = try state.withLock { state in
                try state.setSize(size)
                return state.takeReady()
            }
            Self.resume(ready)
        } catch {
            fail(error)
            throw error
        }
    }

    /// Records that the upstream body ended at `size`. If that contradicts the known size or the written
    /// bytes, the ingest fails with `StoreError.lengthMismatch`.
    public func markEnd(at size: Int64) {
        // Readers have received the error, and `seal` throws it again.
        try? setSize(size)
    }

    /// Whether a write is in progress, or waits for space or for the hashing.
    package var isWriting: Bool { runningWrites.load(ordering: .relaxed) > 0 }

    /// Writes `bytes` at `offset` on the store's threads, skipping bytes that are already present.
    ///
    /// Returns once the bytes are readable and hashing is not too far behind.
    /// - Throws: `StoreError.noSpace` or another disk error (present bytes stay readable, and later writes
    ///   throw the same error), `.lengthMismatch` for a write beyond the known size, the ingest's failure, or
    ///   `.released`.
    public func write(_ bytes: some ByteSource, at offset: Int64) async throws {
        try await write(bytes, at: offset, step: nil)
    }

    /// Like `write(_:at:)`, for a piece that need not be hashed again.
    /// - Parameter step: the result of hashing exactly these bytes.
    package func write(_ bytes: some ByteSource, at offset: Int64, step: PieceStep?) async throws {
        let range = offset..<offset + Int64(bytes.count)
        guard !range.isEmpty else { return }
        runningWrites.wrappingAdd(1, ordering: .relaxed)
        defer { runningWrites.wrappingSubtract(1, ordering: .relaxed) }
        do throws(StoreError) { try await blobWriter.space.reserve(range.length) } catch {
            refuse(error)
            throw error
        }
        do {
            let plan = try claimRange(range, of: bytes, step: observer?.needsBytes == true ? nil : step)
            blobWriter.space.add(plan.count - range.length)
            try await write(plan, of: bytes, at: offset)
        } catch {
            if case StoreError.lengthMismatch = error { fail(error) }
            throw error
        }
        await hashingCaughtUp()
    }

    /// Claims the missing parts of `range` and queues the part that extends the contiguous prefix for
    /// hashing.
    private func claimRange(_ range: Range<Int64>, of bytes: some ByteSource, step: PieceStep?) throws
        -> IngestState.Plan
    {
        do {
            let (plan, starts) = try state.withLock { state in
                let plan = try state.plan(range)
                state.reserved += plan.count
                // Bytes that another writer has claimed may differ from those that were hashed.
                if let step, plan.runs == [step.range] { state.steps[step.range.lowerBound] = step }
                guard let run = plan.hashed else { return (plan, false) }
                // Enqueue under the lock, so that runs are hashed in the order in which they were assigned.
                return (plan, hashing.append { self.hash(run, of: bytes, from: range.lowerBound) })
            }
            if starts { hashing.start() }
            return plan
        } catch {
            blobWriter.space.add(-range.length)
            throw error
        }
    }

    private func write(_ plan: IngestState.Plan, of bytes: some ByteSource, at offset: Int64) async throws {
        do {
            do { try await writeOnce(plan, of: bytes, at: offset) } catch StoreError.noSpace {
                guard await blobWriter.space.makeSpace(to: plan.count) else { throw StoreError.noSpace }
                try await writeOnce(plan, of: bytes, at: offset)
            }
        } catch let error as StoreError {
            refuse(error)
            throw error
        }
    }

    private func writeOnce(_ plan: IngestState.Plan, of bytes: some ByteSource, at offset: Int64) async throws
    {
        try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
            writing.submit {
                do {
                    if let ahead = plan.ahead { self.files.setAside(ahead, of: self.file) }
                    for run in plan.runs {
                        try bytes.withBytes { raw in
                            let part = Int(run.lowerBound - offset)..<Int(run.upperBound - offset)
                            let written = UnsafeRawBufferPointer(rebasing: raw[part])
                            try self.files.write(written, to: self.file, at: run.lowerBound)
                            self.offerLog.withLock { $0.record(written, at: run.lowerBound) }
                        }
                    }
                    self.wrote(plan.runs)
                    continuation.resume()
                } catch {
                    continuation.resume(throwing: (error as? FileError).map { StoreError($0) } ?? error)
                }
            }
        }
    }

    private func wrote(_ runs: [Range<Int64>]) {
        let (ready, starts) = state.withLock { state in
            for run in runs {
                state.present.insert(run)
                state.unsaved += run.length
            }
            let starts = state.takeCatchUp().map(queueReadingBack) ?? false
            return (state.takeReady(), starts)
        }
        if starts { hashing.start() }
        Self.resume(ready)
        saveIfDue()
    }

    /// Rejects further writes and passes the error to readers that wait for more bytes.
    private func refuse(_ error: StoreError) {
        let (ready, wanted) = state.withLock { state in
            state.refusal = state.refusal ?? error
            return (state.takeReady(), state.size ?? state.claimed.end)
        }
        Self.resume(ready)
        if blobWriter.space.isWithinCapacity(wanted) { blobWriter.health.refused(error, size: wanted) }
    }

    static func resume(_ ready: [(IngestState.Waiter, Result<Range<Int64>, any Error>)]) {
        for (waiter, result) in ready { waiter.continuation.resume(with: result) }
    }
}
