internal import ChunkStore
internal import FetchPlanning
internal import Gossip
internal import Support

/// Moves the bytes of pieces: from earlier transfers and from peers, and into the ingest.
extension PeerTransfer {
    /// The maximum number of incomplete pieces that are read back from the ingest.
    private static let resumedLimit = 32

    /// Returns the incomplete pieces that earlier transfers have left in the ingest or in memory.
    func begunPieces(in ingest: Ingest, present: [Range<Int64>]) async -> [Int: PartialPiece] {
        var begun: [Int: PartialPiece] = [:]
        let isPresent = { (range: Range<Int64>) in present.contains { $0.clamped(to: range) == range } }
        for number in 0..<PieceList.pieceCount(of: size) {
            let range = PieceList.range(of: number, size: size)
            guard let kept = caller.begunPieces?.remove(transfer, at: range.lowerBound) else { continue }
            if kept.range == range, !isPresent(range) { begun[number] = kept }
        }
        for run in present.map({ $0.clamped(to: 0..<size) }) where !run.isEmpty {
            for edge in Set([run.lowerBound, run.upperBound - 1].map { Int($0 / PeerExchange.pieceLength) }) {
                let range = PieceList.range(of: edge, size: size)
                guard !isPresent(range), begun[edge] != nil || begun.count < Self.resumedLimit,
                    let bytes = try? await ingest.read(run.clamped(to: range))
                else { continue }
                begun[edge, default: PartialPiece(range)].add(
                    bytes, at: max(run.lowerBound, range.lowerBound))
            }
        }
        return begun
    }

    func fetch(_ query: PeerTransferState.Query) async -> Outcome {
        let (node, range) = (query.request.node, query.request.range)
        let limit = CallTimeout.piece(timeout.piece).allowingWork(
            for: query.allowsWork ? timeout.work : .zero)
        let reply: PeerReply
        do throws(PeerFailure) {
            reply = try await caller.part(range, of: ask, transfer, from: node, within: limit)
        } catch {
            if !Task.isCancelled { observe(node, .failed) }
            return .failed("\(error)")
        }
        switch reply {
        case .ok(let bytes):
            return bytes.count == range.count ? .bytes(bytes) : .differs(PieceListStore.digest(bytes))
        case .busy(let pause): return .busy(.milliseconds(Int64(min(pause, 5000))))
        case .notCached, .denied, .unsupported, .failed: return .failed("unexpected response: \(reply)")
        }
    }

    /// Verifies a piece and writes it.
    /// - Parameter suspect: the parts of an earlier attempt that has failed verification.
    func store(_ piece: PieceAssembly.Piece, digest: [UInt8], suspect: PartialPiece?, in ingest: Ingest) async
        -> Event
    {
        let (bytes, start) = (piece.parts.whole ?? [], piece.parts.range.lowerBound)
        let check = PieceCheck(bytes, at: start, against: digest)
        guard check.isRight else {
            return .verified(piece, digest: digest, .differs(check.actual, sender: piece.soleSender))
        }
        let senders = piece.parts.senders
        for node in senders.keys { observe(node, .delivered) }
        holders.served(senders)
        do { try await ingest.write(bytes, at: start, step: check.step) } catch { return .refused(error) }
        let wrong = (suspect?.given ?? []).filter {
            !$0.isOf(Array(bytes[Int($0.range.lowerBound - start)..<Int($0.range.upperBound - start)]))
        }
        return .verified(piece, digest: digest, .written(wrongSenders: wrong.map(\.node)))
    }
}
