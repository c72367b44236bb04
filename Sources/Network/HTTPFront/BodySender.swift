import DequeModule
import NIOCore
import Support

/// Sends the body of one response part by part, as fast as the client reads it, without blocking the event
/// loop on disk I/O. It must be used only on that event loop.
final class BodySender {
    enum State: Equatable {
        /// Writing the available data.
        case going
        case waiting(Wait)
        /// The socket has accepted the whole body.
        case done
        /// The body cannot be completed.
        case broken
        /// The client has disconnected.
        case cancelled
    }

    /// The event that the sender is waiting for.
    enum Wait {
        /// The producer's next part.
        case part
        /// A disk read of a file range that is not in the page cache.
        case disk
        /// Socket buffer space for a file range that is queued in the channel.
        case room
        /// The sender's next turn, after the event loop's other connections.
        case turn
        /// Socket buffer space for the last bytes.
        case end
    }

    let exchange: Exchange
    private let client: ClientChannel
    private let serverContext: HTTPServerContext
    private let framing: PreparedResponse.Framing
    private(set) var state = State.going
    private var parts: Deque<BodyPart>
    /// Nil once the producer has finished, failed or been cancelled.
    private var producer: (any BodyProducer)?
    private var task: Task<Void, Never>?
    private var file: FileCursor?
    /// The announced bytes that have not been written to the channel yet, or nil if no length was announced.
    private var remaining: Int64?
    /// The body bytes written to the channel, including the part of `file` that is still to be written.
    private(set) var sent: Int64 = 0
    /// The bytes already reported to the metrics.
    private var counted: Int64 = 0
    /// Whether TCP_CORK is set. It stays set until the end of the body.
    private var isCorked = false
    /// Whether `handOver` is running. A write that completes synchronously then needs no pause.
    private var isHandingOver = false
    /// When `timeWithoutPart` first saw the current wait for the producer.
    private var partAwaitedSince: NIODeadline?

    /// - Parameter offset: The file offset at which to resume the first part, a file slice whose beginning
    ///   was already sent with the head.
    init(
        _ exchange: consuming Exchange, _ framing: PreparedResponse.Framing, _ parts: [BodyPart],
        _ producer: (any BodyProducer)?, from offset: Int64?, to client: ClientChannel,
        _ serverContext: HTTPServerContext
    ) {
        self.exchange = exchange
        self.client = client
        self.serverContext = serverContext
        self.framing = framing
        self.parts = Deque(parts)
        self.producer = producer
        if case .length(let length) = framing { remaining = length }
        if let offset, let part = self.parts.popFirst() {
            start(part)
            file?.advance(to: offset)
        }
    }

    /// The part of `sent` that has actually been written to the channel.
    var handedOver: Int64 { sent - (file.map { Int64($0.range.count) } ?? 0) }

    /// Reports the bytes written since the last call, so that the metrics show a long body while it is being
    /// sent.
    func count(in metrics: HTTPServerMetrics) {
        guard let source = exchange.servedFrom else { return }
        metrics.bytes.add(source, Int(handedOver - counted))
        counted = handedOver
    }

    /// Returns how many of the total `bytes` have not been reported to the metrics yet.
    func uncounted(of bytes: Int64) -> Int64 { bytes - counted }

    /// Returns how long the producer has been without a part, counted from the first call during that wait.
    func timeWithoutPart(at now: NIODeadline) -> TimeAmount {
        guard state == .waiting(.part) else { return .zero }
        let start = partAwaitedSince ?? now
        partAwaitedSince = start
        return now - start
    }

    /// Whether the body is delimited by closing the connection, so that only a reset can signal truncation.
    var endsWithConnection: Bool { framing == .untilClose }

    /// Writes as much of the body as the client accepts. The work is split into turns, because a very fast
    /// client would otherwise monopolize the event loop.
    func handOver() {
        guard state == .going else { return }
        let before = handedOver
        let turnEnd = before + client.turnLeft
        isHandingOver = true
        defer {
            isHandingOver = false
            client.turnLeft -= handedOver - before
        }
        while state == .going {
            if handedOver >= turnEnd {
                rest()
            } else if !client.isWritable {
                client.flush()
                guard client.isWritable else { return }
            } else if let file {
                advance(file)
            } else if let part = parts.popFirst() {
                start(part)
            } else if let producer {
                client.flush()
                if state == .going { pull(producer) }
            } else {
                return end()
            }
        }
        if case .waiting = state { client.flush() }
    }

    /// Yields to the event loop's other connections.
    private func rest() {
        state = .waiting(.turn)
        client.loop.rest(self)
    }

    /// Resumes sending after the other connections have had their turn.
    func resumeTurn() {
        guard state == .waiting(.turn) else { return }
        client.renewTurn()
        state = .going
        client.proceed()
    }

    /// Stops sending because the client has disconnected.
    func cancel() { stop(.cancelled) }

    /// Marks the body as broken, so that the client does not mistake it for complete.
    private func fail() {
        file?.file.noteBroken()
        stop(.broken)
    }

    private func stop(_ end: State) {
        task?.cancel()
        task = nil
        producer?.cancelled()
        producer = nil
        parts.removeAll()
        state = end
    }

    // MARK: parts

    private func start(_ part: BodyPart) {
        let count = part.count
        guard count > 0 else { return }
        if let left = remaining {
            guard count <= left else { return fail() }
            remaining = left - count
        }
        sent += count
        if framing == .chunked { client.write(ByteBuffer(string: String(count, radix: 16) + "\r\n")) }
        switch part {
        case .bytes(let buffer):
            client.write(buffer)
            endChunk()
        case .file(let slice):
            file = FileCursor(slice)
            // Do not cork a streamed body: the producer may pause, and a partial segment must not be delayed
            // meanwhile.
            if count >= FileCursor.corked, producer == nil, !isCorked {
                client.cork(true)
                isCorked = true
            }
        }
    }

    private func endChunk() {
        if framing == .chunked { client.write(ByteBuffer(staticString: "\r\n")) }
    }

    private func pull(_ producer: any BodyProducer) {
        state = .waiting(.part)
        let eventLoop = client.loop.eventLoop
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        task = Task {
            let result: Result<BodyPart?, any Error>
            do { result = .success(try await producer.next()) } catch { result = .failure(error) }
            eventLoop.execute { bound.value.received(result) }
        }
    }

    private func received(_ result: Result<BodyPart?, any Error>) {
        guard state == .waiting(.part) else { return }
        task = nil
        partAwaitedSince = nil
        state = .going
        switch result {
        case .success(let part?): parts.append(part)
        case .success(nil): producer = nil
        case .failure:
            producer = nil
            fail()
        }
        client.proceed()
    }

    /// Ends the body after all parts have been written.
    private func end() {
        guard remaining ?? 0 == 0 else { return fail() }
        if framing != .chunked, client.idleSocket != nil { return finish() }
        // Wait for the write itself, because the channel may be writable before it has sent these last bytes.
        state = .waiting(.end)
        let last = framing == .chunked ? ByteBuffer(staticString: "0\r\n\r\n") : ByteBuffer()
        client.write(.byteBuffer(last)) { isSent in
            guard isSent, self.state == .waiting(.end) else { return }
            self.finish()
            self.client.proceed()
        }
    }

    private func finish() {
        if isCorked { client.cork(false) }
        state = .done
    }

    // MARK: files

    /// Sends the next range of a slice, or has a disk thread load it if it is not in the page cache.
    private func advance(_ cursor: FileCursor) {
        guard !cursor.range.isEmpty else {
            file = nil
            return endChunk()
        }
        let isCopied = client.isSecure || cursor.range.count <= FileCursor.copied
        guard let window = ready(cursor, atMost: isCopied ? FileCursor.block : client.bytesPerTurn) else {
            state = .waiting(.disk)
            return
        }
        if isCopied { copy(window, of: cursor.file) } else { send(window, of: cursor.file) }
        fillAhead()
    }

    /// Returns the next range of a slice that can be sent without disk I/O, or nil while that range is being
    /// loaded.
    private func ready(_ cursor: FileCursor, atMost length: Int64) -> Range<Int64>? {
        let window = cursor.next(atMost: min(length, FileCursor.window))
        if window.upperBound <= cursor.filledTo { return window }
        guard cursor.fillingTo == nil else { return nil }
        let whole = cursor.next(atMost: length)
        if isCached(whole, cursor) { return whole }
        if window != whole, isCached(window, cursor) { return window }
        fill(cursor.next(), of: cursor.file)
        return nil
    }

    private func isCached(_ range: Range<Int64>, _ cursor: FileCursor) -> Bool {
        client.loop.cached.holds(range, of: cursor.file)
    }

    /// Sends a range through a buffer. Used with TLS, and for ranges too short to justify `sendfile`.
    private func copy(_ window: Range<Int64>, of file: OpenFile) {
        guard let block = PageCache.read(window, of: file) else { return fail() }
        self.file?.advance(to: window.lowerBound + Int64(block.readableBytes))
        client.write(block)
        // TLS buffers writes until a flush, and only then does the channel's writability reflect them.
        if client.isSecure { client.flush() }
    }

    /// Writes directly to the socket as much as it accepts and queues the rest in the channel. Sending
    /// resumes when that write completes.
    private func send(_ window: Range<Int64>, of file: OpenFile) {
        let sent = window.lowerBound + (client.idleSocket?.send(window, of: file) ?? 0)
        // The channel reads queued ranges later, on the event loop, so queue only as much as will still be in
        // the page cache.
        let end = min(window.upperBound, sent + FileCursor.window)
        self.file?.advance(to: end)
        guard sent < end else { return }
        // On a truncated file, `sendfile` would return zero bytes forever.
        guard let size = PageCache.size(of: file), size >= end else { return fail() }
        let handle = SendHandle(file)
        state = .waiting(.room)
        client.write(.fileRegion(handle.region(sent..<end))) { isSent in
            // Holding the handle until here keeps its file open.
            withExtendedLifetime(handle) {}
            guard isSent, self.state == .waiting(.room) else { return }
            // Do not resume from inside the channel's flush, or before the other connections have had their
            // turn.
            if self.isHandingOver { self.state = .going } else { self.rest() }
        }
    }

    /// Reads the next window ahead while this one is sent, because the rest of a cold file is probably cold
    /// too.
    private func fillAhead() {
        guard let cursor = file, cursor.isAtFilled, !isCached(cursor.ahead, cursor) else { return }
        fill(cursor.ahead, of: cursor.file)
    }

    /// Loads a range of a file into the page cache on a disk thread.
    private func fill(_ window: Range<Int64>, of file: OpenFile) {
        serverContext.metrics.coldReads.add()
        self.file?.fills(to: window.upperBound)
        let eventLoop = client.loop.eventLoop
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        serverContext.disk.submit { pool in
            let isRead = pool == .active && PageCache.fill(window, of: file)
            eventLoop.execute { bound.value.filled(isRead) }
        }
    }

    private func filled(_ isRead: Bool) {
        guard state != .cancelled else { return }
        guard isRead else {
            fail()
            return client.proceed()
        }
        file?.filled()
        if state == .waiting(.disk) { state = .going }
        client.proceed()
    }
}
