import Support

/// The three most recent match distances (RFC 8878, section 3.1.1.5).
struct RecentDistances {
    private(set) var first = 1
    private(set) var second = 4
    private var third = 8

    @inline(__always)
    func distance(offsetValue: UInt32, afterLiterals: Bool) -> Int {
        if offsetValue > 3 { return Int(offsetValue) - 3 }
        switch offsetValue + (afterLiterals ? 0 : 1) {
        case 1: return first
        case 2: return second
        case 3: return third
        default: return first - 1
        }
    }

    @inline(__always)
    mutating func record(_ sequence: ZstdSequence) {
        let used = distance(offsetValue: sequence.offsetValue, afterLiterals: sequence.literalLength > 0)
        let rank = Int(sequence.offsetValue) + (sequence.literalLength > 0 ? 0 : 1)
        if rank > 2 { third = second }
        if rank > 1 { (first, second) = (used, first) }
    }
}

/// The sequences of one block while they are being coded.
struct BlockParse {
    /// A sequence with absolute positions. The default stands for no sequence and equals no candidate.
    struct Match {
        var sequence = ZstdSequence(literalLength: 0, matchLength: 0, offsetValue: 0)
        var start = Int.max
        var distance = 0
        /// Whether the match continues to the first differing byte or to the end of the block.
        var isFullLength = false
    }

    let window: MatchWindow
    private let actual: [ZstdSequence]
    private(set) var recent: RecentDistances
    private(set) var sequences: [ZstdSequence] = []
    /// The position after the last coded match.
    private(set) var anchor: Int

    /// `actual` is empty unless the block is being encoded.
    init(window: MatchWindow, recent: RecentDistances, actual: [ZstdSequence]) {
        (self.window, self.recent, self.actual, anchor) = (window, recent, actual, window.start)
        sequences.reserveCapacity((window.end - window.start) / 8)
    }

    /// The next sequence to encode.
    @inline(__always)
    var upcoming: Match {
        guard sequences.count < actual.count else { return Match() }
        let next = actual[sequences.count]
        let (start, length) = (anchor + Int(next.literalLength), Int(next.matchLength))
        let distance = recent.distance(offsetValue: next.offsetValue, afterLiterals: start > anchor)
        let isFullLength = window.matchLength(at: start, distance: distance, limit: length + 1) == length
        return Match(sequence: next, start: start, distance: distance, isFullLength: isFullLength)
    }

    /// Appends a sequence, or throws if it does not fit in the block.
    @inline(__always)
    mutating func append(start: Int, length: Int, offsetValue: UInt32) throws(WireError) {
        guard length >= 3, start + length <= window.end, offsetValue > 0 else {
            throw .malformed("a zstd sequence does not fit in its block")
        }
        let sequence = ZstdSequence(
            literalLength: UInt32(start - anchor), matchLength: UInt32(length), offsetValue: offsetValue)
        sequences.append(sequence)
        recent.record(sequence)
        anchor = start + length
    }

    /// Codes the length of a match whose start and offset are known, and appends its sequence.
    @inline(__always)
    mutating func codeLength(
        of actual: Match, start: Int, offsetValue: UInt32, coder: inout DecisionCoder, context: Int
    ) throws(WireError) {
        let distance = recent.distance(offsetValue: offsetValue, afterLiterals: start > anchor)
        let length =
            coder.code(actual.isFullLength, context: context)
            ? window.matchLength(at: start, distance: distance)
            : Int(coder.code(actual.sequence.matchLength, as: .matchLength))
        try append(start: start, length: length, offsetValue: offsetValue)
    }
}
