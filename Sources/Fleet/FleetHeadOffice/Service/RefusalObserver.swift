import Access
import FleetModel
import FleetSite
import Gossip
import HTTPFront
import NodeTrust
import Support

/// Lists the nodes that report with an unknown site login. It precedes the checks that refuse their requests.
package struct RefusalObserver: Responder {
    private let inner: any Responder
    private let fleet: FleetService

    package static func observing(_ routes: [Router.Route], _ fleet: FleetService) -> [Router.Route] {
        routes.map { route in
            route.path == SyncResponder.path
                ? route.wrapped { RefusalObserver(inner: $0, fleet: fleet) } : route
        }
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func respond(to request: Request) -> Answer {
        let store = fleet.office.value.inventory
        guard request.method == .get, let token = request.siteToken, store.failure == nil,
            fleet.environment.profileHash == nil, store.site(forToken: token) == nil
        else { return inner.respond(to: request) }
        return .later {
            let bytes = Base64URL.decode(QueryFields(request.query).values("report").first ?? "")
            if let signed = try? SignedReport(parsing: bytes ?? []),
                !store.directory.revokedKeys.contains("\(signed.node)")
            {
                store.refusals.nodes.update {
                    $0.record(
                        signed, credential: SiteToken.hash(of: token), from: request.client ?? "unknown",
                        now: RefusalStore.now)
                }
            }
            return await inner.respond(to: request).response()
        }
    }
}
