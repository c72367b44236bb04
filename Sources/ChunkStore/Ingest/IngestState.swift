import Support

/// The mutable state of an ingest. It changes only under the ingest's lock, and none of its methods block.
struct IngestState: Sendable {
    enum Phase: Sendable, Equatable {
        case open
        case sealed(Digest, Int64)
        /// Published, parked, abandoned or failed: no more writes.
        case released
    }

    /// A reader that waits for the byte at the start of its range.
    struct Waiter: Sendable {
        let range: Range<Int64>
        let continuation: CheckedContinuation<Range<Int64>, any Error>
    }

    /// The work for one write.
    struct Plan: Sendable {
        /// The ranges that no other write has claimed.
        var runs: [Range<Int64>] = []
        /// The range that extends the contiguous prefix and is hashed from the writer's buffer.
        var hashed: Range<Int64>?
        /// The range to preallocate before writing.
        var ahead: Range<Int64>?
        var count: Int64 { runs.reduce(0) { $0 + $1.length } }
    }

    /// How far preallocation runs ahead of the contiguous prefix. Also the smallest blob size that uses
    /// preallocation.
    private static let setAsideStep: Int64 = 8 << 20

    var size: Int64?
    var phase = Phase.open
    /// The bytes that are readable.
    var present = PresenceMap()
    /// The bytes that are present or being written. No other write touches them.
    var claimed = PresenceMap()
    /// The lengths of the prefixes that are queued for hashing and already hashed.
    var assigned: Int64 = 0
    var hashed: Int64 = 0
    /// The pieces beyond the hashed prefix that their writers have hashed, by offset.
    var steps: [Int64: PieceStep] = [:]
    /// The end of the preallocated range.
    var setAside: Int64 = 0
    /// The error with which the disk rejected a write. Further writes fail, but present bytes stay readable.
    var refusal: StoreError?
    /// The writeback error, if bytes may have been lost. The file is then never published.
    var loss: StoreError?
    /// Whether all bytes are synced.
    var isDurable = false
    /// If set, all reads fail with this error.
    var failure: (any Error)?
    var waiters: [UInt64: Waiter] = [:]
    var nextWaiter: UInt64 = 0
    var hashWaiters: [CheckedContinuation<Void, Never>] = []
    /// The bytes reserved in the store's space account.
    var reserved: Int64 = 0
    /// The bytes that are present but not yet recorded in the partial's map.
    var unsaved: Int64 = 0
    var isSaving = false
    /// The uptime after which the map may be saved again.
    var nextSave: Int64 = 0
    /// Whether the partial has a map file.
    var hasMap = false

    /// The free disk space that the remaining writes need; 0 if the size is unknown.
    var outstandingBytes: Int64 {
        guard let size, phase == .open, refusal == nil else { return 0 }
        // A write into a preallocated range takes no space, but its reservation still looks for some.
        return max(0, min(size - claimed.count, min(size, 1 << 40) - setAside + 2 << 20))
    }

    mutating func plan(_ range: Range<Int64>) throws -> Plan {
        if let failure { throw failure }
        guard phase == .open else { throw StoreError.released }
        if let refusal { throw refusal }
        if let size, range.upperBound > size {
            throw StoreError.lengthMismatch(expected: size, found: range.upperBound)
        }
        var plan = Plan(runs: claimed.missing(in: range))
        for run in plan.runs { claimed.insert(run) }
        if let run = plan.runs.first(where: { $0.lowerBound == assigned }) {
            plan.hashed = run
            assigned = run.upperBound
            plan.ahead = space(for: run)
        }
        return plan
    }

    /// Returns the range to preallocate for a run that extends the prefix, or nil if there is enough.
    /// Preallocation cuts the CPU time of writes by a third. It stops at the blob's end, because space beyond
    /// it would stay allocated.
    private mutating func space(for run: Range<Int64>) -> Range<Int64>? {
        guard let size, size >= Self.setAsideStep, run.upperBound > setAside else { return nil }
        let start = max(run.lowerBound, setAside)
        setAside = min(size, run.upperBound + Self.setAsideStep)
        return start..<setAside
    }

    /// Returns the readable prefix of `range`, or nil if the reader must wait.
    func answer(_ range: Range<Int64>) throws -> Range<Int64>? {
        if let failure { throw failure }
        let end = present.end(from: range.lowerBound)
        if end > range.lowerBound { return range.lowerBound..<min(end, range.upperBound) }
        if let size, range.lowerBound >= size { return range.lowerBound..<range.lowerBound }
        if range.isEmpty { return range }
        if let refusal { throw refusal }
        if phase == .released { throw StoreError.released }
        return nil
    }

    /// Removes and returns the waiters that can continue, with their results.
    mutating func takeReady() -> [(Waiter, Result<Range<Int64>, any Error>)] {
        var ready: [(Waiter, Result<Range<Int64>, any Error>)] = []
        for (key, waiter) in waiters {
            do {
                guard let answer = try answer(waiter.range) else { continue }
                ready.append((waiter, .success(answer)))
            } catch { ready.append((waiter, .failure(error))) }
            waiters[key] = nil
        }
        return ready
    }

    /// Assigns to the hashing queue the contiguous bytes on disk that it has not yet received, and returns
    /// their range.
    mutating func takeCatchUp() -> Range<Int64>? {
        let end = present.end(from: assigned)
        guard end > assigned, failure == nil else { return nil }
        defer { assigned = end }
        return assigned..<end
    }

    /// - Throws: `StoreError.lengthMismatch` if a different size is known or more bytes were written.
    mutating func setSize(_ size: Int64) throws(StoreError) {
        if let known = self.size, known != size { throw .lengthMismatch(expected: known, found: size) }
        guard claimed.end <= size else { throw .lengthMismatch(expected: size, found: claimed.end) }
        self.size = size
    }
}
