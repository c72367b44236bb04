import BucketStore
import ChunkStore
import HostedLog
import HostingProblems
import Logging
import ObjectStorage
import Problems
import Support
import Synchronization

/// Keeps hosted content in a bucket that several nodes may share (docs/hosting/hosting.md).
///
/// A record is written only under a lock, after its blobs were seen in the bucket under the same lock. Garbage collection
/// excludes all such locks, so it never deletes a blob that a record needs.
package final class HostedBucket: Sendable {
    struct Findings {
        /// Whether the last listing had `BucketStore.incomplete`.
        var isIncomplete = false
        var lifecycleProblem: Problem?
        /// After a failed check, no blob is evicted before this time.
        var nextEviction = ContinuousClock.now
    }

    package static let checkName = "bucket"
    /// A crashed node blocks a repository for this long.
    static let lease = Duration.seconds(12)
    /// How long a read waits for the log: at the start, and for a name that this node does not know.
    private static let (startupTimeout, lookupTimeout) = (Duration.seconds(30), Duration.seconds(2))

    package let remote: BucketStore
    let hosted: LocalReplica
    let log: BucketLog
    let blobs: BucketBlobs
    let ownership: BucketOwnership
    let file: BucketStateFile
    let findings = Mutex(Findings())
    /// The checks of blobs that clients have asked about. Each yields nil if it failed.
    let blobChecks = SingleFlight<Digest, Bool?>()
    /// Why the last attempt to save records failed.
    let writeFailure = Mutex<String?>(nil)
    /// The new records of the segments that were read. Those come in any order, so they are merged together: whether a
    /// deletion stands depends on the changes to protections before and after it.
    private let unmerged = Mutex<[HostedRecord]>([])
    private let reading = AsyncMutex()
    private let startup = SingleFlight<Bool, Void>()
    private let lookups = SingleFlight<Bool, Void>()
    private let hasStarted = Atomic(false)

    init(_ remote: BucketStore, for hosted: LocalReplica) async {
        (self.remote, self.hosted, log) = (remote, hosted, BucketLog(remote.bucket))
        let file = await BucketStateFile(in: hosted.store.environment, logger: remote.logger)
        (self.file, blobs) = (file, BucketBlobs(remote))
        ownership = await BucketOwnership(remote, for: hosted, file: file)
        let lost = Set(file.state.lost.compactMap { try? Digest(parsing: $0) })
        hosted.memory.withLock { $0.bucket = BucketContents(lost: lost) }
        remote.logger.problems.watch(.check(Self.checkName)) { [weak self] in self?.problems ?? [] }
    }

    var bucket: Bucket { remote.bucket }
    var isReady: Bool { hasStarted.load(ordering: .relaxed) }
    var isRead: Bool { contents(\.isRead) }

    func contents<Value: Sendable>(_ body: (BucketContents) -> Value) -> Value {
        hosted.memory.withLock { body($0.bucket ?? BucketContents()) }
    }

    /// The number of names that are not in the bucket yet. It is unknown until the log has been read.
    package var unsavedCount: Int? {
        let (count, isRead) = contents { ($0.unsaved.count, $0.isRead) }
        return isRead || count > 0 || hosted.tables.isEmpty ? count : nil
    }

    private var problems: [Problem] {
        if let failure = remote.failure {
            // Every read fails for an unrelated bucket.
            if ownership.role == .unrelated, let problem = ownership.problem { return [problem] }
            return [Problem(.bucketUnavailable, ["reason": failure])]
        }
        let hasToWrite = ownership.mayWrite && contents { !$0.unsaved.isEmpty }
        let failedWrite = hasToWrite ? writeFailure.withLock { $0 } : nil
        return [
            logProblem, role == nil ? nil : ownership.problem,
            failedWrite.map { Problem(.bucketWriteFailed, ["reason": $0]) },
            findings.withLock { $0.lifecycleProblem },
        ].compactMap(\.self)
    }

    /// Nil if it is not known yet, or if the node hosts nothing.
    package var role: BucketRole? { hosted.tables.isEmpty ? nil : ownership.role }

    /// Why this node may not delete hosted content, or nil if it may.
    package var deletionRefusal: String? { ownership.restriction }

    /// Why the log may lack records.
    var logProblem: Problem? {
        if let key = log.corruptSegments.first {
            return Problem(.bucketLogCorrupt, subject: "\(bucket.location)", ["key": key])
        }
        if findings.withLock({ $0.isIncomplete }) {
            return Problem(.bucketObjectsExpired, subject: "\(bucket.location)")
        }
        return log.gapCount > 0 ? Problem(.bucketLogIncomplete, subject: "\(bucket.location)") : nil
    }

    // MARK: the log

    /// Waits for the first attempt to read the log. A node that has records does not wait long for a silent server.
    func waitUntilReady() async {
        guard !isReady else { return }
        _ = try? await startup.run(true) { [self] in
            let attempt = OneShot<Void>()
            Task {
                _ = try? await read()
                attempt.fulfil(())
            }
            _ = try? await attempt.value(within: Self.lookupTimeout)
            if remote.isOpen || hosted.read({ !$0.hasContent }) {
                _ = try? await attempt.value(within: Self.startupTimeout)
            }
            hasStarted.store(true, ordering: .relaxed)
        }
    }

    /// Reads the writes of other nodes, unless the bucket is known to be unavailable.
    package func catchUp() async {
        guard remote.failure == nil else { return }
        // A listing that had already begun may lack a write that the caller knows of.
        for _ in 0..<2 {
            let result = try? await lookups.run(true, within: Self.lookupTimeout) {
                _ = try? await self.read()
            }
            guard result?.joined == true else { return }
        }
    }

    /// - Returns: the listing of the log.
    @discardableResult
    func read() async throws -> [Bucket.Entry] {
        try await remote.monitoring {
            let listing = try await bucket.list(BucketStore.log)
            try await read(listing)
            return listing
        }
    }

    func read(_ listing: [Bucket.Entry]) async throws {
        try await reading.locked {
            var listing = listing
            try await ownership.update(from: listing)
            let isIncomplete = listing.contains { $0.key == BucketStore.incomplete }
            findings.withLock { $0.isIncomplete = isIncomplete }
            while try await !merge(listing) {
                remote.logger.warning("\(bucket.location) has lost records; its owners write theirs again")
                hosted.memory.withLock { $0.bucket = BucketContents(lost: $0.bucket?.lost ?? []) }
                try await remote.open(again: true)
                listing = try await bucket.list(BucketStore.log)
            }
        }
    }

    /// - Returns: false if the log has lost segments, and must be read from its beginning.
    private func merge(_ listing: [Bucket.Entry]) async throws -> Bool {
        var resaved: [HostedKey] = []
        let hadContent = hosted.read { $0.hasContent }
        func apply(_ valid: [HostedRecord]) async {
            await hosted.merge(valid)
            hosted.memory.withLock { memory in
                let current = valid.filter { memory.state.record($0.key) == $0 }
                for record in current where memory.bucket?.unsaved[record.key] != nil {
                    resaved.append(record.key)
                }
                memory.bucket?.received.formUnion(current.map(\.hashValue))
            }
        }
        let hasLost = try await log.read(listing) { records in
            let valid = records.filter(\.key.isValid)
            guard hadContent else { return await apply(valid) }
            let byNovelty = hosted.read { state in
                Dictionary(grouping: valid) { record in
                    let known = state.record(record.key)
                    return known == nil || known?.merged(with: record) != known
                }
            }
            await apply(byNovelty[false] ?? [])
            unmerged.withLock { $0 += byNovelty[true] ?? [] }
        }
        await apply(unmerged.withLock { exchange(&$0, with: []) })
        guard !hasLost else { return false }
        hosted.memory.withLock { memory in
            memory.findUnsaved(also: resaved)
            if memory.bucket?.isRead == false { memory.uncounted = nil }
            memory.bucket?.isRead = true
        }
        return true
    }

    /// Notes the records that have changed on this node.
    func findUnsaved() async { await findUnsaved { _ in } }

    /// - Parameter body: sees no change that has not been noted, provided that the log has been read.
    func findUnsaved<Value: Sendable>(_ body: (LocalReplica.Memory) -> Value) async -> Value {
        await reading.locked {
            hosted.memory.withLock { memory in
                if memory.bucket?.isRead == true { memory.findUnsaved() }
                return body(memory)
            }
        }
    }
}
