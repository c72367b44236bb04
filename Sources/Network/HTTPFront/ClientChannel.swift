import Glibc
import NIOCore
import NIOSSL
import Support

/// The buffer sizes for reading from clients.
enum ReadSize {
    /// A connection can exceed its claims on the `InputBudget` by one such read, and keeps its buffer while it waits.
    static let requests = AdaptiveRecvByteBufferAllocator(minimum: 1024, initial: 2048, maximum: 8 << 10)
    /// For admitted uploads. The maximum is the amount that may be buffered for the reader. Large reads are
    /// cheaper, and a piece that is read while another is still buffered has to be copied.
    static let upload = AdaptiveRecvByteBufferAllocator(
        minimum: 1024, initial: 64 << 10, maximum: RequestReader.uploaded)
    /// More reads in a row could exceed the reader's limit, because a channel keeps the large buffer after an
    /// upload.
    static let readsInARow: UInt = 1
}

/// The I/O path to one client. Data that fits in the socket buffer is written directly; the rest goes through
/// the channel. It must be used only on the channel's event loop.
final class ClientChannel {
    let loop: LoopState
    /// The TLS layer; nil on plain HTTP.
    private let tls: NIOSSLServerHandler?
    private var context: ChannelHandlerContext?
    /// Nil under TLS.
    private var socket: ClientSocket?
    /// Whether the channel may still have queued writes.
    private var isQueued = false
    /// The connection to notify when a body can continue.
    private var connection: HTTPConnection?
    /// The body bytes left in this turn, across pipelined responses, before yielding to the event loop's
    /// other connections.
    var turnLeft: Int64 = 0

    init(loop: LoopState, tls: NIOSSLServerHandler?) {
        self.loop = loop
        self.tls = tls
        renewTurn()
    }

    func open(_ context: ChannelHandlerContext, for connection: HTTPConnection) {
        self.context = context
        self.connection = connection
        if tls == nil { socket = ClientSocket(context.channel) }
    }

    /// Releases the channel and the connection. Later writes are discarded.
    func close() {
        context = nil
        connection = nil
        socket = nil
    }

    var isSecure: Bool { tls != nil }
    /// Must not be read before the first request, when the handshake is complete.
    private(set) lazy var certificate = tls?.peerCertificate.map(ClientCertificate.init)

    // MARK: scheduling

    /// The number of body bytes written before yielding to the event loop's other connections. Turns of 2 MiB
    /// cost 2 to 5% of throughput; a turn of 16 MiB delays the others by 2 to 4 ms. Encryption takes about
    /// ten times as long as passing cached pages to the socket.
    var bytesPerTurn: Int64 { isSecure ? 1 << 20 : 16 << 20 }

    func renewTurn() { turnLeft = bytesPerTurn }

    /// Resumes the connection after an event that its response was waiting for.
    func proceed() { connection?.proceed() }

    // MARK: sending

    /// The socket for direct writes, or nil if the channel has queued writes or uses TLS.
    var idleSocket: ClientSocket? {
        guard let socket else { return nil }
        guard isQueued else { return socket }
        guard let options = context?.channel.syncOptions,
            (try? options.getOption(.bufferedWritableBytes)) == 0
        else { return nil }
        isQueued = false
        return socket
    }

    /// Whether the client reads fast enough to be sent more.
    var isWritable: Bool {
        guard let context else { return false }
        return socket != nil && !isQueued || context.channel.isWritable
    }

    /// The bytes that the socket has not accepted yet. It is 0 for channels that do not report this, as in
    /// tests.
    var waiting: Int { (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 }

    func write(_ buffer: ByteBuffer) {
        isQueued = true
        context?.write(HTTPConnection.wrapOutboundOut(.byteBuffer(buffer)), promise: nil)
    }

    func flush() { context?.flush() }

    /// Writes and flushes `data`. `done` receives whether the socket accepted all of it, and may run before
    /// this method returns.
    func write(_ data: IOData, _ done: @escaping (_ isSent: Bool) -> Void) {
        guard let context else { return done(false) }
        let promise = loop.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { result in
            if case .success = result { done(true) } else { done(false) }
        }
        isQueued = true
        context.writeAndFlush(HTTPConnection.wrapOutboundOut(data), promise: promise)
    }

    /// Sends the responses in the event loop's scratch buffer. Set `isFollowed` if more bytes follow
    /// immediately.
    func sendAnswers(isFollowed: Bool = false) {
        guard loop.scratch.readableBytes > 0 else { return }
        if let socket = idleSocket, loop.sendScratch(to: socket, isFollowed: isFollowed) { return }
        let batch = loop.drainScratch()
        write(batch)
        flush()
        loop.giveBack(batch)
    }

    /// Sends the head in the scratch buffer and a slice in the page cache directly, if the socket has room.
    /// This fast path covers most file requests and needs no `BodySender`.
    /// - Returns: The offset at which the slice continues, or nil if none of it, and possibly only part of
    ///   the head, was sent.
    func sendAtOnce(_ slice: FileSlice) -> Int64? {
        guard slice.count >= FileCursor.corked, slice.count <= turnLeft, let socket = idleSocket,
            loop.cached.holds(slice.range, of: slice.file), loop.sendScratch(to: socket, isFollowed: true)
        else { return nil }
        socket.cork(true)
        let sent = socket.send(slice.range, of: slice.file)
        turnLeft -= sent
        if sent == slice.count { socket.cork(false) }
        return slice.range.lowerBound + sent
    }

    /// Sets or clears TCP_CORK, which makes TCP send only full segments.
    func cork(_ isOn: Bool) { socket?.cork(isOn) }

    // MARK: reading and closing

    func read() { context?.read() }

    func readPieces(of size: AdaptiveRecvByteBufferAllocator) {
        try? context?.channel.syncOptions?.setOption(.recvAllocator, value: size)
    }

    /// Closes the connection, abandoning any transfer. TLS first sends close_notify and waits a few seconds
    /// for the client's.
    func cut() { context?.close(promise: nil) }

    /// Like `cut`, but does not wait for the client's close_notify.
    func leave() {
        cut()
        guard let tls, let below = try? context?.pipeline.syncOperations.context(handler: tls) else { return }
        // Deferred, so that it does not run inside a call from the TLS handler.
        loop.eventLoop.assumeIsolated().execute { below.close(promise: nil) }
    }

    /// Shuts down the write side and continues reading.
    func closeOutput() { context?.close(mode: .output, promise: nil) }

    /// Resets the connection, so that the client sees an error instead of a normal end.
    func reset() {
        guard let context else { return }
        let channel = context.channel
        let resetNow = {
            _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
            channel.close(promise: nil)
        }
        guard let tls else { return resetNow() }
        // Removing the TLS handler suppresses close_notify.
        context.pipeline.syncOperations.removeHandler(tls).assumeIsolated().whenComplete { _ in resetNow() }
    }
}
