import Access
import HTTPFront
import PullThrough
import Support

/// Serves operator routes, and enforces their declarations.
///
/// It checks the method, the login, the role, the origin and the input, in this order, and only then runs the handler.
package struct OperatorDispatcher: Responder {
    private let handlers: [OperatorHandler]
    private let access: any AccessControl
    private let audit: any AuditLog

    /// Returns one entry of the router for each path.
    package static func routes(_ handlers: [OperatorHandler], access: any AccessControl, audit: any AuditLog)
        -> [Router.Route]
    {
        var seen: Set<Router.PathMatch> = []
        return handlers.map(\.rules.path.location).filter { seen.insert($0).inserted }.map { location in
            let group = handlers.filter { $0.rules.path.location == location }
            return Router.Route(
                location,
                about: group.map { "\($0.rules.method.name) \($0.rules.summary)" }.joined(separator: "; "),
                OperatorDispatcher(handlers: group, access: access, audit: audit))
        }
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        handlers.contains { $0.rules.method == method && $0.rules.uploadLimit != nil }
    }

    package func respond(to request: Request) -> Answer {
        let candidates = handlers.filter { $0.rules.methods.contains(request.method) }
        let matching = candidates.first { $0.rules.path.name(in: request.target) != nil }
        // A path that no route matches gets the checks of a similar route before it gets 404.
        guard let handler = matching ?? candidates.first else { return .now(methodRefusal) }
        return .later {
            do {
                return try await dispatch(request, to: handler)
            } catch let refusal as Refusal {
                return refusal.response
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch {
                return handler.rules.failures.encode(error)
            }
        }
    }

    private func dispatch(_ request: Request, to handler: OperatorHandler) async throws -> Response {
        if case .ownPages = handler.rules.webPages {
            try Self.checkOrigin(of: request, handler.rules.webPages)
            let call = try await prepare(request, for: handler)
            return try await call(admit(request, handler.rules.access), audit)
        }
        let admission = try await admit(request, handler.rules.access)
        try Self.checkOrigin(of: request, handler.rules.webPages)
        if case .role = handler.rules.access { request.upload?.admit() }
        let call = try await prepare(request, for: handler)
        return try await call(admission, audit)
    }

    private var methodRefusal: Response {
        var seen: Set<HTTPMethod> = []
        let methods = handlers.flatMap(\.rules.methods).filter { seen.insert($0).inserted }
        let names = methods.map(\.name).joined(separator: ", ")
        return .text(.methodNotAllowed, "Method not allowed; use \(names).", headers: ["Allow": names])
    }

    private func admit(_ request: Request, _ required: RouteAccess) async throws -> Admission {
        let admission = try await access.admit(request, to: .node).verdict().get()
        if case .role(let role, let purpose) = required { try admission.demand(role, purpose, request) }
        return admission
    }

    private static func checkOrigin(of request: Request, _ policy: WebPagePolicy) throws {
        guard let origin = request.headers["Origin"] else { return }
        switch policy {
        case .refused(let noStore):
            throw Refusal(
                .forbidden, "not allowed from a web page",
                headers: noStore ? ["Cache-Control": "no-store"] : [:])
        case .ownPages where origin != request.ownAddress:
            throw Refusal(.forbidden, "cross-site requests are not allowed")
        case .ownPages, .unchecked: break
        }
    }

    private func prepare(_ request: Request, for handler: OperatorHandler) async throws
        -> OperatorHandler.Call
    {
        guard let name = handler.rules.path.name(in: request.target) else {
            let paths = Set(handlers.map { $0.rules.path.text(name: "NAME") }).sorted()
            throw Refusal(.notFound, "expected one of \(paths.joined(separator: ", "))")
        }
        do {
            return try await handler.prepare(
                IncomingRequest(name: name, request: request, uploadLimit: handler.rules.uploadLimit))
        } catch let error as DecodingError {
            throw Refusal(.badRequest, "invalid request: \(error)")
        } catch let excess as LimitExceeded {
            throw Refusal(.badRequest, "the request exceeds a limit: \(excess)")
        } catch let failure as CommandFailure where failure.status == .usage {
            throw Refusal(.badRequest, failure.message)
        }
    }
}

/// The response to a request that fails a check.
private struct Refusal: Error {
    let response: Response

    init(_ status: Status, _ text: String, headers: Headers = [:]) {
        response = .text(status, text, headers: headers)
    }
}
