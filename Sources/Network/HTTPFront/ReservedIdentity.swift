import NIOCore
import NIOSSL

/// A certificate that the server presents only to clients that ask for one reserved server name. It applies on every
/// listener, whether or not the server offers TLS to other clients.
package struct ReservedIdentity: Sendable {
    private let serverName: [UInt8]
    let context: NIOSSLContext

    /// - Parameters:
    ///   - serverName: a name that no other client uses, and that contains enough random characters not to occur in a
    ///     ClientHello by chance.
    ///   - chain: PEM.
    ///   - key: PEM.
    package init(serverName: String, chain: String, key: String) throws {
        self.serverName = Array(serverName.utf8)
        context = try TunnelCertificate(certificate: chain, key: key).context
    }

    /// The name is searched for instead of parsed, because a client gains nothing by sending it in another field.
    /// - Parameter hello: the first bytes of a TLS connection.
    func isRequested(in hello: UnsafeRawBufferPointer) -> Bool {
        guard let first = serverName.first else { return false }
        var start = 0
        while let found = ByteSearch.first(first, in: hello, from: start) {
            let candidate = UnsafeRawBufferPointer(rebasing: hello[found...].prefix(serverName.count))
            if ByteSearch.equal(candidate, serverName) { return true }
            start = found + 1
        }
        return false
    }
}

/// Passes on the bytes that an acceptor has already read from a connection, before any that follow.
final class ReceivedBytesHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private var bytes: ByteBuffer?

    init(_ bytes: ByteBuffer) { self.bytes = bytes }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        guard let received = bytes.take() else { return }
        context.fireChannelRead(Self.wrapInboundOut(received))
        context.fireChannelReadComplete()
    }
}
