import NIOCore
import PeerExchange
import Testing

@Suite struct FrameStreamTests {
    @Test(arguments: [1, 2, 3, 24, 4096, 32791, 32792, 256 << 10])
    func messagesSurviveReadsOfAnySize(readSize: Int) throws {
        let key = SealingKey([UInt8](0..<32))
        var sender = FrameCodec(sending: key, receiving: key)
        var receiver = sender
        let contents = [0, 1, 32767, 32768].map { count in (0..<count).map { UInt8($0 % 251) } }
        let replies = contents.map(PeerReply.ok) + [.notCached, .denied("private"), .busy(100)]
        var stream = ByteBuffer()
        try sender.write(SessionMessage(call: 1, isReply: false), to: &stream)
        for reply in replies {
            let message = SessionMessage(reply, call: 2)
            let middle = message.count / 2
            try sender.write(message, part: 0..<middle, to: &stream)
            try sender.write(message, part: middle..<message.count, to: &stream)
        }

        var inbox = FrameInbox()
        var assembly = MessageAssembly()
        var received: [SessionMessage] = []
        while var read = stream.readSlice(length: min(readSize, stream.readableBytes)), read.readableBytes > 0
        {
            while let frame = inbox.next(from: &read) {
                if let whole = try assembly.add(receiver.open(frame), expected: 100) {
                    received.append(whole)
                }
            }
        }
        #expect(inbox.begunCount == 0)
        #expect(received.map(\.bytes) == [[]] + replies.map(\.encoded))
        #expect(try received.dropFirst().map { try $0.reply() } == replies)
    }
}
