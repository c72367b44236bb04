import PeerExchange
import Support

/// Cuts a body that is assembled from a delta into pieces, and writes each one once it matches its signed digest.
final class PieceWriter {
    /// Stores a verified piece at its offset in the body.
    typealias Output = (_ piece: [UInt8], _ offset: Int64) async throws -> Void

    private let size: Int64
    private let pieces: [[UInt8]]
    private let output: Output
    private let onMismatch: () -> Void
    private var pending: [UInt8] = []
    private var offset: Int64 = 0

    /// - Parameters:
    ///   - pieces: the SHA-256 digests of all pieces.
    ///   - onMismatch: called before a piece is rejected with `PeerFailure.malformed`.
    init(size: Int64, pieces: [[UInt8]], output: @escaping Output, onMismatch: @escaping () -> Void = {}) {
        (self.size, self.pieces) = (size, pieces)
        self.output = output
        self.onMismatch = onMismatch
    }

    /// Appends the next bytes of the body.
    func write(_ bytes: [UInt8]) async throws {
        pending += bytes
        while pending.count >= PeerExchange.pieceLength { try await writePiece() }
    }

    /// Writes the last, shorter piece, if there is one.
    func finish() async throws { if !pending.isEmpty { try await writePiece() } }

    private func writePiece() async throws {
        let piece = Array(pending.prefix(Int(PeerExchange.pieceLength)))
        let number = Int(offset / PeerExchange.pieceLength)
        guard number < pieces.count, offset + Int64(piece.count) <= size,
            Digest(.sha256, of: piece).bytes == pieces[number]
        else {
            onMismatch()
            throw PeerFailure.malformed(
                "the data rebuilt by the delta transfer does not match the peer's checksums")
        }
        try await output(piece, offset)
        offset += Int64(piece.count)
        pending.removeFirst(piece.count)
    }
}
