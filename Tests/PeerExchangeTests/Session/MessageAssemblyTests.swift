import NIOCore
import PeerExchange
import Testing

@Suite struct MessageAssemblyTests {
    private func fragment(
        _ call: UInt32, _ bytes: [UInt8], isLast: Bool = false, isReply: Bool = false
    ) -> FrameCodec.Fragment {
        FrameCodec.Fragment(call: call, isLast: isLast, isReply: isReply, bytes: ByteBuffer(bytes: bytes))
    }

    @Test func reassemblesInterleavedMessageFragments() throws {
        var assembly = MessageAssembly()
        for (call, byte) in [(1, 10), (2, 20), (1, 11), (2, 21)] as [(UInt32, UInt8)] {
            let whole = try assembly.add(fragment(call, [byte]))
            #expect(whole == nil)
        }
        let (second, first) = (
            try assembly.add(fragment(2, [22], isLast: true)), try assembly.add(fragment(1, [], isLast: true))
        )
        #expect(second?.bytes == [20, 21, 22])
        #expect(first?.bytes == [10, 11])
    }

    @Test(arguments: [(false, 1), (true, 2)])
    func enforcesRequestAndReplySizeLimits(isReply: Bool, limit: Int) throws {
        var assembly = MessageAssembly()
        let block = [UInt8](repeating: 0, count: 32 << 10)
        for _ in 0..<limit * 32 { _ = try assembly.add(fragment(1, block, isReply: isReply)) }
        #expect(throws: MessageAssembly.TooLarge.self) {
            _ = try assembly.add(fragment(1, [0], isReply: isReply))
        }
    }

    @Test func limitsNumberOfIncompleteMessages() throws {
        var assembly = MessageAssembly()
        for call in UInt32(0)..<1000 { _ = try assembly.add(fragment(call, [0], isLast: true)) }
        for call in UInt32(0)..<256 { _ = try assembly.add(fragment(call, [0])) }
        #expect(throws: MessageAssembly.TooLarge.self) { _ = try assembly.add(fragment(256, [0])) }
    }
}
