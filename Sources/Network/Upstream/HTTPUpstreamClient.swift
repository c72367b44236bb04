import AsyncHTTPClient
import Bandwidth
import Logging
import NIOCore
import NIOHTTP1
import NIOSSL
import Support

/// The HTTP/1.1 client for upstreams, built on AsyncHTTPClient.
///
/// It sends a small fixed set of headers, follows redirects itself according to `RedirectPolicy`, sends
/// credentials and client certificates only to their own origin, requests no content encoding, and limits
/// every wait and every body size. HTTP/2 is not used, because its flow-control windows would cap throughput
/// on a high-latency link.
public final class HTTPUpstreamClient: UpstreamTransport {
    public struct Configuration: Sendable {
        /// It is extended while the measured round trip is too long for it.
        public var connectTimeout: Duration = .seconds(5)
        /// The time allowed from the request to the response headers, unless the request sets its own
        /// timeout.
        public var firstByteTimeout: Duration = .seconds(60)
        /// The maximum time to wait for more body data.
        public var stallTimeout: Duration = .seconds(30)
        /// Bytes that must arrive within each `stallTimeout` of waiting.
        public var minimumProgress = 1024
        public var redirects: RedirectPolicy
        public var credentials: UpstreamCredentials
        /// Reloads the credentials after a rejection. Returns nil if reloading fails.
        public var rereadCredentials: @Sendable () async -> UpstreamCredentials? = { nil }
        /// The outbound proxies. An upstream uses the first one that applies to it.
        public var proxies: [OutboundProxy] = []
        /// Reloads the proxies and their credentials after a rejection. Returns nil if reloading fails.
        public var rereadProxies: @Sendable () async -> [OutboundProxy]? = { nil }
        /// PEM files with CAs that are trusted in addition to the system's.
        public var certificateAuthorities: [String] = []
        /// More of these CAs, as PEM.
        package var authorityText = ""
        /// Deliberately higher than ever needed, because a request that gets no connection within
        /// `connectTimeout` counts as a connection failure. Large downloads queue earlier, in
        /// `DownloadSlots`.
        public var connectionsPerHost = 4096
        /// Returns the current bandwidth limit in bytes per second, or 0 if unlimited. At a low limit, socket
        /// buffers are kept small so that little data arrives before it is scheduled.
        public var rate: @Sendable () -> Int64 = { 0 }
        public var userAgent = "edgenode"
        /// The counters for the IP bytes of all connections.
        public var link = LinkBytes()
        /// The origins whose bytes count as `TrafficSource.parent`.
        public var parents: Set<UpstreamOrigin> = []
        /// If set, it gets every request, and no other CA is trusted. `proxies` must be empty.
        package var pinnedServer: PinnedServer?

        public init(redirects: RedirectPolicy, credentials: UpstreamCredentials = UpstreamCredentials()) {
            self.redirects = redirects
            self.credentials = credentials
        }
    }

    private static let probeTimeout = Duration.seconds(10)

    let configuration: Configuration
    private let credentials: Reloadable<UpstreamCredentials>
    private let tls: TLSConfiguration
    private let connections: ConnectionTable
    private let group: any EventLoopGroup
    let direct: ConnectionPools
    let proxied: OutboundProxies
    private let resolver: any HostResolver
    private let logger: Logger

    /// - Throws: `UpstreamClientError` when a PEM file cannot be used.
    public convenience init(
        _ configuration: Configuration, group: any EventLoopGroup, logger: Logger
    ) throws(UpstreamClientError) {
        try self.init(configuration, group: group, resolver: SystemHostResolver(), logger: logger)
    }

    package init(
        _ configuration: Configuration, group: any EventLoopGroup, resolver: any HostResolver, logger: Logger
    ) throws(UpstreamClientError) {
        if let server = configuration.pinnedServer {
            tls = server.tls
        } else {
            tls = try Self.tls(configuration.certificateAuthorities, text: configuration.authorityText)
        }
        var client = HTTPClient.Configuration.base(
            tls: tls, connectionsPerHost: configuration.connectionsPerHost,
            timeout: .init(connect: TimeAmount(configuration.connectTimeout)))
        client.httpVersion = .http1Only
        client.dnsOverride = configuration.pinnedServer?.dnsOverride ?? [:]
        let connections = ConnectionTable(configuration)
        self.connections = connections
        client.http1_1ConnectionDebugInitializer = { channel in
            ReceiveBuffer.set(on: channel, atMost: configuration.rate()).flatMapThrowing {
                try DeadConnectionDetector.prepare(channel)
                try ConnectionMonitor.add(to: channel, table: connections)
            }
        }
        direct = ConnectionPools(group: group, configuration: client)
        proxied = try OutboundProxies(configuration.proxies, read: configuration.rereadProxies) {
            [client] (proxies) throws(UpstreamClientError) in
            try proxies.map { (proxy) throws(UpstreamClientError) in
                try ProxiedClient(proxy, group: group, configuration: client, logger: logger)
            }
        }
        self.configuration = configuration
        credentials = Reloadable(configuration.credentials, read: configuration.rereadCredentials)
        self.group = group
        self.resolver = resolver
        self.logger = logger
        connections.windows.setClockReader { [weak self] in await self?.readClock(of: $0) ?? .unsupported }
    }

    /// Returns a TLS configuration that trusts the CAs in the PEM files in addition to the system's.
    package static func tls(_ files: [String], text: String = "") throws(UpstreamClientError)
        -> TLSConfiguration
    {
        // The client script adds a site's CA to the system's, and that CA can certify the head office's name.
        func isTrusted(_ authority: NIOSSLCertificate) -> Bool {
            (try? authority.toDERBytes())?.contains(Array("site.edgenode.invalid".utf8)) != true
        }
        var system = SystemCertificateAuthorities.tls
        if case .certificates(let all)? = system.trustRoots {
            system.trustRoots = .certificates(all.filter(isTrusted))
        }
        system.additionalTrustRoots = system.additionalTrustRoots.map { roots in
            if case .certificates(let all) = roots { .certificates(all.filter(isTrusted)) } else { roots }
        }
        return try UpstreamTLS(caFiles: files, authorities: text).extending(system, showsCertificate: false)
    }

    /// Closes every connection.
    public func shutdown() async throws {
        connections.windows.setClockReader(nil)
        try await direct.shutdown()
        try await proxied.shutdown()
    }

    public func isReceiving(from origin: UpstreamOrigin) -> Bool { connections.isReceiving(from: origin) }

    public func directAddress(of origin: UpstreamOrigin) async -> NetworkAddress? {
        guard proxied.proxyClient(to: origin) == nil else { return nil }
        let addresses = await resolver.addresses(of: origin.host)
        // The hops of all nodes must be those of one protocol.
        return addresses.first { $0.bytes.count == 4 } ?? addresses.first
    }

    public func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        let known = credentials.current
        do throws(UpstreamFailure) { return try await get(request, known) } catch {
            // A probe accepts any response.
            guard request.authorization == .configured, !request.isProbe, case .refused(let refusal) = error,
                // Some servers respond with 404 to unauthorized requests.
                [401, 403].contains(refusal.status) || refusal.status == 404 && refusal.authenticated,
                let renewed = await credentials.renewed(known)
            else { throw error }
            logger.notice("\(refusal.upstream) rejected the credentials; retrying with reloaded ones")
            return try await get(request, renewed)
        }
    }

    private func get(
        _ request: UpstreamRequest, _ credentials: UpstreamCredentials
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        let start = request.redirectedFrom ?? request.url.origin
        let deadline = NIODeadline.now() + TimeAmount(timeout(of: request))
        var url = request.url
        if let origin = request.redirectedFrom {
            do throws(UpstreamFailure) { try await permit(url, from: origin, start: start) } catch {
                guard request.isOfTokenService, case .unusable = error else { throw error }
                throw .unusable(
                    upstream: start.authority,
                    reason:
                        "its token service \(url.origin.host) is not allowed: it is neither a public "
                        + "host nor in the registry's own domain (add it to token_hosts to allow it)")
            }
        }
        var redirects = 0
        var authenticated = false
        while true {
            let isOwn = url.origin == start
            let (response, isKnown) = try await send(
                request, credentials, to: url, isOwn: isOwn, deadline: deadline)
            // The redirect target of an authenticated request may itself be readable without credentials.
            authenticated = authenticated || isKnown
            guard let location = Self.redirectTarget(response, of: request) else {
                return try await answer(
                    request, url: url, response: response, authenticated: authenticated,
                    isRedirected: redirects > 0)
            }
            discard(response)
            redirects += 1
            guard redirects <= configuration.redirects.limit else {
                throw .unusable(upstream: start.authority, reason: "more than \(redirects - 1) redirects")
            }
            let target = try Self.target(of: location, from: url, start: start)
            guard !request.keptFrom.contains(target.origin) else {
                throw .refused(.kept(from: target.origin, by: start, authenticated: authenticated))
            }
            try await permit(target, from: url.origin, start: start)
            logger.debug("\(url.origin) redirects to \(target.origin)")
            url = target
        }
    }

    /// Asks the node that serves a transfer for its time.
    private func readClock(of transfer: TrackedRequest) async -> BackgroundWindows.ClockReply {
        let url = UpstreamURL(origin: transfer.origin, path: "/healthz")
        var request = UpstreamRequest(url, limit: 0, method: .head, authorization: .none)
        request.tls = transfer.tls
        guard
            let (response, _) = try? await send(
                request, credentials.current, to: url, isOwn: true, deadline: .now() + .seconds(10))
        else { return .failed }
        discard(response)
        guard let time = response.headers.first(name: NodeHeaders.time).flatMap({ Int64($0) }) else {
            return (502...504).contains(response.status.code) ? .failed : .unsupported
        }
        return .time(Double(time) / 1000)
    }

    private func timeout(of request: UpstreamRequest) -> Duration {
        if request.isProbe { return min(Self.probeTimeout, configuration.firstByteTimeout) }
        if case .change(let change) = request.method {
            return request.timeout ?? change.timeout
        }
        return request.timeout ?? configuration.firstByteTimeout
    }

    private func send(
        _ request: UpstreamRequest, _ credentials: UpstreamCredentials, to url: UpstreamURL, isOwn: Bool,
        deadline: NIODeadline
    ) async throws(UpstreamFailure) -> (HTTPClientResponse, authenticated: Bool) {
        var (message, authenticated) = HTTPClientRequest.asking(
            request, credentials, to: url, isOwn: isOwn, as: configuration.userAgent, tls: tls)
        if let server = configuration.pinnedServer { message.url = server.location(of: url).description }
        var way = proxied.proxyClient(to: url.origin)
        if let way, let attempt = request.connection, request.failsFast || request.isProbe,
            !connections.isSlow(url.origin)
        {
            // A request that fails fast needs the rest of its time for the direct connection.
            attempt.begin(timeout: configuration.connectTimeout)
            await proxied.checkPresence(
                of: way, for: request.url.origin, within: configuration.connectTimeout / 3, group: group)
        }
        let isBypassing = way.map { proxied.isBypassed($0, for: request.url.origin) } ?? false
        if isBypassing { way = nil }
        var repeats = 0
        while true {
            let tracked = TrackedRequest(request, to: url.origin)
            message.headers.replaceOrAdd(name: TrackedRequest.header, value: tracked.id)
            connections.add(tracked)
            defer { connections.remove(tracked) }
            let isSlow = connections.isSlow(url.origin)
            request.connection?.begin(
                timeout: configuration.connectTimeout * (isSlow ? ConnectionPools.slowFactor : 1))
            do {
                guard let way else {
                    return (
                        try await direct.execute(message, deadline: deadline, isSlow: isSlow), authenticated
                    )
                }
                let response = try await way.execute(message, to: url, deadline: deadline, isSlow: isSlow)
                if response.status == .proxyAuthenticationRequired {
                    discard(response)
                    throw HTTPClientError.proxyAuthenticationRequired
                }
                return (response, authenticated)
            } catch {
                if let refused = way, error as? HTTPClientError == .proxyAuthenticationRequired,
                    let other = await proxied.proxyClient(to: url.origin, after: refused)
                {
                    logger.notice(
                        "the proxy rejected the credentials; retrying with reloaded ones")
                    way = other
                    continue
                }
                if let failed = way {
                    proxied.note(error, of: failed)
                    if proxied.isBypassed(failed, for: request.url.origin) {
                        way = nil
                        continue
                    }
                } else if isBypassing {
                    proxied.forgetAbsences()
                }
                if DeadConnectionDetector.isReason(error) {
                    let wasReused = tracked.isOnReusedConnection.load(ordering: .relaxed)
                    if wasReused { await connections.closeIdle(to: url.origin) }
                    repeats += 1
                    if tracked.isRepeatable, repeats <= (wasReused && tracked.isReadOnly ? 2 : 1) { continue }
                }
                var configuration = configuration
                configuration.firstByteTimeout = timeout(of: request)
                if isSlow { configuration.connectTimeout *= ConnectionPools.slowFactor }
                let failure = UpstreamFailure(
                    error, upstream: url.origin.authority, phase: .waiting, configuration: configuration)
                // A queue has built up during the handshake. The request has not been sent yet.
                if case .timeout(_, .connecting, _) = failure, !isSlow, connections.isSlow(url.origin) {
                    continue
                }
                guard let way, case .unreachable(let upstream, let reason) = failure else { throw failure }
                throw .unreachable(upstream: upstream, reason: "\(reason) (via proxy \(way.proxy.origin))")
            }
        }
    }

    /// Parses the headers of a final response. Any status other than success is thrown as `.refused`, with
    /// its body.
    private func answer(
        _ request: UpstreamRequest, url: UpstreamURL, response: HTTPClientResponse, authenticated: Bool,
        isRedirected: Bool
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        let upstream = url.origin.authority
        var isSuccess = response.status == .ok || response.status == .partialContent
        if case .change = request.method { isSuccess = (200...204).contains(response.status.code) }
        var metadata: UpstreamMetadata
        do throws(UpstreamFailure) {
            metadata = try UpstreamMetadata(
                response.headers, status: response.status.code, upstream: upstream)
            if response.status == .partialContent, request.span == nil {
                throw UpstreamFailure.unusable(
                    upstream: upstream, reason: "status 206 without a range request")
            }
            if isSuccess, request.method != .head, let length = metadata.length, length > request.limit {
                throw UpstreamFailure.tooLong(upstream: upstream, limit: request.limit)
            }
        } catch {
            discard(response)
            throw error
        }
        metadata.authenticated = authenticated
        if isRedirected { metadata.landing = url }
        if !request.ownHeaders.isEmpty {
            metadata.entityTag = response.headers.first(name: "etag").map { String($0.prefix(300)) }
            metadata.date = response.headers.first(name: "date").map { String($0.prefix(64)) }
        }
        if case .change = request.method {
            metadata.status = Int(response.status.code)
            metadata.location = response.headers.first(name: "location").map { String($0.prefix(8192)) }
            metadata.range = response.headers.first(name: "range").map { String($0.prefix(64)) }
            metadata.minimumChunkLength = response.headers.first(name: "oci-chunk-min-length").flatMap {
                Int64($0)
            }
            metadata.subject = response.headers.first(name: "oci-subject").map { String($0.prefix(256)) }
        }
        let body = pump(
            response, upstream: upstream, expected: request.method == .head ? nil : metadata.length,
            total: isSuccess ? request.limit : Int64(UpstreamErrorResponse.bodyLimit),
            bandwidth: request.bandwidth, longPoll: request.longPoll)
        request.bandwidth?.recordReceived(
            response.headers.reduce(32) { $0 + $1.name.utf8.count + $1.value.utf8.count + 4 })
        if isSuccess {
            // Like other clients, ignore all other encodings and treat the bytes as the content.
            let encoding = response.headers.first(name: "content-encoding")?.lowercased()
            guard encoding == "gzip" || encoding == "x-gzip", response.status == .ok, !request.isProbe else {
                return UpstreamResponse(metadata: metadata, body: body)
            }
            if request.method == .head {
                (metadata.length, metadata.total) = (nil, nil)
                return UpstreamResponse(metadata: metadata, body: body)
            }
            let (meant, length) = try await GzipLabeledBody.decode(
                body, expecting: request.expected, limit: request.limit, upstream: upstream)
            if let length { (metadata.length, metadata.total) = (length, length) }
            return UpstreamResponse(metadata: metadata, body: meant)
        }
        var refusal = UpstreamErrorResponse(
            response.headers, metadata, upstream: upstream, status: Int(response.status.code),
            body: await Self.errorBody(body))
        (refusal.authenticated, refusal.date) = (authenticated, metadata.date)
        refusal.landing = isRedirected ? url : nil
        if refusal.status == 400, url.origin.scheme == .http, request.method == .head, request.via != nil {
            // Only the body tells whether a parent refuses HTTP, and a response to HEAD has none.
            var probe = request
            (probe.method, probe.isProbe) = (.get, true)
            do throws(UpstreamFailure) { try await get(probe).body.cancel() } catch {
                if HTTPSOnly.isCause(of: error) { throw error }
            }
        }
        throw HTTPSOnly.failure(refusal, from: url.origin) ?? .refused(refusal)
    }

    /// Reads as much of an error body as arrives. A truncated body does not change the error.
    private static func errorBody(_ body: BodyBuffer) async -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < UpstreamErrorResponse.bodyLimit, let part = try? await body.next() {
            bytes.append(
                contentsOf: part.readableBytesView.prefix(UpstreamErrorResponse.bodyLimit - bytes.count))
        }
        body.cancel()
        return GzipLabeledBody.decodeErrorBody(bytes)
    }

    private func pump(
        _ response: HTTPClientResponse, upstream: String, expected: Int64?, total: Int64,
        bandwidth: ThrottledStream?, longPoll: Duration?
    ) -> BodyBuffer {
        let configuration = configuration
        let handover = BodyBuffer(
            upstream: upstream, expected: expected,
            limits: .init(
                stall: longPoll ?? configuration.stallTimeout,
                minimumProgress: longPoll == nil ? configuration.minimumProgress : 0, total: total),
            eventLoop: group.next())
        // The reference is weak so that the transfer ends when the consumer releases the body.
        handover.started(
            Task { [weak handover] in
                var received: Int64 = 0
                do {
                    for try await part in response.body where part.readableBytes > 0 {
                        received += Int64(part.readableBytes)
                        bandwidth?.recordReceived(part.readableBytes)
                        guard await handover?.offer(part) ?? false else { return }
                        guard let bandwidth, received != expected else { continue }
                        handover?.hold()
                        await bandwidth.waitForBandwidth()
                        handover?.proceed()
                    }
                    handover?.finish(.success(()))
                } catch {
                    handover?.finish(
                        .failure(
                            UpstreamFailure(
                                error, upstream: upstream, phase: .receiving, configuration: configuration)))
                }
            })
        return handover
    }

    /// Discards a response body. A body that is never iterated is cancelled when released.
    private func discard(_ response: HTTPClientResponse) {
        Task {
            var parts = response.body.makeAsyncIterator()
            // Drain a short body so that its connection can be reused; abort a longer one.
            for _ in 0..<4 {
                guard (try? await parts.next()) != nil else { return }
            }
        }
    }

    // MARK: redirects

    private static func redirectTarget(
        _ response: HTTPClientResponse, of request: UpstreamRequest
    ) -> String? {
        switch request.method {
        case .form, .change: return nil
        case .get, .head: break
        }
        // A redirect shows that the upstream is up, wherever it leads.
        if request.isProbe { return nil }
        return switch response.status.code {
        case 301, 302, 303, 307, 308: response.headers.first(name: "location")
        default: nil
        }
    }

    private static func target(
        of location: String, from url: UpstreamURL, start: UpstreamOrigin
    ) throws(UpstreamFailure) -> UpstreamURL {
        do {
            return try url.resolving(location: location)
        } catch {
            throw .unusable(
                upstream: start.authority, reason: "cannot follow redirect: \(error)")
        }
    }

    private func permit(
        _ target: UpstreamURL, from origin: UpstreamOrigin, start: UpstreamOrigin
    ) async throws(UpstreamFailure) {
        switch configuration.redirects.verdict(from: origin, to: target.origin) {
        case .follow: return
        case .refuse(let reason):
            throw .unusable(upstream: start.authority, reason: "redirect refused: \(reason)")
        case .followIfPublic:
            // Behind a proxy, the proxy resolves names and applies its own rules.
            if let way = proxied.proxyClient(to: target.origin), !proxied.isBypassed(way, for: start) {
                return
            }
            let addresses = await resolver.addresses(of: target.origin.host)
            guard !addresses.isEmpty else {
                throw .unreachable(
                    upstream: target.origin.authority, reason: "the host name does not resolve")
            }
            guard addresses.allSatisfy(\.isPublic) else {
                throw .unusable(
                    upstream: start.authority,
                    reason: "redirect refused: \(target.origin.host) is not a public address "
                        + "(add it to redirect_hosts to allow it)")
            }
        }
    }
}
