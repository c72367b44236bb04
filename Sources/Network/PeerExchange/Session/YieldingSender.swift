internal import Bandwidth
internal import NIOCore

/// Sends the replies of one connection to another zone, and keeps no more bytes unacknowledged than a
/// `BackgroundWindow` allows. Large replies wait here instead of in the router, and short ones overtake them. All its
/// methods run on the connection's event loop.
final class YieldingSender {
    /// Appends the frame for a part of a message to a buffer. Returns false if the connection has failed.
    typealias Seal = (SessionMessage, Range<Int>, inout ByteBuffer) -> Bool

    private struct Reply {
        let message: SessionMessage
        var sealedCount = 0
        let isUrgent: Bool
        let written: EventLoopPromise<Void>?
    }

    /// The smallest fragment that a receiver counts as progress. A reply of at most this size is sent at once.
    private static let smallestFragment = 4096
    private static let segmentSize = 1448

    private let channel: any Channel
    private let seal: Seal
    private var replies: [Reply] = []
    /// Encrypted frames that wait for room in the window, and the reply that ends with them.
    private var frames = ByteBuffer()
    private var framesWritten: EventLoopPromise<Void>?
    private var window: BackgroundWindow?
    private var windowSize = 0
    /// The bytes of the whole connection.
    private var written: Int
    private var acknowledged = 0
    private var firstProbe: Double?
    private var lastProbe: (time: Double, written: Int) = (0, 0)
    private var hasReading = false
    private var timer: Scheduled<Void>?
    /// Whether the peer is a child of this node. A parent does not yield, as it does not over HTTP.
    var servesChild = false

    /// - Parameter written: The bytes that were written to the channel before.
    init(channel: any Channel, written: Int, seal: @escaping Seal) {
        (self.channel, self.written, self.seal) = (channel, written, seal)
    }

    private var now: Double { Double(NIODeadline.now().uptimeNanoseconds) / 1e9 }

    /// - Parameter isUrgent: Whether the reply goes before those that are not, whatever its size.
    func send(_ message: SessionMessage, isUrgent: Bool, written: EventLoopPromise<Void>?) {
        guard message.count > Self.smallestFragment else {
            guard seal(message, 0..<message.count, &frames) else {
                written?.fail(PeerFailure.closed("session ended"))
                return
            }
            if let written { framesWritten?.futureResult.cascade(to: written) }
            framesWritten = framesWritten ?? written
            // Frames must leave in the order of their encryption.
            write(frames.readableBytes)
            return channel.flush()
        }
        let place = isUrgent ? replies.firstIndex { !$0.isUrgent } : nil
        replies.insert(
            Reply(message: message, isUrgent: isUrgent, written: written), at: place ?? replies.count
        )
        proceed()
    }

    func record(_ answer: DelayProbe) {
        let now = now
        guard let reading = answer.reading(now: now) else { return }
        hasReading = true
        window?.record(reading, now: now)
    }

    /// Fails the replies that have not been written.
    func close(_ failure: PeerFailure) {
        timer?.cancel()
        let waiting = replies.map(\.written) + [framesWritten]
        (replies, frames, framesWritten) = ([], ByteBuffer(), nil)
        for promise in waiting { promise?.fail(failure) }
    }

    /// Writes as much as the window allows. The kernel does not report acknowledgments, so a timer polls for them.
    private func proceed() {
        timer?.cancel()
        let now = now
        let statistics = measure(now: now)
        let roundTrip = (statistics?.roundTrip ?? .zero) / .seconds(1)
        // An earlier release answers no probes. The round trip alone would slow its transfers during every download.
        let tellsTime = hasReading || now - (firstProbe ?? now) < 1 + 4 * roundTrip
        let yields = statistics != nil && tellsTime && !servesChild
        var room =
            yields ? (windowSize - (written - acknowledged)) / Self.segmentSize * Self.segmentSize : .max
        while room > 0, frames.readableBytes > 0 || !replies.isEmpty {
            if frames.readableBytes == 0 {
                if yields, replies.first?.isUrgent == false { probeIfDue(now: now) }
                sealFragment(atMost: yields ? max(windowSize / 2, Self.smallestFragment) : .max)
            }
            let count = min(room, frames.readableBytes)
            write(count)
            room -= count
        }
        channel.flush()
        guard frames.readableBytes > 0 || !replies.isEmpty else { return }
        let bound = NIOLoopBound(self, eventLoop: channel.eventLoop)
        let pause = min(max(roundTrip / 8, 0.001), 0.01)
        timer = channel.eventLoop.scheduleTask(in: .microseconds(Int64(pause * 1e6))) {
            bound.value.proceed()
        }
    }

    /// Passes the kernel's measurements to the window. Returns nil if the connection has none.
    private func measure(now: Double) -> TCPStatistics? {
        let found = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: CInt.self) {
            TCPStatistics(socket: $0, isIPv6: false)
        }
        guard let statistics = found ?? nil, statistics.bytesAcknowledged > 0 else { return nil }
        let bytes = statistics.bytesAcknowledged - acknowledged
        acknowledged = statistics.bytesAcknowledged
        let isNew = window?.isExpired(now: now) ?? true
        guard isNew || bytes > 0 else { return statistics }
        if isNew {
            window = BackgroundWindow(.sending, base: statistics.minimumRoundTrip / .seconds(1), now: now)
        }
        let sample = BackgroundWindow.Sample(
            bytes: isNew ? 0 : bytes, roundTrip: isNew ? nil : statistics.roundTrip / .seconds(1),
            segmentSize: Self.segmentSize)
        windowSize = window?.update(sample, now: now) ?? 0
        return statistics
    }

    /// Probes cost less than 1% of the traffic, except at the lowest rates.
    private func probeIfDue(now: Double) {
        let age = now - lastProbe.time
        guard age >= 0.5 || age >= 0.05 && written - lastProbe.written >= 16384 else { return }
        (firstProbe, lastProbe) = (firstProbe ?? now, (now, written))
        let probe = DelayProbe(sent: UInt64(now * 1e6))
        _ = seal(probe.message, 0..<probe.message.count, &frames)
    }

    /// Encrypts the next part of the first reply.
    private func sealFragment(atMost limit: Int) {
        guard !replies.isEmpty else { return }
        var reply = replies.removeFirst()
        let start = reply.sealedCount
        reply.sealedCount += min(limit, FrameCodec.fragmentLimit, reply.message.count - start)
        if reply.sealedCount == reply.message.count {
            framesWritten = reply.written
        } else {
            replies.insert(reply, at: 0)
        }
        guard seal(reply.message, start..<reply.sealedCount, &frames) else {
            return close(.closed("session ended"))
        }
    }

    private func write(_ count: Int) {
        guard count > 0, let bytes = frames.readSlice(length: count) else { return }
        written += count
        var promise: EventLoopPromise<Void>?
        if frames.readableBytes == 0 { (promise, framesWritten, frames) = (framesWritten, nil, ByteBuffer()) }
        channel.write(bytes, promise: promise)
    }
}
