import Support

/// The header of a gzip member (RFC 1952, 2.3), parsed only for its length and for hints about the encoder.
package struct GzipHeader {
    package static let magic: [UInt8] = [0x1f, 0x8b]
    /// The maximum supported header length in bytes.
    package static let longest = 4096
    /// The size of the trailer, which contains the CRC-32 and length of the uncompressed data.
    package static let trailerCount = 8

    /// The length of the header in bytes.
    package let count: Int
    package let extraFlags: UInt8

    /// Parses the first bytes of a member. Returns nil unless they contain a complete, valid header.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count >= 10, bytes.starts(with: Self.magic), bytes[2] == 8, bytes[3] & 0xe0 == 0 else {
            return nil
        }
        let flags = bytes[3]
        extraFlags = bytes[8]
        var at = 10
        if flags & 4 != 0 {
            guard bytes.count >= at + 2 else { return nil }
            at += 2 + Int(LittleEndian.uint16(bytes, at: at))
        }
        // Skip the name and the comment, which are zero-terminated.
        for flag: UInt8 in [8, 16] where flags & flag != 0 {
            guard at < bytes.count, let end = bytes[at...].firstIndex(of: 0) else { return nil }
            at = end + 1
        }
        if flags & 2 != 0 { at += 2 }
        guard at <= min(bytes.count, Self.longest) else { return nil }
        count = at
    }
}
