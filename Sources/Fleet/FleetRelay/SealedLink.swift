import FleetModel
import Gossip
import NIOCore
import NodeTrust
import Support
import Upstream

/// Sends an enrolled node's requests to its head office through a node that can neither read nor change them.
package struct SealedLink: Sendable {
    /// The node on the way does not pass sealed requests on, or the head office does not take them.
    package struct NotRelayed: Error, CustomStringConvertible {
        package let description: String
    }

    private let login: String
    private let headOffice: [NodeID]

    /// - Parameter login: the node's bearer token.
    package init(login: String, profile: SiteProfile) {
        self.login = login
        headOffice = profile.signers.compactMap { try? NodeID(parsing: $0) }
    }

    /// Sends a request with the node's login.
    /// - Parameters:
    ///   - request: has a URL below that of `relay`, which stands for the head office's.
    ///   - relay: a regional parent, or the head office itself.
    /// - Returns: the body of a successful response.
    /// - Throws: `NotRelayed`, or `UpstreamFailure`. The case `refused` is always the head office's own response.
    package func send(
        _ request: UpstreamRequest, through relay: Upstream, over transport: any UpstreamTransport
    )
        async throws -> any UpstreamBody
    {
        let (bytes, secret) = try unsealed(request, below: relay).sealed(for: headOffice)
        var message = RelayRoute.request(bytes, to: relay, longPoll: request.longPoll)
        message.timeout = request.timeout
        let response: UpstreamResponse
        do throws(UpstreamFailure) {
            response = try await transport.get(message)
        } catch {
            guard case .refused(let refusal) = error else { throw error }
            let reason = "\(refusal.status): \(RelayRoute.reason(of: refusal))"
            if RelayRoute.isUnsupported(refusal) { throw NotRelayed(description: reason) }
            throw UpstreamFailure.unreachable(upstream: "the head office", reason: reason)
        }
        let body = OpenedBody(response.body, secret: secret, from: relay.name)
        let status = try await body.readStatus()
        guard status == 200 else {
            body.limit(to: Int64(UpstreamErrorResponse.bodyLimit))
            let text = try await body.whole()
            throw UpstreamFailure.refused(
                UpstreamErrorResponse(upstream: "the head office", status: status, body: text))
        }
        body.limit(to: request.limit)
        return body
    }

    private func unsealed(_ request: UpstreamRequest, below relay: Upstream) -> SealedRequest {
        let baseLength = relay.base.appending("/").path.count - 1
        var unsealed = SealedRequest(path: String(request.url.path.dropFirst(baseLength)), login: login)
        unsealed.query = request.url.query
        guard case .change(let change) = request.method else { return unsealed }
        unsealed.method = change.verb == .put ? .put : .post
        if case .bytes(let bytes) = change.body { unsealed.body = bytes }
        return unsealed
    }
}
