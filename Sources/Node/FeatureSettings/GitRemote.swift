import Support

/// The reason why a string is not an acceptable git repository URL.
public struct GitRemoteError: Error, Equatable, CustomStringConvertible {
    public let text: String
    public let reason: String

    package init(text: String, reason: String) { (self.text, self.reason) = (text, reason) }

    public var description: String { "\(QuotedText(text)) is not a valid git repository URL: \(reason)" }
}

/// The URL of a git repository: `https://host/path`, `ssh://git@host/path` or `file:///path`. It contains
/// nothing that git would interpret as an option, a program or a password.
public struct GitRemote: Hashable, Sendable, CustomStringConvertible {
    public enum Scheme: String, Sendable, CaseIterable {
        case https
        case ssh
        case file
    }

    public let text: String
    public let scheme: Scheme
    /// The host in lowercase and without the port; empty for a file URL.
    public let host: String

    /// - Throws: `GitRemoteError`
    public init(_ text: String) throws(GitRemoteError) {
        func refused(_ reason: String) -> GitRemoteError { GitRemoteError(text: text, reason: reason) }
        guard text.utf8.count <= 2048 else { throw refused("it is longer than 2048 bytes") }
        guard text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f && $0 != UInt8(ascii: "\\") }) else {
            throw refused("it contains a space, a control character, a backslash or a non-ASCII character")
        }
        guard let scheme = Scheme.allCases.first(where: { text.hasPrefix("\($0.rawValue)://") }) else {
            throw refused("it must begin with https://, ssh:// or file:///")
        }
        let rest = text.dropFirst(scheme.rawValue.count + 3)
        let authority = rest.prefix { $0 != "/" }
        var host = authority[...]
        if let at = authority.lastIndex(of: "@") {
            guard scheme == .ssh, !authority[..<at].contains(":"), !authority.hasPrefix("-") else {
                throw refused(
                    "it contains a user name or password; configure credentials in git instead (git help credentials)"
                )
            }
            host = authority[authority.index(after: at)...]
        }
        if !host.hasPrefix("["), let colon = host.lastIndex(of: ":") {
            guard let port = Int(host[host.index(after: colon)...]), (1...65535).contains(port) else {
                throw refused("put a slash before the path: ssh://git@host/path")
            }
            host = host[..<colon]
        }
        let isName = host.utf8.allSatisfy {
            ASCII.isAlphanumeric($0) || [0x2d, 0x2e, 0x5f, 0x3a, 0x5b, 0x5d].contains($0)
        }
        guard host.isEmpty == (scheme == .file), isName, !host.hasPrefix("-") else {
            throw refused(scheme == .file ? "write file:///path" : "it has no host")
        }
        guard rest.count > authority.count + 1 else { throw refused("it has no repository path") }
        (self.text, self.scheme, self.host) = (text, scheme, host.lowercased())
    }

    /// The scheme, host and port.
    package var server: String {
        let authority = text.dropFirst(scheme.rawValue.count + 3).prefix { $0 != "/" }
        return "\(scheme.rawValue)://\(authority.split(separator: "@").last ?? "")"
    }

    public var description: String { text }
}
