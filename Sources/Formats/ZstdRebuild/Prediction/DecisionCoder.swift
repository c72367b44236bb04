/// An adaptive binary range coder.
///
/// Every method takes the actual value and returns the coded one, so a predictor has one code path for both directions.
/// The likelier outcome has the lower interval and trailing zeros are dropped, so correct predictions need no bytes.
struct DecisionCoder: ~Copyable {
    enum Mode {
        case encoding, decoding
        /// Returns the likelier outcome without coding or learning anything.
        case guessing
    }

    /// The kinds of numbers, each of which has its own statistics.
    enum Field: Int, CaseIterable { case literalLength, matchLength, offset }

    private static let contextsPerField = 512

    private(set) var mode = Mode.guessing
    /// For each context, the probability of `true` (24 bits) and a saturating count of its uses (8 bits).
    private let states: UnsafeMutablePointer<UInt32>
    private let firstFieldContext: Int
    private var bytes: [UInt8] = []
    private var readCount = 0
    private var low: UInt32 = 0
    private var high = UInt32.max
    private var input: UInt32 = 0

    init(contextCount: Int) {
        let count = contextCount + Field.allCases.count * Self.contextsPerField
        firstFieldContext = contextCount
        states = .allocate(capacity: count)
        states.initialize(repeating: 1 << 31, count: count)
    }

    deinit { states.deallocate() }

    /// Starts a block. The statistics of earlier blocks are kept.
    mutating func start(_ mode: Mode, reading coded: [UInt8] = []) {
        (self.mode, bytes, readCount, low, high) = (mode, coded, 0, 0, .max)
        for _ in 0..<4 { readByte() }
    }

    /// Returns the encoded block.
    mutating func finish() -> [UInt8] {
        if low > 0 { bytes.append(UInt8(low >> 24) + 1) }
        while bytes.last == 0 { bytes.removeLast() }
        return bytes
    }

    /// Codes a decision. `context` must be below the `contextCount` of the initializer.
    @inline(__always)
    mutating func code(_ actual: Bool, context: Int) -> Bool {
        let state = states[context]
        let likelier = state >= 1 << 31
        if mode == .guessing { return likelier }
        let share = UInt64(likelier ? state : ~state) >> 8
        let split = low &+ UInt32(truncatingIfNeeded: (UInt64(high &- low) &* share) >> 24)
        let isLikelier = mode == .encoding ? actual == likelier : input <= split
        if isLikelier { high = split } else { low = split &+ 1 }
        if (low ^ high) >> 24 == 0 { shiftSettledBytes() }

        let outcome = isLikelier == likelier
        let (old, uses) = (state >> 8, state & 0xff)
        let rate = UInt32(truncatingIfNeeded: 31 &- (uses &+ 2).leadingZeroBitCount)
        let new = outcome ? old &+ (0xff_ffff &- old) &>> rate : old &- old &>> rate
        states[context] = new << 8 | min(uses &+ 1, 126)
        return outcome
    }

    /// Codes a number as its bit length and its bits, of which the first three are modelled.
    mutating func code(_ actual: UInt32, as field: Field) -> UInt32 {
        let first = firstFieldContext + field.rawValue * Self.contextsPerField
        let actualWidth = 32 - actual.leadingZeroBitCount
        var node = 1
        for bit in (0..<6).reversed() {
            node = node * 2 + (code(actualWidth >> bit & 1 == 1, context: first + node) ? 1 : 0)
        }
        let width = min(node - 64, 32)
        if width == 0 { return 0 }
        var value: UInt32 = 1
        for bit in (0..<width - 1).reversed() {
            let context = first + 64 + width * 8 + (value < 8 ? Int(value) : 0)
            value = value * 2 + (code(actual >> bit & 1 == 1, context: context) ? 1 : 0)
        }
        return value
    }

    @inline(never)
    private mutating func shiftSettledBytes() {
        while (low ^ high) >> 24 == 0 {
            if mode == .encoding { bytes.append(UInt8(low >> 24)) } else { readByte() }
            (low, high) = (low << 8, high << 8 | 0xff)
        }
    }

    private mutating func readByte() {
        input = input << 8 | (readCount < bytes.count ? UInt32(bytes[readCount]) : 0)
        readCount += 1
    }
}
