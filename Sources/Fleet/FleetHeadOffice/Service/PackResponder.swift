import Access
import DeltaTransfer
import FleetPack
import FleetPlan
import FleetSite
import HTTPFront
import Support

/// Serves `/api/v1/fleet/pack`, where a site gets what it lacks of a revision (Sources/Fleet/pack-format.md).
package struct PackResponder: Responder {
    package static let path = PackRequest.path
    private static let listTimeout = Duration.seconds(2)

    private let fleet: FleetService
    private let sender: PackSender

    /// - Parameter content: the routes for images and modules, which decide what a site gets.
    package init(_ fleet: FleetService, content: any Responder) {
        self.fleet = fleet
        sender = PackSender(routes: content)
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { method == .post }

    package func respond(to request: Request) -> Answer {
        guard request.method == .post else {
            return .now(.text(.methodNotAllowed, "only POST is allowed", headers: ["Allow": "POST"]))
        }
        return .later {
            do { return try await pack(for: request) } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch {
                return .text(Status(422), "invalid request for a pack: \(error)")
            }
        }
    }

    private func pack(for request: Request) async throws -> Response {
        let environment = fleet.environment
        let sync = SyncResponder(fleet, isForMembers: false)
        try await sync.admit(request)
        guard await sync.mayReadLists(request) else {
            return .text(.forbidden, "only the nodes whose reports count may fetch rollouts")
        }
        let isKnown = await sync.hasLogin(request) || environment.access.site(of: request) != nil
        if isKnown { request.upload?.admit() }
        guard let bytes = try await request.readBody(upTo: PackRequest.byteLimit) else {
            throw WireError.malformed("it is too long")
        }
        let asked = try PackRequest(parsing: bytes)
        // A regional parent and its sites get a new list from the head office at the same time.
        if !Uplink.all(in: environment).isEmpty {
            _ = try await fleet.library.lists.wait(within: Self.listTimeout, clock: fleet.clock.monotonic) {
                $0[asked.rollout].map { PackSender.hasList(for: asked, in: $0.rollout) } ?? false
            }
        }
        let response = fleet.site.list(named: asked.rollout).flatMap {
            sender.response(
                to: asked, of: $0.rollout, caller: request,
                as: isKnown ? .authenticated : .anonymous(address: request.client), environment.prefetcher,
                environment.node.deltas)
        }
        return response ?? .text(.notFound, "this node does not have that revision")
    }
}
