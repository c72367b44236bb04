import ContentAdmin
import FoundationEssentials
import GoModule
import Holds
import HostedLog
import Hosting
import NodeHealth
import OCI
import RegistryCore
import Replication
import StatusReport
import Support

/// The members of `HostedContentAdmin`.
extension HostedStore {
    package var pins: Set<String> { content.pins }

    package func holds(where isWanted: (String) -> Bool) -> [Hold] { content.holds(where: isWanted) }

    package func pin(_ pattern: String) async throws { try await content.pin(pattern) }

    package func unpin(_ pattern: String) async throws -> Bool { try await content.unpin(pattern) }

    package func target(named text: String) -> ContentTarget? { content.target(named: text) }

    package func deletionTime(of target: ContentTarget) -> Date? { content.deletionTime(of: target) }

    package func hostsImage(_ target: ContentTarget) -> Bool { HostedRemoval(target, in: content) != nil }

    package func deleteImage(_ target: ContentTarget, isDryRun: Bool, by user: String?) async throws
        -> RemovalReport?
    {
        guard let removal = HostedRemoval(target, in: content) else { return nil }
        do {
            return isDryRun ? try await removal.preview() : try await removal.delete(by: user)
        } catch let refusal as HostingRefusal {
            throw RemovalRefusal(refusal.description)
        }
    }

    package func isPublished(_ module: ModuleIdentity) -> Bool {
        content.hosted.read { $0.module("\(module)") != nil }
    }

    package func publishedVersions(of target: ContentTarget) async -> [String] {
        switch target {
        case .repository, .manifest: return []
        case .version(let module):
            await content.replicator.catchUp(on: HostedGroup(module))
            return ["\(module)"].filter { version in content.hosted.read { $0.module(version) != nil } }
        case .module(let path):
            // All versions of a module have the same replicas.
            await content.replicator.catchUp(on: .module("\(path.text)@v0.0.0"))
            return content.hosted.read { state in
                state.uses.groups.map(\.description).filter {
                    $0.hasPrefix("\(path.text)@") && state.module($0) != nil
                }
            }.sorted()
        }
    }

    package func pins(ofPublished version: String) async throws -> [String] {
        let key = HostedKey.module(version)
        let hosted = content.hosted
        let patterns = try await hosted.localPins(of: key.group) + hosted.read { $0.pins(of: key.group) }
        return PinSet(patterns).pins(of: key)
    }

    package func deletePublished(_ version: String, by user: String?) async throws {
        let key = HostedKey.module(version)
        do {
            try await content.delete(in: key.group, by: user) { $0.exists(key) ? $0.deleting(key) : [] }
        } catch let refusal as HostingRefusal {
            throw RemovalRefusal(refusal.description)
        }
    }

    package func queuedPushes(to repository: Repository) async throws -> [PendingPush] {
        try await PushBacklog.pushes(to: repository, in: content.store)
    }

    package func cancel(_ pushes: [PendingPush]) async throws {
        try await service.uploads.backlog.cancel(pushes, in: content.store)
    }

    package func prepareVerification() async -> [Digest: [ReferenceName]] {
        // These fail if the index is corrupt, which the verification must still get to repair.
        let queued = (try? await content.queuedPushNames()) ?? [:]
        try? await content.hosted.emptyTrash(all: false)
        return queued
    }

    package func verifyBucket(isStoreVerified: Bool, _ progress: (WorkProgress) -> Void) async
        -> BucketVerification?
    {
        await content.replicator.waitUntilReady()
        guard isStoreVerified, !content.tables.isEmpty else { return nil }
        return await content.bucket?.verify {
            progress(WorkProgress(done: $0.objects, total: $1, bytes: $0.bytes))
        }
    }

    package func healthAfterVerification() async throws -> (status: HostedStatus, knowsPeers: Bool) {
        await content.hosted.refresh()
        let health = try await HostedHealthMonitor.threads.get().run { [content] in content.health() }
        return (HostedStatus(health, limit: 1000), health.knowsPeers)
    }

    package func collect(purges: Bool) async throws -> RetentionReport? {
        let report = try await service.retention.run(isDryRun: false)
        try await service.collect(purges: purges)
        return report
    }

    package var bucketWarning: String? {
        guard let bucket = content.bucket, bucket.role != nil else { return nil }
        return bucket.deletionRefusal
    }
}
