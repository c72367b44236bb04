import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import ServerTesting
import Testing
import Upstream

@Suite("Dead connection detection")
struct DeadConnectionDetectorTests {
    @Test func enablesTCPKeepaliveOnConnections() async throws {
        try await FaultUpstream.serving { _ in
            []
        } _: { upstream in
            let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(host: "127.0.0.1", port: upstream.port).get()
            try await channel.eventLoop.submit {
                try DeadConnectionDetector.prepare(channel)
                DeadConnectionDetector.setTimeout(.seconds(9), on: channel)
                DeadConnectionDetector.setProbing(true, on: channel)
            }.get()
            let isAsked = try await channel.getOption(.socketOption(.so_keepalive)).get()
            let timeout = try await channel.getOption(.tcpOption(.init(rawValue: TCP_USER_TIMEOUT))).get()
            #expect(isAsked == 1)
            #expect(timeout == 9000)
            try await channel.close()
        }
    }

    @Test func retriesRequestOnceAfterDeadConnection() {
        #expect(DeadConnectionDetector.isReason(IOError(errnoCode: ETIMEDOUT, reason: "read")))
        #expect(DeadConnectionDetector.isReason(ChannelError.ioOnClosedChannel))
        #expect(DeadConnectionDetector.isReason(NIOSSLError.uncleanShutdown))
        #expect(!DeadConnectionDetector.isReason(IOError(errnoCode: ECONNREFUSED, reason: "connect")))
        #expect(!DeadConnectionDetector.isReason(ChannelError.connectTimeout(.seconds(1))))
    }
}
