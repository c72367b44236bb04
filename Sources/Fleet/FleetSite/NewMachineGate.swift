import HTTPFront
import Support

/// Delays pulls by tag until a new machine has the released tags. The parent's tags may point to a candidate, to a
/// build that was rolled back, or to one that the site has not activated.
package struct NewMachineGate: Responder {
    private static let timeout = Duration.seconds(20)

    private let registry: any Responder
    private let site: SiteService

    /// Puts the gate in front of the registry's route, if this node may need it.
    package static func guarding(_ routes: [Router.Route], _ site: SiteService) -> [Router.Route] {
        guard site.mayBeNewMachine else { return routes }
        return routes.map { route in
            route.path == "/v2/" ? route.wrapped { NewMachineGate(registry: $0, site: site) } : route
        }
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        registry.takesUpload(method, target)
    }

    package func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? {
        registry.publicFile(at: target)
    }

    package func respond(to request: Request) -> Answer {
        guard Self.isPullByTag(request), site.awaitsReleasedTags else {
            return registry.respond(to: request)
        }
        return .later {
            let deadline = site.clock.now + Self.timeout
            await PeriodicTask.run(clock: site.clock) {
                site.awaitsReleasedTags && site.clock.now < deadline ? .milliseconds(50) : nil
            }
            guard !site.awaitsReleasedTags else {
                return .text(
                    Status(503),
                    "this new node is still fetching its rollouts; try again, or see edgenode status",
                    headers: ["Retry-After": "5"])
            }
            return await registry.respond(to: request).response()
        }
    }

    private static func isPullByTag(_ request: Request) -> Bool {
        let target = request.target.utf8
        guard request.method == .get || request.method == .head,
            let last = target.lastIndex(where: { $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: ":") })
        else { return false }
        return target[...last].reversed().starts(with: "/manifests/".utf8.reversed())
    }
}
