import NIOCore
import Synchronization

/// Holds the receiver of incoming datagrams, which is set after the socket is bound.
package final class Inbox: Sendable {
    /// Wraps the closure in a struct: a bare closure in a mutex gains another thunk on every access, which
    /// makes each datagram more expensive than the previous one.
    package struct Receiver: Sendable {
        let receive: @Sendable ([UInt8], Endpoint) -> Void

        package init(_ receive: @escaping @Sendable ([UInt8], Endpoint) -> Void) { self.receive = receive }
    }

    package let receiver = Mutex<Receiver?>(nil)

    package init() {}
}

/// Converts NIO envelopes into bytes and endpoints.
final class DatagramHandler: ChannelInboundHandler {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>

    private let inbox: Inbox

    init(inbox: Inbox) { self.inbox = inbox }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let envelope = unwrapInboundIn(data)
        guard let endpoint = Endpoint(envelope.remoteAddress) else { return }
        inbox.receiver.withLock { $0 }?.receive(Array(envelope.data.readableBytesView), endpoint)
    }

    /// A bounced datagram (port unreachable) is not a failure of the socket.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {}
}
