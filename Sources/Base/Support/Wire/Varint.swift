/// Unsigned LEB128 in its shortest form, the variable-length integer of peer messages and of recipes.
public enum Varint {
    /// An error in decoding a varint.
    public enum Failure: Error {
        case truncated
        case overflow
        /// The number has a shorter encoding.
        case notShortest
    }

    @inlinable public static func append(_ value: UInt64, to bytes: inout [UInt8]) {
        var rest = value
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }

    /// Decodes the number at `position` and advances `position` past the bytes that were read, even on
    /// failure.
    /// - Parameter bits: The maximum width of the number in bits, from 1 to 64.
    @inlinable public static func read(
        from bytes: ArraySlice<UInt8>, at position: inout Int, bits: Int
    ) throws(Failure) -> UInt64 {
        var value: UInt64 = 0
        var shift = 0
        while true {
            guard position < bytes.endIndex else { throw .truncated }
            let byte = bytes[position]
            position += 1
            // The last possible byte has neither surplus bits nor the continuation bit.
            guard bits - shift > 7 || byte >> (bits - shift) == 0 else { throw .overflow }
            value |= UInt64(byte & 0x7f) << shift
            if byte & 0x80 == 0 {
                guard byte != 0 || shift == 0 else { throw .notShortest }
                return value
            }
            shift += 7
        }
    }
}
