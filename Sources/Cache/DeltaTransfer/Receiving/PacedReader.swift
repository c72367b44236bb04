import NIOCore
import Support
import Upstream

/// Reads a layer from its delta and from plain bytes, as a `Pacer` decides.
actor PacedReader {
    /// The longest time between two decisions.
    private static let tick = Duration.milliseconds(25)
    /// A plain stream that the delta has overtaken by this many bytes is closed.
    private static let overtaken: Int64 = 1 << 20

    private let fetch: LayerFetch
    private let link: SenderLink
    private let start: ContinuousClock.Instant
    private let source: PlainStream.Source
    private var pacer: Pacer
    private var stream: PlainStream?
    private var isPlain = false

    /// - Parameters:
    ///   - start: when the client began to wait.
    ///   - body: an open response with the bytes of `range`.
    init(
        _ fetch: LayerFetch, range: Range<Int64>, over link: SenderLink, since start: ContinuousClock.Instant,
        body: (any UpstreamBody)? = nil, source: @escaping PlainStream.Source
    ) {
        (self.fetch, self.link, self.start, self.source) = (fetch, link, start, source)
        pacer = Pacer(range: range, roundTrip: link.roundTrip, slowRate: link.slowRate)
        stream = body.map { body in
            PlainStream(from: range.lowerBound, over: link) { try await body.drain(into: $1) }
        }
    }

    /// Returns the next bytes, or nil once the delta is abandoned.
    func bytes(from offset: Int64) async throws -> ByteBuffer? {
        while !isPlain, let (rebuilt, deltaBytes) = await fetch.progress {
            let progress = Pacer.Progress(
                time: start.secondsAgo, offset: offset, rebuilt: rebuilt, deltaBytes: deltaBytes,
                linkRate: link.rate(since: start), layers: link.layers, isDoubtful: await fetch.isDoubtful)
            let previous = pacer.step
            let step = pacer.next(progress)
            if step != previous { await fetch.log(step, progress) }
            if step == .plain { break }
            if step != .measure { await fetch.requestDelta() }
            if step == .delta { stream = nil }
            let bytes = try await fetch.poll(from: offset, within: step == .delta ? Self.tick : .zero)
            if let bytes { return ByteBuffer(bytes: bytes) }
            if step != .delta,
                let bytes = try await plainStream(at: offset).bytes(from: offset, within: Self.tick)
            {
                await fetch.received(plain: offset..<offset + Int64(bytes.readableBytes))
                return bytes
            }
        }
        if !isPlain { await fetch.abandonDelta(.fastLink) }
        isPlain = true
        return nil
    }

    /// Returns the next plain bytes.
    func plainBytes(from offset: Int64) async throws -> ByteBuffer {
        while true {
            if let bytes = try await plainStream(at: offset).bytes(from: offset, within: nil) { return bytes }
        }
    }

    private func plainStream(at offset: Int64) -> PlainStream {
        if let stream, offset - stream.end < Self.overtaken { return stream }
        let opened = PlainStream(from: offset, over: link, source)
        stream = opened
        return opened
    }
}
