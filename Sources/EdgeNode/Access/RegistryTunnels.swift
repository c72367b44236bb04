import Access
import AutoTLS
import Certificates
import ClientConfig
import HTTPFront
import NodeConfig
import NodeEnvironment
import OCI
import ProxyFront
import Routing
import Synchronization

/// Lets dockerd use an enrolled node as its HTTPS proxy for the registries that the node serves
/// (docs/clients.md). Docker Hub is left out, because dockerd has mirrors for it.
final class RegistryTunnels: TunnelService {
    private let issuer: RegistryAuthority
    /// By `host:port`.
    private let registries: [String: (host: HostName, registry: TunneledRegistry)]
    /// Issued on first use, at most one for each of `registries`.
    private let certificates = Mutex<[HostName: TunnelCertificate]>([:])

    /// Returns nil unless the node is enrolled. Blocks.
    init?(_ configuration: NodeConfiguration, node: any Responder, access: any AccessControl) {
        guard let issuer = RegistryAuthority(configuration.tlsDirectory) else { return nil }
        let headOffice = Set(configuration.inherited.hosts.map(\.text))
        var registries: [String: (host: HostName, registry: TunneledRegistry)] = [:]
        for name in configuration.clientFacts.registries.map(\.name) where name != RegistryHost.dockerHub.text
        {
            let authority = name.contains(":") && !name.hasSuffix("]") ? name : name + ":443"
            let text = authority[..<(authority.lastIndex(of: ":") ?? authority.endIndex)]
            guard let host = HostName(String(text.filter { $0 != "[" && $0 != "]" })) else { continue }
            registries[authority] = (
                host,
                TunneledRegistry(
                    name: name, isHeadOffice: headOffice.contains(name), node: node, access: access)
            )
        }
        self.issuer = issuer
        self.registries = registries
    }

    func certificate(for authority: String) -> TunnelCertificate? {
        guard let host = registries[authority]?.host else { return nil }
        return certificates.withLock { certificates in
            if certificates[host] == nil { certificates[host] = try? issuer.certificate(for: host) }
            return certificates[host]
        }
    }

    func respond(to request: Request, in authority: String) -> Answer {
        registries[authority]?.registry.respond(to: request)
            ?? .now(.text(.notFound, "This node no longer serves \(authority)."))
    }
}
