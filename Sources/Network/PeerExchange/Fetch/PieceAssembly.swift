internal import FetchPlanning
internal import Gossip

/// Joins the parts in which the pieces of one transfer arrive, and remembers who sent them.
struct PieceAssembly {
    /// A complete piece that is not verified yet.
    struct Piece: Sendable {
        let number: Int
        var parts: PartialPiece
        /// Whether some parts are from an earlier transfer.
        var isResumed = false
        fileprivate var attempt = 0

        /// The member that sent every byte in this transfer.
        var soleSender: NodeID? {
            let senders = parts.senders
            return isResumed || senders.count != 1 ? nil : senders.keys.first
        }
    }

    private let size: Int64
    private let arriving: ArrivingBytes?
    private var begun: [Int: Piece] = [:]
    /// The bytes of each piece that `arriving` counts.
    private var shown: [Int: Int64] = [:]
    /// The pieces from several members that have failed verification, until their correct bytes are known.
    private var rejected: [Int: PartialPiece] = [:]

    init(size: Int64, arriving: ArrivingBytes?) { (self.size, self.arriving) = (size, arriving) }

    /// Continues a piece that an earlier transfer has left.
    mutating func resume(_ number: Int, with parts: PartialPiece) {
        begun[number] = Piece(number: number, parts: parts, isResumed: true)
    }

    /// Adds a response to its piece.
    /// - Returns: the piece, if the response is its last.
    mutating func add(_ bytes: [UInt8], for query: PeerTransferState.Query, isLast: Bool) -> Piece? {
        let (request, number) = (query.request, query.request.piece)
        var piece =
            begun.removeValue(forKey: number).flatMap { $0.attempt == request.attempt ? $0 : nil }
            ?? Piece(
                number: number, parts: PartialPiece(PieceList.range(of: number, size: size)),
                attempt: request.attempt)
        piece.parts.digest = query.digest
        piece.parts.add(bytes, at: request.range.lowerBound, from: request.node)
        if isLast { return piece }
        begun[number] = piece
        arriving?.hold(piece.parts)
        arriving?.add(piece.parts.count - (shown.updateValue(piece.parts.count, forKey: number) ?? 0))
        return nil
    }

    /// Returns the earlier bytes of a piece among which some are wrong.
    func suspect(of number: Int) -> PartialPiece? { rejected[number] }

    /// Records the end of a piece's verification.
    mutating func settle(_ piece: Piece, isRight: Bool) {
        hide(piece.number)
        if isRight {
            rejected[piece.number] = nil
        } else if piece.isResumed {
            // The earlier parts may belong to another piece list, so only the verified body can judge them.
            arriving?.markSuspect(piece.parts)
        } else if piece.soleSender == nil {
            rejected[piece.number] = piece.parts
        }
    }

    /// Ends the transfer.
    /// - Returns: the incomplete pieces, which any source may resume.
    mutating func finish() -> [PartialPiece] {
        for number in Array(shown.keys) { hide(number) }
        for parts in rejected.values { arriving?.markSuspect(parts) }
        return begun.sorted { $0.key > $1.key }.map(\.value.parts).filter { !$0.gaps.isEmpty }
    }

    private mutating func hide(_ number: Int) {
        guard let count = shown.removeValue(forKey: number) else { return }
        arriving?.add(-count)
        arriving?.release(PartialPiece(PieceList.range(of: number, size: size)))
    }
}
