import Certificates
import NodeConfig
import NodeTrust
import OCI
import Support

/// The data from which a client at an enrolled site refreshes its settings (Sources/Node/wire-formats.md, "Client
/// refresh data"). `refresh-data.awk` reads it, and rejects all of it if one line is invalid.
package struct RefreshData: Sendable {
    package static let path = ClientSetupInfo.path + "/refresh"

    /// Every node offers these registries, so their presence does not show that the site uses them.
    private static let rarelyUsed = Set(
        PublicRegistries.all.filter { $0.upstream.host != .dockerHub }
            .flatMap { [$0.upstream.host] + $0.upstream.aliases }.map(\.text))

    package let text: String

    /// - Parameters:
    ///   - hostName: the machine's name, by which a client looks for the node after its address has changed.
    ///   - needed: the registries of the active rollouts.
    init(_ metadata: ClientSetupInfo, hostName: String, membership: SiteMembership, needed: Set<String>) {
        var lines = ["edgenode-refresh 1"]
        if let host = try? RegistryHost(hostName.lowercased()), !host.text.contains(":") {
            lines.append("host \(host.text)")
        }
        let peers = membership.successors + (metadata.site?.peers ?? [])
        let removed = membership.removedIDs + membership.removedHosts.filter(Self.isNodeAddress)
        lines.append("id \(membership.id)")
        lines += removed.prefix(32).map { "removed \($0)" }
        if membership.hasServedClients { lines.append("served") }
        lines += peers.filter(Self.isNodeAddress).prefix(16).map { "node \($0)" }
        for registry in metadata.registries where !registry.name.hasPrefix("[") {
            lines.append("registry \(registry.server.hasPrefix("http:") ? "http" : "https") \(registry.name)")
        }
        let names = metadata.registries.map(\.name).filter { !$0.hasPrefix("[") }
        let ofRollouts = names.filter(needed.contains)
        let others = names.filter { !needed.contains($0) && !Self.rarelyUsed.contains($0) }
        lines += ofRollouts.prefix(16).map { "needed \($0)" }
        lines += (ofRollouts + others).prefix(16).map { "offline \($0)" }
        lines += [
            "server-capabilities " + MirrorSettings.serverCapabilities.joined(separator: ","),
            "node-capabilities " + MirrorSettings.nodeCapabilities.joined(separator: ","),
        ]
        if !metadata.privateModules.isEmpty { lines.append("go-private") }
        for pattern in metadata.privateModules where !pattern.hasPrefix("re:") {
            if pattern.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) { lines.append("go \(pattern)") }
        }
        lines += Self.base64Lines(of: metadata.authority).map { "site-ca \($0)" }
        lines += Self.base64Lines(of: metadata.registryAuthority).map { "registry-ca \($0)" }
        text = (lines + ["end"]).joined(separator: "\n")
    }

    /// Whether another machine can connect to the address, and clients accept it.
    private static func isNodeAddress(_ text: String) -> Bool {
        let parts = text.split(separator: ".").map { UInt8($0) }
        guard parts.count == 4, !parts.contains(nil), let first = parts[0] else { return false }
        return (1..<224).contains(first) && first != 127 && !text.hasPrefix("169.254.")
    }

    private static func base64Lines(of pem: String?) -> [Substring] {
        let certificate = Certificate.all(pem: pem ?? "").first
        return (certificate?.pem ?? "").split(separator: "\n").filter { !$0.hasPrefix("-") }
    }
}
