import Support

/// The hosts that bypass the proxy, in NO_PROXY syntax (https://pkg.go.dev/golang.org/x/net/http/httpproxy).
/// An entry is `*`, a domain with its subdomains, `.name` or `*.name` for subdomains only, an address, or a
/// network (`10.0.0.0/8`). Domains and addresses may include a port.
///
/// Names are not resolved, so a network matches only upstreams that are specified by address.
public struct ProxyExceptions: Sendable, Equatable {
    fileprivate enum Host: Equatable {
        case all
        case network(IPNetwork)
        /// Matches names that end in `suffix`, which starts with a dot, and with `orItself` also the name
        /// without that dot.
        case below(suffix: String, orItself: Bool)
    }

    fileprivate struct Entry: Equatable {
        let host: Host
        let port: Int?
    }

    private var entries: [Entry] = []
    /// Invalid entries, which match nothing.
    public private(set) var unusable: [String] = []

    /// - Parameter texts: Strings with one entry each, or several separated by commas or spaces.
    public init(_ texts: [String] = []) {
        for text in texts.flatMap({ $0.split { $0 == "," || $0.isWhitespace } }) {
            if let entry = Entry(text.lowercased()) {
                entries.append(entry)
            } else {
                unusable.append(String(text))
            }
        }
    }

    public func contains(_ origin: UpstreamOrigin) -> Bool {
        let address = NetworkAddress(origin.host)
        return entries.contains { entry in
            guard entry.port ?? origin.port == origin.port else { return false }
            return switch entry.host {
            case .all: true
            case .network(let network): address.map(network.contains) ?? false
            case .below(let suffix, let orItself):
                address == nil
                    && (origin.host.hasSuffix(suffix) || orItself && origin.host == suffix.dropFirst())
            }
        }
    }
}

extension ProxyExceptions.Entry {
    fileprivate init?(_ text: String) {
        if text == "*" {
            self.init(host: .all, port: nil)
            return
        }
        if text.contains("/") {
            guard let network = IPNetwork(text) else { return nil }
            self.init(host: .network(network), port: nil)
            return
        }
        var name = text[...]
        var port: Int?
        // Several colons without brackets are an IPv6 address.
        if let colon = text.lastIndex(of: ":"),
            text.hasPrefix("[") ? text[..<colon].hasSuffix("]") : text.firstIndex(of: ":") == colon
        {
            port = Int(text[text.index(after: colon)...])
            guard let port, (1...65_535).contains(port) else { return nil }
            name = text[..<colon]
        }
        if name.hasPrefix("["), name.hasSuffix("]") { name = name.dropFirst().dropLast() }
        if let address = NetworkAddress(String(name)) {
            self.init(host: .network(IPNetwork(address)), port: port)
            return
        }
        if name.hasPrefix("*.") { name = name.dropFirst() }
        if name.hasSuffix(".") { name = name.dropLast() }
        let orItself = !name.hasPrefix(".")
        let suffix = orItself ? "." + name : String(name)
        guard suffix.count > 1, suffix.utf8.allSatisfy({ ASCII.isNameByte($0) && !ASCII.isUpper($0) })
        else { return nil }
        self.init(host: .below(suffix: suffix, orItself: orItself), port: port)
    }
}
