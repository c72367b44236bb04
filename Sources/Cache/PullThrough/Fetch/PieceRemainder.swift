import ChunkStore
import NIOCore
import PeerExchange
import Synchronization
import Upstream

/// A source's body that resumes after a partial piece, which peers sent before the connection to them failed.
///
/// No byte of the piece is passed on until the whole piece matches its digest in the peers' piece list, if
/// that is known. On a mismatch, the whole piece is requested from the source. If the source fails too, the
/// partial piece is saved for the next attempt.
final class PieceRemainder: UpstreamBody {
    private struct State {
        /// Nil once the piece has been passed on or abandoned.
        var piece: PartialPiece?
        var source: (any BodySource)?
        var body: (any UpstreamBody)?
        /// Bytes received beyond the end of the piece.
        var behind: ByteBuffer?
    }

    private let download: Download
    private let transfer: TransferKey
    private let pieces: PartialPieceStore
    /// The offset of the first byte to pass on.
    private let offset: Int64
    private let state: Mutex<State>

    /// - Parameters:
    ///   - attempt: the request that is about to be sent to a source.
    ///   - ingest: the bytes received so far.
    /// - Returns: nil if there is no usable partial piece at the attempt's offset.
    init?(_ download: Download, _ attempt: SourcePlan.Attempt, _ ingest: Ingest?) async {
        guard let expected = download.request.expected, download.asksNodes, attempt.to == nil,
            attempt.from == ingest?.contiguousEnd ?? 0, download.state.withLock({ $0.relay == nil }),
            let pieces = download.coordinator.peers?.begunPieces,
            case let start = attempt.from / PeerExchange.pieceLength * PeerExchange.pieceLength,
            var piece = pieces.remove(.digest(expected), at: start)
        else { return nil }
        if start < attempt.from {
            guard let head = try? await ingest?.read(start..<attempt.from) else { return nil }
            piece.add(head, at: start)
        }
        piece.dropBehindFront()
        guard piece.contiguousEnd > attempt.from, piece.contiguousEnd < piece.range.upperBound else {
            return nil
        }
        (self.download, transfer, self.pieces, offset) = (download, .digest(expected), pieces, attempt.from)
        state = Mutex(State(piece: piece))
        note(piece, arrived: piece.count)
    }

    /// Requests the bytes after the partial piece from a source.
    func open(at source: any BodySource) async throws(UpstreamFailure) -> UpstreamResponse {
        let contiguousEnd = state.withLock { $0.piece?.contiguousEnd } ?? offset
        let answer = try await source.rest(from: contiguousEnd, to: nil, validator: nil)
        // The source ignores ranges and sends the whole body.
        guard answer.metadata.offset == contiguousEnd else {
            cancel()
            return answer
        }
        state.withLock { ($0.source, $0.body) = (source, answer.body) }
        var metadata = answer.metadata
        (metadata.offset, metadata.length) = (offset, metadata.length.map { $0 + contiguousEnd - offset })
        return UpstreamResponse(metadata: metadata, body: self)
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        while true {
            let (missing, body, behind) = state.withLock { state in
                let missing = state.piece.map { $0.range.upperBound - $0.contiguousEnd }
                return (missing, state.body, missing == nil ? state.behind.take() : nil)
            }
            if missing == 0 { return try await proven() }
            if let behind { return behind }
            guard let body else { throw .cancelled }
            guard missing != nil else { return try await body.next() }
            guard let bytes = try await body.next() else {
                let end = state.withLock { $0.piece?.contiguousEnd ?? offset }
                throw .cutShort(upstream: download.request.name.text, received: end - offset, expected: nil)
            }
            appendToPiece(bytes)
        }
    }

    private func appendToPiece(_ bytes: ByteBuffer) {
        var bytes = bytes
        let (piece, count) = state.withLock { state in
            guard var piece = state.piece else { return (state.piece, 0) }
            let count = min(bytes.readableBytes, Int(piece.range.upperBound - piece.contiguousEnd))
            piece.add(bytes.readBytes(length: count) ?? [], at: piece.contiguousEnd)
            (state.piece, state.behind) = (piece, bytes.readableBytes > 0 ? bytes : nil)
            return (piece, count)
        }
        if let piece { note(piece, arrived: Int64(count)) }
    }

    /// Returns the completed piece or, if it fails verification, the first bytes of a new response from the
    /// source.
    private func proven() async throws(UpstreamFailure) -> ByteBuffer? {
        let (piece, source) = state.withLock { ($0.piece.take(), $0.source) }
        guard let piece, let source else { throw .cancelled }
        download.arriving.add(-piece.count)
        download.arriving.release(piece)
        // If the piece's digest is unknown, the digest of the whole body decides.
        if piece.isRight || piece.digest == nil, let whole = piece.whole {
            download.contributors.add(piece.given.filter { $0.range.upperBound > offset })
            return ByteBuffer(bytes: whole.dropFirst(Int(offset - piece.range.lowerBound)))
        }
        download.coordinator.logger.notice(
            "\(download.request.name) at byte \(offset): a part assembled from several sources does not match its checksum; fetching that part again"
        )
        download.arriving.markSuspect(piece)
        state.withLock { state in
            state.behind = nil
            return state.body.take()
        }?.cancel()
        let answer = try await source.rest(from: offset, to: nil, validator: nil)
        guard answer.metadata.offset == offset else {
            answer.body.cancel()
            throw .cutShort(upstream: source.name, received: 0, expected: answer.metadata.total)
        }
        state.withLock { $0.body = answer.body }
        return try await answer.body.next()
    }

    /// Records progress, so that waiting readers and peers see that the download is advancing.
    private func note(_ piece: PartialPiece, arrived count: Int64) {
        download.arriving.add(count)
        download.arriving.hold(piece)
        download.state.withLock { $0.plan.holdsBack(upTo: piece.contiguousEnd) }
    }

    /// Cancels the body and saves the partial piece.
    func cancel() {
        let (piece, body) = state.withLock { ($0.piece.take(), $0.body.take()) }
        body?.cancel()
        guard let piece else { return }
        download.arriving.add(-piece.count)
        download.arriving.release(piece)
        pieces.keep(piece, of: transfer)
    }
}
