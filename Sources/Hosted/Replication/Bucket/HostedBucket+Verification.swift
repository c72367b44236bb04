import BucketStore
import HostedLog
import HostingProblems
import Logging
import ObjectStorage
import Problems
import StatusReport
import Support
import Synchronization

/// Compares a bucket with what it should contain.
extension HostedBucket {
    /// Downloads the log and every hosted blob, and repairs them from the store.
    package func verify(_ progress: (BucketVerification, _ total: Int) -> Void) async -> BucketVerification {
        var result = BucketVerification()
        do {
            try await read()
            await checkLifecycle()
            let expected = hosted.memory.withLock { memory in
                memory.state.uses.digests.filter {
                    memory.bucket?.has($0) == true || memory.bucket?.lost.contains($0) == true
                }
            }
            for digests in expected.batches(of: 32) {
                let batch = needed(digests)
                result.damaged += try await batch.concurrentMap(atOnce: 4) { try await self.verify(blob: $0) }
                    .compactMap(\.self)
                result.objects += batch.count
                result.bytes += batch.reduce(0) { $0 + $1.size }
                progress(result, expected.count)
            }
            result.damaged += try await auditLog(readsCopies: true)
            // If the node is not running, nothing else writes the records that the log lacked at the start.
            if ownership.mayWrite { try await flush(contents { Set($0.unsaved.keys) }) { _, _ in } }
        } catch { result.problems.append("the bucket was not fully verified: \(error)") }
        await saveLosses()
        result.problems += [logProblem, findings.withLock { $0.lifecycleProblem }].compactMap {
            $0?.description
        }
        return result
    }

    /// Returns those blobs that some name still needs.
    private func needed(_ digests: some Sequence<Digest>) -> [HostedBlob] {
        hosted.read { state in
            digests.filter { digest in
                state.uses.groups(of: digest).contains { group in
                    guard case .module(let version) = group else {
                        return !state.isDeleted(blob: digest, in: group.description)
                    }
                    return state.module(version)?.files.contains { $0.digest == digest } == true
                }
            }.map { HostedBlob($0, size: state.uses.size(of: $0) ?? 0) }
        }
    }

    /// Returns a description of the damage, if there is any.
    private func verify(blob: HostedBlob) async throws -> String? {
        if try await check(blob, reusing: .nothing) { return nil }
        // Another node may have deleted the image and collected its blobs.
        await catchUp()
        guard !needed([blob.digest]).isEmpty else { return nil }
        let isRepaired = ownership.mayWrite ? try await upload(blob.digest) : false
        return describe(BucketStore.key(of: blob.digest), isRepaired: isRepaired)
    }

    func describe(_ key: String, isRepaired: Bool) -> String {
        "\(bucket.location)/\(key) "
            + (isRepaired ? "was missing or corrupt, and has been repaired" : "is missing or corrupt")
    }

    /// Reads the whole log again, and writes the segments and records that it has lost.
    /// - Returns: a description of each loss.
    func auditLog(readsCopies: Bool) async throws -> [String] {
        try await remote.open(again: true)
        let known = log.chain.ids
        // Only the records that were saved before the listing must be in it.
        let (position, unsaved) = await findUnsaved { ($0.bucket?.position ?? 0, $0.bucket?.unsaved ?? [:]) }
        let (fresh, listing) = (
            BucketLog(bucket, readsCopies: readsCopies), try await bucket.list(BucketStore.log)
        )
        var found: Set<Int> = []
        _ = try await fresh.read(listing) { found.formUnion($0.map(\.hashValue)) }
        try await read()
        let lost = hosted.memory.withLock { [found] memory -> Set<HostedKey> in
            let records = memory.state.records.filter {
                !found.contains($0.hashValue) && unsaved[$0.key] == nil
                    && (memory.state.position(of: $0.key) ?? .max) <= position
            }
            for record in records { memory.setUnsaved(record.key, memory.state.ownBlobs(of: record)) }
            return Set(records.map(\.key))
        }
        let mayWrite = ownership.mayWrite
        let segments =
            mayWrite ? try await fresh.repair(listing, waits: false) : fresh.damagedSegments(in: listing)
        var losses = segments.map { describe($0, isRepaired: mayWrite) }
        for loss in losses { remote.logger.warning("\(loss)") }
        log.noteCorrupt(fresh.corruptSegments)
        if !lost.isEmpty {
            let event =
                mayWrite
                ? Problem(.bucketRecordsRewritten, subject: "\(bucket.location)", ["count": "\(lost.count)"])
                : Problem(.bucketRecordsLost, subject: "\(bucket.location)", ["count": "\(lost.count)"])
            remote.logger.problems.record(event)
            losses.append(event.description)
        }
        let gaps = known.subtracting(fresh.chain.ids)
        guard mayWrite, !lost.isEmpty || !gaps.isEmpty else { return losses }
        try await flush(contents { Set($0.unsaved.keys) }) { _, _ in }
        try Task.checkCancellation()
        try await log.closeGaps(gaps)
        return losses
    }

    /// Lists the bucket's blobs, and notes the needed ones that are missing.
    @discardableResult
    func auditBlobs() async throws -> [(digest: Digest, entry: Bucket.Entry)] {
        let expected = hosted.memory.withLock { memory in
            memory.state.uses.digests.filter { memory.bucket?.has($0) == true }
        }
        let stored = try await bucket.list(BucketStore.blobs).compactMap { entry in
            BucketStore.digest(ofKey: entry.key).map { (digest: $0, entry: entry) }
        }
        try await read()
        for digest in Set(expected).subtracting(stored.map(\.digest))
        where try await bucket.size(of: BucketStore.key(of: digest)) == nil {
            setLost(digest, true)
        }
        await saveLosses()
        return stored
    }

    /// Reading the rules needs a further permission. `edgenode doctor` reports if it is missing.
    private func checkLifecycle() async {
        guard role != nil else { return }
        do {
            let problem = try await remote.lifecycleProblem()
            findings.withLock { $0.lifecycleProblem = problem }
        } catch { remote.logger.debug("cannot read the lifecycle rules: \(error)") }
    }

    /// Looks for lost objects, harmful lifecycle rules and blobs that others have repaired, until the task is cancelled.
    func watchForLosses() async {
        let longest = Duration.seconds(600)
        var next = (audit: ContinuousClock.now, lifecycle: ContinuousClock.now, blobs: ContinuousClock.now)
        var (backoff, needsAudit) = (Backoff(initial: .seconds(2), maximum: longest), false)
        var mayBeEmptied = false
        await PeriodicTask.run(every: .milliseconds(500)) {
            guard remote.failure == nil, isRead else { return }
            if next.lifecycle <= .now {
                await checkLifecycle()
                next.lifecycle = .now + longest
            }
            do {
                // The log does not show that the bucket was emptied if a write of a segment arrived afterwards.
                if ownership.takeLostOwners() { mayBeEmptied = true }
                if mayBeEmptied {
                    try await remote.open(again: true)
                    try await auditBlobs()
                    mayBeEmptied = false
                }
                if try await log.takeVanished() { needsAudit = true }
                if needsAudit, next.audit <= .now {
                    // The compactions of other nodes look the same, so audits get rarer while they find nothing.
                    next.audit = .now + backoff.next()
                    if try await !auditLog(readsCopies: false).isEmpty { backoff.reset() }
                    needsAudit = false
                }
                if next.blobs <= .now {
                    let lost = needed(contents(\.lost))
                    next.blobs = .now + .seconds(5 + lost.count)
                    _ = try await lost.concurrentMap(atOnce: 4) { try await self.check($0) }
                }
            } catch { remote.logger.debug("\(error)") }
        }
    }
}
