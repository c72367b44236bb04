import Support

/// The name of a reference that belongs to a former identity of the node: `withheld/<owner>/<name>`. No protocol serves
/// such a name (Sources/ChunkStore/store-format.md).
package struct WithheldName: Sendable {
    static let prefix = "withheld/"

    let owner: String
    /// The name under which the reference was served.
    package let original: ReferenceName

    /// Returns nil for any other name.
    package init?(_ name: ReferenceName) {
        let parts = name.text.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 2)
            .map { String(decoding: $0, as: UTF8.self) }
        guard name.text.hasPrefix(Self.prefix), parts.count == 3, let original = try? ReferenceName(parts[2])
        else { return nil }
        owner = parts[1]
        self.original = original
    }

    /// - Parameter owner: must not contain a slash.
    static func prefix(of owner: String) -> String { "\(prefix)\(owner)/" }
}
