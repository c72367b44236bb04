import AsyncHTTPClient
import Logging
import NIOCore
import NIOHTTP1
import NIOSSL
import Support
import Synchronization

/// A client's request that the node passes on.
package struct ForwardedRequest: Sendable {
    package var method: String
    package var url: UpstreamURL
    package var headers: [(name: String, value: String)]
    /// It is read once. Without a length, it is sent in chunks.
    package var body: (parts: UpstreamRequestBody, length: Int64?)?
    /// The deadline for the response headers.
    package var deadline = NIODeadline.distantFuture
    /// Whether the server must have a public address, even if the client's range is wider.
    package var needsPublicAddress = false

    package init(_ method: String, _ url: UpstreamURL, headers: [(name: String, value: String)] = []) {
        self.method = method
        self.url = url
        self.headers = headers
    }
}

extension UpstreamRequestBody {
    /// A body whose first bytes have already been read.
    package init(_ first: ByteBuffer, then rest: @escaping Next) {
        self.init {
            let unread = Mutex(first.readableBytes > 0 ? first : nil)
            return {
                if let part = unread.withLock({ $0.take() }) { return part }
                return try await rest()
            }
        }
    }
}

/// The response to a `ForwardedRequest`, whatever its status. Releasing it ends the transfer.
///
/// `@unchecked Sendable`: `parts` is the only mutable state, and calls of `next` never overlap.
package final class ForwardedResponse: @unchecked Sendable {
    package let status: Int
    package let headers: [(name: String, value: String)]
    private var parts: HTTPClientResponse.Body.AsyncIterator
    /// Keeps the connections open until the body has been read.
    private let client: ForwardingClient

    fileprivate init(_ response: HTTPClientResponse, from client: ForwardingClient) {
        status = Int(response.status.code)
        headers = Array(response.headers)
        parts = response.body.makeAsyncIterator()
        self.client = client
    }

    /// - Parameter name: in lower case.
    package func values(of name: String) -> [String] {
        headers.filter { $0.name.lowercased() == name }.map(\.value)
    }

    /// Returns the next bytes of the body, or nil at its end. Calls must not overlap.
    package func next() async throws -> ByteBuffer? { try await parts.next() }

    /// Returns as much of the body as arrives, up to `limit` bytes.
    package func prefix(_ limit: Int) async -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < limit, let part = try? await next() {
            bytes += part.readableBytesView.prefix(limit - bytes.count)
        }
        return bytes
    }
}

/// Sends requests on behalf of clients. Unlike `HTTPUpstreamClient`, it has no credentials or client certificates,
/// follows no redirects, and does not interpret responses.
package final class ForwardingClient: Sendable {
    /// The server certificates that are accepted for a request.
    package struct Trust: Sendable {
        fileprivate let authorities: [NIOSSLCertificate]

        /// Accepts the system's CAs and those in some PEM texts. An unusable text is ignored.
        package static func system(and texts: [String]) -> Trust {
            let authorities = texts.flatMap { (try? NIOSSLCertificate.fromPEMBytes(Array($0.utf8))) ?? [] }
            return Trust(authorities: authorities.map(\.asTrustAnchor))
        }
    }

    /// As long as dockerd waits for its first response from a registry.
    private static let connectTimeout = Duration.seconds(15)
    /// A registry can take minutes to commit a large upload.
    private static let stallTimeout = Duration.seconds(600)
    /// A connection serves only requests that follow each other closely, as in one push. If the server has moved since, a
    /// request on an older connection would wait for `stallTimeout`, where dockerd itself connects again.
    private static let idleTimeout = Duration.seconds(1)

    private let tls: TLSConfiguration
    private let range: AddressRange
    private let direct: ConnectionPools
    private let directToPublic: ConnectionPools
    private let proxied: [ProxiedClient]

    /// Blocks.
    /// - Parameter range: applies to the servers, and not to the proxies. A proxy resolves names itself.
    package init(proxies: [OutboundProxy], range: AddressRange, group: any EventLoopGroup, logger: Logger)
        throws(UpstreamClientError)
    {
        tls = try HTTPUpstreamClient.tls([])
        var timeout = HTTPClient.Configuration.Timeout(
            connect: TimeAmount(Self.connectTimeout), read: TimeAmount(Self.stallTimeout))
        timeout.write = TimeAmount(Self.stallTimeout)
        var configuration = HTTPClient.Configuration.base(tls: tls, connectionsPerHost: 512, timeout: timeout)
        configuration.httpVersion = .http1Only
        configuration.connectionPool.idleTimeout = TimeAmount(Self.idleTimeout)
        proxied = try proxies.map { [configuration] (proxy) throws(UpstreamClientError) in
            try ProxiedClient(proxy, group: group, configuration: configuration, logger: logger)
        }
        self.range = range
        range.restrict(&configuration)
        direct = ConnectionPools(group: group, configuration: configuration)
        AddressRange.public.restrict(&configuration)
        directToPublic = ConnectionPools(group: group, configuration: configuration)
    }

    deinit {
        Task { [direct, directToPublic, proxied] in
            try? await direct.shutdown()
            try? await directToPublic.shutdown()
            for client in proxied { try? await client.shutdown() }
        }
    }

    package func send(_ request: ForwardedRequest, trust: Trust) async throws(UpstreamFailure)
        -> ForwardedResponse
    {
        let message = message(for: request, trust: trust)
        let start = NIODeadline.now()
        do {
            do {
                return try await execute(message, request)
            } catch  where Self.isClosedConnection(error) && ["GET", "HEAD"].contains(request.method) {
                // The server may have closed an idle connection at that moment.
                return try await execute(message, request)
            }
        } catch let violation as AddressRange.Violation {
            throw .unusable(upstream: request.url.origin.authority, reason: "\(violation)")
        } catch {
            var limits = HTTPUpstreamClient.Configuration(redirects: RedirectPolicy(configured: []))
            limits.connectTimeout = Self.connectTimeout
            limits.firstByteTimeout = Duration(NIODeadline.now() - start)
            limits.stallTimeout = Self.stallTimeout
            throw UpstreamFailure(
                error, upstream: request.url.origin.authority, phase: .waiting, configuration: limits)
        }
    }

    private static func isClosedConnection(_ error: any Error) -> Bool {
        error as? HTTPClientError == .remoteConnectionClosed || error as? NIOSSLError == .uncleanShutdown
    }

    private func message(for request: ForwardedRequest, trust: Trust) -> HTTPClientRequest {
        var message = HTTPClientRequest(url: request.url.description)
        message.method = HTTPMethod(rawValue: request.method)
        message.headers = HTTPHeaders(request.headers.map { ($0.name, $0.value) })
        if let (parts, length) = request.body {
            message.body = .stream(parts, length: length.map { .known($0) } ?? .unknown)
        }
        var tls = tls
        if !trust.authorities.isEmpty { tls.additionalTrustRoots.append(.certificates(trust.authorities)) }
        message.tlsConfiguration = tls
        return message
    }

    private func execute(_ message: HTTPClientRequest, _ request: ForwardedRequest) async throws
        -> ForwardedResponse
    {
        guard !range.excludes(request.url.origin) else { throw AddressRange.Violation(range: range) }
        let response: HTTPClientResponse
        if let proxy = proxied.first(where: { $0.proxy.serves(request.url.origin) }) {
            response = try await proxy.execute(message, to: request.url, deadline: request.deadline)
        } else {
            let pools = request.needsPublicAddress ? directToPublic : direct
            response = try await pools.execute(message, deadline: request.deadline)
        }
        return ForwardedResponse(response, from: self)
    }
}
