import Support

/// A statement that limits deletions. It is the key of a record, so it travels as far as tombstones do
/// (docs/hosting/hosting.md).
package struct HostedProtection: Hashable, Sendable, CustomStringConvertible {
    package enum Kind: String, Sendable {
        /// An operator has pinned the pattern.
        case pin
        /// A rollout or `[keep]` on the node uses the names that match the pattern. See also `NameSet`.
        case use
        /// The pattern is one of the node's `immutable_tags`.
        case immutable
        /// The node's retention settings have this fingerprint.
        case rules
        /// An operator has confirmed large deletions in the repository, under the settings with this fingerprint.
        case confirmation
    }

    package let kind: Kind
    /// A `HostedGroup.scope`.
    package let scope: HostedGroup
    /// The pattern or fingerprint.
    package let text: String
    /// The key of the node that makes the statement; empty for an operator's.
    package let node: String
    /// The feature of a `use`, the repository of a `confirmation`, or the node's name.
    package let label: String

    package init(_ kind: Kind, in scope: HostedGroup, _ text: String, node: String = "", label: String = "") {
        self.kind = kind
        self.scope = scope
        self.text = text
        self.node = node
        self.label = label
    }

    package var description: String { "\(kind.rawValue) \(text) in \(scope) \(label) \(node)" }

    /// Whether a record can hold the statement.
    package var isEncodable: Bool {
        encodedName.utf8.count <= HostedKey.nameLimit && Self(encodedName: encodedName) == self
    }

    /// Release 0.3.0 rejects a whole message or segment for an unknown kind of key, but skips a record with an invalid
    /// name. A protection is therefore encoded as a blob of such a repository.
    var encodedName: String {
        ["", kind.rawValue, scope.description, text, node, label].joined(separator: "\n")
    }

    init?(encodedName name: String) {
        let newline = UInt8(ascii: "\n")
        guard name.utf8.first == newline else { return nil }
        let fields = name.utf8.split(separator: newline, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard fields.count == 6, let kind = Kind(rawValue: fields[1]) else { return nil }
        self.init(
            kind, in: fields[2] == HostedGroup.allModules.description ? .allModules : .repository(fields[2]),
            fields[3], node: fields[4], label: fields[5])
    }

    static let encodedDigest = Digest(of: [UInt8]())
}

extension HostedGroup {
    package static let allModules = HostedGroup.module("*")

    /// The group of the protections that apply to this one: its registry, or all modules.
    package var scope: HostedGroup { registry.map { .repository(String($0)) } ?? .allModules }
}
