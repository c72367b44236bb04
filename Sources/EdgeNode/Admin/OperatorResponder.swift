import Access
import HTTPFront
import Holds
import NodeCluster
import PullThrough
import StatusReport
import Support
import Upstream

/// Serves the pins and the list of peers to users with the role `operator` (docs/reference/http.md).
struct OperatorResponder: Responder {
    static let pinsPath = "/api/v1/pins"
    static let peersPath = "/api/v1/peers"

    let administration: LocalAdministration
    let peers: PeersReport?
    let access: AccessRules
    let audit: any AuditLog

    var routes: [Router.Route] {
        [
            Router.Route(.exact(Self.pinsPath), about: "list pins; POST adds one, DELETE removes one", self),
            Router.Route(.exact(Self.peersPath), about: "cluster members as JSON", self),
        ]
    }

    func respond(to request: Request) -> Answer {
        let (isPins, isRead) = (
            request.target == Self.pinsPath, request.method == .get || request.method == .head
        )
        guard isRead || isPins && [.post, .delete].contains(request.method) else {
            let allowed = isPins ? "GET, HEAD, POST, DELETE" : "GET, HEAD"
            return .now(
                .text(.methodNotAllowed, "Method not allowed; use \(allowed).", headers: ["Allow": allowed]))
        }
        return .later {
            do {
                let viewer = try await StatusViewer(request, access)
                try viewer.admission.demand(.operator, "for pins and peers", request)
                guard isRead else { return try await change(request) }
                guard isPins else { return try .json(AdminProtocol.peers.line(await peers?.summary())) }
                return try .json(AdminProtocol.encode(await pins(visibleTo: viewer)))
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch let failure as CommandFailure where failure.status == .incomplete {
                return .text(Status(422), failure.message)
            } catch {
                return .text(.internalServerError, "\(error)")
            }
        }
    }

    private func pins(visibleTo viewer: StatusViewer) async throws -> AdminProtocol.PinList {
        let pins = try await administration.pins()
        let holds = try await administration.holds() ?? []
        var visible: Set<String> = []
        for pin in Set(pins + holds.map(\.pin)) {
            let reference = try? await administration.hosting.content.store.peekReference(ReferenceName(pin))
            let isPrivate = reference.map { $0.access != .public } ?? false
            if await viewer.sees(name: pin, isPrivate: isPrivate) { visible.insert(pin) }
        }
        return AdminProtocol.PinList(
            pins: pins.filter(visible.contains), holds: holds.filter { visible.contains($0.pin) })
    }

    private func change(_ request: Request) async throws -> Response {
        // Browsers send stored credentials with forms of other sites.
        guard request.headers["Origin"] == nil else {
            return .text(.forbidden, "not allowed from a web page")
        }
        guard let pattern = QueryFields(request.query).values("pattern").first,
            AdminProtocol.isPattern(pattern)
        else {
            return .text(.badRequest, "the field pattern must have 1 to 1024 bytes")
        }
        var isChanged = true
        if request.method == .post {
            try await administration.pin(pattern)
        } else {
            isChanged = try await administration.unpin(pattern)
        }
        if isChanged {
            audit.record(AuditEvent(request.method == .post ? .pin : .unpin, pattern, client: request.client))
        }
        return try .json(AdminProtocol.pin.line(isChanged))
    }
}
