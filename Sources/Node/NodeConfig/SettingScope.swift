import Glibc

/// Whether the head office may set a key (docs/sites.md).
enum SettingScope {
    /// Free text, which may name anything. It stays local until its key is given a more specific kind.
    case unclassified
    /// A file, a command or a secret.
    case local
    case distributable
    /// Distributable, except for the strings for which the closure returns a reason.
    case checked((String) -> String?)

    private static let remedy = "set it in the node's own configuration"

    /// The keys and tables that identify a node, that its profile provides, or that cut it off by definition.
    private static let nodeKeys = [
        "node", "tls.names", "upstream.parent", "fleet.site", "fleet.labels", "fleet.trusted_keys",
        "fleet.report", "fleet.accept_settings", "cluster.listen", "cluster.advertise", "cluster.member",
        "cluster.revocation_max_age",
    ]

    /// The keys and tables that choose where the node uses its Git or AWS credentials.
    private static let credentialKeys = ["go.git", "bucket.url", "bucket.endpoint"]

    /// These endings make a key local even if it has been given the wrong kind.
    private static let localEndings = [
        "file", "files", "dir", "path", "command", "helper", "secret", "password", "token", "env", "variable",
    ]

    /// Returns why no value of the key can be distributed, or nil.
    func refusal(ofKey key: String) -> String? {
        func covers(_ name: String) -> Bool { key == name || key.hasPrefix(name + ".") }
        if Self.credentialKeys.contains(where: covers) {
            return "cannot be distributed, because it uses the node's credentials; \(Self.remedy)"
        }
        if Self.nodeKeys.contains(where: covers) {
            return "cannot be distributed, because it belongs to the node or to its enrollment"
        }
        let ending = String(key.split { $0 == "." || $0 == "_" }.last ?? "")
        switch self {
        case .distributable, .checked: if !Self.localEndings.contains(ending) { return nil }
        case .unclassified, .local: break
        }
        return "cannot be distributed, because it concerns a file, a command or a secret; \(Self.remedy)"
    }

    /// Returns why the value cannot be distributed, or nil. The reason never quotes the value.
    func refusal(of value: TOMLNode.Value) -> String? {
        switch value {
        case .list(let items): return items.lazy.compactMap { refusal(of: $0.value) }.first
        case .string(let text):
            var reason = Self.hasLogin(text) ? Self.loginReason : nil
            if case .checked(let check) = self { reason = reason ?? check(text) }
            return reason.map { "cannot be distributed with \($0); \(Self.remedy)" }
        default: return nil
        }
    }

    private static let loginReason = "a user name or password in a URL"

    private static func hasLogin(_ text: String) -> Bool {
        text.split(separator: "://", omittingEmptySubsequences: false).dropFirst().contains { rest in
            rest.prefix { $0 != "/" && $0 != " " }.contains("@")
        }
    }

    /// A proxy's URL may lack the scheme, and its password may contain a slash.
    static var proxy: SettingScope { .checked { $0.contains("@") ? loginReason : nil } }

    static var urlWithQuery: SettingScope {
        .checked { $0.contains("?") ? "a query string, which may contain a token" : nil }
    }

    /// Images and modules, but not the files that list them. A relative name is read as a file if one exists.
    static var contentNames: SettingScope {
        .checked { text in
            let isFile =
                text.hasPrefix("/") || [".yaml", ".yml"].contains(where: text.hasSuffix)
                || text.contains { $0 == "." || $0 == "/" } && access(text, F_OK) == 0
            return isFile ? "the name of a file" : nil
        }
    }
}
