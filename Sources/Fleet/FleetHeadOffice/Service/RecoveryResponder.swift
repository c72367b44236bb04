import Access
import FleetModel
import FleetSite
import Gossip
import HTTPFront
import NIOCore
import PullThrough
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

    package static let path = "/api/v1/fleet/recovery"
    package static let idLimit = 64

    let action: Action
    let ids: [String]?

    package init(_ action: Action, ids: [String]? = nil) {
        self.action = action
        self.ids = ids
    }
}

/// Lets an administrator open and close recovery, and decide on the changes that sites have returned.
struct RecoveryResponder: Responder {
    let fleet: FleetService
    let audit: any AuditLog

    func respond(to request: Request) -> Answer {
        guard request.method == .post else {
            return .now(.text(.methodNotAllowed, "Method not allowed; use POST.", headers: ["Allow": "POST"]))
        }
        return .later {
            do {
                let admission = try await fleet.environment.access.admit(request, to: .node).verdict().get()
                try admission.demand(.admin, "to recover the head office", request)
                // Browsers send stored credentials with forms of other sites.
                guard request.headers["Origin"] == nil else {
                    return .text(.forbidden, "not allowed from a web page")
                }
                let body = try JSONLimits().decode(
                    RecoveryRequest.self, from: request.body.map { Array($0.readableBytesView) } ?? [])
                let reply = try await perform(body)
                // The descriptions of rollouts can be long.
                let details = reply.decided.map { "\($0.id) \($0.description.prefix(200))" }
                let reason =
                    ["\(body.action.rawValue) by \(admission.user ?? "an anonymous client")"] + details
                audit.record(
                    AuditEvent(
                        .site, "recovery", client: request.client, reason: reason.joined(separator: "; ")))
                return .json(Array(try FleetResponder.encoder().encode(reply)))
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch let error as DecodingError {
                return .text(.badRequest, "invalid request: \(error)")
            } catch let excess as LimitExceeded {
                return .text(.badRequest, "the request exceeds a limit: \(excess)")
            } catch let failure as CommandFailure where failure.status == .usage {
                return .text(.badRequest, failure.message)
            } catch {
                return .text(Status(503), "\(error)")
            }
        }
    }

    private func perform(_ request: RecoveryRequest) async throws -> RecoveryRequest.Reply {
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
