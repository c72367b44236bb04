import ChunkStore
import Support

/// A receiver's result for one offered copy. The raw values are sent to peers.
package enum CopyOutcome: UInt8, Hashable, Sendable {
    case stored = 0
    /// The receiver already has the item.
    case held = 1
    /// The receiver keeps a newer, wider or pinned value under the name.
    case superseded = 2
    /// The receiver is downloading the item for a client, or waits for the rest of a tag's image.
    case arriving = 3
    case noRoom = 4
    /// The receiver's settings, its trust or the verification rule the copy out.
    case refused = 5
    /// A later attempt may succeed.
    case failed = 6

    /// Whether the zone has one more copy at the receiver.
    package var counts: Bool { rawValue <= Self.arriving.rawValue }
}

/// The newest signed tree head of a checksum database, under which its records and tiles are verified.
package struct CopiedTreeHead: Hashable, Sendable {
    package let database: String
    package let note: [UInt8]

    package init(database: String, note: [UInt8]) { (self.database, self.note) = (database, note) }
}

/// How a cached name is copied. A receiver works in this order, because each kind can depend on the earlier ones.
package enum CopyKind: Int, CaseIterable, Sendable {
    /// A record or tile of a checksum database.
    case proof
    /// Content that the receiver verifies.
    case content
    /// A mutable name, which the receiver takes over from a trusted statement.
    case statement
}

/// The protocol-specific part of copying (Sources/Cache/copies.md). It never contacts an upstream.
package protocol CopyIntake: Sendable {
    /// Returns nil unless this node would serve the name from its cache. Hosted content and content that the
    /// policy denies are not copied.
    func kind(of name: ReferenceName) -> CopyKind?

    /// Fetches, verifies and stores a proof or content.
    /// - Parameter offered: the neighbor's claim.
    /// - Throws: if the bytes cannot be fetched or stored.
    func receive(_ offered: Reference, from source: CopySource) async throws -> CopyOutcome

    func treeHeads(includingPrivate: Bool) -> [CopiedTreeHead]

    /// Verifies a neighbor's tree heads against this node's, and advances to the newer ones.
    func merge(_ heads: [CopiedTreeHead], from source: CopySource) async

    /// Starts to serve the records that were received.
    func finish(from source: CopySource) async
}
