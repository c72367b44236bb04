import AsyncHTTPClient
import Bandwidth
import Glibc
import NIOCore
import NIOSSL

/// Detects connections whose packets no longer arrive, because the machine changed networks or a router
/// dropped its state. By default, the kernel takes about 15 minutes to close them.
package enum DeadConnectionDetector {
    /// The minimum time without an acknowledgment from the remote end after which a connection is closed.
    static let timeout = Duration.seconds(7)
    /// The idle seconds before the first keepalive probe, and between probes. See TCP_KEEPIDLE and
    /// TCP_KEEPINTVL in tcp(7).
    private static let (silence, pause) = (4, 1)
    /// The minimum time that a request on a long-idle connection may remain unacknowledged.
    private static let reuseTimeout = Duration.seconds(3)

    /// Configures the keepalive probes of a new connection. Call it on the channel's event loop, like all methods
    /// here except `setTimeout`.
    package static func prepare(_ channel: any Channel) throws {
        try channel.syncOptions?.setOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: silence)
        try channel.syncOptions?.setOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: pause)
    }

    /// Has the kernel close `channel` when data or probes remain unacknowledged for `timeout`.
    package static func setTimeout(_ timeout: Duration, on channel: any Channel) {
        _ = channel.setOption(
            .tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: Int(timeout / .milliseconds(1)))
    }

    /// Switches keepalive probes on or off. They cost about 100 bytes each, so idle connections send none.
    package static func setProbing(_ isOn: Bool, on channel: any Channel) {
        // This fails only if the connection is already closed.
        try? channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: isOn ? 1 : 0)
    }

    /// Aborts a pooled connection unless the request that is about to be sent is acknowledged soon. The
    /// connection may have died unnoticed, and a new one costs less than waiting for the full timeout.
    /// - Parameter roundTrip: What other connections have measured since, as a queue may have built up.
    /// - Returns: The timer, or nil if the connection was in use a moment ago.
    static func expectAcknowledgment(on channel: any Channel, idleFor idle: Duration, roundTrip: Duration)
        -> Scheduled<Void>?
    {
        guard idle >= .seconds(silence), let before = TCPStatistics(of: channel) else { return nil }
        let timeout = max(reuseTimeout, before.retransmissionTimeout * 4, roundTrip * 3)
        return channel.eventLoop.scheduleTask(in: TimeAmount(timeout)) {
            if TCPStatistics(of: channel)?.segmentsReceived == before.segmentsReceived { abort(channel) }
        }
    }

    /// Accepts the attempt of a request on a pooled connection once the remote end shows that it is still there.
    static func acceptWhenAcknowledged(_ attempt: ConnectionAttempt, on channel: any Channel) {
        guard let before = TCPStatistics(of: channel) else { return attempt.accept() }
        let interval = TimeAmount.milliseconds(100)
        channel.eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { task in
            guard attempt.isAccepted.current == nil, let current = TCPStatistics(of: channel) else {
                return task.cancel()
            }
            if current.segmentsReceived != before.segmentsReceived { attempt.accept() }
        }
    }

    /// Closes a connection without waiting for the remote end, and discards its unsent data.
    static func abort(_ channel: any Channel) {
        _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
        // Closing from the TLS handler's position skips its closing handshake.
        if let tls = try? channel.pipeline.syncOperations.context(handlerType: NIOSSLClientHandler.self) {
            tls.close(promise: nil)
        } else {
            channel.close(promise: nil)
        }
    }

    /// Returns whether a request failed because its connection was already closed or dead, so that a new
    /// connection may succeed.
    package static func isReason(_ error: any Error) -> Bool {
        if error as? HTTPClientError == .remoteConnectionClosed { return true }
        if let error = error as? NIOSSLError {
            return [.uncleanShutdown, .writeDuringTLSShutdown].contains(error)
        }
        // The server closed a pooled connection just before the request was written.
        if let error = error as? ChannelError {
            return [.ioOnClosedChannel, .alreadyClosed, .outputClosed, .inputClosed, .eof].contains(error)
        }
        let codes = [ETIMEDOUT, ECONNRESET, EPIPE, EHOSTUNREACH, ENETUNREACH]
        return (error as? IOError).map { codes.contains($0.errnoCode) } ?? false
    }
}
