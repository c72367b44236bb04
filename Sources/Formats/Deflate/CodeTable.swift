/// A prefix code in output form: the bits of each symbol, with the first bit least significant.
struct CodeTable: Hashable {
    static let longest = 15

    private(set) var codes: [UInt16]
    /// The length of each code in bits, or 0 for an unused symbol.
    private(set) var lengths: [UInt8]

    init(symbols: Int) {
        codes = Array(repeating: 0, count: symbols)
        lengths = Array(repeating: 0, count: symbols)
    }

    /// Assigns the canonical codes for the given lengths (RFC 1951, 3.2.2).
    /// - Precondition: A prefix code with these lengths exists.
    mutating func assign(_ lengths: [UInt8]) {
        self.lengths = lengths
        var next = [UInt32](repeating: 0, count: Self.longest + 2)
        for length in lengths where length > 0 { next[Int(length) + 1] += 1 }
        var code: UInt32 = 0
        for length in 1...Self.longest {
            code = (code + next[length]) << 1
            next[length] = code
        }
        for symbol in lengths.indices {
            let length = Int(lengths[symbol])
            codes[symbol] =
                length == 0 ? 0 : Self.reversed(UInt16(truncatingIfNeeded: next[length]), bits: length)
            if length > 0 { next[length] += 1 }
        }
    }

    /// Returns whether a prefix code with these lengths exists.
    static func isPossible(_ lengths: some Sequence<UInt8>) -> Bool {
        var share = 0
        for length in lengths where length > 0 {
            guard length <= longest else { return false }
            share += 1 << (longest - Int(length))
        }
        return share <= 1 << longest
    }

    static func reversed(_ code: UInt16, bits: Int) -> UInt16 {
        var result = code.byteSwapped
        result = (result & 0x0f0f) << 4 | result >> 4 & 0x0f0f
        result = (result & 0x3333) << 2 | result >> 2 & 0x3333
        result = (result & 0x5555) << 1 | result >> 1 & 0x5555
        return UInt16(truncatingIfNeeded: Int(result) &>> (16 &- bits))
    }

    /// Returns the number of bits needed to encode symbols with the given counts.
    func size(_ counts: [UInt32]) -> Int {
        var bits = 0
        for symbol in counts.indices { bits += Int(counts[symbol]) * Int(lengths[symbol]) }
        return bits
    }

    /// Returns whether every symbol with a nonzero count has a code.
    func has(_ counts: [UInt32]) -> Bool {
        for symbol in counts.indices where counts[symbol] > 0 && lengths[symbol] == 0 { return false }
        return true
    }
}
