import BucketStore
import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import HostedLog
import NIOCore
import OCI
import ObjectStorage
import PullThrough
import RegistryCore
import Replication
import Support
import Synchronization
import Upstream

extension BlobReservation: BlobLease {}

/// Backs up and restores a store that this process has open.
package struct LocalBackupNode: BackupNode {
    private let content: ReplicatedContent
    private let internalPins: @Sendable () async -> Set<String>
    private let audit: any AuditLog

    private var store: ChunkStore { content.store }
    private var checksums: PinnedSums { PinnedSums(store: store, clock: .system) }

    /// - Parameter internalPins: the pins that the node sets itself, which are not backed up.
    package init(
        _ content: ReplicatedContent, internalPins: @escaping @Sendable () async -> Set<String>,
        audit: any AuditLog
    ) {
        (self.content, self.internalPins, self.audit) = (content, internalPins, audit)
    }

    package func contents() async throws -> (contents: NodeContents, lease: any BlobLease) {
        await content.replicator.waitUntilReady()
        await content.replicator.syncAll()
        let reservation = BlobReservation(in: content.hosted)
        var contents = NodeContents(records: Array(reservation.addHostedBlobs().records))
        let queue = try await queuedReferences()
        reservation.add(queue.map(\.digest))
        contents.local.queue = queue.map { SavedReference($0) }
        contents.local.pins = Set(try await store.pins()).subtracting(await internalPins()).sorted()
        for reference in try await store.references(prefix: PinnedSums.prefix) {
            guard let file = PinnedSumName(reference.name)?.file.name else { continue }
            contents.local.checksums[file.text] = try await checksums.sum(of: file)
        }
        return (contents, reservation)
    }

    private func queuedReferences() async throws -> [Reference] {
        var (references, repositories, linked) = ([Reference](), Set<Repository>(), Set<ReferenceName>())
        for reference in try await store.references(prefix: PendingPush.prefix) {
            guard let repository = PendingPush(reference)?.repository else { continue }
            var retained = [reference]
            if repositories.insert(repository).inserted {
                retained += try await store.references(prefix: "\(PendingPush.blobPrefix)\(repository)@")
            }
            references += retained
            for name in retained.map({ repository.referenceName(of: $0.digest) })
            where linked.insert(name).inserted {
                if let link = try await store.peekReference(name) { references.append(link) }
            }
        }
        return references
    }

    package func reserve(_ digests: [Digest]) async throws -> any BlobLease {
        let reservation = BlobReservation(in: content.hosted)
        reservation.add(digests)
        return reservation
    }

    package func read(_ digest: Digest) async throws -> any BodyProducer {
        if let object = try await store.peekObject(digest) { return BlobBody(object) }
        // The bucket may hold more than the store, in which the lease would keep every fetched blob.
        var bucketFailure = ""
        do {
            if let response = try await content.bucket?.remote.bucket.open(BucketStore.key(of: digest)) {
                return BucketBody(response.body)
            }
        } catch { bucketFailure = " (\(error))" }
        let (groups, size) = content.hosted.read {
            ($0.uses.groups(of: digest), $0.uses.size(of: digest) ?? 0)
        }
        for group in groups {
            let reply = await content.replicator.fetch(
                [HostedBlob(digest, size: size)], of: group, preferring: nil)
            if let object = try await store.peekObject(digest) { return BlobBody(object) }
            guard reply != .full else {
                throw CommandFailure(.incomplete, "is not on this node, whose store has no space to fetch it")
            }
        }
        throw CommandFailure(
            .incomplete, "is missing or corrupt on this node, and no reachable peer has it" + bucketFailure)
    }

    package func missing(among digests: [Digest]) async throws -> [Digest] {
        var missing: [Digest] = []
        for digest in digests {
            store.markSuspect(digest)
            if try await store.peekObject(digest) == nil { missing.append(digest) }
        }
        return missing
    }

    package func write(_ digest: Digest, from file: FileSlice) async throws {
        var offset = file.range.lowerBound
        try await write(digest, size: file.count) {
            let range = offset..<min(file.range.upperBound, offset + BlobBody.blockSize)
            offset = range.upperBound
            return range.isEmpty ? nil : try await FileBytes.read(FileSlice(file: file.file, range: range))
        }
    }

    /// Like `write(_:from:)`.
    /// - Parameter next: returns the next bytes, or nil at the end.
    package func write(_ digest: Digest, size: Int64, next: () async throws -> [UInt8]?) async throws {
        try await explainingFailures {
            let ingest = try await store.beginIngest(expected: digest, size: size)
            do {
                var offset: Int64 = 0
                while let bytes = try await next() {
                    try await ingest.write(bytes, at: offset)
                    offset += Int64(bytes.count)
                }
                _ = try await ingest.seal()
                _ = try await ingest.publish()
            } catch {
                await ingest.abandon()
                throw error
            }
        }
        try await repairInBucket(digest)
    }

    /// Replaces the bucket's copy of a hosted blob, which may be missing or corrupt. New blobs are uploaded with their records.
    private func repairInBucket(_ digest: Digest) async throws {
        if content.bucket != nil { await content.replicator.waitUntilReady() }
        guard let remote = content.bucket?.remote, remote.failure == nil,
            content.bucket?.deletionRefusal == nil,
            content.hosted.read({ $0.uses.size(of: digest) != nil }),
            let object = try await store.peekObject(digest)
        else { return }
        do { try await remote.put(object, as: BucketStore.key(of: digest)) } catch let error as BucketError {
            throw CommandFailure(.unavailable, error.description)
        }
    }

    package func merge(_ contents: NodeContents) async throws -> RestoreReport {
        var report = RestoreReport()
        try await explainingFailures {
            try await content.merge(contents.records)
            for pattern in contents.local.pins { try await store.pin(pattern) }
            for (text, saved) in contents.local.checksums.sorted(by: { $0.key < $1.key }) {
                guard let file = try? ReferenceName(text), ModuleFile(file) != nil,
                    let sum = ModuleHash(saved)
                else { continue }
                guard let pinned = try await checksums.sum(of: file) else {
                    try await checksums.pin(sum, of: file, origin: .imported)
                    continue
                }
                if pinned != saved {
                    report.refused.append(
                        "\(text): this node keeps the checksum \(pinned); the backup has \(saved)")
                }
            }
            let queue = contents.local.queue.compactMap(\.reference)
            if !queue.isEmpty { try await store.setReferences(queue) }
        }
        report.notes = content.health().unconfigured.map {
            "\($0) is stored but not served: add its [[registry.hosted]] or [[go.hosted]] table to the configuration"
        }
        audit.record(AuditEvent(.import, "backup", reason: "merged \(contents.records.count) records"))
        return report
    }

    package func push(_ contents: NodeContents) async throws -> RestoreReport {
        var (report, warnings) = (RestoreReport(), Set<String>())
        func pushed(_ name: String, _ digest: String) {
            report.pushed.append(name)
            audit.record(AuditEvent(.push, name, origin: "backup", digest: digest))
        }
        let groups = Dictionary(grouping: contents.records, by: \.key.group)
        try await explainingFailures {
            for (group, records) in groups.sorted(by: { $0.key.description < $1.key.description }) {
                if let repository = group.repository {
                    let outcome = try await push(records, to: repository)
                    for (name, digest) in outcome.pushed { pushed(name, "\(digest)") }
                    report.refused += outcome.refused
                    warnings.formUnion(outcome.warnings)
                    if outcome.unchanged > 0 {
                        warnings.insert("\(repository) already had \(outcome.unchanged) of the names")
                    }
                } else if let module = records.first?.value?.module {
                    if content.tables.modules(of: group) == nil {
                        report.refused.append(
                            "\(group): add a [[go.hosted]] table for it to the configuration")
                    } else if let digest = try await store.absentBlobs(among: module.files.map(\.digest))
                        .first
                    {
                        report.refused.append("\(group): its file \(digest) is missing")
                    } else {
                        do {
                            let acknowledgement = try await content.publish(stored: module, as: group)
                            if let warning = acknowledgement.warning { warnings.insert(warning) }
                            pushed("\(group)", module.sum)
                        } catch let conflict as ReplicatedContent.VersionConflict {
                            report.refused.append("\(conflict)")
                        } catch let error as ReplicationError {
                            report.refused.append("\(group): \(error)")
                        }
                    }
                }
            }
        }
        await content.hosted.refresh()
        report.notes = warnings.sorted()
        return report
    }

    private func push(_ records: [HostedRecord], to repository: Repository) async throws
        -> StoredImagePush.Outcome
    {
        let times = Dictionary(records.map { ($0.key, $0.pushTime) }) { first, _ in first }
        var push = StoredImagePush(to: repository, of: content, pushTimes: times)
        for record in records {
            switch (record.key, record.winner?.value) {
            case (.tag(_, let tag), .tag(let digest)?): push.add(tag: tag, of: digest)
            case (.manifest(_, let digest), .manifest(let manifest)?):
                push.add(manifest: digest, mediaType: manifest.mediaType)
            default: break
            }
        }
        return try await push.run()
    }

    private func explainingFailures(_ body: () async throws -> Void) async throws {
        do { try await body() } catch StoreError.digestMismatch(_, let found) {
            throw CommandFailure(.badData, "its content has the digest \(found)")
        } catch StoreError.noSpace {
            throw CommandFailure(
                .cannotCreate,
                "the store is out of space; free space (edgenode gc, store.capacity) and run the same restore again"
            )
        }
    }
}

/// Streams a blob from the node's bucket.
private final class BucketBody: BodyProducer {
    private let body: any UpstreamBody

    init(_ body: any UpstreamBody) { self.body = body }

    deinit { body.cancel() }

    func next() async throws -> BodyPart? { try await body.next().map { .bytes($0) } }

    func cancelled() { body.cancel() }
}

/// Streams a stored blob.
private final class BlobBody: BodyProducer {
    static let blockSize: Int64 = 1 << 20

    private let object: StoredObject
    private let offset = Mutex<Int64>(0)

    init(_ object: StoredObject) { self.object = object }

    func next() async throws -> BodyPart? {
        let start = offset.withLock { $0 }
        guard start < object.size else { return nil }
        let end = min(object.size, start + Self.blockSize)
        offset.withLock { $0 = end }
        return .bytes(ByteBuffer(bytes: try await object.read(start..<end)))
    }

    func cancelled() {}
}
