internal import ChunkStore
internal import Support

/// The comparison of a piece with its checksum from `PieceList.checksums`.
struct PieceCheck {
    let isRight: Bool
    /// A hash of the bytes, which is the same for the same bytes and checksum.
    let actual: [UInt8]
    /// Spares the ingest a second pass over the bytes.
    let step: PieceStep?

    /// - Parameter offset: the start of the piece in its body.
    init(_ bytes: [UInt8], at offset: Int64, against checksum: [UInt8]) {
        guard checksum.count == 2 * PieceList.digestByteCount else {
            let digest = SHA256.hash(bytes)
            isRight = digest == checksum
            actual = digest
            step = nil
            return
        }
        let made = PieceStep(bytes, at: offset, from: Array(checksum.prefix(PieceList.digestByteCount)))
        isRight = made.reaches(Array(checksum.suffix(PieceList.digestByteCount)))
        actual = made.digest
        step = made
    }
}
