import Bandwidth
import Glibc
import NIOCore
import NIOHTTP1

/// Follows the requests on one HTTP connection, reports the kernel's measurements to the `ConnectionTable`, and
/// adapts the socket to the current request. All its methods run on the connection's event loop.
final class ConnectionMonitor: ChannelDuplexHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = HTTPClientRequestPart
    typealias OutboundOut = HTTPClientRequestPart

    private let table: ConnectionTable
    /// The remote address, or nil for loopback, where there is no link to share.
    private let server: SocketAddress?
    private var origin: UpstreamOrigin?
    private var request: TrackedRequest?
    private var hasResponseHead = false
    /// Whether the server has shown itself to be a node.
    private var isNode = false
    /// When the response began to arrive, at first or after a pause, and when it last did.
    private var burst: (start: NIODeadline, end: NIODeadline)?
    /// When the last response ended, or nil before the first one has.
    private var idleSince: NIODeadline?
    private var acknowledgmentTimer: Scheduled<Void>?
    /// The statistics that were last reported.
    private var reported = TCPStatistics.zero
    private var isWindowClamped = false
    private var socketBufferSize: Int?

    private init(table: ConnectionTable, remoteAddress: SocketAddress?) {
        self.table = table
        server =
            remoteAddress?.ipAddress.flatMap(NetworkAddress.init)?.isLoopback == false ? remoteAddress : nil
        origin = table.lastOrigin
    }

    /// Adds a monitor to a new connection. Call it on the channel's event loop.
    static func add(to channel: any Channel, table: ConnectionTable) throws {
        let pipeline = channel.pipeline.syncOperations
        let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPResponseDecoder>.self)
        let monitor = ConnectionMonitor(table: table, remoteAddress: channel.remoteAddress)
        try pipeline.addHandler(monitor, position: .after(decoder))
        try pipeline.addHandler(SocketObserver(onActivity: monitor.measure), position: .first)
        // The request that opened the connection may have taken another one, which leaves this one in the pool.
        channel.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            if monitor.request == nil, monitor.idleSince == nil, channel.isActive { monitor.end(on: channel) }
        }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .head(var head) = unwrapOutboundIn(data) else {
            return context.write(data, promise: promise)
        }
        request = head.headers.first(name: TrackedRequest.header).flatMap(table.request)
        head.headers.remove(name: TrackedRequest.header)
        begin(on: context.channel)
        context.write(wrapOutboundOut(.head(head)), promise: promise)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head):
            hasResponseHead = true
            request?.connection?.accept()
            if request?.isBackground == true, head.headers.contains(name: NodeHeaders.contentClass) {
                isNode = true
            }
            if let origin { table.record(roundTrip: reported.roundTrip, from: origin) }
        case .body: break
        case .end: end(on: context.channel)
        }
        context.fireChannelRead(data)
    }

    func channelInactive(context: ChannelHandlerContext) {
        acknowledgmentTimer?.cancel()
        table.remove(context.channel)
        // The closing handshake takes place after the socket is gone.
        table.count(received: 2 * reported.headerSize, sent: 2 * reported.headerSize, with: origin)
        context.fireChannelInactive()
    }

    private func begin(on channel: any Channel) {
        origin = request?.origin
        table.remove(channel)
        if let request, !request.isLongPoll { table.add(channel, to: request.origin, isIdle: false) }
        DeadConnectionDetector.setTimeout(table.deadConnectionTimeout(for: origin), on: channel)
        DeadConnectionDetector.setProbing(request?.isLongPoll != true, on: channel)
        if request?.isBackground != true { clampWindow(to: nil, on: channel) }
        resizeSocketBuffer(of: channel)
        guard let request else { return }
        guard let idleSince else {
            request.connection?.accept(isNew: true)
            return
        }
        if let attempt = request.connection {
            DeadConnectionDetector.acceptWhenAcknowledged(attempt, on: channel)
        }
        request.isOnReusedConnection.store(true, ordering: .relaxed)
        if request.isRepeatable, request.isReadOnly {
            acknowledgmentTimer = DeadConnectionDetector.expectAcknowledgment(
                on: channel, idleFor: Duration(.now() - idleSince),
                roundTrip: table.roundTrip(to: request.origin) ?? .zero)
        }
    }

    private func end(on channel: any Channel) {
        measure(channel)
        acknowledgmentTimer?.cancel()
        request = nil
        hasResponseHead = false
        burst = nil
        idleSince = .now()
        DeadConnectionDetector.setProbing(false, on: channel)
        if let origin, channel.isActive { table.add(channel, to: origin, isIdle: true) }
    }

    private func measure(_ channel: any Channel) {
        guard let current = TCPStatistics(of: channel) else { return }
        defer { reported = current }
        // The kernel's segment counters wrap around.
        table.count(
            received: max(0, current.ipBytesReceived - reported.ipBytesReceived),
            sent: max(0, current.ipBytesSent - reported.ipBytesSent), with: origin)
        let bytes = current.bytesReceived - reported.bytesReceived
        guard let request, bytes > 0 else { return }
        let roundTrip = receiverRoundTrip(current)
        if hasResponseHead {
            // Older kernels take several round trips to forget the time that the server took.
            let observed = min(roundTrip ?? .zero, burst.map { Duration($0.end - $0.start) } ?? .zero)
            table.record(roundTrip: max(current.roundTrip, observed), from: request.origin)
        }
        resizeSocketBuffer(of: channel)
        guard request.isBackground, let server, current.receiverRoundTrip > .zero else {
            return clampWindow(to: nil, on: channel)
        }
        let sample = BackgroundWindow.Sample(
            connection: ObjectIdentifier(self).hashValue, bytes: bytes,
            roundTrip: roundTrip.map { $0 / .seconds(1) }, segmentSize: current.segmentSize)
        clampWindow(
            to: table.windows.update(
                sample, from: server, nodeRequest: isNode || table.isParent(request.origin) ? request : nil,
                base: current.minimumRoundTrip / .seconds(1)),
            on: channel)
    }

    /// Records that data has arrived, and returns the round trip as the kernel measured it. Returns nil at the
    /// start of a burst, when that measurement includes the time that the server took to produce the data.
    private func receiverRoundTrip(_ current: TCPStatistics) -> Duration? {
        let now = NIODeadline.now()
        let shortest = max(current.minimumRoundTrip, .milliseconds(50))
        var start = now
        if let burst, Duration(now - burst.end) <= max(shortest, reported.receiverRoundTrip) * 2 {
            start = burst.start
        }
        burst = (start, now)
        return Duration(now - start) > shortest ? current.receiverRoundTrip : nil
    }

    /// Sets the clamp even if it is unchanged, because the kernel overwrites it when it tunes the socket buffer.
    private func clampWindow(to size: Int?, on channel: any Channel) {
        guard size != nil || isWindowClamped else { return }
        isWindowClamped = size != nil
        // This fails only if the connection is already closed.
        try? channel.syncOptions?.setOption(
            .tcpOption(.init(rawValue: TCP_WINDOW_CLAMP)), value: size ?? BackgroundWindow.maximum)
    }

    private func resizeSocketBuffer(of channel: any Channel) {
        let size = ReceiveBuffer.socketSize(rate: table.rate(), transfers: table.busyCount)
        if size != socketBufferSize { ReceiveBuffer.setSocketSize(size, on: channel) }
        socketBufferSize = size
    }
}

/// Reports every read from the socket, and its closing. Handlers behind TLS learn only of complete records,
/// which can be seconds apart on a slow link.
private final class SocketObserver: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private let onActivity: (any Channel) -> Void

    init(onActivity: @escaping (any Channel) -> Void) { self.onActivity = onActivity }

    // This event also precedes the closing of a socket after an error or the end of the stream.
    func channelReadComplete(context: ChannelHandlerContext) {
        onActivity(context.channel)
        context.fireChannelReadComplete()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        onActivity(context.channel)
        context.close(mode: mode, promise: promise)
    }
}
