import Support

/// The scheme, host and port of a request (RFC 6454). Credentials, connection state and redirect rules are
/// keyed by origin, never by host name alone.
public struct UpstreamOrigin: Hashable, Sendable, CustomStringConvertible {
    public enum Scheme: String, Sendable {
        case http
        case https
        /// A pseudo-scheme that names repositories fetched with git. It is not a network address.
        case git

        public var defaultPort: Int { self == .http ? 80 : 443 }
    }

    public let scheme: Scheme
    /// Lower case; an IPv6 address without its brackets.
    public let host: String
    public let port: Int

    public init(scheme: Scheme, host: String, port: Int? = nil) {
        self.scheme = scheme
        self.host = host.lowercased()
        self.port = port ?? scheme.defaultPort
    }

    /// `host`, or `host:port` if the port is not the scheme's default.
    public var authority: String {
        let name = host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]" : host
        return port == scheme.defaultPort ? name : "\(name):\(port)"
    }

    /// Whether the host is this machine by name or by address.
    public var isLoopback: Bool {
        host == "localhost" || host.hasSuffix(".localhost") || NetworkAddress(host)?.isLoopback == true
    }

    /// The placeholder origin of the cluster members that fetch for other nodes. They are reached over the
    /// cluster's own streams.
    public static let cluster = UpstreamOrigin(scheme: .https, host: "cluster", port: 4891)

    /// The placeholder origin of a client node's parent, which is whichever node of its site answers.
    package static let site = UpstreamOrigin(scheme: .https, host: "site-nodes.invalid")

    public var description: String { "\(scheme.rawValue)://\(authority)" }
}

/// An error in the syntax of an upstream URL.
public enum UpstreamURLError: Error, Equatable, CustomStringConvertible {
    case scheme(String)
    case host(String)
    case port(String)
    case credentials(String)
    case character(String)

    public var description: String {
        switch self {
        case .scheme(let text): "\"\(text)\" must start with https:// or http://"
        case .host(let text): "\"\(text)\" has no host"
        case .port(let text): "\"\(text)\" has a port outside 1...65535"
        case .credentials(let text):
            "\"\(text)\" contains a user name or password: use a netrc file, or user and password_file"
        case .character(let text):
            "\"\(text)\" contains a space, a control character or a non-ASCII character"
        }
    }
}

/// An absolute HTTP or HTTPS URL without fragment or credentials: the base of an upstream, or a resource
/// below it. The original escaping of the path is preserved.
public struct UpstreamURL: Hashable, Sendable, CustomStringConvertible {
    public let origin: UpstreamOrigin
    /// Percent-escaped, beginning with `/`, without query.
    public let path: String
    public let query: String?

    package init(origin: UpstreamOrigin, path: String = "/", query: String? = nil) {
        self.origin = origin
        self.path = path
        self.query = query
    }

    /// - Throws: `UpstreamURLError`, naming what is wrong with `text`.
    public init(parsing text: some StringProtocol) throws(UpstreamURLError) {
        let shown = String(text.prefix(200))
        guard text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f && $0 != UInt8(ascii: "\\") }) else {
            throw .character(shown)
        }
        let scheme: UpstreamOrigin.Scheme
        let lowered = text.prefix(8).lowercased()
        if lowered.hasPrefix("https://") {
            scheme = .https
        } else if lowered.hasPrefix("http://") {
            scheme = .http
        } else {
            throw .scheme(shown)
        }
        var rest = text.dropFirst(scheme.rawValue.count + 3)
        if let fragment = rest.firstIndex(of: "#") { rest = rest[..<fragment] }
        let end = rest.firstIndex { $0 == "/" || $0 == "?" } ?? rest.endIndex
        let authority = rest[..<end]
        guard !authority.contains("@") else { throw .credentials("\(scheme.rawValue)://...") }
        let (host, port) = try Self.split(authority: String(authority), of: shown)
        origin = UpstreamOrigin(scheme: scheme, host: host, port: port)
        let resource = rest[end...]
        if let mark = resource.firstIndex(of: "?") {
            path = mark == resource.startIndex ? "/" : String(resource[..<mark])
            query = String(resource[resource.index(after: mark)...])
        } else {
            path = resource.isEmpty ? "/" : String(resource)
            query = nil
        }
    }

    private static func split(
        authority: String, of shown: String
    ) throws(UpstreamURLError) -> (host: String, port: Int?) {
        var host = authority[...]
        var port: Substring?
        if authority.hasPrefix("[") {
            guard let close = authority.firstIndex(of: "]") else { throw .host(shown) }
            host = authority[authority.index(after: authority.startIndex)..<close]
            guard NetworkAddress(String(host)) != nil else { throw .host(shown) }
            let after = authority[authority.index(after: close)...]
            guard after.isEmpty || after.hasPrefix(":") else { throw .host(shown) }
            port = after.isEmpty ? nil : after.dropFirst()
        } else {
            if let colon = authority.firstIndex(of: ":") {
                host = authority[..<colon]
                port = authority[authority.index(after: colon)...]
            }
            guard !host.isEmpty, host.utf8.allSatisfy(ASCII.isNameByte) else { throw .host(shown) }
        }
        guard let port else { return (String(host), nil) }
        guard port.utf8.allSatisfy({ (0x30...0x39).contains($0) }), port.utf8.count <= 5,
            let number = Int(port),
            (1...65535).contains(number)
        else {
            throw .port(shown)
        }
        return (String(host), number)
    }

    /// Returns this URL with `resource` appended after exactly one slash. Nothing is escaped again.
    public func appending(_ resource: String) -> UpstreamURL {
        let base = path.hasSuffix("/") ? String(path.dropLast()) : path
        return UpstreamURL(origin: origin, path: base + (resource.hasPrefix("/") ? "" : "/") + resource)
    }

    /// Whether `other` is this resource or below it.
    package func covers(_ other: UpstreamURL) -> Bool {
        let folder = path.hasSuffix("/") ? path : path + "/"
        return origin == other.origin && (other.path + "/").hasPrefix(folder)
    }

    /// Resolves a `Location` header against this URL (RFC 3986, section 5.2). Like the go command and curl,
    /// it escapes spaces and non-ASCII characters, because servers put unescaped file names there.
    public func resolving(location: String) throws(UpstreamURLError) -> UpstreamURL {
        let location = Self.escaping(location)
        let lowered = location.prefix(8).lowercased()
        if lowered.hasPrefix("http://") || lowered.hasPrefix("https://") {
            return try UpstreamURL(parsing: location)
        }
        if location.hasPrefix("//") {
            return try UpstreamURL(parsing: "\(origin.scheme.rawValue):\(location)")
        }
        let colon = location.firstIndex(of: ":")
        let slash = location.firstIndex { $0 == "/" || $0 == "?" } ?? location.endIndex
        if let colon, colon < slash { throw .scheme(String(location.prefix(200))) }
        if location.hasPrefix("/") { return try UpstreamURL(parsing: "\(origin)\(location)") }
        if location.hasPrefix("?") { return try UpstreamURL(parsing: "\(origin)\(path)\(location)") }
        let folder = path.lastIndex(of: "/").map { path[...$0] } ?? "/"
        let target = try UpstreamURL(parsing: "\(origin)\(folder)\(location)")
        return UpstreamURL(origin: origin, path: Self.removingDots(target.path), query: target.query)
    }

    private static func escaping(_ location: String) -> String {
        PercentEncoding.encode(location) { $0 == 0x20 || $0 >= 0x80 }
    }

    /// Removes `.` and `..` segments without going above the root (RFC 3986, section 5.2.4).
    private static func removingDots(_ path: String) -> String {
        var kept: [Substring] = []
        let elements = path.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
        for (index, element) in elements.enumerated() {
            if element == ".." { _ = kept.popLast() } else if element != "." { kept.append(element) }
            if index == elements.count - 1, [".", ".."].contains(element) { kept.append("") }
        }
        return "/" + kept.joined(separator: "/")
    }

    public var description: String { "\(origin)\(path)" + (query.map { "?\($0)" } ?? "") }
}
