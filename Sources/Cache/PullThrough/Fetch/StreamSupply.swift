import ChunkStore
import NIOCore
import Support
import Upstream

/// The plain bytes of a server's response. Beside a delta, the stream may be stopped, and is then requested again.
actor StreamSupply: ByteSupply {
    /// A stream that the delta has overtaken by this many bytes is requested again.
    private static let overtaken: Int64 = 1 << 20

    nonisolated let name: String
    nonisolated let metadata: UpstreamMetadata
    private let download: Download
    /// The requested end of the response, if it only fills a gap.
    private let gapEnd: Int64?
    /// Nil unless a delta is in use.
    private let source: (any BodySource)?
    private var body: (any UpstreamBody)?
    /// The offset of the response's next byte, and bytes from there that a comparison has left.
    private var position: Int64
    private var pending: ByteBuffer?

    init(_ answer: SourceAnswer, from name: String, gapEnd: Int64?, for download: Download) {
        self.name = name
        self.download = download
        self.gapEnd = gapEnd
        metadata = answer.metadata
        source = answer.delta?.plain
        body = answer.body
        position = answer.metadata.offset
    }

    func close() {
        body.take()?.cancel()
        pending = nil
    }

    /// Returns whether the response begins with the first bytes of the file.
    func begins(with ingest: Ingest, upTo end: Int64) async throws -> Bool {
        let wasOpen = body != nil
        if !wasOpen { try await open(at: position) }
        defer { if !wasOpen { close() } }
        while position < end {
            guard var bytes = try await body?.next() else { return false }
            let count = min(Int64(bytes.readableBytes), end - position)
            let cached = try await ingest.read(position..<position + count)
            guard let part = bytes.readSlice(length: Int(count)), part.readableBytesView.elementsEqual(cached)
            else { return false }
            position += count
            pending = bytes.readableBytes > 0 ? bytes : nil
        }
        return true
    }

    func run(into sink: DownloadSink) async throws {
        defer { close() }
        let limit = min(sink.total ?? .max, download.request.limit)
        // A `PieceRemainder` counts its senders itself.
        let metered = body is PieceRemainder ? nil : MeteredResponse(of: name, metadata, in: download)
        while true {
            try Task.checkCancellation()
            if source != nil, body == nil || sink.position - position >= Self.overtaken {
                guard sink.position < limit else { return }
                try await open(at: sink.position)
            }
            guard let bytes = try await next() else { break }
            metered?.received(bytes.readableBytes, isPaced: sink.file == nil)
            let start = position
            position += Int64(bytes.readableBytes)
            guard position <= max(start, limit) else {
                throw UpstreamFailure.tooLong(upstream: name, limit: max(start, limit))
            }
            try await sink.append(bytes, at: start)
        }
        try Task.checkCancellation()
        if position != gapEnd, let total = sink.total, position < total {
            throw UpstreamFailure.cutShort(upstream: name, received: position, expected: total)
        }
    }

    private func next() async throws -> ByteBuffer? {
        if let bytes = pending.take() { return bytes }
        guard let body else { return nil }
        return try await withTaskCancellationHandler {
            try await body.next()
        } onCancel: {
            body.cancel()
        }
    }

    private func open(at offset: Int64) async throws {
        close()
        guard let response = try await source?.open(from: offset, to: nil, validator: nil) else { return }
        guard response.metadata.offset == offset, response.metadata.authenticated == metadata.authenticated
        else {
            // The plan opens the source again, and then handles such a response.
            response.body.cancel()
            throw UpstreamFailure.cutShort(upstream: name, received: offset, expected: metadata.total)
        }
        body = response.body
        position = offset
    }
}
