package import NIOCore

/// Encodes and decodes encrypted frames. A frame is a two-byte length followed by the ciphertext of a
/// fragment: the call number (4 bytes), flags (1 byte) and a part of a message (Sources/Gossip/wire-formats.md).
package struct FrameCodec: Sendable {
    package struct Fragment: Equatable, Sendable {
        package var call: UInt32
        package var isLast: Bool
        package var isReply: Bool
        package var bytes: ByteBuffer

        package init(call: UInt32, isLast: Bool, isReply: Bool, bytes: ByteBuffer) {
            (self.call, self.isLast, self.isReply, self.bytes) = (call, isLast, isReply, bytes)
        }
    }

    package enum Failure: Error, Equatable { case unauthentic, malformed, tooMany }

    /// The maximum number of message bytes in one fragment.
    package static let fragmentLimit = 32 << 10
    private static let headByteCount = 5

    private var sending: SealingKey
    private var receiving: SealingKey

    package init(sending: SealingKey, receiving: SealingKey) {
        (self.sending, self.receiving) = (sending, receiving)
    }

    /// Writes the frames for a range of a message's bytes, or for all of them.
    package mutating func write(
        _ message: SessionMessage, part: Range<Int>? = nil, to buffer: inout ByteBuffer
    ) throws(Failure) {
        let part = part ?? 0..<message.count
        let frames = max(1, (part.count + Self.fragmentLimit - 1) / Self.fragmentLimit)
        buffer.reserveCapacity(
            minimumWritableBytes: part.count + frames * (2 + Self.headByteCount + SealingKey.overhead))
        var plaintext = ByteBuffer()
        plaintext.reserveCapacity(Self.headByteCount + min(part.count, Self.fragmentLimit))
        var start = part.lowerBound
        repeat {
            guard sending.counter < SealingKey.messageLimit else { throw .tooMany }
            let end = min(part.upperBound, start + Self.fragmentLimit)
            plaintext.clear()
            plaintext.writeInteger(message.call, endianness: .little)
            plaintext.writeInteger(UInt8((end == message.count ? 1 : 0) | (message.isReply ? 2 : 0)))
            message.write(start..<end, to: &plaintext)
            buffer.writeInteger(UInt16(plaintext.readableBytes + SealingKey.overhead), endianness: .little)
            sending.seal(plaintext, to: &buffer)
            start = end
        } while start < part.upperBound
    }

    /// Decrypts a frame from `FrameInbox`.
    package mutating func open(_ sealed: ByteBuffer) throws(Failure) -> Fragment {
        guard receiving.counter < SealingKey.messageLimit else { throw .tooMany }
        guard var plaintext = receiving.open(sealed, allocator: ByteBufferAllocator()) else {
            throw .unauthentic
        }
        guard let call = plaintext.readInteger(endianness: .little, as: UInt32.self),
            let flags = plaintext.readInteger(as: UInt8.self)
        else { throw .malformed }
        return Fragment(call: call, isLast: flags & 1 != 0, isReply: flags & 2 != 0, bytes: plaintext)
    }
}
