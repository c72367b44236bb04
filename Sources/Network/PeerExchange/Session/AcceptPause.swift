internal import NIOCore

#if canImport(Glibc)
    internal import Glibc
#endif

/// Pauses a listener when the system has no file descriptor for another connection; otherwise the listener
/// would spin.
///
/// swift-nio's `AcceptBackoffHandler` does not stop the spinning: it delays reads, but the channel requests
/// none after a failed accept.
final class AcceptPause: ChannelInboundHandler {
    typealias InboundIn = any Channel

    init() {}

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let code = (error as? IOError)?.errnoCode, [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(code) {
            let channel = context.channel
            // Ignore both results: they do not matter if the channel has been closed.
            _ = channel.setOption(.autoRead, value: false)
            _ = channel.eventLoop.scheduleTask(in: .milliseconds(500)) {
                channel.setOption(.autoRead, value: true)
            }
        }
        context.fireErrorCaught(error)
    }
}
