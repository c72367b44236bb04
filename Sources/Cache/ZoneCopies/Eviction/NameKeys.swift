internal import ChunkStore
internal import PullThrough
internal import Support

/// Compares the names that two nodes have for a blob. A neighbor's copy replaces this node's only if it serves
/// the same requests.
struct NameKeys: Sendable {
    /// The key of a blob that may be requested by its digest alone.
    private static let publicContent: UInt64 = 0

    let names: SharedNames

    /// Whether any public copy of the blob serves this reference, as it does for the layer of a public image.
    func isServedByDigest(_ reference: Reference) -> Bool {
        reference.access == .public && names.kind(of: reference.name) == .link
    }

    /// Returns the keys that a neighbor needs to replace a blob with these references.
    func needed(by references: [Reference]) -> [UInt64] {
        Set(references.map { isServedByDigest($0) ? Self.publicContent : Self.key(of: $0.name) }).sorted()
    }

    /// Returns the keys under which this node serves a blob with these references to a peer.
    func served(by references: [Reference], includesPrivate: Bool) -> Set<UInt64> {
        var keys = Set<UInt64>()
        for reference in shared(references) where reference.access == .public || includesPrivate {
            keys.insert(Self.key(of: reference.name))
            if reference.access == .public, reference.verified == .verified,
                names.kind(of: reference.name) != .mutable
            {
                keys.insert(Self.publicContent)
            }
        }
        return keys
    }

    /// Returns the references that peers may fetch.
    func shared(_ references: [Reference]) -> [Reference] {
        references.filter { InventoryItem(serving: $0, names.kind(of: $0.name)) != nil }
    }

    private static func key(of name: ReferenceName) -> UInt64 {
        Digest(of: name.text.utf8).bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
