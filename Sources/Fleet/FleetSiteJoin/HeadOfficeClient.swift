import AsyncHTTPClient
import Bandwidth
import Certificates
import ClientJoin
import FleetModel
import FleetRelay
import Glibc
import Gossip
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support
import Upstream

/// Sends a node's enrollment requests to the head office, with the node's proxies and CAs. Behind a regional parent, it
/// seals them and tries that parent first.
package struct HeadOfficeClient: Sendable {
    /// The head office has denied the request, so a retry does not help.
    package struct Refusal: Error, CustomStringConvertible {
        package let description: String
        var isUnauthorized = false

        var isRemoval: Bool { isUnauthorized && description.contains(SiteProfile.removalNotice) }
    }

    private static let sizeLimit = 1 << 20
    private static let timeout = Duration.seconds(30)

    let configuration: NodeConfiguration
    private var settings: HTTPUpstreamClient.Configuration
    private let directory: String

    /// Blocks.
    package init(_ configuration: NodeConfiguration) throws {
        self.configuration = configuration
        directory = SiteEnrollment.Files(dataDirectory: configuration.node.dataDirectory).directory
        settings = HTTPUpstreamClient.Configuration(
            redirects: RedirectPolicy(configured: [], redirectHosts: [], onlyRedirectHosts: true))
        settings.proxies = try NodeSecrets.proxies(configuration.upstream)
        settings.certificateAuthorities = configuration.upstreamAuthorities
        settings.connectTimeout = max(configuration.upstream.connectTimeout, .seconds(10))
    }

    /// Blocks.
    /// - Parameter link: the running node's counters, which receive the traffic.
    init(_ configuration: NodeConfiguration, link: LinkBytes) throws {
        try self.init(configuration)
        settings.link = link
        settings.parents = Set(configuration.parents.map(\.base.origin))
    }

    /// Runs `body` with a client that trusts only the system's CAs and `authority`, or with this one if that is nil.
    func trusting<Value>(_ authority: String?, _ body: (HeadOfficeClient) async throws -> Value) async throws
        -> Value
    {
        guard let authority else { return try await body(self) }
        let file = StateFile("\(directory)/pending-\(getpid()).crt")
        try await file.save(Array(authority.utf8))
        defer { unlink(file.path) }
        var client = self
        client.settings.certificateAuthorities = [file.path]
        return try await body(client)
    }

    /// Returns the head office's CA. The download is authenticated by the fingerprint alone, and sends no secret.
    func authority(of base: UpstreamURL, fingerprint: Digest) async throws -> Certificate {
        func find(in bytes: [UInt8]) -> Certificate? {
            Certificate.all(pem: String(decoding: bytes, as: UTF8.self)).first {
                $0.fingerprint == fingerprint
            }
        }
        for file in settings.certificateAuthorities {
            if let known = find(in: try await StateFile(file).load() ?? []) { return known }
        }
        let served = try await downloadAuthority(from: base)
        if let found = find(in: served) { return found }
        // The CA may have been reissued since the token was created. The signature by the same key authenticates it.
        guard let earlier = find(in: try await downloadAuthority(from: base, file: "earlier-ca.crt")),
            let found = Certificate.all(pem: String(decoding: served, as: UTF8.self)).first,
            found.isSigned(by: earlier), try found.publicKey.der == earlier.publicKey.der
        else {
            throw CommandFailure(
                .badData,
                "\(base.origin) does not have the CA that the token names, so the token was not sent; check that the "
                    + "name resolves to the head office, or create a new token there if its CA has changed")
        }
        return found
    }

    /// Returns another certificate for the key of the known CA, as `edgenode tls init` creates to permit more names.
    /// Its signature by that key authenticates it.
    func reissuedAuthority(for enrollment: SiteEnrollment) async throws -> Certificate? {
        guard let known = Certificate.all(pem: enrollment.authority ?? "").first else { return nil }
        for parent in enrollment.parents {
            guard let bytes = try? await downloadAuthority(from: try UpstreamURL(parsing: parent)),
                let found = Certificate.all(pem: String(decoding: bytes, as: UTF8.self)).first
            else { continue }
            guard found.der != known.der, found.isSigned(by: known) else { continue }
            if try found.publicKey.der == known.publicKey.der { return found }
        }
        return nil
    }

    /// Does not verify the server.
    private func downloadAuthority(from base: UpstreamURL, file: String = "ca.crt") async throws -> [UInt8] {
        let url = base.appending("client-config/" + file)
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.certificateVerification = .none
        var configuration = HTTPClient.Configuration.base(
            tls: tls,
            timeout: .init(connect: TimeAmount(settings.connectTimeout), read: TimeAmount(Self.timeout)))
        if let proxy = settings.proxies.first(where: { $0.serves(url.origin) }) {
            guard proxy.origin.scheme == .http else {
                throw CommandFailure(
                    .configuration,
                    "cannot download the head office's CA through an https:// proxy; copy tls/ca.crt from its data "
                        + "directory, and add the copy to upstream.ca_files")
            }
            var login: HTTPClient.Authorization?
            if case .basic(let user, let password) = proxy.credential {
                login = .basic(username: user, password: password)
            }
            configuration.proxy = .server(
                host: proxy.origin.host, port: proxy.origin.port, authorization: login)
        }
        let client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
        defer { client.shutdown { _ in } }
        do {
            let response = try await client.execute(
                HTTPClientRequest(url: "\(url)"), timeout: TimeAmount(Self.timeout))
            guard response.status.code < 500 else { throw CommandFailure(.unavailable, "\(response.status)") }
            return Array(try await response.body.collect(upTo: Self.sizeLimit).readableBytesView)
        } catch {
            throw Self.unreachable(url, "\(error)")
        }
    }

    func join(_ request: JoinRequest, at base: UpstreamURL) async throws -> SiteProfile {
        let post = UpstreamWriteRequest(
            .post, contentType: "application/json", body: .bytes(try JSONCoding.encode(request)))
        return try await send(.change(post), to: base.appending(JoinRequest.path), .none)
    }

    /// Returns the node's current profile from the first head office node that has it.
    package func profile(for enrollment: SiteEnrollment) async throws -> SiteProfile {
        let body = await receiptBody(of: enrollment)
        return try await profile(from: enrollment.parents, login: enrollment.login, returning: body).profile
    }

    /// Returns the enrollment with the current profile and certificate. If none of that profile's URLs works, the node keeps the one
    /// that does, because it could otherwise never receive a correction.
    func refreshing(_ enrollment: SiteEnrollment, extending: Bool = false) async throws -> SiteEnrollment {
        let (current, parent) = try await profile(
            from: enrollment.parents, login: enrollment.login, returning: await receiptBody(of: enrollment))
        var next = enrollment
        next.profile = current
        next.profile.additions = current.additions ?? enrollment.profile.additions
        // A head office that was restored from an old backup must not readmit a client node.
        let revocations = enrollment.profile.clientRevocations
        next.profile.clientRevocations = current.clientRevocations?.union(revocations) ?? revocations
        if current.parents != enrollment.profile.parents {
            var isReachable = current.parents.contains(parent)
            if !isReachable {
                isReachable = (try? await profile(from: current.parents, login: next.login)) != nil
            }
            next.url = isReachable ? nil : parent
        }
        guard current.ca == nil else { return try await certifying(next, at: parent, extending: extending) }
        // A head office node of release 0.4.0, or one restored from an old backup, must not cut the clients off.
        (next.profile.ca, next.profile.certificateVersion) = (
            enrollment.profile.ca, enrollment.profile.certificateVersion
        )
        return next
    }

    /// Every refresh returns the receipt, because a restored head office would otherwise replace it with an older one.
    private func receiptBody(of enrollment: SiteEnrollment) async -> [UInt8]? {
        guard let receipt = enrollment.profile.additions?.receipt.flatMap({ Base64URL.decode($0) }) else {
            return nil
        }
        let files = IdentityFiles(DataDirectory(configuration.node.dataDirectory))
        guard let key = try? await StateFile.onThread({ try files.loadKey() }) else { return nil }
        return ReceiptRequest.body(returning: receipt, key: key)
    }

    private func profile(at url: UpstreamURL, login: String, returning body: [UInt8]?) async throws
        -> SiteProfile
    {
        let authorization = UpstreamRequest.Authorization.explicit(.bearer(token: login))
        if let body {
            let put = UpstreamWriteRequest(.put, contentType: "application/octet-stream", body: .bytes(body))
            do { return try await send(.change(put), to: url, authorization) } catch let refusal as Refusal {
                // Release 0.4.0 takes no receipts.
                if refusal.isUnauthorized { throw refusal }
            }
        }
        return try await send(.get, to: url, authorization)
    }

    private func profile(from parents: [String], login: String, returning body: [UInt8]? = nil) async throws
        -> (
            profile: SiteProfile, parent: String
        )
    {
        var failure: any Error = CancellationError()
        for parent in parents {
            do {
                let url = try UpstreamURL(parsing: parent).appending(SiteProfile.path)
                return (try await profile(at: url, login: login, returning: body), parent)
            } catch {
                if !(failure is Refusal) { failure = error }
            }
        }
        throw failure
    }

    func send<Reply: Decodable>(
        _ method: UpstreamRequest.Method, to url: UpstreamURL, _ authorization: UpstreamRequest.Authorization
    ) async throws -> Reply {
        guard url.origin.scheme == .https || url.origin.isLoopback else {
            throw CommandFailure(
                .badData, "\(url.origin) does not use TLS; run edgenode tls init at the head office")
        }
        var request = UpstreamRequest(
            url, limit: Int64(Self.sizeLimit), method: method, authorization: authorization)
        request.timeout = Self.timeout
        do {
            return try JSONCoding.decode(Reply.self, from: try await response(to: request))
        } catch UpstreamFailure.refused(let response) {
            let reason = TerminalText.line(response.words)
            guard response.status < 500, response.status != 429 else {
                throw CommandFailure(.unavailable, "the head office \(url.origin) is unavailable: \(reason)")
            }
            throw Refusal(description: reason, isUnauthorized: response.status == 401)
        } catch is DecodingError {
            throw CommandFailure(.badData, "the response of \(url.origin) is not that of a head office")
        } catch {
            throw Self.unreachable(url, "\(error)")
        }
    }

    private func response(to request: UpstreamRequest) async throws -> [UInt8] {
        if let bytes = try await sealedResponse(to: request) { return bytes }
        return try await Self.withClient(settings) { try await $0.get(request).body.whole() }
    }

    /// Returns nil unless a regional parent has brought the head office's response.
    private func sealedResponse(to request: UpstreamRequest) async throws -> [UInt8]? {
        // The login of a join in progress may be for another head office.
        guard let enrollment = configuration.sealingEnrollment,
            request.authorization == .explicit(.bearer(token: enrollment.login))
        else { return nil }
        let link = SealedLink(login: enrollment.login, profile: enrollment.profile)
        for case .url(let parent) in configuration.mode.parents {
            var relayed = request
            relayed.url = parent.base.appending(SiteProfile.path)
            do {
                let settings = try await StateFile.onThread { try self.settings(for: parent) }
                return try await Self.withClient(settings) { [relayed] in
                    try await link.send(relayed, through: parent, over: $0).whole()
                }
            } catch UpstreamFailure.refused(let response) {
                throw UpstreamFailure.refused(response)
            } catch {
                try Task.checkCancellation()
            }
        }
        return nil
    }

    /// Blocks.
    private func settings(for parent: Upstream) throws -> HTTPUpstreamClient.Configuration {
        var settings = settings
        settings.credentials = try NodeSecrets.parentCredentials(for: configuration)
        guard settings.credentials.credential(for: parent.base) != nil else { return settings }
        // As in `HeadOfficeRoute`, the head office's proxy and CA must not get the node's login for the parent.
        let own = configuration.upstream.forOwnSources
        settings.proxies = try NodeSecrets.proxies(own)
        settings.certificateAuthorities = own.caFiles + configuration.tlsDirectory.authorityFiles
        return settings
    }

    private static func withClient(
        _ settings: HTTPUpstreamClient.Configuration, _ body: (HTTPUpstreamClient) async throws -> [UInt8]
    ) async throws -> [UInt8] {
        let client = try await StateFile.onThread {
            try HTTPUpstreamClient(
                settings, group: MultiThreadedEventLoopGroup.singleton,
                logger: Logger(label: "site") { _ in SwiftLogNoOpLogHandler() })
        }
        defer { Task { try? await client.shutdown() } }
        return try await body(client)
    }

    private static func unreachable(_ url: UpstreamURL, _ reason: String) -> CommandFailure {
        if let remedy = ProxyRefusal.remedy(for: reason, reaching: url.origin) {
            return CommandFailure(
                .unavailable, "the proxy refused to connect to the head office \(url.origin); \(remedy)")
        }
        return CommandFailure(
            .unavailable,
            "cannot reach the head office \(url.origin): \(reason); check DNS, the firewall and upstream.proxy"
        )
    }
}
