import Routing
import Upstream

/// Decides whether a registry's credentials may be sent to the token service that the registry names. A
/// compromised registry must not be able to redirect the node's password elsewhere.
package struct CredentialTrust: Sendable {
    package let endpoints: [UpstreamURL]
    package let tokenHosts: [String]

    package init(_ upstream: RegistryUpstream) {
        endpoints = upstream.endpoints
        tokenHosts = upstream.tokenHosts.map { $0.lowercased() }
    }

    /// Returns the reason why the credentials must not be sent to `realm`, or nil if they may.
    package func rejectionReason(to realm: UpstreamURL) -> String? {
        let host = realm.origin.host.lowercased()
        // Allow unencrypted HTTP only if the registry itself uses it.
        if realm.origin.scheme == .http, !endpoints.contains(where: { $0.origin.scheme == .http }) {
            return "they would be sent unencrypted"
        }
        if tokenHosts.contains(host) { return nil }
        if endpoints.contains(where: { RegistrableDomain.isShared($0.origin.host, host) }) { return nil }
        return "\(host) is outside the registry's domain; add it to token_hosts to allow it"
    }

    /// Returns whether both the registry and `realm` have internal names, such as `registry.lan` and
    /// `gitlab.lan`. Such domains have no verifiable owner, so their addresses must decide.
    func isNeighbour(_ realm: UpstreamURL) -> Bool {
        let isClear = realm.origin.scheme == .http
        return RegistrableDomain.isInternal(realm.origin.host)
            && endpoints.contains { endpoint in
                RegistrableDomain.isInternal(endpoint.origin.host)
                    && (!isClear || endpoint.origin.scheme == .http)
            }
    }
}
