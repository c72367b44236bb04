import NIOCore
import Testing

@testable import PeerExchange

/// Large frames are encrypted by libcrypto, and arrays always by libsodium, as in earlier releases.
@Suite struct FrameCipherTests {
    private let key = [UInt8](0..<32)

    @Test(arguments: [0, 1, 8191, 8192, 32773])
    func bothLibrariesAgree(count: Int) throws {
        let message = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 31) }
        var (sodium, sender, receiver) = (SealingKey(key), SealingKey(key), SealingKey(key))
        for _ in 0..<2 {
            var sealed = ByteBuffer()
            sender.seal(ByteBuffer(bytes: message), to: &sealed)
            #expect(Array(sealed.readableBytesView) == sodium.seal(message))
            #expect(receiver.open(sealed, allocator: ByteBufferAllocator()) == ByteBuffer(bytes: message))
        }
    }

    @Test(arguments: [0, 9999, 10015])
    func modifiedFrameIsRejected(at offset: Int) {
        var (sender, receiver) = (SealingKey(key), SealingKey(key))
        var sealed = sender.seal([UInt8](repeating: 7, count: 10000))
        sealed[offset] ^= 1
        #expect(receiver.open(ByteBuffer(bytes: sealed), allocator: ByteBufferAllocator()) == nil)
    }
}
