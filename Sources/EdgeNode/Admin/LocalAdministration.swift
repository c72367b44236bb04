import Bundles
import ChunkStore
import ContentAdmin
import FleetHeadOffice
import HTTPFront
import Holds
import Hosting
import NodeHealth
import Prefetch
import Problems
import Replication
import Retention
import StatusReport
import Support

/// Administers a store that this process has open.
package struct LocalAdministration: StoreAdministration {
    let hosting: HostingService
    /// Nil unless the node is running.
    let fleet: FleetService?
    private let store: ChunkStore
    private let managedPins: ManagedPins
    private var table: HoldTable { HoldTable(managedPins, hosting.content) }
    /// Created on demand, because most commands neither import nor export.
    private let transfers: @Sendable () async throws -> ImportExport

    package init(
        _ hosting: HostingService, pins: ManagedPins, fleet: FleetService? = nil,
        transfers: @escaping @Sendable () async throws -> ImportExport
    ) {
        self.hosting = hosting
        store = hosting.content.store
        managedPins = pins
        self.fleet = fleet
        self.transfers = transfers
    }

    package func pin(_ pattern: String) async throws { try await table.pin(pattern) }

    package func unpin(_ pattern: String) async throws -> Bool { try await table.unpin(pattern) }

    package func pins() async throws -> [String] { try await table.pins() }

    package func holds() async throws -> [Hold]? { try await table.holds() }

    package func attribute(_ patterns: Set<String>, to owner: HoldOwner) async throws {
        try await managedPins.attribute(patterns, to: owner)
    }

    package func missing(_ contents: [String]) async throws -> [String] {
        var missing: [String] = []
        for content in contents {
            if content.contains("*") {
                if try await !holdsAny(content) { missing.append(content) }
                continue
            }
            var digest = try? Digest(parsing: content)
            if digest == nil, let name = try? ReferenceName(content) {
                digest = try await store.peekReference(name)?.digest
            }
            if let digest, try await store.holding(digest) != nil { continue }
            missing.append(content)
        }
        return missing
    }

    /// Returns whether any reference name matches the glob. Returns true without checking if the glob could
    /// match any kind of name.
    private func holdsAny(_ pattern: String) async throws -> Bool {
        let glob = TextPattern(pattern)
        let prefix = String(pattern.prefix { $0 != "*" && $0 != "?" })
        guard prefix.contains("/") else { return true }
        let looked = try await store.references(prefix: prefix) { reference in
            glob.matches(reference.name.text) ? nil : reference.name.text + "\u{0}"
        }
        return looked.last.map { glob.matches($0.name.text) } ?? false
    }

    package func verify(
        _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> VerifySummary {
        let content = hosting.content
        // These fail if the index is corrupt, which the verification must still get to repair.
        let queued = (try? await content.queuedPushNames()) ?? [:]
        try? await content.hosted.emptyTrash(all: false)
        let report = try await store.verify { state in
            progress(
                WorkProgress(
                    done: Int(clamping: state.blobs), total: Int(clamping: state.totalBlobs),
                    bytes: state.bytes))
        }
        var summary = VerifySummary(
            objects: Int(clamping: report.blobs), bytes: report.bytes,
            damaged: report.damagedIndex.map { ["the index: \($0)"] } ?? [], isComplete: report.isComplete)
        await content.replicator.waitUntilReady()
        if report.isComplete, !content.tables.isEmpty {
            summary.bucket = await content.bucket?.verify {
                progress(WorkProgress(done: $0.objects, total: $1, bytes: $0.bytes))
            }
        }
        var originals = 0
        for damage in report.damaged {
            let quarantined = store.quarantinedNames(of: damage.digest)
            let events = await content.events(
                ofCorrupt: damage.digest, reason: damage.what,
                names: queued[damage.digest] ?? quarantined ?? [])
            if !events.isEmpty || quarantined != nil { originals += 1 }
            let explanation = events.map(\.description).joined(separator: ". ")
            summary.damaged.append(events.isEmpty ? "\(damage.digest): \(damage.what)" : explanation)
        }
        await content.hosted.refresh()
        let health = try await HostedHealthMonitor.threads.get().run { content.health() }
        summary.hosted = HostedStatus(health, limit: 1000)
        (summary.damagedOriginals, summary.knowsPeers) = (originals, health.knowsPeers)
        return summary
    }

    package func checkIndex() async throws -> [String] { [try await store.checkIndex()].compactMap(\.self) }

    package func collect(purges: Bool) async throws -> CollectSummary {
        let before = store.usedBytes
        let retention = try await hosting.retention.run(isDryRun: false)
        try await hosting.collect(purges: purges)
        let freed = max(0, before - store.usedBytes) + (try await store.collectGarbage())
        let totals = try await store.totals()
        var summary = CollectSummary(freedBytes: freed, storeBytes: totals.usedBytes, objects: totals.objects)
        summary.retention = retention
        if let bucket = hosting.content.bucket, bucket.role != nil {
            summary.bucketWarning = bucket.deletionRefusal
        }
        return summary
    }

    package func applyRetention(_ request: RetentionRequest) async throws -> RetentionReport {
        if let peer = request.forget {
            let hadHolds =
                request.isConfirmed == true ? try await hosting.content.releaseHolds(ofNode: peer) : false
            guard try await hosting.retention.forget(peer: peer) || hadHolds else {
                throw CommandFailure(
                    .usage, "no peer is named \(peer); use a name that `edgenode retention --dry-run` reports"
                )
            }
            return RetentionReport()
        }
        guard
            let report = try await hosting.retention.run(
                isDryRun: request.isDryRun, isConfirmed: request.isConfirmed == true)
        else {
            throw CommandFailure(
                .configuration,
                "no [[registry.hosted]] table has retention rules or expire_untagged; see docs/hosting.md#retention"
            )
        }
        return report
    }

    package func undelete(_ request: UndeleteRequest) async throws -> UndeleteReport {
        await hosting.content.undelete(request.name, isDryRun: request.isDryRun)
    }

    package func importing(
        _ request: ImportRequest, _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> ImportSummary {
        let transfers = try await self.transfers()
        var summary = try await transfers.importer.run(request, pushingTo: hosting.content, progress)
        for reason in await transfers.applyImport() { summary.refuse(reason) }
        await acceptRollouts(of: &summary)
        return summary
    }

    package func planExport(_ request: ExportRequest) async throws -> ExportSummary {
        try await transfers().exporter.plan(addingRollout(to: request), hosted: hosting.content).summary
    }

    package func export(_ request: ExportRequest) async throws -> (byteCount: Int64, body: any BodyProducer) {
        let transfers = try await transfers()
        let (summary, contents) = try await transfers.exporter.plan(
            addingRollout(to: request), hosted: hosting.content)
        guard summary.refused.isEmpty else {
            throw CommandFailure(.incomplete, summary.refused.joined(separator: "\n"))
        }
        let body = try transfers.exporter.bundle(contents, key: transfers.key)
        return (body.byteCount, body)
    }

    package func inventory() async throws -> any BodyProducer { InventoryBody(store) }
}
