import OCI
import Synchronization
import Upstream

/// The current logins of this machine's containerd.
///
/// A request that may use them carries a placeholder credential, which is verified, saved and expired like a pull
/// secret. Only the connection to a server replaces it with a secret, so that a registry and its mirrors never see
/// each other's logins.
package final class ContainerdLogins: Sendable {
    /// No client can send a placeholder, because a Bearer token cannot contain a space.
    private static let placeholderPrefix = "containerd "

    private let logins = Mutex<[ContainerdLogin]>([])

    package init() {}

    /// - Returns: whether the logins changed.
    @discardableResult
    package func replace(with new: [ContainerdLogin]) -> Bool {
        logins.withLock { logins in
            defer { logins = new }
            return logins != new
        }
    }

    /// Returns the placeholder for the logins that apply to a registry, or nil if there are none.
    /// - Parameters:
    ///   - endpoints: the registry's servers, including its mirrors.
    ///   - header: a client's value of `ContainerdLogin.header`. Only the logins that it proves apply. Nil, for the
    ///     node's own fetches, selects all.
    package func placeholder(
        for registry: RegistryHost, at endpoints: [UpstreamURL], provenBy header: String?
    )
        -> UpstreamCredential?
    {
        let proven = header.map { Set($0.split(separator: " ")) }
        let usable = logins.withLock { $0 }.filter { proven?.contains($0.proof[...]) != false }
        let proofs = endpoints.compactMap { endpoint in
            let matching = usable.filter { $0.server == endpoint.origin.authority }
            let login =
                matching.first { $0.registry == registry.text } ?? matching.first { $0.registry == nil }
            return login?.proof
        }
        guard !proofs.isEmpty else { return nil }
        return .bearer(token: Self.placeholderPrefix + Set(proofs).sorted().joined(separator: " "))
    }

    package static func isPlaceholder(_ token: String) -> Bool { token.hasPrefix(placeholderPrefix) }

    /// Returns the secret that a placeholder's token stands for at a server, or nil if it has none there.
    package func secret(for token: String, at server: UpstreamOrigin) -> ContainerdLogin.Secret? {
        let proofs = token.split(separator: " ")
        return logins.withLock { $0 }.first {
            $0.server == server.authority && proofs.contains($0.proof[...])
        }?
        .secret
    }
}
