import Glibc

/// The nodes on which a key applies if the head office distributes it (docs/fleet/sites.md). `SettingScope+Keys.swift`
/// declares the scope of each key. The cases are ordered from the most to the least open.
enum SettingScope: Int, Comparable, Encodable, Sendable {
    case everyNode
    /// The key changes where the node connects, or who gets private content. It is harmless only on a node that has
    /// nothing which the head office does not already have.
    case withoutOwnSources
    /// The key gives a third party a role or trust, or puts the node's credentials to another use. It applies only with
    /// `fleet.unrestricted_settings`.
    case unrestricted
    /// A file, a command, a secret, or a part of the node's identity.
    case local

    static let optIn = "fleet.unrestricted_settings = true"
    private static let remedy = "set it in the node's own configuration"

    static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }

    func encode(to encoder: any Encoder) throws { try "\(self)".encode(to: encoder) }

    /// A key that is not declared is local.
    init(of key: String) { self = Self.declared(key) ?? .local }

    /// Returns the declared scope of a key, or that of a table's most open key.
    static func declared(_ name: String) -> SettingScope? { scopes[name] }

    private static let scopes: [String: SettingScope] = {
        var scopes: [String: SettingScope] = [:]
        for (key, scope) in keys {
            let path = key.split(separator: ".")
            for end in 1...path.count {
                let name = path.prefix(end).joined(separator: ".")
                scopes[name] = min(scopes[name] ?? scope, scope)
            }
        }
        return scopes
    }()

    /// Returns why a key of this scope cannot be distributed, or nil if it can.
    /// - Parameter permitted: the least open scope that is accepted.
    func refusal(permitting permitted: SettingScope) -> String? {
        guard self > permitted else { return nil }
        if self == .local {
            return
                "cannot be distributed, because it concerns a file, a command, a secret or the node's identity; "
                + Self.remedy
        }
        return "cannot be distributed, because it can give access to the node's credentials or content; "
            + "\(Self.remedy), or set \(Self.optIn) at the head office and on the node"
    }

    /// Returns why a value of a distributable key cannot be distributed, or nil. The reason never quotes the value.
    static func refusal(of value: TOMLNode.Value, for key: String) -> String? {
        switch value {
        case .list(let items): items.lazy.compactMap { refusal(of: $0.value, for: key) }.first
        case .string(let text):
            defect(of: text, for: key).map { "cannot be distributed with \($0); \(remedy)" }
        default: nil
        }
    }

    private static func defect(of text: String, for key: String) -> String? {
        // A proxy's URL may lack the scheme, and its password may contain a slash.
        if hasLogin(text) || key == "upstream.proxy" && text.contains("@") {
            return "a user name or password in a URL"
        }
        switch key {
        case "policy.webhook", "vulndb.url":
            return text.contains("?") ? "a query string, which may contain a token" : nil
        case "keep.images", "warm.what": return isFile(text) ? "the name of a file" : nil
        default: return nil
        }
    }

    private static func hasLogin(_ text: String) -> Bool {
        text.split(separator: "://", omittingEmptySubsequences: false).dropFirst().contains { rest in
            rest.prefix { $0 != "/" && $0 != " " }.contains("@")
        }
    }

    /// In a list of images and modules, a relative name is read as a file if one exists.
    private static func isFile(_ text: String) -> Bool {
        text.hasPrefix("/") || [".yaml", ".yml"].contains(where: text.hasSuffix)
            || text.contains { $0 == "." || $0 == "/" } && access(text, F_OK) == 0
    }
}
