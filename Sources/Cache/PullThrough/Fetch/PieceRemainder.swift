import ChunkStore
import FetchPlanning
import Gossip
import NIOCore
import PeerExchange
import Synchronization
import Upstream

/// A body that completes a piece, of which peers sent some parts before the connection to them failed. It
/// requests each gap from a source, and ends with the piece unless the source sends more.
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
        /// The offset of the next byte of `body`, and the end that was requested.
        var position: Int64 = 0
        var gapEnd: Int64 = 0
        /// The bytes of `body` from this offset are passed on as they are, through `behind`.
        var assembledEnd: Int64
        var behind: ByteBuffer?
    }

    /// The end of the piece.
    let end: Int64
    private let download: Download
    private let transfer: TransferKey
    private let pieces: PartialPieceStore
    /// The offset of the first byte to pass on.
    private let offset: Int64
    private let state: Mutex<State>

    /// - Parameters:
    ///   - piece: has at least one gap, and none before `offset`.
    ///   - pieces: receives the piece if it stays incomplete.
    init(
        _ piece: PartialPiece, from offset: Int64, of download: Download, _ transfer: TransferKey,
        _ pieces: PartialPieceStore
    ) {
        (self.download, self.transfer, self.pieces, self.offset) = (download, transfer, pieces, offset)
        end = piece.range.upperBound
        state = Mutex(State(piece: piece, assembledEnd: piece.range.upperBound))
        note(piece, arrived: piece.count)
    }

    /// Requests the first gap from a source.
    /// - Returns: nil if the source sends a delta, which rebuilds the whole piece.
    func open(with opener: SourceOpener) async throws(UpstreamFailure) -> SourceAnswer? {
        guard let gap = state.withLock({ $0.piece?.gaps.first }) else { throw .cancelled }
        let source = opener.source
        let answer = try await opener.rest(from: gap.lowerBound, gapEnd: gap.upperBound)
        guard answer.delta == nil else {
            answer.body?.cancel()
            cancel()
            return nil
        }
        // The source ignores ranges and sends the whole body.
        guard answer.metadata.offset == gap.lowerBound else {
            cancel()
            return answer
        }
        state.withLock { state in
            (state.source, state.body) = (source, answer.body)
            (state.position, state.gapEnd) = (gap.lowerBound, gap.upperBound)
        }
        var metadata = answer.metadata
        (metadata.offset, metadata.length) = (offset, nil)
        return SourceAnswer(UpstreamResponse(metadata: metadata, body: self))
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        while true {
            let now = state.withLock { $0 }
            guard let source = now.source, let body = now.body else { throw .cancelled }
            let gap = now.piece?.gaps.first
            if now.piece != nil, gap == nil {
                if let whole = try await proven(source) { return whole }
            } else if let behind = state.withLock({ $0.behind.take() }) {
                return behind
            } else if let bytes = try await body.next() {
                receive(bytes)
                download.changeChoice {
                    $0.served[.server(source.name), default: 0] += Int64(bytes.readableBytes)
                }
            } else if let gap {
                guard now.position >= now.gapEnd else {
                    throw .cutShort(upstream: source.name, received: now.position, expected: now.gapEnd)
                }
                try await request(gap, from: source)
            } else {
                return nil
            }
        }
    }

    /// Replaces the current response by one for `gap`.
    private func request(_ gap: Range<Int64>, from source: any BodySource) async throws(UpstreamFailure) {
        state.withLock { $0.body.take() }?.cancel()
        let answer = try await SourceOpener(source).rest(from: gap.lowerBound, gapEnd: gap.upperBound)
        guard answer.metadata.offset == gap.lowerBound else {
            answer.body?.cancel()
            throw .cutShort(upstream: source.name, received: 0, expected: answer.metadata.total)
        }
        state.withLock { state in
            (state.body, state.position, state.gapEnd) = (answer.body, gap.lowerBound, gap.upperBound)
        }
    }

    private func receive(_ bytes: ByteBuffer) {
        let added = state.withLock { state -> (piece: PartialPiece, count: Int64)? in
            let start = state.position
            state.position += Int64(bytes.readableBytes)
            if state.position > state.assembledEnd {
                var behind = bytes
                behind.moveReaderIndex(forwardBy: Int(max(0, state.assembledEnd - start)))
                state.behind = behind
            }
            guard var piece = state.piece else { return nil }
            let before = piece.count
            piece.add(Array(bytes.readableBytesView), at: start)
            state.piece = piece
            return (piece, piece.count - before)
        }
        if let added { note(added.piece, arrived: added.count) }
    }

    /// Returns the completed piece. If it fails verification, requests it again and returns nil.
    private func proven(_ source: any BodySource) async throws(UpstreamFailure) -> ByteBuffer? {
        guard let piece = state.withLock({ $0.piece.take() }) else { throw .cancelled }
        download.arriving.add(-piece.count)
        download.arriving.release(piece)
        // If the piece's digest is unknown, the digest of the whole body decides.
        if piece.isRight || piece.digest == nil, let whole = piece.whole {
            let given = piece.given.filter { $0.range.upperBound > offset }
            download.contributors.add(given)
            if !given.isEmpty { download.relies(on: nil) }
            download.changeChoice { choice in
                for part in given { choice.served[.member(part.node), default: 0] += Int64(part.range.count) }
            }
            return ByteBuffer(bytes: whole.dropFirst(Int(offset - piece.range.lowerBound)))
        }
        download.coordinator.logger.notice(
            "\(download.request.name) at byte \(offset): a part assembled from several sources does not match its checksum; fetching that part again"
        )
        download.arriving.markSuspect(piece)
        state.withLock { ($0.behind, $0.assembledEnd) = (nil, offset) }
        try await request(offset..<end, from: source)
        return nil
    }

    /// Records progress, so that waiting readers and peers see that the download is advancing.
    private func note(_ piece: PartialPiece, arrived count: Int64) {
        download.arriving.add(count)
        download.arriving.hold(piece)
        download.handle(.heldBack(upTo: piece.contiguousEnd))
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
