import Access
import FleetModel
import FleetPages
import FleetSite
import HTTPFront
import OperatorAPI
import StatusReport
import Support

/// The routes that show and change a rollout.
package struct RolloutRoutes: Sendable {
    /// The handler requires the role `deployer` of a caller that may not pull everything.
    package static let history = OperatorRoute<String, RolloutHistory>(
        .get, "/api/v1/rollouts/{name*}", summary: "lists the revisions of a rollout", access: .statusReaders,
        request: .init(encode: { OutgoingRequest(name: $0) }, decode: { $0.name }),
        response: .json(.snakeCase.withNewline), failures: .fleet, audit: .changesNothing)

    package static let create = OperatorRoute<RolloutRequest<RolloutDraft>, RolloutChange>(
        .post, "/api/v1/rollouts/{name}", summary: "creates a revision", access: deployer,
        webPages: .refused(noStore: false), request: .draft, response: .json(.snakeCase.withNewline),
        failures: .fleet, audit: recording("create"))

    package static let plan = OperatorRoute<RolloutRequest<RolloutDraft>, RolloutChange>(
        .post, "/api/v1/rollouts/{name}/plan", summary: "to NAME/plan previews one", access: deployer,
        webPages: .refused(noStore: false), request: .draft, response: .json(.snakeCase.withNewline),
        failures: .fleet, audit: .changesNothing)

    package static let promote = OperatorRoute<RolloutRequest<Void>, RolloutChange>(
        .post, "/api/v1/rollouts/{name}/promote", summary: "to NAME/promote promotes it", access: deployer,
        webPages: .refused(noStore: false), request: .rollout, response: .json(.snakeCase.withNewline),
        failures: .fleet, audit: recording("promote"))

    package static let retry = OperatorRoute<RolloutRequest<Void>, RolloutChange>(
        .post, "/api/v1/rollouts/{name}/retry", summary: "to NAME/retry starts its failed programs again",
        access: deployer, webPages: .refused(noStore: false), request: .rollout,
        response: .json(.snakeCase.withNewline), failures: .fleet, audit: recording("retry"))

    /// The argument is the revision to return to, or nil for the previous one.
    package static let rollBack = OperatorRoute<RolloutRequest<Int?>, RolloutChange>(
        .post, "/api/v1/rollouts/{name}/rollback", summary: "to NAME/rollback rolls it back",
        access: deployer, webPages: .refused(noStore: false), request: .revision,
        response: .json(.snakeCase.withNewline), failures: .fleet, audit: recording("rollback"))

    package static let remove = OperatorRoute<RolloutRequest<Void>, RolloutChange>(
        .delete, "/api/v1/rollouts/{name}", summary: "removes the rollout",
        access: .role(.admin, "to remove rollouts"), webPages: .refused(noStore: false),
        request: .rollout.validated {
            guard $0.expectedRevision == nil else { throw CommandFailure(.usage, "if-revision needs POST") }
        }, response: .json(.snakeCase.withNewline), failures: .fleet, audit: recording("remove"))

    private static let deployer = RouteAccess.role(.deployer, "to change rollouts")

    private static func recording<Argument>(_ verb: String) -> AuditRule<
        RolloutRequest<Argument>, RolloutChange
    > {
        .record(.rollout) { request, change, user in
            AuditNote(request.name, reason: "\(verb) by \(user): revision \(change.revision)")
        }
    }

    private let fleet: FleetService

    package static func handlers(_ fleet: FleetService) -> [OperatorHandler] {
        let routes = Self(fleet: fleet)
        return [
            history.handler { try await routes.history(of: $0, for: $1) },
            create.handler { request, caller in
                let change = try await fleet.replicator.change {
                    try await fleet.publisher.create(
                        request.name, request.argument, routes.context(of: request, caller))
                }
                if !change.changed { fleet.stocker.recheck(request.name) }
                return change
            },
            plan.handler {
                try await fleet.publisher.preview($0.name, $0.argument, routes.context(of: $0, $1))
            },
            promote.handler { request, caller in
                try await fleet.replicator.change {
                    try await fleet.publisher.promote(request.name, routes.context(of: request, caller))
                }
            },
            retry.handler { request, caller in
                try await fleet.replicator.change {
                    try await fleet.publisher.retry(request.name, routes.context(of: request, caller))
                }
            },
            rollBack.handler { try await routes.rollBack($0, by: $1) },
            remove.handler { request, _ in try await routes.remove(request.name) },
        ]
    }

    private func history(of name: String, for caller: OperatorCaller) async throws -> RolloutHistory {
        if await !fleet.viewer(caller).seesRolloutContent {
            try caller.admission.demand(.deployer, "to read the revisions of a rollout", caller.request)
        }
        guard let history = fleet.history(of: name) else {
            throw CommandFailure(.usage, "this node has no rollout named \(name); see edgenode rollout list")
        }
        return history
    }

    private func rollBack(_ request: RolloutRequest<Int?>, by caller: OperatorCaller) async throws
        -> RolloutChange
    {
        let name = request.name
        guard !fleet.environment.isClientNode else {
            throw CommandFailure(
                .usage,
                "a client node follows the site's nodes; run the command on any one of them, or at the head office"
            )
        }
        let isFromAnotherNode = fleet.publisher.own(name) == nil && fleet.site.list(named: name) != nil
        guard isFromAnotherNode, request.expectedRevision == nil else {
            var change = try await fleet.replicator.change {
                try await fleet.publisher.rollBack(name, to: request.argument, context(of: request, caller))
            }
            change.notes += await fleet.stocker.notes(onContentOf: name)
            return change
        }
        try caller.admission.demand(.admin, "to roll back only this site", caller.request)
        let result = try await fleet.site.rollBack(name, to: request.argument)
        return RolloutChange(
            name: name, revision: result.revision, changed: result.changed, local: true, notes: result.notes,
            followed: result.followed, notFollowed: result.notFollowed)
    }

    private func remove(_ name: String) async throws -> RolloutChange {
        let installed = fleet.site.list(named: name)?.rollout
        if fleet.publisher.own(name) == nil, let installed, !installed.removed {
            try await fleet.site.release(installed)
            return RolloutChange(name: name, revision: installed.revision, local: true)
        }
        // Nothing else releases the holds of an installed rollout whose list is lost.
        let pins = fleet.environment.node.pins
        if installed == nil, try await pins.holds().contains(where: { $0.owner == .rollout(name) }) {
            try await pins.set([], for: .rollout(name))
            return RolloutChange(name: name, revision: 0, local: true)
        }
        return try await fleet.replicator.change { try await fleet.publisher.remove(name) }
    }

    private func context<Argument>(of request: RolloutRequest<Argument>, _ caller: OperatorCaller)
        -> ChangeContext
    {
        var context = ChangeContext(author: caller.admission.user, expectedRevision: request.expectedRevision)
        context.isStrict = request.isStrict
        if caller.admission.role != .admin {
            context.authorize = { try await authorize(caller, content: $0, of: request.name) }
        }
        return context
    }

    /// Sites may pull what a rollout names, so a deployer may name only what it may pull itself.
    private func authorize(_ caller: OperatorCaller, content: Rollout.Content, of name: String) async throws {
        let current = fleet.site.list(named: name)?.rollout
        let contents = [content, current?.content, current?.releasedRevision?.content]
        if contents.contains(where: { $0?.settings != nil }) {
            try caller.admission.demand(.admin, "for a rollout with settings", caller.request)
        }
        let environment = fleet.environment
        let denied = try await content.denied(
            to: caller.request, by: environment.access, environment.prefetcher)
        guard let denied else { return }
        throw AccessDenial.forbidden(
            reason:
                "\(caller.admission.user ?? "a deployer") may roll out only what it may pull; grant it \(denied) with an [[access.rule]]"
        )
    }
}
