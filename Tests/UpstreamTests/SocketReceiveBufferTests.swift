import Testing

@testable import Upstream

@Suite("Socket receive buffers under a bandwidth limit") struct SocketReceiveBufferTests {
    @Test(
        arguments: [
            (0, 40, nil), (1_000_000, 0, nil), (1_000_000, 1, nil), (1_000_000, 16, 64 << 10),
            (1_000_000, 40, 32 << 10), (1_000_000, 400, 16 << 10), (8000, 1, 16 << 10),
        ] as [(Int64, Int, Int?)])
    func shrinksBuffersOnlyWhenDownloadsShareBandwidth(rate: Int64, bodies: Int, size: Int?) {
        #expect(ReceiveBuffer.socketSize(rate: rate, transfers: bodies) == size)
    }
}
