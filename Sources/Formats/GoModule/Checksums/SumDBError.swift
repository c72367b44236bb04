import Support

/// The reason why a checksum database's response failed verification.
public enum SumDBError: Error, Hashable, Sendable, CustomStringConvertible {
    case note(NoteError)
    case malformedHead(String)
    case malformedLookup(String)
    /// The signed tree does not cover the record.
    case recordBeyondTree(record: Int64, size: Int64)
    /// The tree has a different record at that index.
    case recordNotInTree(record: Int64)
    /// The record is in the tree, but is not about the requested module.
    case recordOfAnother(ModuleIdentity)
    case wrongTileSize(Tile, found: Int)
    /// The tiles do not hash to the signed root, so at least one of them is wrong.
    case inconsistentTiles(size: Int64)
    /// The database signed two inconsistent trees, which proves that it misbehaves.
    case fork(SumDBFork)

    /// Whether the error proves that the database, or someone with its key, showed different trees to
    /// different clients, as opposed to a transmission error.
    public var isSecurityIncident: Bool { if case .fork = self { true } else { false } }

    public var description: String {
        switch self {
        case .note(let error): "\(error)"
        case .malformedHead(let text): "\(QuotedText(text)) is not a valid checksum database tree head"
        case .malformedLookup(let reason): "malformed checksum database lookup response: \(reason)"
        case .recordBeyondTree(let record, let size):
            "checksum database record \(record) cannot be in the signed tree of \(size) records"
        case .recordNotInTree(let record): "checksum database record \(record) does not match the signed tree"
        case .recordOfAnother(let module): "the checksum database's record has no entry for \(module)"
        case .wrongTileSize(let tile, let found):
            "checksum database data is corrupt: \(tile) has \(found) bytes instead of \(tile.byteCount ?? 0)"
        case .inconsistentTiles(let size):
            "the checksum database tiles (blocks of hashes) are corrupt or forged: they do not match the signed tree of \(size) records"
        case .fork(let fork): fork.description
        }
    }
}

/// Two signed trees that contradict each other.
public struct SumDBFork: Error, Hashable, Sendable, CustomStringConvertible {
    public let older: SignedTreeHead
    public let newer: SignedTreeHead
    /// The hash of the first `older.size` records according to the newer tree.
    public let found: TreeHash
    /// The proof that `found` belongs to the newer tree (RFC 6962, section 2.1.2); empty if the trees have
    /// the same size.
    public let proof: [TreeHash]

    /// The full report for the operator, including both notes.
    public var description: String {
        """
        SECURITY: the checksum database has signed two trees that contradict each other
        older tree:
        \(String(decoding: older.note, as: UTF8.self))
        newer tree:
        \(String(decoding: newer.note, as: UTF8.self))
        the newer tree's hash of its first \(older.size) records: \(found)
        proof: \(proof.map(\.description).joined(separator: " "))
        """
    }
}
