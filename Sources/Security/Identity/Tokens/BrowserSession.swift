import Gossip
import Support

/// The content of a browser's cookie. Its signature has its own domain, so no node takes it for a login token.
package struct BrowserSession: SignedDocument {
    package static let domain = "edgenode-browser-session-v1\n"
    static let prefix = "edgenode_page_"
    static let byteLimit = 4000
    static let lifetime = Duration.seconds(12 * 3600)

    private var login: LoginToken
    /// The digest of the patterns to which the labels were reduced; nil if they are complete.
    private var patterns: String?
    /// One bit for each pattern, set if its text is a label; in base64url.
    private var matches: String?

    init(_ login: LoginToken) { self.login = login }

    /// Keeps one label for each pattern that matches any. That changes no decision that uses only these patterns.
    init(_ token: LoginToken, reducedTo patterns: [String]) {
        var (bits, kept) = ([UInt8](repeating: 0, count: patterns.count / 8 + 1), Set<String>())
        for (index, pattern) in patterns.enumerated() {
            guard let label = token.labels.first(where: TextPattern(pattern).matches) else { continue }
            if label == pattern { bits[index / 8] |= 1 << (index % 8) } else { kept.insert(label) }
        }
        login = token
        login.labels = kept.sorted()
        (self.patterns, matches) = (Self.digest(of: patterns), Base64URL.encode(bits))
    }

    /// Returns nil if the labels were reduced to other patterns, because a missing label could then evade a rule.
    package func login(for current: [String]) -> LoginToken? {
        guard let patterns else { return login }
        guard patterns == Self.digest(of: current), let bits = matches.flatMap(Base64URL.decode),
            bits.count > current.count / 8
        else { return nil }
        var token = login
        for (index, pattern) in current.enumerated() {
            let mask: UInt8 = 1 << (index % 8)
            if bits[index / 8] & mask != 0 { token.labels.append(pattern) }
        }
        return token
    }

    private static func digest(of patterns: [String]) -> String {
        Base64URL.encode(Digest(of: patterns.joined(separator: "\n").utf8).bytes)
    }
}
