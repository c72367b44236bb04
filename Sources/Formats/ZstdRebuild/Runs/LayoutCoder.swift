import Support

/// Codes the numbers that describe frames and blocks.
///
/// Both directions make the same calls. The encoder writes the given value and returns it; the decoder ignores the
/// given value and returns the one that it reads.
final class LayoutCoder {
    /// What a number means. Each subject has its own statistics for each of 256 contexts.
    enum Subject: Int, CaseIterable {
        case element, header, size, blockKind, correctionCount, literalsKind, sizeFormat, mode, lastState
        case sequenceAccuracy, sequenceCount, weightAccuracy, weightCount, treeShape, treeDepth, treeLevel
        case codeLength
    }

    private static var unaryLimit: Int { 12 }

    /// Each context has 64 slots: the unary digits, those of the exponent, the mantissa (62) and a flag (63).
    private var coder = DecisionCoder(contextCount: Subject.allCases.count << 14)

    init() { coder.start(.encoding) }

    /// Starts to decode the result of `finish`. The statistics carry over.
    func load(_ input: [UInt8]) { coder.start(.decoding, reading: input) }

    /// Returns the bytes for the numbers since the previous call.
    func finish() -> [UInt8] {
        defer { coder.start(.encoding) }
        return coder.finish()
    }

    private func bit(_ value: Bool, slot: Int) -> Bool { coder.code(value, context: slot) }

    private func unary(_ value: Int, slot: Int, limit: Int) -> Int {
        var result = 0
        while result < limit, bit(value > result, slot: slot + result) { result += 1 }
        return result
    }

    func flag(_ value: Bool, _ subject: Subject, _ context: Int) -> Bool {
        bit(value, slot: subject.rawValue << 14 | (context & 255) << 6 | 63)
    }

    /// Codes a number below 2^49: small ones in unary, others as an exponent and a mantissa.
    func number(_ value: Int, _ subject: Subject, _ context: Int) -> Int {
        let slot = subject.rawValue << 14 | (context & 255) << 6
        let small = unary(value, slot: slot, limit: Self.unaryLimit)
        guard small == Self.unaryLimit else { return small }
        let excess = value - small + 1
        var result = 1
        for index in (0..<unary(floorLog2(excess), slot: slot + small, limit: 48)).reversed() {
            result = result << 1 | (bit(excess >> index & 1 == 1, slot: slot + 62) ? 1 : 0)
        }
        return result + small - 1
    }

    /// Codes a number as its difference from a prediction.
    func number(_ value: Int, near predicted: Int, _ subject: Subject, _ context: Int) -> Int {
        let difference = predicted - value
        let folded = number(difference << 1 ^ difference >> 63, subject, context)
        return predicted - (folded >> 1 ^ -(folded & 1))
    }

    func choice<Choice: RawRepresentable<Int>>(_ value: Choice, _ subject: Subject, _ context: Int)
        throws(WireError) -> Choice
    {
        guard let choice = Choice(rawValue: number(value.rawValue, subject, context)) else {
            throw .malformed("invalid zstd layout: \(subject)")
        }
        return choice
    }
}
