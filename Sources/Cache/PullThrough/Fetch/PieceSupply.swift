import ChunkStore
import NIOCore
import PeerExchange
import Support

/// The plain bytes of peers: verified pieces from all holders, or one holder's bytes in order if the sink needs that.
struct PieceSupply: ByteSupply {
    let peers: any PeerBody
    let download: Download

    func run(into sink: DownloadSink) async throws {
        download.note(isPrivate: sink.sender.isPrivate)
        download.relies(on: peers.peer)
        if let file = sink.file {
            do {
                return try await fetchPieces(into: file)
            } catch let error as StoreError where error.isRefusedWrite {
                try await sink.stopStoring(because: error)
            }
        }
        try await readInOrder(into: sink)
    }

    private func fetchPieces(into file: Ingest) async throws {
        let before = file.presentCount
        // A peer that sent nothing must not be penalized for bytes from others.
        defer { if file.presentCount > before { download.contributors.add(peers.peer.origin.text) } }
        try await ArrivingBytes.$current.withValue(download.arriving) {
            try await peers.run(into: file) { [download] in download.lowestPosition }
        }
    }

    private func readInOrder(into sink: DownloadSink) async throws {
        var offset = sink.position
        guard var reader = peers.orderedReader(from: offset, to: download.window?.upperBound) else {
            throw PeerTransferFailure.nobodyLeft("they cannot send it in order")
        }
        // No server can continue a body without a digest, so a small one is passed on only once it is complete.
        let isWithheld = download.request.expected == nil && sink.total ?? .max <= UnstoredContent.wholeLimit
        var received = ByteBuffer()
        var senders: Set<String> = []
        while let bytes = try await reader.next() {
            received.writeBytes(bytes)
            // The bytes are not checked against the piece list, so its signer answers only for its own.
            senders.insert(reader.sender.map { PeerName($0).description } ?? peers.peer.origin.text)
            download.relies(on: reader.sender.map(PeerName.init) ?? peers.peer)
            let end = offset + Int64(received.readableBytes)
            if isWithheld, end != sink.total { continue }
            try await sink.append(received, at: offset, from: senders.sorted())
            try Task.checkCancellation()
            offset = end
            received = ByteBuffer()
        }
    }
}
