/// A run of literals followed by a match (RFC 8878, section 3.1.1.4).
package struct ZstdSequence: Equatable {
    var literalLength: UInt32
    var matchLength: UInt32
    /// 1 to 3 for a repeated offset, otherwise the distance plus 3.
    var offsetValue: UInt32
}
