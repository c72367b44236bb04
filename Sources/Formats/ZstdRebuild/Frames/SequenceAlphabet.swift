/// The symbols for one field of a sequence (RFC 8878, sections 3.1.1.3.2.1.1 and 3.1.1.3.2.2).
struct SequenceAlphabet {
    /// Literal lengths, offsets and match lengths: the order of their tables in a block.
    static let all = [
        Self(
            minimum: 0, bits: expand([(0, 16), (1, 4), (2, 2), (3, 2), (4, 1)]) + Array(6...16), accuracy: 6,
            counts: expand([(4, 1), (3, 1), (2, 11), (1, 3), (2, 9), (3, 1), (2, 1), (1, 5), (-1, 4)])),
        Self(
            minimum: 1, bits: Array(0...31), accuracy: 5, counts: expand([(1, 6), (2, 3), (1, 15), (-1, 5)])),
        Self(
            minimum: 3, bits: expand([(0, 32), (1, 4), (2, 2), (3, 2), (4, 2), (5, 1)]) + Array(7...16),
            accuracy: 6, counts: expand([(1, 1), (4, 1), (3, 1), (2, 6), (1, 37), (-1, 7)])),
    ]

    /// The smallest value of each symbol, and the number of bits that are added to it.
    private(set) var ranges: [(baseline: Int, bits: Int)] = []
    let predefined: FSETable?
    private let bias: Int
    /// The symbols of the 128 smallest values. Beyond them, each power of two has one symbol.
    private var smallSymbols: [UInt8] = []

    private static func expand(_ runs: [(value: Int, count: Int)]) -> [Int] {
        runs.flatMap { repeatElement($0.value, count: $0.count) }
    }

    private init(minimum: Int, bits: [Int], accuracy: Int, counts: [Int]) {
        // The ranges of offsets begin at powers of two, and those of lengths at powers of two above their minimum.
        bias = minimum == 1 ? 0 : minimum
        predefined = try? FSETable(accuracy: accuracy, counts: counts)
        var baseline = minimum
        for (symbol, width) in bits.enumerated() {
            ranges.append((baseline, width))
            baseline += 1 << width
            while smallSymbols.count < min(128, baseline - bias) { smallSymbols.append(UInt8(symbol)) }
        }
    }

    /// The value must be in one of the ranges.
    @inline(__always) func symbol(of value: UInt32) -> UInt8 {
        let index = Int(value) &- bias
        return smallSymbols[min(index, 127)] &+ UInt8(truncatingIfNeeded: floorLog2(index | 64) &- 6)
    }
}
