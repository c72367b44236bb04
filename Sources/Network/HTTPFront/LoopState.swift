import Glibc
import NIOCore
import NIOSSL
import Support

/// The state shared by the connections of one event loop. It must be used only on that loop.
///
/// Connections store their deadlines as plain values, which one periodic sweep checks, because a timer per
/// request would cost more than the request. The sweeps pause while there are no connections and no cached responses.
package final class LoopState {
    let eventLoop: any EventLoop
    /// The cached `Date` header line of responses.
    struct DateLine {
        /// The Unix time in seconds.
        var second: Int64 = 0
        /// `Date: ...` with its CRLF. The length is constant.
        var bytes: [UInt8] = []

        mutating func renew(_ now: Int64) {
            guard now != second else { return }
            self = DateLine(second: now, bytes: Array("Date: \(HTTPDate(seconds: now).text)\r\n".utf8))
        }
    }

    /// As of the last sweep.
    private(set) var date = DateLine()
    /// Time of the last sweep.
    private(set) var now: NIODeadline
    /// The buffer for heads and small bodies. Its memory is reused across responses.
    var scratch = ByteBuffer()
    let recent: ResponseCache
    var cached = PageResidencyCache()
    /// The responder, or nil to use the one in the server's context.
    private(set) var responder: (any Responder)?
    /// The TLS context for new connections, or nil for plain HTTP.
    private(set) var tls: NIOSSLContext?
    private(set) var isDraining = false
    private var connections: [HTTPConnection] = []
    /// The senders that have yielded to other connections.
    private var paused: [BodySender] = []
    private var isWaking = false
    private var lastPause = NIODeadline.distantPast
    private var sweeping: RepeatedTask?
    private var emptied: EventLoopPromise<Void>?
    private var nextRequest: UInt64
    private let resolution: TimeAmount
    private let wallClock: () -> Int64

    /// - Parameters:
    ///   - index: A number unique to this loop, which keeps the request IDs of different loops distinct.
    ///   - answerBytes: The capacity of the response cache in bytes.
    ///   - wallClock: Returns the Unix time in seconds.
    package init(
        eventLoop: any EventLoop, index: Int, resolution: Duration, answerBytes: Int = 1 << 20,
        wallClock: @escaping () -> Int64 = { Int64(time(nil)) }
    ) {
        self.wallClock = wallClock
        self.eventLoop = eventLoop
        recent = ResponseCache(room: answerBytes)
        now = eventLoop.now
        nextRequest = UInt64(index) << 48
        self.resolution = TimeAmount(resolution)
        date.renew(wallClock())
    }

    /// How long senders may take turns before the loop polls its sockets again. A poll costs about 30 µs.
    private static let betweenPauses = TimeAmount.milliseconds(10)
    /// A delay long enough for the loop to poll its sockets before it runs the next task.
    private static let pause = TimeAmount.microseconds(20)
    /// The maximum capacity that the scratch buffer retains.
    private static let keptScratch = 128 << 10

    /// Returns the contents of the scratch buffer and leaves it empty.
    func drainScratch() -> ByteBuffer {
        let batch = scratch
        scratch = ByteBuffer()
        return batch
    }

    /// Sends the scratch buffer to `socket`. Bytes that the socket does not accept stay in the buffer.
    /// - Returns: True if everything was sent.
    func sendScratch(to socket: ClientSocket, isFollowed: Bool) -> Bool {
        let sent = socket.send(scratch, isFollowed: isFollowed)
        guard sent == scratch.readableBytes else {
            scratch.moveReaderIndex(forwardBy: sent)
            return false
        }
        // Memory of a large batch is not kept.
        if scratch.capacity <= Self.keptScratch { scratch.clear() } else { scratch = ByteBuffer() }
        return true
    }

    /// Reuses the memory of a sent batch, unless it is too large or the scratch buffer has been written to
    /// since.
    func giveBack(_ batch: consuming ByteBuffer) {
        guard scratch.capacity == 0, batch.capacity <= Self.keptScratch else { return }
        batch.clear()
        scratch = batch
    }

    /// Caches the response that begins at `start` in the scratch buffer. For a file response, the buffer
    /// contains only the head.
    func keep(
        _ count: ResponseCount, from start: Int, _ file: FileSlice?, for key: ResponseCache.Key,
        _ reuse: any ResponseReuse
    ) {
        guard
            let bytes = scratch.getBytes(
                at: scratch.readerIndex + start, length: scratch.readableBytes - start)
        else { return }
        recent.keep(ResponseCache.Answer(key, bytes: bytes, date: date, file, count, reuse))
    }

    /// Replaces the responder and clears the response cache.
    func replace(_ responder: any Responder) {
        self.responder = responder
        recent.forget()
    }

    /// Replaces the TLS context for new connections.
    func replace(_ tls: NIOSSLContext) { self.tls = tls }

    func nextRequestID() -> UInt64 {
        nextRequest &+= 1
        return nextRequest
    }

    func add(_ connection: HTTPConnection) {
        if sweeping == nil { startSweeping() }
        connection.index = connections.count
        connections.append(connection)
    }

    func remove(_ connection: HTTPConnection) {
        let index = connection.index
        guard index < connections.count, connections[index] === connection else { return }
        connections.swapAt(index, connections.count - 1)
        connections[index].index = index
        connections.removeLast()
        if connections.isEmpty { emptied?.succeed() }
    }

    /// Schedules `sender` to resume after the other connections have had their turn.
    func rest(_ sender: BodySender) {
        paused.append(sender)
        if !isWaking { wakeLater() }
    }

    /// Schedules the paused senders. Due tasks run before the loop polls its sockets, so turns without a
    /// pause between them would starve all other connections.
    private func wakeLater() {
        isWaking = true
        let wake = {
            var left = self.paused[...]
            self.paused = []
            repeat { left.removeFirst().resumeTurn() } while !left.isEmpty && !self.isPauseDue
            // Senders that did not get a turn go first next time.
            self.paused.insert(contentsOf: left, at: 0)
            if self.paused.isEmpty { self.isWaking = false } else { self.wakeLater() }
        }
        let loop = eventLoop.assumeIsolated()
        guard isPauseDue else { return loop.execute(wake) }
        loop.scheduleTask(in: Self.pause) {
            self.lastPause = .now()
            wake()
        }
    }

    private var isPauseDue: Bool { NIODeadline.now() - lastPause >= Self.betweenPauses }

    /// Closes idle connections and lets the others finish. The future completes when none is left.
    func drain() -> EventLoopFuture<Void> {
        isDraining = true
        let promise = emptied ?? eventLoop.makePromise(of: Void.self)
        emptied = promise
        if connections.isEmpty { promise.succeed() }
        for connection in connections { connection.drain() }
        return promise.futureResult
    }

    /// Closes every connection at once.
    func closeAll() {
        for connection in connections { connection.cut() }
    }

    func stop() {
        recent.forget()
        cached.forget()
        stopSweeping()
    }

    private func startSweeping() {
        now = eventLoop.now
        date.renew(wallClock())
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        sweeping = eventLoop.scheduleRepeatedTask(initialDelay: resolution, delay: resolution) { _ in
            bound.value.sweep()
        }
    }

    private func stopSweeping() {
        sweeping?.cancel()
        sweeping = nil
    }

    private func sweep() {
        now = eventLoop.now
        recent.sweep()
        cached.forget()
        date.renew(wallClock())
        for connection in connections { connection.check(now) }
        if connections.isEmpty, recent.isEmpty { stopSweeping() }
    }
}
