import Access
import OCI
import Upstream

/// The replacement of a placeholder for containerd's logins with the login of each endpoint.
extension RegistryConnection {
    /// Returns the credentials to send to an endpoint.
    /// - Throws: if `login` is a placeholder that has no login for the endpoint.
    func resolve(_ login: ResolvedCredential?, at endpoint: Endpoint) throws(UpstreamFailure)
        -> ResolvedCredential?
    {
        guard case .bearer(let token)? = login, ContainerdLogins.isPlaceholder(token) else { return login }
        switch containerdLogins.secret(for: token, at: endpoint.upstream.base.origin) {
        case .password(let user, let password)?: return .password(user: user, password: password)
        case .identityToken(let token)?: return .identityToken(token)
        case .bearer(let token)?: return .bearer(token)
        case nil: throw .unable(upstream: endpoint.upstream.name, reason: "containerd has no login for it")
        }
    }

    /// Returns the endpoints that `login` may be sent to.
    func endpoints(accepting login: ResolvedCredential?, among locations: [Endpoint]) -> [Endpoint] {
        let accepting = locations.filter { endpoint in
            do throws(UpstreamFailure) { _ = try resolve(login, at: endpoint) } catch { return false }
            return true
        }
        // If there are none, the first request fails with the reason.
        return accepting.isEmpty ? locations : accepting
    }
}

extension RegistryClient {
    /// Returns the credential that stands for containerd's logins for a registry. See `ContainerdLogins.placeholder`.
    package func containerdCredential(for registry: RegistryHost, provenBy header: String?)
        -> UpstreamCredential?
    {
        directEndpoints(of: registry).flatMap {
            containerdLogins.placeholder(for: registry, at: $0, provenBy: header)
        }
    }
}
