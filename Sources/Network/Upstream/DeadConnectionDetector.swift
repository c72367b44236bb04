import AsyncHTTPClient
import Glibc
import NIOCore

/// Detects connections whose packets no longer arrive, because the machine changed networks or a router
/// dropped its state. By default, the kernel takes about 15 minutes to close them.
package enum DeadConnectionDetector {
    /// The minimum time without an acknowledgment from the remote end after which a connection is closed.
    static let timeout = Duration.seconds(7)
    /// The idle seconds before the first keepalive probe, and between probes. See TCP_KEEPIDLE and
    /// TCP_KEEPINTVL in tcp(7).
    private static let (silence, pause) = (4, 1)

    /// Configures the kernel to close `channel` once it is dead, even while it is idle, so that no request is
    /// sent on it.
    package static func end(_ channel: any Channel, after timeout: Duration) -> EventLoopFuture<Void> {
        channel.eventLoop.submit {
            guard let options = channel.syncOptions else { return }
            try options.setOption(.socketOption(.so_keepalive), value: 1)
            try options.setOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: silence)
            try options.setOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: pause)
            try options.setOption(
                .tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: Int(timeout / .milliseconds(1)))
        }
    }

    /// Returns whether a request failed because its connection was already closed or dead, so that a new
    /// connection may succeed.
    package static func isReason(_ error: any Error) -> Bool {
        if error as? HTTPClientError == .remoteConnectionClosed { return true }
        // The server closed a pooled connection just before the request was written.
        if let error = error as? ChannelError {
            return [.ioOnClosedChannel, .alreadyClosed, .outputClosed, .inputClosed, .eof].contains(error)
        }
        let codes = [ETIMEDOUT, ECONNRESET, EPIPE, EHOSTUNREACH, ENETUNREACH]
        return (error as? IOError).map { codes.contains($0.errnoCode) } ?? false
    }
}
