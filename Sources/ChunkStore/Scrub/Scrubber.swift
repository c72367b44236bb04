import Logging
import Support

/// The progress of a verification of the whole store.
public struct VerifyProgress: Sendable, Equatable {
    public var blobs: Int64
    /// The total size of the blobs checked so far.
    public var bytes: Int64
    public var totalBlobs: Int64
    public var totalBytes: Int64

    public init(blobs: Int64, bytes: Int64, totalBlobs: Int64, totalBytes: Int64) {
        self.blobs = blobs
        self.bytes = bytes
        self.totalBlobs = totalBlobs
        self.totalBytes = totalBytes
    }
}

/// The result of verifying the whole store. Corrupt blobs were removed, or quarantined if they are originals.
public struct VerifyReport: Sendable, Equatable {
    public struct Damage: Sendable, Equatable {
        public let digest: Digest
        public let what: String
    }
    public var blobs: Int64 = 0
    public var bytes: Int64 = 0
    public var damaged: [Damage] = []
    /// A description of the corruption that caused the index to be rebuilt, or nil if it was intact.
    public var damagedIndex: String?
    /// False if the verification was stopped early.
    public var isComplete = true
}

/// Verifies all stored blobs and removes those that no longer match their digest. It also repairs the `PieceStates` of
/// intact files.
struct Scrubber: Sendable {
    /// The background scrub rests this long between passes, and skips the blobs that were stored within this time.
    static let period = Duration.seconds(3600)

    let environment: StoreEnvironment
    let index: StoreIndex
    let blobWriter: BlobWriter
    let checker: BlobChecker
    /// The pool that does the reading.
    let thread: BlockingPool

    /// - Parameters:
    ///   - after: the row after which to start; 0 starts at the beginning.
    ///   - skipsNew: whether to omit the blobs that were verified when they were stored, less than `period` ago.
    ///   - pace: receives the size of each read; returning false stops the scrub.
    ///   - progress: called after each blob with the progress and the blob's row.
    func walk(
        after: Int64 = 0, skipsNew: Bool = false, pace: @escaping @Sendable (Int) -> Bool,
        progress: @Sendable (VerifyProgress, Int64) async -> Void
    ) async throws -> VerifyReport {
        let (total, rebuilt) = try await index.readers.read { (try $0.totals("blobs"), try $0.rebuilt()) }
        var report = VerifyReport()
        var row = after
        while true {
            let from = row
            let rows = try await index.readers.read { try $0.blobs(after: from, limit: 1024) }
            guard let last = rows.last else {
                if after == 0, let rebuilt {
                    // If this write fails, the next scrub records it.
                    try? await index.writer.transaction { try $0.connection.forgetRebuilt(rebuilt) }
                }
                return report
            }
            row = last.id
            var unchecked = (skipsNew ? try await due(among: rows) : rows)[...]
            while !unchecked.isEmpty {
                let next = unchecked
                let findings = try await thread.run { try checker.check(next, pace: pace) }
                unchecked = unchecked.dropFirst(findings.count)
                for (row, finding) in zip(next, findings) {
                    switch finding {
                    case .stopped:
                        report.isComplete = false
                        return report
                    case .damaged(let what):
                        report.damaged.append(.init(digest: row.digest, what: what))
                        try await drop(row.digest, because: what)
                    case .sound(let states?): await index.repair(states, of: row)
                    case .sound, .changed: break
                    }
                    report.blobs += 1
                    report.bytes += row.size
                    await progress(
                        VerifyProgress(
                            blobs: report.blobs, bytes: report.bytes, totalBlobs: total.count,
                            totalBytes: total.bytes), row.id)
                }
            }
        }
    }

    private func due(among rows: [BlobRow]) async throws -> [BlobRow] {
        // A rebuild gives new rows to files that it has not read.
        guard try await index.readers.read({ try $0.rebuilt() }) == nil else { return rows }
        let now = environment.clock.milliseconds()
        let period = Self.period.components.seconds * 1000
        // A crash can set the store's clock back.
        return rows.filter { $0.created <= now - period || $0.created >= now + period }
    }

    private func drop(_ digest: Digest, because what: String) async throws {
        environment.logger.error(
            "found corrupt blob", metadata: ["blob": "\(digest)", "reason": "\(what)"])
        try await blobWriter.dropDamaged(digest, what)
    }
}
