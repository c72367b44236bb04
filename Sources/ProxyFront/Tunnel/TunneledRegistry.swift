import Access
import HTTPFront
import NIOCore
import RegistryCore
import Support

/// Serves the requests of a client that believes that it is talking to a registry itself. The node serves the pulls
/// that it can, and everything else goes to the registry (Sources/Node/tunnels.md).
package struct TunneledRegistry: Sendable {
    /// The maximum size in bytes of the form in a request for a token.
    private static let formLimit = 16 << 10

    private let fallback: RegistryFallback
    private let slowFailures = SlowFailures()

    private var node: TunnelNode { fallback.node }

    package init(_ fallback: RegistryFallback) { self.fallback = fallback }

    package func respond(to request: Request) -> Answer {
        let credentials = TunnelCredentials(of: request, registry: fallback.name, sessions: node.sessions)
        if request.target == RegistryToken.path { return .later { await token(for: request, credentials) } }
        guard request.method == .get || request.method == .head, !isPushProbe(request, credentials) else {
            return .later { await forward(request, credentials) }
        }
        let nodeRequest = nodeRequest(for: request, credentials)
        let asked: RegistryRequest
        do {
            asked = try RegistryRequest(target: nodeRequest.target, query: nodeRequest.query)
        } catch {
            // The registry might understand another spelling of a name that the policy denies.
            let path = String(decoding: PercentEncoding.decode(request.target) ?? [], as: UTF8.self)
            if path.contains("/manifests/") { return .now(error.response) }
            return .later { await forward(request, credentials) }
        }
        switch asked.endpoint {
        case .base: return ping(request, credentials)
        case .catalog: return .later { await forward(request, credentials) }
        case .manifest, .blob, .tags, .referrers: break
        }
        let answer = node.responder.respond(to: nodeRequest)
        if case .now(let response) = answer, response.status.code < 400 { return answer }
        let pull = TunneledPull(
            fallback: fallback, slowFailures: slowFailures, asked: asked, request: request,
            credentials: credentials, nodeRequest: nodeRequest)
        return .later { await pull.response(after: answer) }
    }

    /// Returns whether a client is asking what it can skip in a push, which only the registry knows.
    private func isPushProbe(_ request: Request, _ credentials: TunnelCredentials) -> Bool {
        request.method == .head && (credentials.isForPush || PushProbe.containerdTypeCount(request) == 1)
    }

    private func nodeRequest(for original: Request, _ credentials: TunnelCredentials) -> Request {
        var request = original
        request.hasFallback = true
        let fields = (request.query ?? "").split(separator: "&").filter { !$0.hasPrefix("ns=") }
        let query = (fields + (fallback.isHeadOffice ? [] : ["ns=\(fallback.name)"])).joined(separator: "&")
        request.query = query.isEmpty ? nil : query
        let authorization = node.isClientNode ? nil : credentials.authorization
        if authorization != nil || request.bringsCredentials {
            request.headers["Authorization"] = authorization
        }
        return request
    }

    private func forward(
        _ request: Request, _ credentials: TunnelCredentials, bodyStart: ByteBuffer = ByteBuffer()
    ) async -> Response {
        let response: Response
        do {
            response = try await fallback.response(to: request, credentials, bodyStart: bodyStart)
        } catch {
            response = error.response
        }
        await node.noteChange(by: nodeRequest(for: request, credentials), response)
        return response
    }

    /// Answers `/v2/`, where docker learns how to authenticate and `docker login` checks a password.
    private func ping(_ request: Request, _ credentials: TunnelCredentials) -> Answer {
        if credentials == .header(nil) {
            var error = RegistryError(.unauthorized(reason: "request a token"))
            RegistryToken.offer(&error.headers, to: request)
            RegistryResponses.finish(&error.headers, namespace: nil)
            return .now(error.response)
        }
        let nodeRequest = nodeRequest(for: request, credentials)
        guard !credentials.isAnonymous else { return .now(.json(Array("{}".utf8))) }
        return .later {
            let admission = try? await node.access.admit(nodeRequest, to: .registry).verdict().get()
            let isForNode =
                credentials.isEdgenodeToken && !fallback.isHeadOffice && nodeRequest.bringsCredentials
            guard admission?.user != nil || isForNode else { return await forward(request, credentials) }
            return await node.responder.respond(to: nodeRequest).response()
        }
    }

    /// Seals the client's login without checking it. Some registries have their own token service at the same path.
    private func token(for request: Request, _ credentials: TunnelCredentials) async -> Response {
        var body = ByteBuffer()
        while body.readableBytes <= Self.formLimit, var part = try? await request.upload?.next() {
            body.writeBuffer(&part)
        }
        let form = request.method == .post ? String(buffer: body) : request.query ?? ""
        guard body.readableBytes <= Self.formLimit, let login = TunnelCredentials.login(in: form, of: request)
        else { return await forward(request, credentials, bodyStart: body) }
        let token = TunnelCredentials.seal(login, registry: fallback.name, sessions: node.sessions)
        return RegistryToken.answer(.success(token))
    }
}
