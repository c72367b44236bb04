import Routing
import Upstream

/// Decides which hosts may receive a registry's credentials: those that `CredentialTrust` allows and, on
/// internal domains, hosts with private addresses. Unencrypted HTTP is allowed only to private addresses.
package struct CredentialForwardingPolicy: Sendable {
    private let domains: CredentialTrust
    private let resolver: any HostResolver

    package init(_ upstream: RegistryUpstream, resolver: any HostResolver) {
        domains = CredentialTrust(upstream)
        self.resolver = resolver
    }

    /// Returns the reason why credentials must not be sent to `location`, or nil if they may.
    package func rejectionReason(to location: UpstreamURL) async -> String? {
        if let rejectionReason = domains.rejectionReason(to: location) {
            guard domains.isNeighbour(location), await isPrivate(location) else { return rejectionReason }
            return nil
        }
        guard location.origin.scheme == .http else { return nil }
        return await isPrivate(location) ? nil : "they would be sent unencrypted to a public address"
    }

    private func isPrivate(_ location: UpstreamURL) async -> Bool {
        let addresses = await resolver.addresses(of: location.origin.host)
        return !addresses.isEmpty && addresses.allSatisfy { !$0.isPublic }
    }
}
