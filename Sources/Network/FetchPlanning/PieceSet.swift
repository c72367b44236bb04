/// A set of piece numbers, which is searched 64 pieces at a time.
struct PieceSet: Sendable {
    private(set) var words: [UInt64]

    init(capacity: Int) { words = [UInt64](repeating: 0, count: (capacity + 63) / 64) }

    func contains(_ piece: Int) -> Bool { words[piece >> 6] >> UInt64(piece & 63) & 1 != 0 }

    mutating func insert(_ piece: Int) { words[piece >> 6] |= 1 << UInt64(piece & 63) }

    mutating func remove(_ piece: Int) { words[piece >> 6] &= ~(1 << UInt64(piece & 63)) }

    mutating func insert(_ pieces: Range<Int>) {
        for index in Self.indices(of: pieces) { words[index] |= Self.mask(of: pieces, at: index) }
    }

    /// Returns the number of the set's members in `pieces`.
    func count(in pieces: Range<Int>) -> Int {
        Self.indices(of: pieces).reduce(0) {
            $0 + (words[$1] & Self.mask(of: pieces, at: $1)).nonzeroBitCount
        }
    }

    /// Returns the first of `pieces` whose bit is set.
    /// - Parameter word: returns the word at an index, usually a combination of several sets.
    static func first(in pieces: Range<Int>, _ word: (Int) -> UInt64) -> Int? {
        for index in indices(of: pieces) {
            let bits = word(index) & mask(of: pieces, at: index)
            if bits != 0 { return index << 6 + bits.trailingZeroBitCount }
        }
        return nil
    }

    private static func indices(of pieces: Range<Int>) -> Range<Int> {
        pieces.isEmpty ? 0..<0 : pieces.lowerBound >> 6..<(pieces.upperBound + 63) >> 6
    }

    private static func mask(of pieces: Range<Int>, at index: Int) -> UInt64 {
        let (low, high) = (max(0, pieces.lowerBound - index << 6), min(64, pieces.upperBound - index << 6))
        return UInt64.max << UInt64(low) & UInt64.max >> UInt64(64 - high)
    }
}
