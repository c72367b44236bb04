import Access
import AsyncHTTPClient
import ChunkStore
import FleetConfig
import FleetModel
import HTTPFront
import NIOCore
import NIOSSL
import NodeConfig
import NodeEnvironment
import OCI
import Prefetch
import Problems
import Support
import Synchronization
import Upstream

/// Requests an installed revision through the node's own listener, as a client would
/// (docs/fleet/client-nodes.md). Its result depends on the node's configuration and store, never on who has contacted the node.
package struct ReleaseCheck {
    /// The last result for a rollout.
    enum Outcome: Sendable {
        /// The times are those of the last full check, and of the last sample.
        case passed(
            Rollout.Content, [Platform], changes: Int, at: ContinuousClock.Instant,
            sampled: ContinuousClock.Instant)
        case failed
    }

    static let secretHeader = "Edgenode-Check"
    /// The address of the client whose rights apply.
    static let clientHeader = "Edgenode-Check-Client"
    /// The reason for an error, whose body a response to HEAD lacks.
    static let reasonHeader = "Edgenode-Check-Reason"

    /// In report intervals, how long a result holds while nothing changes.
    private static let period = 120
    /// In report intervals, how long the result of a sample holds. It is less than the time between two passes.
    private static let samplePeriod = 3
    /// A new address or name reaches the certificate within this time.
    private static let settlingTime = Duration.seconds(8)

    private let monitor: ClientMonitor
    private let configuration: NodeConfiguration
    private let prefetcher: Prefetcher
    private let time: Int64?

    /// - Parameter time: seconds since 1970, or nil if this machine's clock is known to be wrong.
    package init(_ monitor: ClientMonitor, prefetcher: Prefetcher, time: Int64?) {
        self.monitor = monitor
        self.configuration = monitor.configuration
        self.prefetcher = prefetcher
        self.time = time
    }

    /// Requests only one image or module if the same content has passed recently, and nothing has changed since.
    /// - Throws: `ContentFailure` with the cause and a remedy.
    package func run(on content: Rollout.Content, of rollout: String) async throws {
        guard let listener = monitor.listener.withLock({ $0 }) else { return }
        let changes = monitor.changes.value
        var deadline = ContinuousClock.now + Self.settlingTime
        var checked = content
        var fullCheck = (platforms: prefetcher.platforms, time: ContinuousClock.now)
        switch monitor.checks.withLock({ $0[rollout] }) {
        case .passed(content, let platforms, changes, let at, let sampled)?
        where prefetcher.platforms.allSatisfy(platforms.contains)
            && .now - at < configuration.fleet.interval * Self.period:
            guard .now - sampled >= configuration.fleet.interval * Self.samplePeriod else { return }
            checked.images = Array(content.images.prefix(1))
            checked.files = Array(content.files.prefix(content.images.isEmpty ? 1 : 0))
            fullCheck = (platforms, at)
        case .failed?: deadline = .now
        default: break
        }
        while let failure = try await failure(of: checked, at: listener) {
            guard .now < deadline else {
                monitor.checks.withLock { $0[rollout] = .failed }
                throw ContentFailure(.invalid, "installed, but \(failure)")
            }
            try await Task.sleep(for: .seconds(1))
        }
        monitor.checks.withLock { [fullCheck] in
            $0[rollout] = .passed(
                content, fullCheck.platforms, changes: changes, at: fullCheck.time, sampled: .now)
        }
    }

    private func failure(of content: Rollout.Content, at listener: SocketAddress) async throws -> String? {
        let configuration = monitor.configuration
        let hostedName = HostedName(configuration, prefetcher.directory)
        let groups = try await CheckedResource.all(in: content, hostedName: hostedName?.text, prefetcher)
        let isSecure = try await StateFile.onThread { configuration.servedTLS != nil }
        let address = listener.ipAddress ?? ""
        let host = address == "0.0.0.0" ? SiteAddresses.local : address == "::" ? "::1" : address
        let origin = UpstreamOrigin(
            scheme: isSecure ? .https : .http,
            host: address == "::" && isDualStack ? SiteAddresses.local : host,
            port: listener.port ?? 0)
        do {
            if isSecure {
                var check = CertificateCheck(configuration, origin: origin, time: time)
                check.name =
                    content.images.contains { $0.reference?.repository.registry.isShort == true }
                    ? hostedName?.host : nil
                if let failure = try await check.failure() { return failure }
            }
            return try await failure(of: groups, at: origin)
        } catch {
            try Task.checkCancellation()
            return "the node's listener at \(origin) does not answer (\(error)); "
                + "check its limits.connections, and \(diagnosis)"
        }
    }

    private var diagnosis: String {
        guard let node = monitor.siteNode else { return "run edgenode doctor on that node" }
        return "run at the head office: edgenode site doctor \(ShellText.argument(node.site))"
    }

    /// Whether a listener on `::` also accepts IPv4, which works where IPv6 is disabled on loopback.
    private var isDualStack: Bool { configuration.node.listen.count == 1 }

    /// The addresses whose rights the check may use: the node's own, and one in each network that the settings name.
    private var candidates: [String] {
        let settings = configuration.access.settings
        let networks = settings.rules.flatMap(\.who).map(\.text).filter { $0.hasPrefix("network:") }
        return monitor.table.withLock { $0.addresses.own } + [SiteAddresses.local]
            + networks.map { network in String(network.dropFirst("network:".count).prefix { $0 != "/" }) }
    }

    private func failure(of resources: [CheckedResource], at origin: UpstreamOrigin) async throws -> String? {
        var tls = TLSConfiguration.makeClientConfiguration()
        // `CertificateCheck` has verified the certificate with the names and the CA that clients use.
        tls.certificateVerification = .none
        tls.trustRoots = .certificates([])
        let client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: .base(tls: tls))
        defer { client.shutdown { _ in } }
        let candidates = candidates
        for resource in resources {
            // Content that needs a login cannot be checked.
            guard
                let address = await firstAdmitted(
                    of: candidates, to: resource, isSecure: origin.scheme == .https)
            else { continue }
            for target in resource.targets {
                var request = HTTPClientRequest(url: "\(origin)\(target)")
                request.method = .HEAD
                request.headers.add(name: Self.secretHeader, value: monitor.checkSecret)
                request.headers.add(name: Self.clientHeader, value: address)
                request.headers.add(name: "Disable-Module-Fetch", value: "true")
                let response = try await client.execute(request, timeout: .seconds(60))
                // `access.request_rate` applies to this check too.
                if response.status.code == 429 { return nil }
                guard response.status.code >= 400 else { continue }
                let reason =
                    response.headers.first(name: Self.reasonHeader) ?? "HTTP status \(response.status.code)"
                let remedy = response.status.code == 403 ? "change the rule that denies it" : diagnosis
                return "clients cannot pull \(resource.name): \(reason); \(remedy)"
            }
        }
        return nil
    }

    /// Asks the access rules directly, because a refused request would be recorded in the audit log.
    private func firstAdmitted(of addresses: [String], to resource: CheckedResource, isSecure: Bool) async
        -> String?
    {
        // The listener has the newest rules, which may have arrived since the check began.
        let access = monitor.access
        for address in addresses {
            let request = Request(withoutLoginFrom: address, isSecure: isSecure)
            guard access.allowsAnonymous(request),
                let admission = try? await access.admit(request, to: resource.resource).verdict().get()
            else { continue }
            if admission.includesPrivate || !resource.isPrivate { return address }
        }
        return nil
    }
}
