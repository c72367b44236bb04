import BucketStore
import HostedLog
import HostingProblems
import Logging
import ObjectStorage
import Problems
import Synchronization

/// What a node may do with its bucket (docs/hosting/hosting.md#share-a-bucket).
package enum BucketRole: String, Codable, Sendable {
    case owner
    /// The bucket was written by 0.3.0 and has no owner yet. The node may push, but not delete.
    case writer
    case reader
    /// The node has hosted content of its own, which must not be mixed with the bucket's.
    case unrelated
}

/// Determines this node's role from the owners that the bucket lists, and becomes an owner where no command is needed.
final class BucketOwnership: Sendable {
    private struct Facts: Equatable {
        let owners: Set<String>
        let hostsContent: Bool
    }

    private let remote: BucketStore
    private let hosted: LocalReplica
    private let file: BucketStateFile
    private let location: String
    private let hadRecords: Bool
    private let current = Mutex<(role: BucketRole, facts: Facts)?>(nil)
    private let hasLostOwners = Atomic(false)

    init(_ remote: BucketStore, for hosted: LocalReplica, file: BucketStateFile) async {
        (self.remote, self.hosted, self.file) = (remote, hosted, file)
        location =
            "\(remote.bucket.location) at \(remote.bucket.settings.endpoint?.origin.host ?? "amazonaws.com")"
        hadRecords = hosted.read { $0.hasContent }
        // At the next start, the records that peers have sent must not pass for those of an upgraded node.
        if !hadRecords { await file.update() }
    }

    /// Until the bucket is reached, the role of the last run. Nil if there is none.
    var role: BucketRole? { current.withLock { $0?.role } ?? savedRole }

    var mayWrite: Bool { role == .owner || role == .writer }

    /// Whether all owners have disappeared since the last call, as they do when the bucket is emptied.
    func takeLostOwners() -> Bool { hasLostOwners.exchange(false, ordering: .relaxed) }

    private var savedRole: BucketRole? {
        let state = file.state
        return state.location == location && state.identity == remote.identity?.name ? state.role : nil
    }

    /// Nil for an owner, and while the role is unknown.
    var problem: Problem? {
        let place = "\(remote.bucket.location)"
        return switch role {
        case .owner?, nil: nil
        case .writer?: Problem(.bucketWithoutOwner, subject: place)
        case .reader?: Problem(.bucketReadOnly, subject: place)
        case .unrelated?: Problem(.bucketUnrelated, subject: place)
        }
    }

    /// Why this node may not delete, with the remedy. Nil for an owner.
    var restriction: String? {
        guard role == nil else { return problem?.description }
        return remote.failure ?? "\(remote.bucket.location) has not been reached yet, so its owner is unknown"
    }

    /// Call it with each listing of the log, one at a time, before the segments are merged.
    /// - Throws: also if they must not be merged.
    func update(from listing: [Bucket.Entry]) async throws {
        let hostsContent = !hosted.tables.isEmpty
        if current.withLock({ $0?.facts })
            != Facts(owners: BucketOwners.names(in: listing), hostsContent: hostsContent)
        {
            let (next, owners) = try await resolve(mayClaim: hostsContent)
            let wasOwner = role == .owner
            current.withLock { $0 = (next, Facts(owners: owners, hostsContent: hostsContent)) }
            if next != .unrelated {
                await file.update {
                    ($0.location, $0.identity, $0.role) = (location, remote.identity?.name, next)
                }
                if hostsContent, let restriction {
                    if wasOwner {
                        remote.logger.problems.record(
                            Problem(.bucketOwnershipLost, subject: "\(remote.bucket.location)"))
                    } else {
                        remote.logger.warning("\(restriction)")
                    }
                }
            }
        }
        if role == .unrelated { throw BucketError(.refused, restriction ?? "") }
    }

    private func resolve(mayClaim: Bool) async throws -> (BucketRole, owners: Set<String>) {
        // The caller's listing may be older than the last change of owners.
        let listing = try await remote.bucket.list(BucketStore.log)
        let (owners, names) = (BucketOwners(remote.bucket), BucketOwners.names(in: listing))
        guard let identity = remote.identity else { return (.reader, names) }
        if names.contains(identity.name) { return (.owner, names) }
        var isEmpty = names.isEmpty && BucketLog.segments(in: listing).isEmpty
        if isEmpty { isEmpty = try await !remote.hasBlobs() }
        var isRelated = !hadRecords || file.state.location == location
        if identity.isAmong(names) {
            try await owners.add(identity.name)
            for name in names.intersection(identity.formerNames) { try await owners.remove(name) }
        } else if names.isEmpty, savedRole == .owner {
            hasLostOwners.store(true, ordering: .relaxed)
            try await remote.noteExpiry()
            try await owners.add(identity.name)
        } else if isEmpty {
            if mayClaim, savedRole != .reader { try await owners.claim(for: identity.name) }
        } else if !isRelated, try await sharesRecords(with: listing) {
            isRelated = true
            if mayClaim, !file.existed,
                names.isEmpty || listing.contains(where: { $0.key == BucketOwners.upgraded })
            {
                try await remote.bucket.put(BucketOwners.upgraded, [])
                try await owners.add(identity.name)
                if !names.isEmpty {
                    remote.logger.problems.record(
                        Problem(
                            .bucketOwnershipShared, subject: "\(remote.bucket.location)",
                            ["owner": identity.name])
                    )
                }
            }
        }
        let result = try await owners.list()
        if result.contains(identity.name) { return (.owner, result) }
        // A node without hosted tables only caches layers in the bucket.
        guard isRelated || isEmpty && result.isEmpty else { return (.unrelated, result) }
        return (result.isEmpty && savedRole != .reader ? .writer : .reader, result)
    }

    /// Whether the store and the bucket have seen writes of the same writer to some name.
    private func sharesRecords(with listing: [Bucket.Entry]) async throws -> Bool {
        var isShared = false
        _ = try await BucketLog(remote.bucket).read(listing) { records in
            guard !isShared else { return }
            isShared = hosted.read { state in
                records.contains { record in
                    (state.record(record.key)?.seen ?? []).contains { own in
                        record.seen.contains {
                            $0 == own || $0.writer == own.writer && own.writer != WriteID.legacyWriter
                        }
                    }
                }
            }
        }
        return isShared
    }
}
