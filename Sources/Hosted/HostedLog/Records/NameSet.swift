import Support

/// The patterns that sites use in one scope. Sites with the same patterns share its records, and each adds only a
/// membership (Sources/ChunkStore/store-format.md#protections).
///
/// Release 0.4.0 stores and forwards these records, but honors only the plain copy of each pattern, which all sets share.
package struct NameSet: Sendable {
    fileprivate static let partPrefix = "names:"
    static let membershipPrefix = "set:"
    /// The `node` of the plain copies.
    package static let copyNode = "sites"
    /// Leaves room in a record's name for the longest scope.
    private static let partLimit = 700

    package let id: String
    /// The records that list the patterns.
    package let parts: [HostedProtection]
    private let scope: HostedGroup

    /// - Parameter patterns: printable ASCII without spaces, of at most 600 bytes each.
    package init(_ patterns: Set<String>, in scope: HostedGroup) {
        let sorted = patterns.sorted()
        let id = String(
            Digest(of: ([scope.description] + sorted).joined(separator: "\n").utf8).hex.prefix(32))
        var texts: [String] = []
        for (previous, pattern) in zip([""] + sorted, sorted) {
            let shared = zip(previous.utf8, pattern.utf8).prefix { $0 == $1 }.count
            let entry = " \(shared)," + String(decoding: pattern.utf8.dropFirst(shared), as: UTF8.self)
            if let last = texts.last, last.utf8.count + entry.utf8.count <= Self.partLimit {
                texts[texts.count - 1] += entry
            } else {
                texts.append("\(Self.partPrefix)0,\(pattern)")
            }
        }
        self.id = id
        self.scope = scope
        parts = texts.map { HostedProtection(.use, in: scope, $0, node: id) }
    }

    /// Returns the record which says that a site's node uses this set.
    package func membership(node: String, site: String) -> HostedProtection {
        HostedProtection(.use, in: scope, Self.membershipPrefix + id, node: node, label: site)
    }
}

extension HostedProtection {
    /// Whether the record lists patterns of a `NameSet`. Its `node` is then the set's ID.
    package var isSetPart: Bool { kind == .use && text.utf8.starts(with: NameSet.partPrefix.utf8) }

    /// The ID of the `NameSet` if the record is a membership.
    package var joinedSet: String? {
        let prefix = NameSet.membershipPrefix.utf8
        guard kind == .use, text.utf8.starts(with: prefix) else { return nil }
        return String(decoding: text.utf8.dropFirst(prefix.count), as: UTF8.self)
    }

    var plainCopies: [HostedProtection] {
        texts.map { HostedProtection(.use, in: scope, $0, node: NameSet.copyNode, label: "a site") }
    }

    /// The patterns in a part of a `NameSet`, or else the text.
    package var texts: [String] {
        guard isSetPart else { return [text] }
        var pattern: [UInt8] = []
        return text.utf8.dropFirst(NameSet.partPrefix.utf8.count).split(separator: UInt8(ascii: " ")).map {
            entry in
            let digits = entry.prefix { $0 != UInt8(ascii: ",") }
            let shared = UInt16(String(decoding: digits, as: UTF8.self)) ?? 0
            pattern = Array(pattern.prefix(Int(shared))) + entry.dropFirst(digits.count + 1)
            return String(decoding: pattern, as: UTF8.self)
        }
    }
}
