import Support

/// The header of a zstd frame without a dictionary (RFC 8878, section 3.1.1.1).
struct FrameHeader {
    static let magic = 0xfd2f_b528

    var descriptor = 0
    var windowDescriptor = 0
    /// Zero unless `sizeWidth` is positive.
    var contentSize = 0

    var isSingleSegment: Bool { descriptor & 32 != 0 }
    var hasChecksum: Bool { descriptor & 4 != 0 }
    /// The number of bytes that the content size takes.
    var sizeWidth: Int { descriptor >= 64 || isSingleSegment ? 1 << (descriptor >> 6) : 0 }
    var windowSize: Int {
        isSingleSegment ? contentSize : (8 + windowDescriptor & 7) << (7 + windowDescriptor >> 3)
    }

    var encoded: [UInt8] {
        let start = Self.magic | descriptor << 32 | windowDescriptor << 40
        return [UInt8](littleEndian: start, bytes: isSingleSegment ? 5 : 6)
            + [UInt8](littleEndian: contentSize - (sizeWidth == 2 ? 256 : 0), bytes: sizeWidth)
    }
}

extension FrameHeader {
    /// Parses the fields after the magic number.
    init(from reader: inout WireReader) throws(WireError) {
        descriptor = try reader.readLittleEndian(bytes: 1)
        windowDescriptor = try reader.readLittleEndian(bytes: isSingleSegment ? 0 : 1)
        contentSize = try reader.readLittleEndian(bytes: sizeWidth) + (sizeWidth == 2 ? 256 : 0)
        try require(descriptor & 3 == 0 && (0..<1 << 48).contains(contentSize), "frame header")
    }
}
