/// The tables that split deflate lengths and distances into a symbol and extra bits (RFC 1951, 3.2.5).
package enum DeflateTables {
    static let endOfBlock = 256
    package static let literalSymbols = 286
    package static let distanceSymbols = 30
    /// The order in which a block header lists the lengths of the code length codes.
    static let lengthOrder = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15]

    static let lengthBase: [Int] = [
        3, 4, 5, 6, 7, 8, 9, 10, 11, 13, 15, 17, 19, 23, 27, 31, 35, 43, 51, 59, 67, 83, 99, 115, 131, 163,
        195,
        227, 258,
    ]
    static let lengthBits: [UInt8] = [
        0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4, 4, 4, 4, 5, 5, 5, 5, 0,
    ]
    static let distanceBase: [Int] = [
        1, 2, 3, 4, 5, 7, 9, 13, 17, 25, 33, 49, 65, 97, 129, 193, 257, 385, 513, 769, 1025, 1537, 2049, 3073,
        4097, 6145, 8193, 12289, 16385, 24577,
    ]
    static let distanceBits: [UInt8] = [
        0, 0, 0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6, 7, 7, 8, 8, 9, 9, 10, 10, 11, 11, 12, 12, 13, 13,
    ]

    /// Maps a match length minus 3 to its index in `lengthBase`.
    static let lengthSlots: [UInt8] = (3...258).map { length in
        UInt8((lengthBase.lastIndex { $0 <= length }) ?? 0)
    }

    /// Maps a distance minus 1 to its index in `distanceBase`.
    @inline(__always)
    package static func slot(ofDistance less: UInt32) -> Int {
        let extraBits = 30 &- (less | 2).leadingZeroBitCount
        return 2 &* extraBits &+ Int(less) &>> extraBits
    }
}
