import HostedLog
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

    /// Returns the pins that match a tag or manifest.
    package func pins(of key: HostedKey) -> [String] {
        guard !exact.isEmpty else { return [] }
        let name = "oci/\(key)"
        return (exact.contains(name) ? [name] : []) + patterns.filter { $0.matches(name) }.map(\.text)
    }
}
