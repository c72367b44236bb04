import NIOCore
import NIOPosix

extension UpstreamTransport {
    public func answersHandshake(at address: NetworkAddress, port: Int) async -> Bool {
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(
            .seconds(5))
        guard let target = try? SocketAddress(packedIPAddress: ByteBuffer(bytes: address.bytes), port: port),
            let channel = try? await bootstrap.connect(to: target).get()
        else { return false }
        channel.close(promise: nil)
        return true
    }
}
