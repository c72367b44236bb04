package import NIOCore

/// Splits the reads of a connection into frames. Only a frame that spans two reads is copied.
package struct FrameInbox: Sendable {
    private static let lengthByteCount = MemoryLayout<UInt16>.size

    /// The start of a frame from earlier reads, with its length.
    private var begun = ByteBuffer()

    package init() {}

    /// The number of bytes of an incomplete frame that have arrived.
    package var begunCount: Int { begun.readableBytes }

    /// Takes the next frame's ciphertext from a read. Returns nil once the read is used up.
    package mutating func next(from read: inout ByteBuffer) -> ByteBuffer? {
        if begun.readableBytes == 0, let frame = Self.frame(from: &read) { return frame }
        while read.readableBytes > 0 {
            let length = begun.getInteger(at: 0, endianness: .little, as: UInt16.self) ?? 0
            let missing = Self.lengthByteCount + Int(length) - begun.readableBytes
            begun.reserveCapacity(minimumWritableBytes: missing)
            begun.writeImmutableBuffer(
                read.readSlice(length: min(missing, read.readableBytes)) ?? ByteBuffer())
            if let frame = Self.frame(from: &begun) {
                begun = ByteBuffer()
                return frame
            }
        }
        return nil
    }

    private static func frame(from buffer: inout ByteBuffer) -> ByteBuffer? {
        buffer.readLengthPrefixedSlice(endianness: .little, as: UInt16.self)
    }
}
