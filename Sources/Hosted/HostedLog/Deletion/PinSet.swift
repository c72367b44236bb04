import Support

/// Pin patterns, prepared for matching many hosted names. Most pins name one image, and those cost nothing per name.
package struct PinSet: Sendable {
    private let exact: Set<String>
    private let patterns: [TextPattern]

    package init(_ pins: some Sequence<String>) {
        exact = Set(pins)
        patterns = exact.filter { $0.utf8.contains { $0 == UInt8(ascii: "*") || $0 == UInt8(ascii: "?") } }
            .sorted().map { TextPattern($0) }
    }

    var isEmpty: Bool { exact.isEmpty }

    /// Returns the pins that match a tag, a digest or a file of a module version.
    package func pins(of key: HostedKey) -> [String] {
        guard !isEmpty else { return [] }
        let names =
            key.group.registry == nil ? ["info", "mod", "zip"].map { "go/\(key).\($0)" } : ["oci/\(key)"]
        return names.filter(exact.contains)
            + patterns.filter { names.contains(where: $0.matches) }.map(\.text)
    }

    /// Whether a pin may match a name that starts with `prefix`.
    package static func mayMatch(_ pin: String, prefix: String) -> Bool {
        zip(pin.utf8.prefix { $0 != UInt8(ascii: "*") && $0 != UInt8(ascii: "?") }, prefix.utf8)
            .allSatisfy { $0 == $1 }
    }
}

extension HostedGroup {
    /// The beginning of the group's reference names, which pins match.
    package var referencePrefix: String { (registry == nil ? "go/" : "oci/") + description }
}
