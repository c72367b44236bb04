import Support

/// A credential that authenticates the node to an upstream.
public enum UpstreamCredential: Sendable, Hashable {
    case basic(user: String, password: String)
    case bearer(token: String)

    /// The value of the `Authorization` header.
    package var authorization: String {
        switch self {
        case .basic(let user, let password): "Basic " + Base64.encode(Array("\(user):\(password)".utf8))
        case .bearer(let token): "Bearer \(token)"
        }
    }
}

/// Maps origins to credentials. A credential is never sent to another origin, even after a redirect.
public struct UpstreamCredentials: Sendable, Equatable {
    /// Credentials configured for an exact origin (`user` with `password_file`, or `token_file`).
    public var byOrigin: [UpstreamOrigin: UpstreamCredential]
    /// Credentials configured for a URL prefix, for origins that host several upstreams with separate
    /// credentials.
    public var byPlace: [UpstreamURL: UpstreamCredential] = [:]
    /// Used only over HTTPS and on loopback. A netrc entry has no scheme, so it is never sent over the
    /// network in cleartext.
    public var netrc: Netrc

    public init(byOrigin: [UpstreamOrigin: UpstreamCredential] = [:], netrc: Netrc = Netrc()) {
        self.byOrigin = byOrigin
        self.netrc = netrc
    }

    /// Returns the credential for the longest matching URL prefix, falling back to the one for the origin.
    public func credential(for url: UpstreamURL) -> UpstreamCredential? {
        let nearest = byPlace.filter { $0.key.covers(url) }.max {
            $0.key.path.utf8.count < $1.key.path.utf8.count
        }
        return nearest?.value ?? byOrigin[url.origin] ?? login(for: url)
    }

    public func credential(for origin: UpstreamOrigin) -> UpstreamCredential? {
        byOrigin[origin] ?? login(for: UpstreamURL(origin: origin))
    }

    /// Returns the most specific netrc entry for `url`. As in the go command, an entry is `host` or
    /// `host:port`, optionally followed by a path.
    private func login(for url: UpstreamURL) -> UpstreamCredential? {
        guard url.origin.scheme == .https || url.origin.isLoopback, !netrc.isEmpty else { return nil }
        var path = url.path[...]
        while true {
            while path.hasSuffix("/") { path.removeLast() }
            for host in ["\(url.origin.host):\(url.origin.port)", url.origin.host] {
                guard let login = netrc.login(for: host + path) else { continue }
                return .basic(user: login.user, password: login.password)
            }
            guard let slash = path.lastIndex(of: "/") else { return nil }
            path = path[..<slash]
        }
    }
}
