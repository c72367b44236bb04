import BucketStore
import HostedLog
import PeerExchange
import PullThrough
import Support

/// The result of `edgenode undelete`.
package struct UndeleteReport: Codable, Sendable, Equatable {
    package var restored: [String] = []
    /// The reason for each name that could not be restored.
    package var failed: [String] = []
    package var warnings: [String] = []

    package init() {}
}

/// Undoes deletions (docs/hosting/hosting.md).
extension ReplicatedContent {
    private static let attemptsPerBlob = 4

    /// Restores a tag, a digest or a module version, or all recently deleted names of a repository or module.
    /// - Parameter name: nil for all repositories and modules.
    /// - Returns: an empty report if no such deletion is on record.
    package func undelete(_ name: String?, isDryRun: Bool) async -> UndeleteReport {
        await replicator.waitUntilReady()
        await replicator.syncAll()
        let oldest = min(hosted.ageTime, hosted.clock.milliseconds()) - Trash.lifetime
        let (deleted, named) = hosted.read { state in
            let named = state.records.compactMap { $0.key.description == name ? $0.key : nil }
            let deleted = DeletedNames(in: state) { group in
                name == nil || group == named.first?.group
                    || String(group.description.prefix { $0 != "@" }) == name
            }
            return (deleted, named)
        }
        var (report, warnings) = (UndeleteReport(), Set<String>())
        for key in named.isEmpty ? deleted.roots(deletedAfter: oldest) : named where !Task.isCancelled {
            guard let undo = hosted.read({ deleted.undo(of: key, in: $0) }) else { continue }
            do {
                try await hosted.reserving(undo.blobs.map(\.digest)) {
                    guard !isDryRun else { return try await check(undo, isDryRun: true) }
                    if let warning = try await checkAndApply(undo).warning { warnings.insert(warning) }
                }
                report.restored += undo.changes.map(\.key.description).sorted()
                if tables.registry(of: key.group)?.retention.isEmpty == false {
                    warnings.insert(
                        "restored images keep their push times, so retention may delete them again; check with `edgenode retention --dry-run`, and correct the rule or pin them"
                    )
                }
            } catch {
                report.failed.append("cannot restore \(key): \(error)")
            }
        }
        report.warnings = warnings.sorted()
        return report
    }

    /// Until the write holds the bucket's lock, a blob may turn out to be corrupt there, or another node's garbage
    /// collection may delete it.
    private func checkAndApply(_ undo: DeletedNames.Undo) async throws -> Acknowledgement {
        var failures: [Digest: Int] = [:]
        while true {
            try await check(undo, isDryRun: false, absentFromBucket: Set(failures.keys))
            do { return try await apply(undo) } catch HostingRefusal.missingBlob(let digest, _) {
                failures[digest, default: 0] += 1
                guard failures[digest, default: 0] < Self.attemptsPerBlob else {
                    throw ReplicationError.bucket(
                        "a peer has \(digest), but has not uploaded it; check the bucket in `edgenode status` on the other nodes, and try again"
                    )
                }
            }
        }
    }

    private func check(_ undo: DeletedNames.Undo, isDryRun: Bool, absentFromBucket: Set<Digest> = [])
        async throws
    {
        let group = undo.name.group
        guard tables.replicas(of: group) != nil else { throw HostingRefusal.unconfigured(group) }
        var missing = Set(undo.blobs.map(\.digest))
        missing.subtract(try await hosted.recoverable(Array(missing)).map(\.digest))
        if let remote = bucket?.remote {
            for digest in missing.subtracting(absentFromBucket)
            where try await remote.bucket.size(of: BucketStore.key(of: digest)) != nil {
                missing.remove(digest)
            }
        }
        // A peer uploads the blobs that it finds to the bucket, which a dry run must not cause.
        for peer in replicator.reachablePeers(of: group).map(\.member.name) where bucket == nil || !isDryRun {
            for page in Array(missing).batches(of: ReplicationRequest.blobLimit) {
                guard let found = await replicator.recover(Array(page), of: group, at: peer) else { break }
                missing.subtract(found.map(\.digest))
            }
        }
        guard undo.isComplete, missing.isEmpty else { throw HostingRefusal.purged }
        if let registry = tables.registry(of: group) {
            try checkQuota(of: registry, adding: undo.blobs, to: group)
        }
    }

    private func apply(_ undo: DeletedNames.Undo) async throws -> Acknowledgement {
        let (group, tables) = (undo.name.group, tables)
        try await replicator.prepareWrite(to: group)
        _ = try await bucket?.prepare(undo.blobs)
        try await change(group, isWriteOnce: true, needing: undo.blobs, by: nil) { state in
            let keys = Set(undo.changes.map(\.key))
            let targets = undo.changes.compactMap(\.value.target).map {
                HostedKey.manifest(repository: group.description, $0)
            }
            guard undo.records.allSatisfy({ state.record($0.key) == $0 }),
                targets.allSatisfy({ keys.contains($0) || state.exists($0) })
            else { throw ReplicationError.busy(group) }
            let registry = tables.protectedRegistry(of: group, in: state)
            let released = undo.changes.flatMap { state.releasingHiddenTags(of: $0.key, except: keys) }
            return released
                + undo.changes.map { change in
                    var change = change
                    if case .tag(_, let tag) = change.key {
                        change.isWriteOnce = registry?.isImmutable(tag: tag) == true
                    }
                    return change
                }
        }
        for change in undo.changes {
            hosted.audit.record(AuditEvent(.push, "\(change.key)", origin: "undelete"))
        }
        return try await replicate(undo.name)
    }
}
