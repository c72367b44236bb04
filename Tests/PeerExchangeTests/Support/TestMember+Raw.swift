import Gossip
import NIOCore
import NIOPosix
import PeerExchange

extension TestMember {
    /// Takes bytes on a connection of their own; returns when it has ended that.
    func receiveRaw(_ bytes: [UInt8]) async throws {
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: endpoint.host, port: Int(endpoint.port)).get()
        if !bytes.isEmpty { try await channel.writeAndFlush(ByteBuffer(bytes: bytes)) }
        try await channel.closeFuture.get()
    }

    /// The first message of another node that wants to speak with this one.
    func first(of credentials: ClusterCredentials) throws -> [UInt8] {
        var driver = HandshakeDriver.initiator(credentials)
        return try driver.begin(
            with: id,
            certifiedRecord: CertifiedMemberRecord(
                record: MemberRecord(
                    cluster: credentials.cluster, incarnation: Incarnation(boot: 1), isLeaving: false,
                    protocols: 1...1, endpoints: [endpoint], inventoryEpoch: 1, software: "test",
                    key: credentials.key),
                certificate: credentials.certificate))
    }
}
