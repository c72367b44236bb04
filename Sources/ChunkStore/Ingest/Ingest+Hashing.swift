import Support

/// Hashes the contiguous prefix of an ingest, on its hashing queue.
extension Ingest {
    /// Writers wait when more than this many bytes are written but not yet hashed; those stay in memory. It
    /// is twice the largest part of an upstream body.
    private static let hashBacklog: Int64 = 4 << 20
    /// The most bytes that one job reads back, so that no thread is occupied for long.
    private static let jobLength = 4 * PieceStates.pieceLength

    /// The states of the pieces that have been hashed; nil if the size is unknown or the algorithm has none.
    package var pieceStates: PieceStates? {
        guard let size else { return nil }
        return hashed.withLock { $0.states(size: size) }
    }

    /// Queues hashing of bytes that were written ahead of the contiguous prefix.
    /// - Returns: true if the hashing queue must be started.
    func queueReadingBack(_ range: Range<Int64>) -> Bool {
        var starts = false
        var start = range.lowerBound
        while start < range.upperBound {
            let part = start..<min(range.upperBound, start - start % Self.jobLength + Self.jobLength)
            if hashing.append({ self.readBack(part) }) { starts = true }
            start = part.upperBound
        }
        return starts
    }

    /// Hashes bytes that were written earlier.
    func hashFromDisk(_ range: Range<Int64>) {
        if queueReadingBack(range) { hashing.start() }
    }

    private func readBack(_ range: Range<Int64>) {
        var offset = range.lowerBound
        while offset < range.upperBound, state.withLock({ $0.failure == nil }) {
            let piece = Int(offset / PieceStates.pieceLength)
            let part = offset..<PieceStates.range(of: piece, size: range.upperBound).upperBound
            offset = part.upperBound
            if takeStep(over: part) { continue }
            do {
                let bytes = try files.read(part, of: file)
                guard bytes.count == part.count else {
                    throw StoreError.lengthMismatch(
                        expected: range.upperBound, found: part.lowerBound + Int64(bytes.count))
                }
                bytes.withUnsafeBytes { advance($0, at: part.lowerBound) }
            } catch { return fail(error) }
        }
    }

    /// Hashes a run from its writer's buffer, which begins at `offset`.
    func hash(_ run: Range<Int64>, of bytes: some ByteSource, from offset: Int64) {
        guard state.withLock({ $0.failure == nil }), !takeStep(over: run) else { return }
        bytes.withBytes { raw in
            let part = Int(run.lowerBound - offset)..<Int(run.upperBound - offset)
            advance(UnsafeRawBufferPointer(rebasing: raw[part]), at: run.lowerBound)
        }
    }

    /// Returns whether the writer of exactly this range has already hashed it from the prefix's state.
    private func takeStep(over range: Range<Int64>) -> Bool {
        guard let step = state.withLock({ $0.steps.removeValue(forKey: range.lowerBound) }),
            step.range == range, hashed.withLock({ $0.take(step) })
        else { return false }
        noteHashed(upTo: range.upperBound)
        return true
    }

    private func advance(_ bytes: UnsafeRawBufferPointer, at offset: Int64) {
        hashed.withLock { $0.update(bytes) }
        do { try observer?.observe(bytes, at: offset) } catch { return fail(error) }
        noteHashed(upTo: offset + Int64(bytes.count))
    }

    private func noteHashed(upTo end: Int64) {
        let waiting = state.withLock { state in
            state.hashed = end
            return state.assigned - state.hashed <= Self.hashBacklog ? state.takeHashWaiters() : []
        }
        for continuation in waiting { continuation.resume() }
    }

    func hashingCaughtUp() async {
        await withCheckedContinuation { continuation in
            let go = state.withLock { state in
                if state.failure != nil || state.assigned - state.hashed <= Self.hashBacklog { return true }
                state.hashWaiters.append(continuation)
                return false
            }
            if go { continuation.resume() }
        }
    }

    /// Returns the hash of the contiguous prefix. Call it after the queues are drained.
    func currentDigest() -> Digest { hashed.withLock { $0.finalize() } }
}

extension IngestState {
    mutating func takeHashWaiters() -> [CheckedContinuation<Void, Never>] {
        defer { hashWaiters.removeAll() }
        return hashWaiters
    }
}
