import Support

/// SHA-256's state at the end of each piece of a blob, so that any piece can be verified alone
/// (Sources/ChunkStore/store-format.md). The entry of the last piece is the digest.
package struct PieceStates: Sendable, Equatable {
    package static let pieceLength: Int64 = 1 << 20
    /// The state before the first piece.
    package static let initial = SHA256().chainingValue

    /// For a growing blob, the states of the pieces that have been hashed.
    package let ends: [[UInt8]]

    package static func pieceCount(of size: Int64) -> Int {
        Int(size / pieceLength) + (size % pieceLength > 0 ? 1 : 0)
    }

    package static func range(of piece: Int, size: Int64) -> Range<Int64> {
        let start = Int64(piece) * pieceLength
        return start..<min(size, start + pieceLength)
    }

    func start(of piece: Int) -> [UInt8] { piece == 0 ? Self.initial : ends[piece - 1] }
}

/// The result of hashing one piece from a given state. It proves nothing about that state.
package struct PieceStep: Sendable {
    let range: Range<Int64>
    let start: [UInt8]
    let hasher: DigestHasher

    /// - Precondition: `offset` is the start of a piece, and `start` has 32 bytes.
    package init(_ bytes: some ByteSource, at offset: Int64, from start: [UInt8]) {
        var hasher = DigestHasher(resuming: start, after: offset)
        bytes.withBytes { hasher.update($0) }
        range = offset..<offset + Int64(bytes.count)
        self.start = start
        self.hasher = hasher
    }

    /// The digest of a blob that ends with this piece.
    package var digest: [UInt8] { hasher.finalize().bytes }

    /// Returns whether the piece leads to an entry of `PieceStates`.
    package func reaches(_ end: [UInt8]) -> Bool {
        range.length == PieceStates.pieceLength && hasher.chainingValue == end || digest == end
    }
}
