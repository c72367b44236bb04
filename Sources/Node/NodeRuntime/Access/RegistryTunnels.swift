import AutoTLS
import Certificates
import HTTPFront
import Logging
import NIOPosix
import NodeConfig
import NodeEnvironment
import OCI
import OCIClient
import ProxyFront
import Routing
import Support
import Synchronization
import Upstream

/// Lets dockerd use the node as its HTTPS proxy for the registries that the node serves
/// (Sources/Node/tunnels.md). Docker Hub is left out, because dockerd has mirrors for it.
///
/// The dockerd of the node's own machine presents the secret of its `DockerProxySettings`, and gets certificates from
/// the machine's CA. An enrolled node also serves other callers, with the site's CA.
final class RegistryTunnels: TunnelService {
    /// The registries as one kind of caller sees them.
    private final class Registries: Sendable {
        private let issuer: RegistryAuthority
        /// By `host:port`.
        let entries: [String: (host: HostName, registry: TunneledRegistry)]
        /// Issued on first use, at most one for each of `entries`.
        private let certificates = Mutex<[HostName: TunnelCertificate]>([:])

        init(issuer: RegistryAuthority, entries: [String: (host: HostName, registry: TunneledRegistry)]) {
            self.issuer = issuer
            self.entries = entries
        }

        func certificate(for authority: String) -> TunnelCertificate? {
            guard let host = entries[authority]?.host else { return nil }
            return certificates.withLock { certificates in
                if certificates[host] == nil { certificates[host] = try? issuer.certificate(for: host) }
                return certificates[host]
            }
        }
    }

    private struct LocalDocker {
        /// The version of the settings' file that was read.
        var mark: FileWatcher.Mark?
        /// Comparing hashes does not reveal how much of a guess is right.
        var secretHash: Digest?
        var registries: Registries?
    }

    private let configuration: NodeConfiguration
    private let node: TunnelNode
    private let logger: Logger
    private let site: Registries?
    private let localDocker = Mutex(LocalDocker())

    /// Blocks.
    /// - Parameter proxies: those through which the node reaches its own upstreams.
    init(_ configuration: NodeConfiguration, node: TunnelNode, proxies: [OutboundProxy], logger: Logger) {
        self.configuration = configuration
        self.node = node
        self.logger = logger
        site = RegistryAuthority(configuration.tlsDirectory).flatMap {
            Self.registries(
                configuration, issuer: $0, docker: nil, proxies: proxies, node: node, logger: logger)
        }
        readDockerSettings()
    }

    func certificate(for target: TunnelTarget) -> TunnelCertificate? {
        if target.secret != nil { readDockerSettings() }
        return registries(for: target)?.certificate(for: target.authority)
    }

    func respond(to request: Request, in target: TunnelTarget) -> Answer {
        registries(for: target)?.entries[target.authority]?.registry.respond(to: request)
            ?? .now(.text(.notFound, "This node no longer serves \(target.authority)."))
    }

    private func registries(for target: TunnelTarget) -> Registries? {
        guard let secret = target.secret else { return site }
        let hash = Digest(of: secret.utf8)
        return localDocker.withLock { $0.secretHash == hash ? $0.registries : nil }
    }

    /// Reads the settings of the machine's dockerd if their file has changed. Blocks.
    private func readDockerSettings() {
        let directory = configuration.node.dataDirectory
        let path = DockerProxySettings.path(in: directory)
        var next = LocalDocker(mark: FileWatcher.marks(of: [path])[path])
        guard localDocker.withLock({ $0.mark != next.mark }) else { return }
        do {
            if let settings = try DockerProxySettings.read(in: directory) {
                guard let issuer = RegistryAuthority(settings) else {
                    throw CommandFailure(.badData, "its CA is damaged")
                }
                let variables = ["HTTPS_PROXY": settings.earlierProxy]
                let proxies = SystemProxies(variables.compactMapValues(\.self), exceptions: []).proxies
                next.secretHash = Digest(of: settings.secret.utf8)
                next.registries = Self.registries(
                    configuration, issuer: issuer, docker: settings, proxies: proxies, node: node,
                    logger: logger)
            }
        } catch {
            logger.warning(
                "docker bypasses the node, because \(path) cannot be used: \(error); run edgenode clients configure"
            )
        }
        localDocker.withLock { $0 = next }
    }

    /// - Parameter docker: nil for callers other than the machine's dockerd.
    private static func registries(
        _ configuration: NodeConfiguration, issuer: RegistryAuthority, docker: DockerProxySettings?,
        proxies: [OutboundProxy], node: TunnelNode, logger: Logger
    ) -> Registries? {
        let client: ForwardingClient
        do {
            client = try ForwardingClient(
                proxies: proxies, range: docker == nil ? .network : .any,
                group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        } catch {
            logger.warning("docker bypasses the node, because the registries cannot be reached: \(error)")
            return nil
        }
        let headOffice = Set(configuration.inherited.hosts.map(\.text))
        let builtIn = Set(PublicRegistries.all.map(\.upstream.host.text))
        var entries: [String: (host: HostName, registry: TunneledRegistry)] = [:]
        for name in configuration.clientFacts.registries.map(\.name) where name != RegistryHost.dockerHub.text
        {
            guard let origin = try? UpstreamURL(parsing: "https://\(name)").origin,
                let host = HostName(origin.host)
            else { continue }
            let isHeadOffice = headOffice.contains(name)
            var files = isHeadOffice ? configuration.upstreamAuthorities : []
            var callers = RegistryFallback.Callers.localDocker
            if docker == nil {
                files += configuration.authorityFiles(ofRegistry: name)
                callers = .network(isPublic: builtIn.contains(name), isNeighbor: NetworkInterfaces.isNeighbor)
            }
            let authorities = files.map { try? TextFile($0).text } + [docker?.registryAuthorities[name]]
            let registry = RealRegistry(
                origin, client: client, trust: .system(and: authorities.compactMap(\.self)))
            let fallback = RegistryFallback(
                name: name, isHeadOffice: isHeadOffice, callers: callers, node: node, registry: registry)
            let authority = name.contains(":") && !name.hasSuffix("]") ? name : name + ":443"
            entries[authority] = (host, TunneledRegistry(fallback))
        }
        return Registries(issuer: issuer, entries: entries)
    }
}

extension NodeConfiguration {
    /// The CAs that the operator has added for a registry. The head office's CA is not among them.
    fileprivate func authorityFiles(ofRegistry name: String) -> [String] {
        let headOffice = SiteEnrollment.Files(dataDirectory: node.dataDirectory).authority
        let own = registry.entries.filter { $0.upstream.host.text == name }.flatMap(\.upstream.caFiles)
        return own + upstream.forOwnSources.caFiles.filter { $0 != headOffice }
    }
}
