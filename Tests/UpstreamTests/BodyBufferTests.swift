import NIOCore
import NIOPosix
import ServerTesting
import Testing

@testable import Upstream

@Suite struct BodyBufferTests {
    private let buffer = BodyBuffer(
        upstream: "registry.test", expected: nil,
        limits: .init(stall: .seconds(600), minimumProgress: 1, window: 8, total: 100),
        eventLoop: MultiThreadedEventLoopGroup.singleton.any())

    @Test func cancelsConsumerWhileBytesArrive() {
        let canCancel = canCancelDuringResumption {
            _ = try? await buffer.next()
        } wake: {
            _ = await buffer.offer(ByteBuffer(repeating: 7, count: 1))
        }
        #expect(canCancel)
    }

    @Test func cancelsConsumerWhileBodyEnds() {
        let canCancel = canCancelDuringResumption {
            _ = try? await buffer.next()
        } wake: {
            buffer.finish(.success(()))
        }
        #expect(canCancel)
    }

    @Test func cancelsProducerWhileBufferDrains() {
        let canCancel = canCancelDuringResumption {
            _ = await buffer.offer(ByteBuffer(repeating: 7, count: 8))
        } wake: {
            _ = try? await buffer.next()
        }
        #expect(canCancel)
    }
}
