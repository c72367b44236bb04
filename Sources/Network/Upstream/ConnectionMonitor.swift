import NIOCore
import NIOHTTP1

/// Follows the requests on one HTTP connection. It has the connection probed only while a transfer waits on
/// it, and counts its IP bytes. All its methods run on the connection's event loop.
final class ConnectionMonitor: ChannelDuplexHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = HTTPClientRequestPart
    typealias OutboundOut = HTTPClientRequestPart

    private let table: ConnectionTable
    private var origin: UpstreamOrigin?
    /// When the last response ended, or nil before the first one has.
    private var idleSince: NIODeadline?
    private var acknowledgmentTimer: Scheduled<Void>?
    /// The statistics up to which bytes have been counted.
    private var counted = TCPStatistics()

    private init(table: ConnectionTable) {
        self.table = table
        origin = table.lastOrigin
    }

    /// Adds a monitor to a new connection. Call it on the channel's event loop.
    static func add(to channel: any Channel, table: ConnectionTable) throws {
        let pipeline = channel.pipeline.syncOperations
        let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPResponseDecoder>.self)
        try pipeline.addHandler(ConnectionMonitor(table: table), position: .after(decoder))
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .head(var head) = unwrapOutboundIn(data) else {
            return context.write(data, promise: promise)
        }
        begin(head.headers.first(name: TrackedRequest.header).flatMap(table.request), on: context.channel)
        head.headers.remove(name: TrackedRequest.header)
        context.write(wrapOutboundOut(.head(head)), promise: promise)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .end = unwrapInboundIn(data) { end(on: context.channel) }
        context.fireChannelRead(data)
    }

    // This event also precedes the closing of a socket after an error or the end of the stream.
    func channelReadComplete(context: ChannelHandlerContext) {
        count(context.channel)
        context.fireChannelReadComplete()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        count(context.channel)
        context.close(mode: mode, promise: promise)
    }

    func channelInactive(context: ChannelHandlerContext) {
        acknowledgmentTimer?.cancel()
        table.removeIdle(context.channel)
        // The closing handshake takes place after the socket is gone.
        table.count(received: 2 * counted.headerSize, sent: 2 * counted.headerSize, with: origin)
        context.fireChannelInactive()
    }

    private func begin(_ request: TrackedRequest?, on channel: any Channel) {
        table.removeIdle(channel)
        origin = request?.origin
        DeadConnectionDetector.setProbing(request?.isLongPoll != true, on: channel)
        guard let request, let idleSince else { return }
        request.isOnReusedConnection.store(true, ordering: .relaxed)
        if request.isRepeatable {
            acknowledgmentTimer = DeadConnectionDetector.expectAcknowledgment(
                on: channel, idleFor: Duration(.now() - idleSince))
        }
    }

    private func end(on channel: any Channel) {
        acknowledgmentTimer?.cancel()
        idleSince = .now()
        DeadConnectionDetector.setProbing(false, on: channel)
        count(channel)
        if let origin, channel.isActive { table.addIdle(channel, to: origin) }
    }

    private func count(_ channel: any Channel) {
        guard let now = TCPStatistics(of: channel) else { return }
        // The kernel's segment counters wrap around.
        table.count(
            received: max(0, now.ipBytesReceived - counted.ipBytesReceived),
            sent: max(0, now.ipBytesSent - counted.ipBytesSent), with: origin)
        counted = now
    }
}
