import Bandwidth
import Logging
import NIOCore
import NIOPosix
import NodeConfig
import NodeTrust
import OCI
import Support
import Synchronization
import Upstream

/// A client node's connections to one node of its site. They close when the last user releases this object.
///
/// The HTTP client has no proxy, follows no redirect to another host, and trusts only that node's CA, so the login and a
/// token can reach no other server.
final class SiteNodeConnection: Sendable {
    /// The values that a connection depends on.
    struct Credentials: Sendable, Equatable {
        let tag: ClientTag
        let certificate: String
        /// Nil before the node has joined.
        let login: String?

        init(for server: SiteServer, _ enrollment: ClientEnrollment?) {
            guard server.proof == nil, let profile = enrollment?.profile else {
                tag = server.tag
                certificate = server.authority
                login = enrollment.map { $0.signedLogin ?? $0.profile.login }
                return
            }
            // All three change with a key rotation.
            tag = profile.tag
            certificate = profile.certificate
            login = profile.login
        }
    }

    static let name = UpstreamOrigin.site.authority
    private static let profileLimit: Int64 = 1 << 20
    private static let profileTimeout = Duration.seconds(10)

    /// As `host:port`.
    let address: String
    let credentials: Credentials
    private let client: HTTPUpstreamClient
    private let lastAnswer = Mutex<ContinuousClock.Instant?>(nil)

    /// - Parameters:
    ///   - timeouts: only its timeouts apply.
    ///   - link: receives the traffic.
    init(to address: String, _ credentials: Credentials, timeouts: UpstreamSettings, link: LinkBytes)
        throws(UpstreamFailure)
    {
        var settings = HTTPUpstreamClient.Configuration(
            redirects: RedirectPolicy(configured: [], redirectHosts: [], onlyRedirectHosts: true))
        settings.connectTimeout = timeouts.connectTimeout
        settings.firstByteTimeout = timeouts.firstByteTimeout
        settings.stallTimeout = timeouts.stallTimeout
        // The buffers of a slow link hold far less of each download in memory. The rate itself is not limited.
        settings.rate = { 1 << 20 }
        settings.link = link
        settings.parents = [.site]
        settings.pinnedServer = Self.origin(of: address).flatMap {
            PinnedServer(at: $0, name: credentials.tag.serverName, authority: credentials.certificate)
        }
        guard settings.pinnedServer != nil,
            let client = try? HTTPUpstreamClient(
                settings, group: MultiThreadedEventLoopGroup.singleton,
                logger: Logger(label: "site") { _ in SwiftLogNoOpLogHandler() })
        else {
            throw .unreachable(
                upstream: Self.name, reason: "its address or the site's certificate is invalid")
        }
        self.address = address
        self.credentials = credentials
        self.client = client
    }

    deinit { Task { [client] in try? await client.shutdown() } }

    static func origin(of address: String) -> UpstreamOrigin? {
        try? UpstreamURL(parsing: "https://\(address)").origin
    }

    /// Whether the node has sent anything within `span`.
    func isActive(within span: Duration) -> Bool {
        lastAnswer.withLock { $0 }.map { .now - $0 < span } ?? false
    }

    func noteActivity() { lastAnswer.withLock { $0 = .now } }

    /// Whether a machine accepts connections at the address, which it does even if its node is overloaded.
    static func isListening(at address: String, within timeout: Duration) async -> Bool {
        guard let origin = origin(of: address),
            let socket = try? SocketAddress(ipAddress: origin.host, port: origin.port)
        else { return false }
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(
            TimeAmount(timeout))
        guard let channel = try? await bootstrap.connect(to: socket).get() else { return false }
        channel.close(promise: nil)
        return true
    }

    /// Sends a request for `UpstreamOrigin.site`.
    func get(_ original: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        var request = original
        request.tls = nil
        // The site's node then treats the request as a client's: it records the pull, and its own freshness applies.
        request.via = nil
        request.ownHeaders["Cache-Control"] = nil
        if request.authorization == .configured, let login = credentials.login {
            request.authorization = .explicit(.bearer(token: login))
        }
        do {
            let response = try await client.get(request)
            noteActivity()
            // Without a tag's time, the client node follows the site even to an older image.
            var metadata = response.metadata
            metadata.tagTime = nil
            return UpstreamResponse(metadata: metadata, body: response.body)
        } catch {
            guard case .refused(var refusal) = error else { throw error }
            noteActivity()
            refusal.tagTime = nil
            throw .refused(refusal)
        }
    }

    func profile() async throws(UpstreamFailure) -> ClientProfile {
        // The site fetches releases for the platforms of its clients.
        try await profile(.get, at: ClientProfile.path, query: "platform=\(Platform.ofThisMachine)")
    }

    func join(_ body: [UInt8]) async throws(UpstreamFailure) -> ClientProfile {
        let post = UpstreamWriteRequest(.post, contentType: "application/json", body: .bytes(body))
        return try await profile(.change(post), at: ClientJoinRequest.path)
    }

    private func profile(_ method: UpstreamRequest.Method, at path: String, query: String? = nil)
        async throws(UpstreamFailure)
        -> ClientProfile
    {
        var request = UpstreamRequest(
            UpstreamURL(origin: .site, path: path, query: query), limit: Self.profileLimit, method: method)
        request.timeout = Self.profileTimeout
        let bytes = try await get(request).body.whole()
        guard let profile = try? JSONCoding.decode(ClientProfile.self, from: bytes) else {
            throw .unusable(upstream: Self.name, reason: "the profile is invalid")
        }
        return profile
    }
}

extension UpstreamFailure {
    /// The reason why a node of the site has failed, without the placeholder for its name.
    var reasonAtSite: String {
        switch self {
        case .refused(let refusal): TerminalText.line(refusal.words)
        case .unreachable(_, let reason), .unusable(_, let reason): reason
        case .timeout: "no answer"
        default: description
        }
    }
}
