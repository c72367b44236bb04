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

    /// Writes all frames of a message.
    package mutating func write(
        _ message: ByteBuffer, call: UInt32, isReply: Bool, to buffer: inout ByteBuffer,
        allocator: ByteBufferAllocator
    ) throws(Failure) {
        var rest = message
        let frames = max(1, (message.readableBytes + Self.fragmentLimit - 1) / Self.fragmentLimit)
        buffer.reserveCapacity(
            minimumWritableBytes: message.readableBytes + frames
                * (2 + Self.headByteCount + SealingKey.overhead))
        repeat {
            let part = rest.readSlice(length: min(rest.readableBytes, Self.fragmentLimit)) ?? ByteBuffer()
            let fragment = Fragment(
                call: call, isLast: rest.readableBytes == 0, isReply: isReply, bytes: part)
            try write(fragment, to: &buffer, allocator: allocator)
        } while rest.readableBytes > 0
    }

    /// Writes one frame. The fragment must not exceed `fragmentLimit`.
    mutating func write(_ fragment: Fragment, to buffer: inout ByteBuffer, allocator: ByteBufferAllocator)
        throws(Failure)
    {
        guard sending.counter < SealingKey.messageLimit else { throw .tooMany }
        var plaintext = allocator.buffer(capacity: fragment.bytes.readableBytes + Self.headByteCount)
        plaintext.writeInteger(fragment.call, endianness: .little)
        plaintext.writeInteger(UInt8((fragment.isLast ? 1 : 0) | (fragment.isReply ? 2 : 0)))
        plaintext.writeImmutableBuffer(fragment.bytes)
        buffer.writeInteger(UInt16(plaintext.readableBytes + SealingKey.overhead), endianness: .little)
        sending.seal(plaintext, to: &buffer)
    }

    /// Reads the next fragment from `buffer`. Returns nil if it is not complete yet.
    package mutating func read(
        _ buffer: inout ByteBuffer, allocator: ByteBufferAllocator
    ) throws(Failure) -> Fragment? {
        guard let count = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt16.self),
            let sealed = buffer.getSlice(at: buffer.readerIndex + 2, length: Int(count))
        else { return nil }
        buffer.moveReaderIndex(forwardBy: 2 + Int(count))
        guard receiving.counter < SealingKey.messageLimit else { throw .tooMany }
        guard var plaintext = receiving.open(sealed, allocator: allocator) else { throw .unauthentic }
        guard let call = plaintext.readInteger(endianness: .little, as: UInt32.self),
            let flags = plaintext.readInteger(as: UInt8.self)
        else { throw .malformed }
        return Fragment(call: call, isLast: flags & 1 != 0, isReply: flags & 2 != 0, bytes: plaintext)
    }
}
