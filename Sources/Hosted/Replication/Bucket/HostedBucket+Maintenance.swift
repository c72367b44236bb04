import BucketStore
import HostedLog
import Logging
import ObjectStorage
import Problems
import Support
import Synchronization

/// The background work on a bucket: polling, saving what it lacks, and garbage collection.
extension HostedBucket {
    typealias Fetch = @Sendable ([HostedBlob], HostedGroup) async -> Void

    private static let batchSize = 256
    private static let (firstCollection, collectionInterval) = (
        Duration.seconds(600), Duration.seconds(6 * 3600)
    )

    /// Runs until the task is cancelled.
    /// - Parameter fetch: gets blobs from peers.
    func run(fetch: @escaping Fetch) async {
        await waitUntilReady()
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.poll() }
            tasks.addTask { await self.watchForLosses() }
            tasks.addTask { [self] in
                await PeriodicTask.run(after: Self.firstCollection) {
                    do { try await collect() } catch {
                        remote.logger.warning("garbage collection in the bucket failed: \(error)")
                    }
                    return Self.collectionInterval
                }
            }
            // A name that has just changed is being saved by its writer, on this node or on a peer.
            var waiting = Set<HostedKey>()
            var backoff = Backoff(initial: .seconds(1), maximum: .seconds(30))
            await PeriodicTask.run(after: backoff.current) {
                await findUnsaved()
                await saveLosses()
                guard remote.failure == nil, isRead, ownership.mayWrite else { return backoff.current }
                let due = waiting
                waiting = contents { Set($0.unsaved.keys) }
                do {
                    for digest in contents(\.lost) where hosted.holds(digest) { try await upload(digest) }
                    try await flush(waiting.intersection(due), fetch: fetch)
                    backoff.reset()
                } catch { backoff.next() }
                return backoff.current
            }
        }
        await Task { await saveLosses() }.value
    }

    private func poll() async {
        await PeriodicTask.run(every: bucket.settings.poll, starting: .afterInterval) {
            do {
                let listing = try await read()
                guard ownership.mayWrite else { return }
                try await log.compact(listing)
                for key in try await log.repair(listing, waits: true) {
                    remote.logger.warning("\(describe(key, isRepaired: true))")
                }
            } catch { remote.logger.debug("\(error)") }
        }
    }

    /// Saves names that the bucket lacks, in the order of their changes.
    func flush(_ keys: Set<HostedKey>, fetch: Fetch) async throws {
        let sorted = hosted.read { state in keys.map { (key: $0, position: state.position(of: $0) ?? 0) } }
            .sorted { $0.position < $1.position }
        var failure: (any Error)?
        for entries in sorted.batches(of: Self.batchSize) where remote.failure == nil && !Task.isCancelled {
            let batch = entries.map(\.key)
            do {
                let needs = try await unsaved(including: batch).map {
                    (group: $0.record.key.group, blobs: $0.blobs)
                }
                guard !needs.isEmpty else { continue }
                // The uploads can take much longer than a lease.
                let missing = try await ensure(needs.flatMap(\.blobs))
                for (group, blobs) in needs {
                    let remote = blobs.filter { missing.contains($0.digest) }
                    guard !remote.isEmpty else { continue }
                    await fetch(remote, group)
                    _ = try await ensure(remote)
                }
                try await locked(BucketLock.everything) { try await save(batch, under: $0) }
            } catch { failure = error }
        }
        guard let failure = failure ?? remote.failure.map({ BucketError(.unavailable, $0) }) else { return }
        if writeFailure.withLock({ exchange(&$0, with: "\(failure)") }) != "\(failure)" {
            remote.logger.warning("failed to save hosted content: \(failure)")
        }
        throw failure
    }

    /// Deletes the blobs that no record needs, and notes those that are missing. It does nothing unless the node is an owner.
    /// - Parameter purges: whether to include the blobs of deletions that could still be undone.
    package func collect(purges: Bool = false) async throws {
        try await read()
        guard deletionRefusal == nil else { return }
        _ = try await auditLog(readsCopies: false)
        try await remote.expire(BucketStore.verified, after: BucketBlobs.markerLifetime)
        let age = bucket.settings.collectAfter
        try await remote.expire(BucketStore.uploads, after: age)
        let stored = try await auditBlobs()
        if let logProblem { throw BucketError(.refused, logProblem.description) }
        // 0.3.0 accepted prefixes that were in use, and an OCI layout names its blobs as edgenode does.
        for key in ["oci-layout", "index.json"] where try await bucket.size(of: key) != nil {
            throw BucketError(
                .refused,
                "\(bucket.location)/\(key) belongs to an OCI layout, whose blobs would be deleted; move that layout to another prefix"
            )
        }
        let end = bucket.now.timeIntervalSince1970 + 1 - age / .seconds(1)
        // An operator who has shortened `collect_after` wants the space back early.
        let undoPeriod = age < .seconds(86_400) ? age : max(age, .milliseconds(Trash.lifetime))
        let oldestUndo = Int64((end + (age - undoPeriod) / .seconds(1)) * 1000)
        let candidates = hosted.read { state in
            let trash = state.trash(deletedAfter: purges ? 0 : age > .zero ? oldestUndo : .max)
            return stored.filter {
                state.uses.size(of: $0.digest) == nil
                    && (trash.contains($0.digest) ? purges : $0.entry.modified.timeIntervalSince1970 <= end)
            }.map(\.digest)
        }
        for batch in candidates.batches(of: Self.batchSize / 4) {
            try await locked(BucketLock.everything) { lock in
                _ = try await unused(among: batch).concurrentMap(atOnce: 8) {
                    try await self.bucket.delete(BucketStore.key(of: $0), before: lock.deadline)
                }
            }
        }
    }

    /// Call it under the lock on everything.
    private func unused(among digests: ArraySlice<Digest>) throws -> [Digest] {
        if let problem = logProblem?.description ?? deletionRefusal { throw BucketError(.refused, problem) }
        return try hosted.memory.withLock { memory in
            // A deletion counts only once the bucket has its record.
            let changed =
                Array((memory.bucket?.unsaved ?? [:]).keys)
                + memory.state.keys(changedAfter: memory.bucket?.position ?? 0)
            guard memory.bucket?.isRead == true, changed.allSatisfy({ memory.state.record($0)?.value != nil })
            else {
                throw BucketError(
                    .unavailable, "\(bucket.location) does not have all deletions yet; try again later")
            }
            return digests.filter {
                memory.state.uses.size(of: $0) == nil && !memory.state.uploads.contains($0)
                    && !memory.reserved.contains($0)
            }
        }
    }
}
