import ProxyFront
import Support
import Upstream

/// The module proxies that one user's go asks without edgenode.
struct ModuleRoute: Equatable {
    struct Proxy: Equatable {
        /// Without a final slash.
        let url: String
        let origin: UpstreamOrigin
        /// The character after the entry.
        let separator: Character

        var isStandard: Bool { origin.host == "proxy.golang.org" }
        var isPublic: Bool { ModuleUpstreams.publicHosts.contains(origin.host) }
    }

    static let standardProxy = "https://proxy.golang.org"
    private static let entryLimit = 256

    /// The entries of `GOPROXY` before the first that a node cannot use, such as `direct` or a URL with a login.
    let proxies: [Proxy]
    /// Whether go has a login for one of them.
    var hasLogin = false
    /// Whether go keeps some of their modules from the checksum database, and the node would not.
    var hasUncheckedModules = false

    /// - Parameter isNode: whether a server is this machine's node, which is left out.
    init(_ list: String, isNode: (UpstreamOrigin) -> Bool = { _ in false }) {
        var proxies: [Proxy] = []
        var rest = list[...]
        while !rest.isEmpty {
            let entry = rest.prefix { $0 != "," && $0 != "|" }
            let separator = rest.dropFirst(entry.count).first ?? ","
            rest = rest.dropFirst(entry.count + 1)
            let text = TextDecoding.trimmed(entry)
            if text.isEmpty { continue }
            guard text.utf8.count <= Self.entryLimit, text.contains(where: ".:/".contains),
                let url = try? UpstreamURL(parsing: text.contains("://") ? text : "https://" + text),
                url.query == nil
            else { break }
            if isNode(url.origin) { continue }
            proxies.append(
                Proxy(url: "\(url)".trimmed { $0 == "/" }, origin: url.origin, separator: separator))
        }
        self.proxies = proxies
    }

    /// Whether go asks a well-known public proxy first.
    var isPublic: Bool { proxies.first?.isPublic == true }

    /// The proxies that a node asks in go's place. A company's proxy after a public one has only what that lacks, and go
    /// asks it itself.
    var followed: [Proxy] { isPublic ? Array(proxies.prefix(while: \.isPublic)) : proxies }

    /// The value of `go.upstreams` that has the same effect.
    var setting: String { String(followed.map { "\($0.url)\($0.separator)" }.joined().dropLast()) }
}
