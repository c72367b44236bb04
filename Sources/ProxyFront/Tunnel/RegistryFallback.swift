import Access
import HTTPFront
import NIOCore
import OCIClient
import RegistryCore
import Support
import Synchronization
import Upstream

/// Passes a request in a tunnel to the real registry, with the client's own credentials. Its response is not stored.
package struct RegistryFallback: Sendable {
    /// The callers of a tunnel.
    package enum Callers: Sendable {
        /// The dockerd of the node's own machine, which can reach whatever the node can.
        case localDocker
        /// Any device that reaches the node.
        /// - isPublic: whether the registry is known to be on the internet.
        /// - isNeighbor: returns whether an address is in one of the node's subnets.
        case network(isPublic: Bool, isNeighbor: @Sendable (String) -> Bool)
    }

    /// Headers that concern one connection (RFC 9110, section 7.6.1).
    private static let connectionHeaders: Set<String> = [
        "connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade",
    ]
    /// Further request headers that are not passed on. A server might trust the node's statements about a client.
    private static let withheldPrefixes = [
        "authorization", "content-length", "edgenode-", "expect", "forwarded", "host", "proxy-", "via",
        "x-forwarded-", "x-real-ip",
    ]

    /// The uploads of devices that have a large buffer, in all tunnels. Further ones are slower, but never refused.
    private static let bufferedUploads = Mutex(0)
    private static let bufferedUploadLimit = 8

    let name: String
    let isHeadOffice: Bool
    let callers: Callers
    let node: TunnelNode
    private let registry: RealRegistry

    /// - Parameters:
    ///   - name: the registry as it appears in image names.
    ///   - isHeadOffice: whether paths mean the same there as on this node, where they can start with a registry.
    package init(
        name: String, isHeadOffice: Bool, callers: Callers, node: TunnelNode, registry: RealRegistry
    ) {
        self.name = name
        self.isHeadOffice = isHeadOffice
        self.callers = callers
        self.node = node
        self.registry = registry
    }

    /// Returns the registry's response. The body of an error is in memory, and any other is streamed.
    /// - Parameter bodyStart: the part of the request's body that has already been read.
    /// - Throws: if the caller may not use the fallback, or the registry does not answer.
    func response(
        to request: Request, _ offered: TunnelCredentials, bodyStart: ByteBuffer = ByteBuffer(),
        deadline: NIODeadline = .distantFuture
    ) async throws(RegistryError) -> Response {
        let credentials = try await admit(request, offered)
        do throws(UpstreamFailure) {
            let mayBeFirewalled = mayBeFirewalled(request)
            let needsLogin = mayBeFirewalled ? await isInternal() : false
            if needsLogin,
                let refusal = try await refusalWithoutLogin(of: request, credentials, deadline: deadline)
            {
                return refusal
            }
            var forwarded = ForwardedRequest(
                request.method.name,
                UpstreamURL(origin: registry.origin, path: request.target, query: request.query),
                headers: request.headers.filter { Self.isPassedOn($0.name.lowercased()) })
            forwarded.deadline = deadline
            // The name may have another address by the time of the connection.
            forwarded.needsPublicAddress = mayBeFirewalled && !needsLogin
            var isBuffered = false
            defer { if isBuffered { Self.bufferedUploads.withLock { $0 -= 1 } } }
            if let upload = request.upload {
                // Only the registry knows whether the caller may push, and it may be slow to say so.
                switch callers {
                case .localDocker: upload.admit()
                case .network:
                    isBuffered = Self.bufferedUploads.withLock { count in
                        guard count < Self.bufferedUploadLimit else { return false }
                        count += 1
                        return true
                    }
                    upload.admit(buffer: isBuffered ? .large : .small)
                }
                let length = request.headers["Content-Length"].flatMap { Int64($0) }
                forwarded.body = (UpstreamRequestBody(bodyStart) { try await upload.next() }, length)
            }
            return await relay(try await send(forwarded, credentials), to: request)
        } catch {
            guard case .refused(let refusal) = error, (400...599).contains(refusal.status) else {
                throw RegistryError(.badGateway, .unavailable, "\(error)")
            }
            let headers: Headers = ["Content-Type": refusal.contentType ?? "text/plain"]
            return Response(status: Status(refusal.status), headers: headers, body: .array(refusal.body))
        }
    }

    // MARK: admission

    /// Returns the credentials that the registry may get.
    private func admit(_ original: Request, _ credentials: TunnelCredentials) async throws(RegistryError)
        -> TunnelCredentials
    {
        var request = original
        request.headers["Authorization"] = credentials.authorization
        var isUser = false
        switch await node.access.admit(request, to: .registry).verdict() {
        case .success(let admission): isUser = admission.user != nil && !admission.isClientNode
        // The password may be a user's of the node.
        case .failure(let denial) where denial.status == .serviceUnavailable: throw RegistryError(denial)
        case .failure: break
        }
        if case .network = callers {
            guard !isHeadOffice || request.target.hasPrefix("/v2/") else { throw .unknownEndpoint }
            if !isUser, await !node.isClient(withoutLogin: request) {
                throw .denied("the node passes requests on to \(name) only for the site's clients")
            }
        }
        guard request.target.hasPrefix("/"), request.method != .other else { throw .unknownEndpoint }
        let isForEdgenode = isUser || credentials.isEdgenodeToken
        return isForEdgenode && !isHeadOffice ? credentials.anonymous : credentials
    }

    /// Returns whether the caller is in another subnet than the node, so that a firewall may keep it from a registry in
    /// an internal network.
    private func mayBeFirewalled(_ request: Request) -> Bool {
        guard case .network(isPublic: false, let isNeighbor) = callers else { return false }
        return !isNeighbor(request.client ?? "")
    }

    private func isInternal() async -> Bool {
        let addresses = await SystemHostResolver().addresses(of: registry.origin.host)
        return addresses.isEmpty || !addresses.allSatisfy(\.isPublic)
    }

    /// Returns nil if the request is for the registry's API, and has a login that the registry demands and accepts.
    private func refusalWithoutLogin(
        of request: Request, _ credentials: TunnelCredentials, deadline: NIODeadline
    ) async throws(UpstreamFailure) -> Response? {
        let reason =
            "\(name) is in an internal network, so a client outside the node's subnets needs a login for it"
        let decoded = String(decoding: PercentEncoding.decode(request.target) ?? [], as: UTF8.self)
        let isForAPI = decoded.hasPrefix("/v2/") && !decoded.contains("/..")
        let challenges = try await registry.challenges(deadline: deadline)
        guard isForAPI, !challenges.isEmpty else { return RegistryError.denied(reason).response }
        guard !credentials.isAnonymous else {
            var error = RegistryError(.unauthorized, .unauthorized, reason)
            for challenge in challenges { error.headers.add("WWW-Authenticate", challenge) }
            return error.response
        }
        var check = ForwardedRequest("GET", UpstreamURL(origin: registry.origin, path: "/v2/"))
        check.deadline = deadline
        let response = try await send(check, credentials)
        guard response.status == 200 else { return await relay(response, to: request) }
        _ = await response.prefix(UpstreamErrorResponse.bodyLimit)
        return nil
    }

    // MARK: messages

    private static func isPassedOn(_ name: String) -> Bool {
        !connectionHeaders.contains(name) && !withheldPrefixes.contains { name.hasPrefix($0) }
    }

    private func send(_ request: ForwardedRequest, _ credentials: TunnelCredentials)
        async throws(UpstreamFailure) -> ForwardedResponse
    {
        switch credentials {
        case .deferred(let login): try await registry.send(request, as: login)
        case .header(let header): try await registry.send(request, authorization: header)
        }
    }

    private func relay(_ original: ForwardedResponse, to request: Request) async -> Response {
        guard (200...599).contains(original.status) else {
            return RegistryError(.badGateway, .unknown, "\(name) responded with \(original.status)").response
        }
        var response = Response(status: Status(original.status))
        for (name, value) in original.headers where !Self.connectionHeaders.contains(name.lowercased()) {
            response.headers.add(name, value)
        }
        if request.method == .head { return response }
        if original.status >= 400 {
            response.body = .array(await original.prefix(UpstreamErrorResponse.bodyLimit))
        } else {
            let length = response.headers["Content-Length"].flatMap { Int64($0) }
            response.body = .stream(length: length, RelayedBody(response: original))
        }
        return response
    }
}

private struct RelayedBody: BodyProducer {
    let response: ForwardedResponse

    func next() async throws -> BodyPart? { try await response.next().map { .bytes($0) } }

    /// The transfer ends when the server releases this value.
    func cancelled() {}
}
