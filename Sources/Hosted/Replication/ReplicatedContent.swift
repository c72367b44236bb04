import BucketStore
import ChunkStore
import HostedLog
import Logging
import PeerExchange
import PullThrough
import Routing
import Support
import Synchronization

/// The images and modules that were pushed to this node or to its replicas (docs/hosting/hosting.md). It lasts as
/// long as the store is open, and every change to hosted content goes through it.
package final class ReplicatedContent: Sendable {
    /// Answers a peer's `ReplicationRequest.upload`.
    package typealias UploadHandler = @Sendable (_ request: [UInt8]) async -> [UInt8]
    /// Is told about the changes that were made at this node, once they are in its log.
    package typealias ChangeHandler = @Sendable (_ changes: [HostedChange], _ user: String?) async -> Void

    /// A closure that is stored directly in a `Mutex` is wrapped in another thunk at every access, so each call would
    /// take longer than the last.
    struct Handlers {
        var change: ChangeHandler?
        var upload: UploadHandler?
    }

    package let hosted: LocalReplica
    package let replicator: Replicator
    let logger: Logger
    let handlers = Mutex(Handlers())
    let isClusterMember = Atomic(false)
    private let legacy: LegacyReplicator

    /// Reads the log, migrates what an earlier release stored, and protects all of it from eviction.
    package init(
        _ tables: HostedTables, bucket: BucketStore? = nil, coordinator: FetchCoordinator,
        audit: any AuditLog, logger: Logger
    ) async throws {
        hosted = try await LocalReplica(
            coordinator.store, clock: coordinator.clock, audit: audit, logger: logger)
        var hostedBucket: HostedBucket?
        if let bucket { hostedBucket = await HostedBucket(bucket, for: hosted) }
        replicator = Replicator(hosted, bucket: hostedBucket, coordinator: coordinator, logger: logger)
        legacy = LegacyReplicator(replicator)
        self.logger = logger
        try await hosted.configure(tables, isFirst: true)
        coordinator.store.protect(Protection(replicator: replicator))
    }

    package var store: ChunkStore { hosted.store }
    package var tables: HostedTables { hosted.tables }
    package var bucket: HostedBucket? { replicator.bucket }

    /// Whether other nodes may serve and change a registry, as replicas or through the bucket.
    package func isShared(_ registry: HostedRegistry) -> Bool { registry.replicas > 1 || bucket != nil }

    /// Applies the tables of a new configuration. Content whose table is gone stays protected.
    package func configure(_ tables: HostedTables) async throws {
        try await hosted.configure(tables, isFirst: false)
        // `run` tries again.
        try? await declareSettings()
    }

    package func onChange(_ handler: @escaping ChangeHandler) { handlers.withLock { $0.change = handler } }

    package func onUpload(_ handler: @escaping UploadHandler) { handlers.withLock { $0.upload = handler } }

    /// Answers a peer with the private role.
    package func answer(_ bytes: [UInt8], from peer: PeerName) async -> PeerReply {
        let request: ReplicationRequest?
        do { request = try ReplicationRequest.decode(bytes) } catch { return .failed("\(error)") }
        // `unsupported` would say that this node has no hosted log.
        guard let request else { return .failed("this release does not know the request") }
        // The peer is about to compare this node's retention rules with its own.
        if case .usage = request { try? await declareSettings() }
        guard case .upload(let upload) = request else { return await replicator.answer(request, from: peer) }
        guard let handler = handlers.withLock({ $0.upload }) else { return .notCached }
        return .ok(await handler(upload))
    }

    /// Replicates, repairs and compacts until the task is cancelled. Start it again after `configure`.
    package func run() async {
        guard !tables.isEmpty || bucket != nil else { return }
        let isReplicated = !tables.scope.isEmpty && replicator.client != nil
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await Self.repeating(every: .seconds(1)) { await self.maintainLog() } }
            if let bucket {
                tasks.addTask { [replicator] in
                    await bucket.run { _ = await replicator.fetch($0, of: $1, preferring: nil) }
                }
            }
            for layers in isReplicated ? [false, true] : bucket == nil ? [] : [false] {
                tasks.addTask {
                    await Self.repeating(every: .seconds(1)) { await self.replicator.repair(layers: layers) }
                }
            }
            guard isReplicated else { return }
            tasks.addTask { [replicator] in
                await replicator.waitUntilReady()
                await Self.repeating(every: .seconds(1)) {
                    replicator.pollDuePeers()
                    return true
                }
            }
            tasks.addTask {
                await Self.repeating(every: .seconds(3)) { await self.exchangeWithEarlierReleases() }
            }
        }
    }

    func maintainLog() async -> Bool {
        await hosted.refresh()
        let isDeclared = (try? await declareSettings()) != nil
        if hosted.needsCompaction { await hosted.compact(readByAll: replicator.readByAll) }
        // A failure was reported when the entries were first refused.
        return (try? await hosted.flush()) != nil && !hosted.needsCompaction && isDeclared
    }

    func exchangeWithEarlierReleases() async -> Bool {
        do { try await legacy.round() } catch {
            if !Task.isCancelled {
                logger.error("failed to replicate with peers of an earlier release: \(error)")
            }
            return false
        }
        return true
    }

    /// - Parameter step: returns false if it failed, which delays the next step.
    private static func repeating(every interval: Duration, _ step: () async -> Bool) async {
        await PeriodicTask.run {
            let start = ContinuousClock.now
            let isDone = await step()
            // A step that has much to look at every time must not use a whole core.
            let pause = max(interval, min((.now - start) * 10, interval * 10))
            return isDone ? pause : interval * 10
        }
    }
}

/// Tells the store which blobs are hosted. The store outlives its user, so this does not retain it.
private struct Protection: OriginalContent {
    weak var replicator: Replicator?

    func isOriginal(_ digest: Digest) -> Bool { replicator?.hosted.isOriginal(digest) ?? true }

    func isUnusedLink(_ reference: Reference) -> Bool { replicator?.hosted.isUnusedLink(reference) ?? false }

    func releaseDeleted(bytes: Int64) -> Bool { replicator?.hosted.releaseTrash(bytes: bytes) ?? false }

    func isSoleCopy(_ digest: Digest) -> Bool {
        guard let replicator else { return true }
        return isOriginal(digest)
            && !replicator.table.withLock { $0.values.contains { $0.holdings.contains(digest) } }
    }

    func remoteCopy(of digest: Digest) -> RemoteCopy {
        replicator?.bucket?.remoteCopy(of: digest) ?? .notNeeded
    }

    func checkRemoteCopy(of digest: Digest) async -> Bool {
        await replicator?.bucket?.checkBeforeEviction(digest) ?? false
    }
}
