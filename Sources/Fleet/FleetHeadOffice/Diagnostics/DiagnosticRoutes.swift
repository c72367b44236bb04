import FleetModel
import OperatorAPI
import Support

/// The route of the commands that ask the nodes of a site, such as `edgenode site doctor`.
package enum DiagnosticRoutes {
    package static let ask = OperatorRoute<DiagnosticQuery, SiteDiagnosis>(
        .post, "/api/v1/sites/diagnostics", summary: "asks the nodes of a site",
        access: .role(.operator, "to diagnose a site"), request: .json().validated { try $0.validate() },
        response: .json(), failures: .text(types: [(CommandFailure.self, 422)], unexpected: 503),
        audit: .recordRequest(.site) { query, user in
            let details = [query.node.map { "node \($0)" }, query.seenUntil.map { "seen until \($0)" }]
            return AuditNote(query.site, query.verb.rawValue, by: user, details: details.compactMap(\.self))
        })

    package static func handlers(_ fleet: FleetService) -> [OperatorHandler] {
        [
            ask.handler { query, caller in
                try await DiagnosticCollector(fleet: fleet, query: query, user: caller.name).run()
            }
        ]
    }
}
