/// The character classes of RFC 9110 section 5.6 and RFC 3986, as tests on single bytes.
package enum ByteClass {
    /// Whether `byte` is a tchar, which is valid in method and field names.
    @inline(__always)
    package static func isToken(_ byte: UInt8) -> Bool { has(byte, token) }

    /// Whether `byte` is valid in a field value: tab, space, visible ASCII or obs-text.
    @inline(__always)
    static func isFieldValue(_ byte: UInt8) -> Bool { (byte >= 0x20 && byte != 0x7F) || byte == 0x09 }

    /// Whether `byte` is valid in a Host field (RFC 3986 section 3.2.2), including brackets and colon.
    @inline(__always)
    static func isHost(_ byte: UInt8) -> Bool { has(byte, host) }

    /// A set of ASCII characters, one bit each.
    private typealias ASCIISet = (low: UInt64, high: UInt64)

    @inline(__always)
    private static func has(_ byte: UInt8, _ set: ASCIISet) -> Bool {
        byte < 64
            ? set.low & (1 << UInt64(byte)) != 0 : byte < 128 && set.high & (1 << UInt64(byte & 63)) != 0
    }

    // The sets are computed properties, because a stored static would cost an initialization check per byte.

    /// letters, digits and !#$%&'*+-.^_`|~
    @inline(__always)
    private static var token: ASCIISet { (0x03FF_6CFA_0000_0000, 0x57FF_FFFF_C7FF_FFFE) }

    /// letters, digits and -._~!$&'()*+,;=%[]:
    @inline(__always)
    private static var host: ASCIISet { (0x2FFF_7FF2_0000_0000, 0x47FF_FFFE_AFFF_FFFE) }
}
