import FetchPlanning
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
        body: any UpstreamBody, source: @escaping PlainStream.Source
    ) {
        self.fetch = fetch
        self.link = link
        self.start = start
        self.source = source
        pacer = Pacer(range: range, roundTrip: link.roundTrip, slowRate: link.slowRate)
        stream = PlainStream(from: range.lowerBound, over: link) { try await body.drain(into: $1) }
    }

    /// Returns the next bytes, or nil once the delta is abandoned.
    func bytes(from offset: Int64) async throws -> ByteBuffer? {
        while !isPlain, let (rebuilt, deltaBytes) = await fetch.progress {
            let progress = Pacer.Progress(
                time: link.clock.seconds(since: start), offset: offset, rebuilt: rebuilt,
                deltaBytes: deltaBytes,
                linkRate: link.rate(since: start), layers: link.layers, isDoubtful: fetch.isDoubtful)
            let previous = pacer.step
            let step = pacer.next(progress)
            if step != previous { log(step, progress) }
            if step == .plain { break }
            if pacer.wantsDelta(progress) { await fetch.handle(.wantDelta) }
            if step == .delta { stream = nil }
            if let bytes = try await fetch.bytes(from: offset, within: step == .delta ? Self.tick : .zero) {
                return bytes
            }
            if step != .delta,
                let bytes = try await plainStream(at: offset).bytes(from: offset, within: Self.tick)
            {
                await fetch.handle(
                    .receivedPlain(offset..<offset + Int64(bytes.readableBytes), at: link.clock.now))
                return bytes
            }
        }
        if !isPlain { await fetch.handle(.abandon(.fastLink)) }
        isPlain = true
        return nil
    }

    /// Returns the next plain bytes.
    func plainBytes(from offset: Int64) async throws -> ByteBuffer {
        while true {
            if let bytes = try await plainStream(at: offset).bytes(from: offset, within: nil) { return bytes }
        }
    }

    private func log(_ step: Pacer.Step, _ now: Pacer.Progress) {
        fetch.context.logger.debug(
            "pacing \(fetch.name.digest): \(step) after \(Int(now.time * 1000)) ms",
            metadata: [
                "offset": "\(now.offset)", "rebuilt": "\(now.rebuilt)", "delta_bytes": "\(now.deltaBytes)",
                "link_rate": "\((now.linkRate ?? 0).rounded())",
            ])
    }

    private func plainStream(at offset: Int64) -> PlainStream {
        if let stream, offset - stream.end < Self.overtaken { return stream }
        let opened = PlainStream(from: offset, over: link, source)
        stream = opened
        return opened
    }
}
