import ChunkStore
import Gossip
import Support

/// An entry of a node's inventory (Sources/Gossip/wire-formats.md, "Inventories").
package enum InventoryItem: Hashable, Sendable {
    case blob(Digest)
    /// A name with any content.
    case reference(ReferenceName)
    /// A mutable name with one particular digest, as a fingerprint of both.
    case target(UInt64)
    /// A parked download of a blob.
    case partial(Digest)

    /// Returns the item that shows that a node can serve this very reference, or nil if it is not shared.
    /// Releases up to 0.5.0 announce it only for immutable names.
    package init?(serving reference: Reference, _ kind: SharedName) {
        guard reference.verified != .unverified else { return nil }
        switch kind {
        case .own: return nil
        case .immutable, .link: self = .reference(reference.name)
        case .mutable:
            let hash = Digest(of: "\(reference.name)\n\(reference.digest)".utf8)
            self = .target(hash.bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
        }
    }

    package func id(secret: ClusterSecret) -> InventoryID {
        switch self {
        case .blob(let digest): InventoryID(blob: digest, secret: secret)
        case .partial(let digest): InventoryID(partial: digest, secret: secret)
        case .reference(let name): InventoryID(reference: name, secret: secret)
        case .target(let fingerprint):
            (try? ReferenceName("target/\(fingerprint)")).map { InventoryID(reference: $0, secret: secret) }
                ?? InventoryID(rawValue: fingerprint)
        }
    }
}
