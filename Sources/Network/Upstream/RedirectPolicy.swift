/// Decides which redirects are followed, so that the node cannot be used as an open proxy.
///
/// A configured upstream may redirect to itself, to another configured upstream, to a host listed in the
/// configuration, or to any host whose addresses are all public. It may never redirect from HTTPS to HTTP or
/// to any other address in the node's own network. Credentials are sent only to the origin they are
/// configured for.
///
/// Addresses are checked before connecting, which does not prevent DNS rebinding between the two lookups. To
/// rule that out, list the `redirectHosts` and set `onlyRedirectHosts`.
public struct RedirectPolicy: Sendable {
    public enum Verdict: Equatable, Sendable {
        case follow
        /// Follow only when every address of the host is public.
        case followIfPublic
        case refuse(String)
    }

    /// The maximum number of redirects for one request.
    public var limit = 5
    /// Origins that are configured as upstreams or databases: these may have private addresses.
    public var configured: Set<UpstreamOrigin>
    /// Hosts or `*.suffix` patterns that are allowed as redirect targets regardless of their addresses.
    public var redirectHosts: [String]
    /// Whether redirects are restricted to `configured` and `redirectHosts`.
    public var onlyRedirectHosts: Bool

    public init(
        configured: Set<UpstreamOrigin>, redirectHosts: [String] = [], onlyRedirectHosts: Bool = false
    ) {
        self.configured = configured
        self.redirectHosts = redirectHosts.map { $0.lowercased() }
        self.onlyRedirectHosts = onlyRedirectHosts
    }

    /// Decides whether a redirect from `here` to `target` may be followed.
    public func verdict(from here: UpstreamOrigin, to target: UpstreamOrigin) -> Verdict {
        if here.scheme == .https, target.scheme == .http {
            return .refuse("downgrade from https to plain http")
        }
        if target == here || configured.contains(target) { return .follow }
        if redirectHosts.contains(where: { Self.matches(target.host, pattern: $0) }) { return .follow }
        if onlyRedirectHosts { return .refuse("\(target.host) is not in redirect_hosts") }
        if target.isLoopback { return .refuse("the target is this machine") }
        if let address = NetworkAddress(target.host), !address.isPublic {
            return .refuse("\(target.host) is not a public address")
        }
        return .followIfPublic
    }

    /// Returns whether an error message, also that of another node, says that the policy has refused a server.
    package static func isCause(ofMessage message: String) -> Bool {
        message.contains("redirect refused: ") || message.contains("(add it to token_hosts")
    }

    private static func matches(_ host: String, pattern: String) -> Bool {
        if pattern.hasPrefix("*.") { return host.hasSuffix(pattern.dropFirst()) }
        return host == pattern
    }
}
