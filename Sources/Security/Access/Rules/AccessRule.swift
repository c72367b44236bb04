import Upstream

/// An access rule, which grants an audience a level of access to some content.
public struct AccessRule: Hashable, Sendable {
    /// The clients to which a rule applies.
    public enum Audience: Hashable, Sendable {
        /// Every client that can connect.
        case anyone
        /// Every user and token of the node.
        case users
        /// Users and tokens of this role or a higher one.
        case role(AccessRole)
        case user(String)
        case token(String)
        /// Clients with a label that matches this pattern, such as `group:corp/developers`
        /// (docs/access.md).
        case label(String)
    }

    /// The level of access that a rule grants.
    public enum Grant: String, Hashable, Sendable, CaseIterable {
        case nothing
        /// Content that anyone could fetch from the upstream without credentials.
        case `public`
        /// Public content, and content that was or would be fetched with the node's credentials.
        case `private`
        /// Private content, and pushing where the node accepts pushes.
        case push
        /// Pushing, and deleting from hosted registries.
        case delete
    }

    public var content: [ContentPattern]
    public var who: [Audience]
    public var grant: Grant

    public init(_ content: [ContentPattern], _ who: [Audience], _ grant: Grant) {
        self.content = content
        self.who = who
        self.grant = grant
    }
}

extension AccessRule.Audience {
    /// Parses `anyone`, `users`, `role:<role>`, `user:<name>` and `token:<name>`.
    public init?(parsing text: String) {
        switch text {
        case "anyone": self = .anyone
        case "users": self = .users
        default:
            guard let colon = text.firstIndex(of: ":") else { return nil }
            let name = String(text[text.index(after: colon)...])
            guard !name.isEmpty else { return nil }
            switch text[..<colon] {
            case "role":
                guard let role = AccessRole(name: name) else { return nil }
                self = .role(role)
            case "user": self = .user(name)
            case "token": self = .token(name)
            case "oidc", "cert", "site": self = .label(text)
            case "group" where name.contains("/"), "claim" where name.contains("/") && name.contains("="):
                self = .label(text)
            case "network" where IPNetwork(name) != nil: self = .label(text)
            default: return nil
            }
        }
    }
}

extension AccessRule.Audience {
    /// The spelling used in the configuration.
    package var text: String {
        switch self {
        case .anyone: "anyone"
        case .users: "users"
        case .role(let role): "role:\(role.name)"
        case .user(let name): "user:\(name)"
        case .token(let name): "token:\(name)"
        case .label(let pattern): pattern
        }
    }
}

extension AccessRole {
    /// The spelling used in the configuration: `viewer`, `deployer`, `operator` or `admin`.
    public var name: String { "\(self)" }

    public init?(name: String) {
        guard let role = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = role
    }
}

/// A client that rules can tell from others.
package struct Principal: Hashable, Sendable {
    enum Kind: String, Hashable, Sendable {
        case user, token
        /// Authenticated by an OIDC provider.
        case external = "identity"
        /// Known only by its client certificate.
        case certificate
        /// Known only by its network.
        case client
        /// A node of an enrolled site.
        case site
        /// A client node, to which the rules apply as to a client without a login at its address.
        case clientNode = "client node"
    }

    let kind: Kind
    package let name: String
    /// Nil for a client that only the rules with its labels apply to.
    package let role: AccessRole?
    package var labels: [String] = []
    /// The prefixes of the labels that the client may or may not have, such as `network:`.
    package var unknownLabels: [String] = []

    /// The name used in logs and responses.
    package var description: String { "\(kind.rawValue) \(name)" }

    func has(_ least: AccessRole) -> Bool { role?.includes(least) == true }
}

extension Principal {
    package init(external name: String, role: AccessRole?, labels: [String]) {
        self.init(kind: .external, name: name, role: role, labels: labels)
    }
}

/// A person with a password.
public struct AccessUser: Hashable, Sendable {
    public var name: String
    public var role: AccessRole
    public var password: PasswordHash

    public init(name: String, role: AccessRole, password: PasswordHash) {
        self.name = name
        self.role = role
        self.password = password
    }
}
