import Access
import FleetModel
import FleetPlan
import FleetSite
import Gossip
import HTTPFront
import Support

/// Answers one request of a client node at `/api/v1/fleet/sync` (Sources/Node/client-nodes.md).
///
/// A client node stays out of the `FleetTable`. It therefore protects no images, does not make this node a regional
/// parent, and is never taken for a site.
struct ClientNodeSync {
    let fleet: FleetService
    let request: Request
    let key: NodeID
    let name: String

    private var table: Watched<ClientNodeTable> { fleet.site.clientNodes.table }

    func respond() async throws -> Response {
        guard request.method == .get else { return .text(.forbidden, "a client node may only report") }
        let fields = QueryFields(request.query)
        if let rollout = fields.values("rollout").first {
            let release = try await release(of: rollout, for: table.value.rows[key]?.report)
            return SyncResponder.binary(try JSONCoding.encode(release ?? SiteRelease()))
        }
        let bytes = Base64URL.decode(fields.values("report").first ?? "")
        return try await record(SignedClientReport(parsing: bytes ?? []))
    }

    private func record(_ signed: SignedClientReport) async throws -> Response {
        guard signed.node == key, signed.report.name == name else {
            return .text(.forbidden, "a client node may report only with the key and the name of its login")
        }
        // This is taken first, so that any later change ends the session.
        let state = fleet.sessions.clientSessionState
        guard let profile = try? await fleet.environment.node.clientProfile(for: request) else {
            return .text(.serviceUnavailable, "this node cannot serve client nodes now")
        }
        let now = fleet.clock.milliseconds
        let (outcome, row) = table.update { ($0.record(signed, now: now), $0.rows[key]) }
        guard let row else {
            return .text(
                .forbidden,
                "\(fleet.environment.name) already has \(ClientNodeTable.limit) client nodes online")
        }
        var reply = SyncReply(to: signed.report, sequence: row.report.sequence, rollouts: [])
        reply.profileHash = profile.hash
        reply.time = fleet.clock.undisputedTime
        reply.hasOutage = fleet.site.hasOutage
        reply.offers = try await offers(for: row.report)
        guard outcome == .recorded else { return SyncResponder.binary(reply.encoded) }

        // Clones would end each other's polls, and report without a pause.
        if !row.isCloned(now: now) { reply.session = fleet.sessions.open(for: signed, state: state) }
        // This comes after the session is opened, so that a later request ends it.
        reply.diagnostics = fleet.diagnostics.update { $0.take(ofNode: key, now: fleet.clock.now) }
        return SyncResponder.binary(reply.encoded)
    }

    /// Returns the version of each release. The client node downloads those that it does not have.
    private func offers(for report: NodeReport) async throws -> [String: UInt64] {
        var offers: [String: UInt64] = [:]
        for rollout in Set(fleet.library.lists.value.keys).union(report.rollouts.keys) {
            guard let release = try await release(of: rollout, for: report) else { continue }
            offers[rollout] = SiteRelease.version(of: try JSONCoding.encode(release))
        }
        return offers
    }

    /// Returns nil if the client node is not to learn of the rollout.
    private func release(of rollout: String, for report: NodeReport?) async throws -> SiteRelease? {
        let entry = report?.rollouts[rollout]
        let isKnown = entry != nil || report?.idleRunners.contains(rollout) == true
        guard let offer = fleet.site.releaseOffer(of: rollout, clientRevision: entry?.serial) else {
            // The rollout may have ended before this machine has replaced the last one that knew it.
            guard entry?.progress.activeRevision != nil, fleet.site.wouldHaveList(of: rollout) else {
                return nil
            }
            var release = SiteRelease(obstacle: SiteRelease.untargetedObstacle)
            release.untargeted = SiteRelease.anySerial
            return release
        }
        guard offer.isTargeted || isKnown else { return nil }

        let environment = fleet.environment
        var release = offer.release
        guard offer.isTargeted || offer.active != nil else { return release }
        guard
            try await offer.content.denied(to: request, by: environment.access, environment.prefetcher) == nil
        else {
            var denial = SiteRelease(obstacle: "for access to its content")
            denial.denied = true
            return isKnown ? denial : nil
        }
        let images = (offer.active?.content.images ?? []).map { $0.qualified(environment.prefetcher) }
        release.decision?.active?.images = images
        release.unchecked?.active?.images = images
        return release
    }
}

extension FleetService {
    /// Drops the reports of the client nodes that were removed or have long been off, until the task is cancelled.
    func dropRemovedClientNodes() async {
        let node = environment.node
        let table = site.clientNodes.table
        while !Task.isCancelled {
            let seen = node.clientProfileChanges.value
            let removed = table.value.rows.keys.filter(node.hasRemoved(clientNode:))
            for key in removed + table.value.expired(now: clock.milliseconds) {
                table.update { $0.remove(key) }
            }
            _ = try? await node.clientProfileChanges.wait(within: .seconds(3600), clock: clock.monotonic) {
                $0 != seen
            }
        }
    }
}
