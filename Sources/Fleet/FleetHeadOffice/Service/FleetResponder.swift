import Access
import FleetModel
import FleetSite
import HTTPFront
import NIOCore
import PullThrough
import StatusReport
import Support
import Upstream

import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// Serves the API for operators: the state of the fleet, and changes to rollouts (docs/reference/http.md).
package struct FleetResponder: Responder {
    package static let statusPath = "/api/v1/fleet"
    package static let rolloutsPath = "/api/v1/rollouts/"

    private let fleet: FleetService
    private let audit: any AuditLog

    package static func routes(_ fleet: FleetService, audit: any AuditLog) -> [Router.Route] {
        let responder = FleetResponder(fleet: fleet, audit: audit)
        return [
            Router.Route(
                .exact(statusPath), about: "sites and rollouts as JSON; DELETE forgets a site", responder),
            Router.Route(
                .prefix(rolloutsPath),
                about: "the revisions of a rollout; POST creates one, DELETE removes it", responder),
            Router.Route(
                .exact(SyncResponder.path), about: "reports of sites",
                SyncResponder(fleet, isForMembers: false)),
            Router.Route(
                .exact(RecoveryRequest.path), about: "POST opens recovery, or decides on returned changes",
                RecoveryResponder(fleet: fleet, audit: audit)),
            Router.Route(.exact(PollRequest.path), about: "long polls of sites", PollResponder(fleet: fleet)),
        ]
    }

    package static func encoder() -> JSONEncoder {
        let encoder = JSONEncoder(formatting: [.sortedKeys, .withoutEscapingSlashes])
        encoder.keyEncodingStrategy = .convertToSnakeCase
        return encoder
    }

    package static func decoder() -> JSONDecoder {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return decoder
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { method == .post }

    package func respond(to request: Request) -> Answer {
        let allowed: [HTTPMethod] =
            request.target == Self.statusPath ? [.get, .head, .delete] : [.get, .head, .post, .delete]
        guard allowed.contains(request.method) else {
            let names = allowed.map { "\($0)".uppercased() }.joined(separator: ", ")
            return .now(
                .text(.methodNotAllowed, "Method not allowed; use \(names).", headers: ["Allow": names]))
        }
        return .later {
            do {
                let viewer = try await StatusViewer(request, fleet.environment.access)
                guard request.method == .get || request.method == .head else {
                    if request.method == .post {
                        try viewer.admission.demand(.deployer, "to change rollouts", request)
                    } else {
                        try viewer.admission.demand(.admin, "to remove rollouts and sites", request)
                    }
                    // Browsers send stored credentials with forms of other sites.
                    guard request.headers["Origin"] == nil else {
                        return .text(.forbidden, "not allowed from a web page")
                    }
                    return try await change(request, by: viewer.admission)
                }
                guard request.target == Self.statusPath else { return try await history(request, viewer) }
                return try Self.json(viewer.view(of: fleet.status))
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch let failure as CommandFailure {
                return .text(failure.status == .usage ? .badRequest : Status(422), failure.message)
            } catch let refusal as RolloutLibrary.Refusal {
                return .text(Status(422), "\(refusal)")
            } catch {
                return .text(.internalServerError, "\(error)")
            }
        }
    }

    private func history(_ request: Request, _ viewer: StatusViewer) async throws -> Response {
        if !viewer.seesRolloutContent {
            try viewer.admission.demand(.deployer, "to read the revisions of a rollout", request)
        }
        let name = String(request.target.dropFirst(Self.rolloutsPath.count))
        guard let history = fleet.history(of: name) else {
            throw CommandFailure(.usage, "this node has no rollout named \(name); see edgenode rollout list")
        }
        return try Self.json(history)
    }

    private func change(_ request: Request, by caller: Admission) async throws -> Response {
        let user = caller.user
        let fields = QueryFields(request.query)
        guard request.target != Self.statusPath else {
            let site = fields.values("site").first ?? ""
            let before = fleet.table.value.rows
            var count =
                fleet.table.update { $0.forget(site) } + fleet.candidateList.update { $0.forget(site) }
            for (node, row) in before where fleet.table.value.rows[node] == nil {
                try await fleet.office.value.protect([], except: [], for: row.signed)
            }
            count += try await fleet.dismissRefused(site)
            // The holds outlast a row that is lost, or that a node of release 0.4.0 has removed.
            if let others = try await fleet.office.value.releaseHolds(ofSite: site, counted: before.keys) {
                count = max(1, count + others)
            }
            guard count > 0 || site == "*" else {
                throw CommandFailure(.usage, "no site or node named \(QuotedText(site)) has reported")
            }
            await fleet.saveTable()
            // A site that is still running has to report the images that it uses again, to any head office node.
            fleet.replicator.changeConfiguration()
            return try Self.json(["nodes": count])
        }
        let parts = request.target.dropFirst(Self.rolloutsPath.count).split(separator: "/").map {
            String(decoding: PercentEncoding.decode($0) ?? [], as: UTF8.self)
        }
        let (name, verb) = (
            parts.first ?? "", request.method == .delete ? "remove" : parts.dropFirst().first ?? "create"
        )
        var context = ChangeContext(author: user)
        if caller.role != .admin {
            context.authorize = { try await authorize(caller, request, content: $0, of: name) }
        }
        if let text = fields.values("if-revision").first {
            guard let number = Int(text), number >= 0, verb != "remove" else {
                throw CommandFailure(.usage, "if-revision must be a revision's number or 0, and needs POST")
            }
            context.expectedRevision = number
        }
        let change: RolloutChange
        switch (verb, parts.count) {
        case ("create", 1):
            let draft = try await draft(request)
            change = try await fleet.replicator.change { [context] in
                try await fleet.publisher.create(name, draft, context)
            }
        case ("plan", 2):
            return try Self.json(await fleet.publisher.preview(name, try await draft(request), context))
        case ("remove", 1):
            if fleet.publisher.own(name) == nil, let other = fleet.site.list(named: name)?.rollout,
                !other.removed
            {
                try await fleet.site.release(other)
                change = RolloutChange(name: name, revision: other.revision, local: true)
                break
            }
            // Nothing else releases the holds of an installed rollout whose list is lost.
            let pins = fleet.environment.node.pins
            if fleet.site.list(named: name) == nil,
                try await pins.holds().contains(where: { $0.owner == .rollout(name) })
            {
                try await pins.set([], for: .rollout(name))
                change = RolloutChange(name: name, revision: 0, local: true)
                break
            }
            change = try await fleet.replicator.change { try await fleet.publisher.remove(name) }
        case ("promote", 2):
            change = try await fleet.replicator.change { [context] in
                try await fleet.publisher.promote(name, context)
            }
        case ("rollback", 2):
            let revision = fields.values("revision").first.map { Int($0) ?? 0 }
            if fleet.publisher.own(name) != nil || context.expectedRevision != nil
                || fleet.site.list(named: name) == nil
            {
                change = try await fleet.replicator.change { [context] in
                    try await fleet.publisher.rollBack(name, to: revision, context)
                }
            } else {
                try caller.demand(.admin, "to roll back only this node", request)
                let result = try await fleet.site.rollBack(name, to: revision)
                change = RolloutChange(
                    name: name, revision: result.revision, changed: result.changed, local: true,
                    notes: result.notes)
            }
        default:
            return .text(
                .notFound, "expected \(Self.rolloutsPath)NAME, NAME/plan, NAME/promote or NAME/rollback")
        }
        audit.record(
            AuditEvent(
                .rollout, name, client: request.client,
                reason: "\(verb) by \(user ?? "an anonymous client"): revision \(change.revision)"))
        return try Self.json(change)
    }

    /// Sites may pull what a rollout names, so a deployer may name only what it may pull itself.
    private func authorize(
        _ deployer: Admission, _ request: Request, content: Rollout.Content, of name: String
    ) async throws {
        let (environment, current) = (fleet.environment, fleet.site.list(named: name)?.rollout)
        if [content, current?.content, current?.releasedRevision?.content].contains(where: {
            $0?.settings != nil
        }) {
            try deployer.demand(.admin, "for a rollout with settings", request)
        }
        guard
            let denied = try await content.denied(to: request, by: environment.access, environment.prefetcher)
        else { return }
        throw AccessDenial.forbidden(
            reason:
                "\(deployer.user ?? "a deployer") may roll out only what it may pull; grant it \(denied) with an [[access.rule]]"
        )
    }

    private func draft(_ request: Request) async throws -> RolloutDraft {
        var bytes = request.body.map { Array($0.readableBytesView) } ?? []
        while let part = try await request.upload?.next() {
            bytes += part.readableBytesView
            guard bytes.count <= SignedRollout.byteLimit else {
                throw CommandFailure(.usage, "the body exceeds 8 MiB")
            }
        }
        return try RolloutDraft(parsing: bytes)
    }

    private static func json(_ value: some Encodable) throws -> Response {
        .json(Array(try encoder().encode(value)) + [UInt8(ascii: "\n")])
    }
}
