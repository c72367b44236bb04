import FleetModel
import FleetSite
import Gossip
import OperatorAPI
import Support

/// The body of `POST /api/v1/fleet/recovery`.
package struct RecoveryRequest: Codable, Sendable {
    package enum Action: String, Codable, Sendable { case open, close, approve, reject }

    package struct Reply: Codable, Sendable {
        /// Nil if recovery is closed.
        package var secondsLeft: Int?
        /// The changes that the request has approved or rejected.
        package var decided: [FleetStatus.Recovery.Change] = []
        package var notes: [String] = []

        package init() {}
    }

    package static let idLimit = 64

    let action: Action
    let ids: [String]?

    package init(_ action: Action, ids: [String]? = nil) {
        self.action = action
        self.ids = ids
    }
}

/// The route with which an administrator opens and closes recovery, and decides on the changes that sites have returned.
package enum RecoveryRoutes {
    package static let change = OperatorRoute<RecoveryRequest, RecoveryRequest.Reply>(
        .post, "/api/v1/fleet/recovery", summary: "opens recovery, or decides on returned changes",
        access: .role(.admin, "to recover the head office"), webPages: .refused(noStore: false),
        request: .json(), response: .json(), failures: .siteList,
        audit: .record(.site) { request, reply, user in
            // The descriptions of rollouts can be long.
            let details = reply.decided.map { "\($0.id) \($0.description.prefix(200))" }
            return AuditNote("recovery", request.action.rawValue, by: user, details: details)
        })

    package static func handlers(_ fleet: FleetService) -> [OperatorHandler] {
        [change.handler { request, _ in try await perform(request, fleet) }]
    }

    private static func perform(_ request: RecoveryRequest, _ fleet: FleetService) async throws
        -> RecoveryRequest.Reply
    {
        let recovery = fleet.office.value.inventory.recovery
        var reply = RecoveryRequest.Reply()
        let ids = request.ids ?? []
        let isDecision = [.approve, .reject].contains(request.action)
        guard isDecision ? (1...RecoveryRequest.idLimit).contains(ids.count) : ids.isEmpty else {
            throw CommandFailure(
                .usage,
                "approve and reject take 1 to \(RecoveryRequest.idLimit) IDs, and open and close take none")
        }
        switch request.action {
        case .open:
            guard fleet.environment.profileHash == nil else {
                throw CommandFailure(
                    .usage, "this node belongs to a site; run the command at the head office")
            }
            try await recovery.open()
            // Sites that poll return nothing until they report again.
            fleet.replicator.changeConfiguration()
        case .close:
            try await recovery.close()
            reply.notes = fleet.environment.headOfficePeers.map {
                "the head office node \($0.name ?? "\($0.node)") has its own recovery; check edgenode fleet there"
            }
        case .approve, .reject:
            reply.decided = try await fleet.decide(ids, approves: request.action == .approve)
            reply.notes = InventoryCommit.notes(notReplicatedTo: await fleet.replicator.push())
            if request.action == .reject, reply.decided.contains(where: { $0.kind == .rollout }) {
                reply.notes.append(
                    "the sites that have a rejected list keep it until you create or remove the rollout again"
                )
            }
        }
        if recovery.isUnrestricted.value {
            reply.notes.append("fleet.trust_returns is set, so recovery stays open and approves every change")
        }
        reply.secondsLeft = recovery.secondsLeft
        return reply
    }
}
