import NIOCore
import PullThrough
import ServerTesting
import Testing

@Suite("Relayed bodies") struct RelayTests {
    /// Two parts fill the window, so that whoever brings them waits for the reader, or one is larger.
    @Test(
        .timeLimit(.minutes(1)),
        arguments: [(Int(Relay.window) / 2, 5000), (Int(Relay.window) * 2, 3)])
    func relaysBodyToActiveReaderInAnyInterleaving(size: Int, count: Int) async throws {
        let relay = Relay(base: 0, readers: [1: 0])
        let part = ByteBuffer(repeating: 7, count: size)
        let producer = Task {
            for _ in 0..<count { try await relay.push(part) }
            relay.finish(.success(()))
        }
        var offset: Int64 = 0
        while let bytes = try await relay.next(1, from: offset, holdback: Holdback(total: nil)) {
            offset += Int64(bytes.readableBytes)
        }
        #expect(offset == Int64(count * part.readableBytes))
        try await producer.value
    }

    @Test(arguments: [false, true]) func cancelsReaderWhileItIsResumed(byEndOfBody: Bool) {
        let relay = Relay(base: 0, readers: [1: 0])
        let canCancel = canCancelDuringResumption {
            _ = try? await relay.next(1, from: 0, holdback: Holdback(total: nil))
        } wake: {
            if byEndOfBody {
                relay.finish(.success(()))
            } else {
                try? await relay.push(ByteBuffer(repeating: 7, count: 1))
            }
        }
        #expect(canCancel)
    }
}
