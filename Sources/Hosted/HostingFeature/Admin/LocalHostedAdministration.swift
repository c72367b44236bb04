import Bundles
import HTTPFront
import Hosting
import Replication
import StatusReport
import Support

/// Administers bundles and hosted content in a store that this process has open.
package struct LocalHostedAdministration: HostedAdministration {
    private let hosting: HostingService
    /// Nil unless the node is running.
    private let rollouts: (any RolloutCarrier)?
    /// Created on demand, because most commands neither import nor export.
    private let transfers: @Sendable () async throws -> ImportExport

    package init(
        _ hosting: HostingService, rollouts: (any RolloutCarrier)? = nil,
        transfers: @escaping @Sendable () async throws -> ImportExport
    ) {
        self.hosting = hosting
        self.rollouts = rollouts
        self.transfers = transfers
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
                "no [[registry.hosted]] table has retention rules or expire_untagged; see docs/hosting/hosting.md#retention"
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

    package func inventory() async throws -> any BodyProducer { InventoryBody(hosting.content.store) }

    private func addingRollout(to request: ExportRequest) async throws -> ExportRequest {
        guard let name = request.rollout else { return request }
        guard let rollouts else {
            throw CommandFailure(.unavailable, "--rollout needs a running node; start it")
        }
        return try await rollouts.adding(rollout: name, to: request)
    }

    private func acceptRollouts(of summary: inout ImportSummary) async {
        for list in summary.rollouts.take() ?? [] {
            guard let rollouts else {
                summary.refuse(
                    "the bundle has a rollout, which only a running node can accept; start it and import again"
                )
                continue
            }
            do { summary.note(try await rollouts.accept(list: Array(list))) } catch {
                summary.refuse("rollout: \(error)")
            }
        }
    }
}
