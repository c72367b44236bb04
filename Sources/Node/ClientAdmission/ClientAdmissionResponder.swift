import HTTPFront
import NIOCore
import NodeTrust
import PullThrough
import Support

/// Admits client nodes and serves their profiles (docs/reference/http.md).
package struct ClientAdmissionResponder: Responder {
    private let authority: ClientNodeAuthority
    private let audit: any AuditLog

    package init(_ authority: ClientNodeAuthority, audit: any AuditLog) {
        self.authority = authority
        self.audit = audit
    }

    package var routes: [Router.Route] {
        [
            Router.Route(
                .exact(ClientJoinRequest.path), about: "POST admits a client node with a client token", self),
            Router.Route(.exact(ClientProfile.path), about: "the profile of the calling client node", self),
        ]
    }

    package func respond(to request: Request) -> Answer {
        let isJoin = request.target == ClientJoinRequest.path
        guard request.method == (isJoin ? .post : .get) else {
            let allowed = isJoin ? "POST" : "GET"
            return .now(
                .text(.methodNotAllowed, "Method not allowed; use \(allowed).", headers: ["Allow": allowed]))
        }
        return .later {
            do {
                let profile = isJoin ? try await join(request) : try await authority.profile(for: request)
                return .json(try JSONCoding.encode(profile))
            } catch let failure as ClientRequestFailure {
                var headers: Headers = ["Cache-Control": "no-store"]
                if failure.status == .unauthorized {
                    headers.add("WWW-Authenticate", "Bearer realm=\"edgenode\"")
                }
                return .text(failure.status, failure.description, headers: headers)
            } catch {
                return .text(.serviceUnavailable, "\(error)")
            }
        }
    }

    private func join(_ request: Request) async throws(ClientRequestFailure) -> ClientProfile {
        try ClientNodeAuthority.checkTransport(of: request)
        let body = request.body.map { Array($0.readableBytesView) } ?? []
        guard body.count <= ClientJoinRequest.byteLimit,
            let join = try? JSONLimits().decode(ClientJoinRequest.self, from: body)
        else {
            throw ClientRequestFailure(
                status: .badRequest,
                description:
                    "the body must be a JSON object of at most \(ClientJoinRequest.byteLimit) bytes with grant, key, name "
                    + "and signature")
        }
        let (login, profile) = try await authority.admit(join, request)
        if join.dryRun != true {
            let reason = "join of the client node \(login.name) (\(login.key)) with token \(login.token)"
            audit.record(AuditEvent(.site, profile.site, client: request.client, reason: reason))
        }
        return profile
    }
}
