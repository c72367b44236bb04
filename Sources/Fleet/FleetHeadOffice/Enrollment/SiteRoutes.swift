import FleetModel
import HTTPFront
import OperatorAPI
import Support

/// The routes that show and change the site list.
package struct SiteRoutes: Sendable {
    /// The input is the name of one site, or nil for all.
    package static let list = OperatorRoute<String?, SiteListing>(
        .get, "/api/v1/sites", summary: "lists the sites", access: .role(.operator, "to list the sites"),
        request: .init(
            encode: { OutgoingRequest(query: [("site", $0)]) }, decode: { $0.query.values("site").first }),
        response: .json(), failures: .siteList, audit: .changesNothing)

    package static let change = OperatorRoute<SiteChange, SiteListing>(
        .post, "/api/v1/sites", summary: "changes the site list",
        access: .role(.admin, "to change the site list"), request: .json(), response: .json(),
        failures: .siteList, audit: .record(.site, note))

    private let service: EnrollmentService
    private let nodeTokens: any NodeTokenRegistry
    private let candidates: EnrollmentService.Candidates
    private let reports: EnrollmentService.Reports
    private let clientNodes: EnrollmentService.ClientNodes

    package static func handlers(
        _ service: EnrollmentService, nodeTokens: any NodeTokenRegistry,
        candidates: @escaping EnrollmentService.Candidates, reports: @escaping EnrollmentService.Reports,
        clientNodes: @escaping EnrollmentService.ClientNodes,
        tagConflicts: @escaping @Sendable ([SiteIdentity]) -> [String]
    ) -> [OperatorHandler] {
        let routes = Self(
            service: service, nodeTokens: nodeTokens, candidates: candidates, reports: reports,
            clientNodes: clientNodes)
        return [
            list.handler { name, _ in try await routes.listing(of: name) },
            change.handler { change, _ in
                var reply = try await routes.apply(change)
                if [.add, .set, .adopt].contains(change.action) {
                    let notes = tagConflicts(
                        reply.sites.map { SiteIdentity(name: $0.name, labels: $0.labels) })
                    if !notes.isEmpty { reply.notes = (reply.notes ?? []) + notes }
                }
                return change.action == .set ? service.addingSettings(to: reply, reports: reports) : reply
            },
        ]
    }

    private static func note(_ change: SiteChange, _ reply: SiteListing, user: String) -> AuditNote? {
        var details = change.scopeChanges
        details += reply.tokens.map { "new token \($0.id)" }
        details += (reply.revokedNodes ?? []).map { "revoked \($0.key)" }
        details += (reply.removedClientNodes ?? []).map { "removed the client node \($0.key)" }
        if change.action == .revokeSigner, let node = change.node { details.append("only \(node)") }
        if change.withNodes == true { details.append("removed its client nodes") }
        if change.action == .adopt {
            details += reply.sites.flatMap(\.nodes).map { "\($0.site) has \($0.key)" }
        }
        return AuditNote(change.name, change.action.rawValue, by: user, details: details)
    }

    private func listing(of name: String?) async throws -> SiteListing {
        var listing = try service.list(site: name)
        guard name == nil else { return service.addingSettings(to: listing, reports: reports) }
        let (tokens, notes) = await nodeTokens.pending()
        listing.tokens += tokens
        if !notes.isEmpty { listing.notes = (listing.notes ?? []) + notes }
        return listing
    }

    /// The ID of a token to revoke may be that of a head office node's token, which the site list does not have.
    private func apply(_ change: SiteChange) async throws -> SiteListing {
        if let reply = try await service.applyToClientNodes(
            change, reports: reports, clientNodes: clientNodes)
        {
            return reply
        }
        var notes: [String] = []
        let mayBeNodeToken =
            change.action == .revoke
            && !service.store.read { index in
                index.inventory.tokens.keys.contains { SiteListing.Token.id(hash: $0) == change.name }
            }
        if mayBeNodeToken {
            let result = await nodeTokens.revoke(id: change.name)
            if let revocation = result.revocation {
                var reply = SiteListing()
                reply.changed = revocation.changed
                reply.joinedHeadOfficeNode = revocation.joinedNode
                reply.joinedNodes = []
                reply.notReplicatedTo = []
                reply.notes = []
                return reply
            }
            notes = result.notes
        }
        do {
            return try await service.apply(change, reports: reports, candidates: candidates)
        } catch let failure as CommandFailure where !notes.isEmpty {
            throw CommandFailure(failure.status, ([failure.message] + notes).joined(separator: "; "))
        }
    }
}

extension FailureFormat {
    /// A site list that cannot be read or saved makes the head office unavailable.
    static let siteList = text(unexpected: 503)
}
