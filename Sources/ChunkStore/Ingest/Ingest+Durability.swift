import Support

/// Detects whether an ingest's bytes reached the disk.
///
/// The kernel reports a writeback error only once. The next sync then succeeds, and evicted pages read back
/// as the disk's old content (Linux, Documentation/filesystems/vfs.rst, "Handling errors during writeback").
/// So a single error invalidates the file, and no reader receives a complete body with bad data.
extension Ingest {
    /// Whether the bytes are safe from writeback errors, because they are in memory or already synced.
    public var isSafe: Bool { isInMemory || state.withLock { $0.isDurable } }

    /// Makes the bytes durable. Blocks.
    /// - Throws: a disk error, from this sync or an earlier one.
    func synchronize() throws(StoreError) {
        var failure: FileError?
        do throws(FileError) { try files.synchronize(file) } catch { failure = error }
        // Check under the lock: the kernel may just have reported the error to a reader instead.
        let loss = state.withLock { state in
            state.loss = state.loss ?? failure.map { StoreError($0) }
            return state.loss
        }
        if let loss { throw loss }
    }

    /// Reads `range`, which must be present, and checks that no earlier bytes were lost. Use it for the end
    /// of a body, since a client then considers the body complete. Blocks.
    /// - Throws: the writeback error, unless all bytes still match their hash.
    public func assuredBytes(_ range: Range<Int64>) throws -> [UInt8] {
        // Read first, so that the check that follows also covers these bytes.
        let bytes = try files.read(range, of: file)
        guard let loss = loss() else { return bytes }
        let (expected, count) = hashed.withLock { ($0.finalize(), $0.count) }
        guard range.upperBound <= count, try digest(of: 0..<count, expected.algorithm) == expected
        else { throw loss }
        return bytes
    }

    /// Returns a known writeback error without waiting for writes in progress.
    private func loss() -> StoreError? {
        state.withLock { state in
            if state.loss == nil, !isInMemory {
                do throws(FileError) { try files.reportLostWrites(of: file) } catch {
                    state.loss = StoreError(error)
                }
            }
            return state.loss
        }
    }

    func digest(of range: Range<Int64>, _ algorithm: DigestAlgorithm) throws -> Digest {
        var hasher = DigestHasher(algorithm)
        for start in stride(from: range.lowerBound, to: range.upperBound, by: 1 << 20) {
            hasher.update(try files.read(start..<min(start + 1 << 20, range.upperBound), of: file))
        }
        return hasher.finalize()
    }
}
