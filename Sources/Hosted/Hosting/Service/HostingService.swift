import BucketStore
import ChunkStore
import DeltaTransfer
import Logging
import OCI
import PullThrough
import RegistryCore
import Replication
import Support
import Synchronization

/// The state of hosting that lasts across configuration reloads: the hosted content and the uploads in progress.
package final class HostingService: Sendable {
    /// How long `edgenode gc` spares the uploads of a repository to which nothing is being pushed.
    private static let collectionGrace = Duration.seconds(600)

    package let content: ReplicatedContent
    package let uploads: UploadSessions
    package let deltas: DeltaService?
    /// The pushed deltas that are being applied. Each yields its failure.
    let pushedDeltas = SingleFlight<String, RegistryError?>()
    let relay: UploadRelayClient
    let coordinator: FetchCoordinator
    let audit: any AuditLog
    package let clock: StoreClock
    let logger: Logger
    package let retention: RetentionRunner
    package let space: HostedSpace
    /// The repositories whose last push was refused for lack of quota or space.
    private let refused = Mutex<Set<Repository>>([])

    package init(
        _ tables: HostedTables, bucket: BucketStore? = nil, coordinator: FetchCoordinator,
        deltas: DeltaService? = nil,
        audit: any AuditLog, logger: Logger
    ) async throws {
        self.deltas = deltas
        self.coordinator = coordinator
        self.audit = audit
        content = try await ReplicatedContent(
            tables, bucket: bucket, coordinator: coordinator, audit: audit, logger: logger)
        space = HostedSpace(content, logger: logger)
        uploads = UploadSessions(in: coordinator.store)
        retention = RetentionRunner(
            content, uploads: uploads, clock: coordinator.clock, audit: audit, logger: logger)
        self.logger = logger
        clock = coordinator.clock
        relay = UploadRelayClient(content.replicator)
        content.onUpload { [weak self, server = UploadRelayServer()] request in
            guard let self else { return UploadRelayReply.unknown.encoded }
            return await server.answer(request, for: self).encoded
        }
    }

    /// Runs replication and garbage collection until the task is cancelled. Start it again after a reload.
    package func maintain() async {
        await retention.start()
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.retention.maintain() }
            tasks.addTask { await self.content.run() }
            await PeriodicTask.run(every: .seconds(3600), starting: .afterInterval) {
                await sweep(after: UploadSessions.lifetime)
            }
        }
    }

    /// Notes that a push failed for lack of quota or space, so that the blobs it has uploaded stop counting.
    func pushWasRefused(to repository: Repository) async {
        refused.withLock { if $0.count < UploadSessions.atMost { $0.insert(repository) } }
        await content.hosted.releaseUploads { $0.repository == repository.description }
    }

    func pushSucceeded(to repository: Repository) { refused.withLock { _ = $0.remove(repository) } }

    /// Removes the unfinished uploads and the unreferenced blobs that are older than `age`.
    package func sweep(after age: Duration) async {
        await uploads.sweep(unusedFor: age)
        let end = clock.milliseconds() - age.components.seconds * 1000
        await content.hosted.releaseUploads { $0.time <= end }
        do {
            try await content.hosted.emptyTrash(all: false)
            try await content.hosted.deleteUnusedBlobs(linkedUpTo: end)
        } catch {
            logger.error("garbage collection of hosted content failed: \(error)")
        }
    }

    /// Deletes the blobs of failed pushes and expired deletions now. Pushes in progress are left alone.
    /// - Parameter purges: whether to include the deletions that could still be undone.
    package func collect(purges: Bool = false) async throws {
        let failed = refused.withLock { exchange(&$0, with: []) }
        await deltas?.clear()
        await uploads.cancel { failed.contains($0) }
        let (names, active) = (Set(failed.map(\.description)), Set(uploads.repositories.map(\.description)))
        let end = clock.milliseconds() - Self.collectionGrace.components.seconds * 1000
        let recent = Set(content.hosted.read { $0.uploads.all }.filter { $0.time > end }.map(\.repository))
        await content.hosted.releaseUploads {
            names.contains($0.repository)
                || !active.contains($0.repository) && !recent.contains($0.repository)
        }
        // Another node may have undone a deletion, and this disk may have the only intact copy of its blobs.
        await content.bucket?.catchUp()
        try await content.hosted.emptyTrash(all: purges)
        try await content.hosted.deleteUnusedBlobs(linkedUpTo: .max)
        do { try await content.bucket?.collect(purges: purges) } catch {
            throw CommandFailure(.unavailable, "garbage collection in the bucket failed: \(error)")
        }
    }
}
