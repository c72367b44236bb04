import ChunkStore
import PeerExchange
import Synchronization

/// The bytes that a download already has beyond the offset at which a source resumes it.
///
/// Peers send pieces in any order, so an interrupted transfer leaves whole and partial pieces behind a gap.
/// The source is asked only for the gap, because the rest of its response would cross the WAN a second time.
struct ReceivedParts {
    /// Fewer bytes than this are fetched again, which saves a request.
    private static let worthKeeping: Int64 = 32 << 10

    private let download: Download
    private let ingest: Ingest?
    private let offset: Int64
    private let transfer: TransferKey
    private let pieces: PartialPieceStore

    /// - Parameter attempt: the request that is about to be sent to a source.
    /// - Returns: nil if its response cannot be combined with bytes from peers.
    init?(of download: Download, _ ingest: Ingest?, before attempt: SourcePlan.Attempt) {
        guard let expected = download.request.expected, download.prefersPeers, attempt.to == nil,
            attempt.from == ingest?.contiguousEnd ?? 0, download.relay == nil,
            let pieces = download.coordinator.peers?.begunPieces
        else { return nil }
        (self.download, self.ingest, offset) = (download, ingest, attempt.from)
        (transfer, self.pieces) = (.digest(expected), pieces)
    }

    private var pieceStart: Int64 { offset / PeerExchange.pieceLength * PeerExchange.pieceLength }

    /// Takes the partial piece at the offset, if there is a usable one.
    func pieceRemainder() async -> PieceRemainder? {
        let start = pieceStart
        guard var piece = pieces.remove(transfer, at: start) else { return nil }
        if start < offset {
            guard let head = try? await ingest?.read(start..<offset) else { return nil }
            piece.add(head, at: start)
        }
        guard piece.count > offset - start, !piece.gaps.isEmpty else { return nil }
        return PieceRemainder(piece, from: offset, of: download, transfer, pieces)
    }

    /// The start of the next stored range or partial piece, or nil if the gap reaches the end of the body.
    var gapEnd: Int64? {
        guard let ingest, let size = ingest.size else { return nil }
        let stored = ingest.present.first { $0.lowerBound > offset && Int64($0.count) >= Self.worthKeeping }
        let starts = stride(
            from: pieceStart + PeerExchange.pieceLength, to: stored?.lowerBound ?? size,
            by: Int(PeerExchange.pieceLength))
        return starts.first { pieces.byteCount(of: transfer, at: $0) >= Self.worthKeeping }
            ?? stored?.lowerBound
    }
}
