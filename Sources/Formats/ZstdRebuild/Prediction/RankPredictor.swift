import Support

/// Predicts any encoder by learning its preferences.
///
/// For each position after a match, it codes whether the next match starts there. It then codes that match by its rank
/// among the results of a `CandidateFinder`, or by its offset if it is not among them.
final class RankPredictor: SequencePredictor {
    private enum Context {
        static let fullLength = 0
        static let sameOffsetValue = 2
        static let starts = sameOffsetValue + 8
        static let taken = starts + 10 * 8 * 8 * 4 * 2
        static let count = taken + 4 * 12 * 4 * 3 * 4 * 2 * 2
    }

    let contextCount = Context.count
    private var finder = CandidateFinder()

    func code(_ parse: inout BlockParse, with coder: inout DecisionCoder) throws(WireError) {
        if coder.mode != .guessing { try Self.codeSequences(&parse, &finder, &coder) }
        finder.index(upTo: parse.window.end, in: parse.window)
    }

    private static func codeSequences(
        _ parse: inout BlockParse, _ finder: inout CandidateFinder, _ coder: inout DecisionCoder
    ) throws(WireError) {
        while true {
            let actual = parse.upcoming
            guard let start = codeStart(actual.start, parse, &finder, &coder) else { return }
            let ranked = codeRank(of: actual, at: start, parse, &finder, &coder)
            let offsetValue = ranked ?? coder.code(actual.sequence.offsetValue, as: .offset)
            let context = Context.fullLength + (ranked == nil ? 1 : 0)
            try parse.codeLength(
                of: actual, start: start, offsetValue: offsetValue, coder: &coder, context: context)
        }
    }

    /// Returns the start of the next match, or nil if only literals remain.
    @inline(__always)
    private static func codeStart(
        _ actual: Int, _ parse: BlockParse, _ finder: inout CandidateFinder, _ coder: inout DecisionCoder
    ) -> Int? {
        var position = parse.anchor
        var here = finder.estimateBest(at: position, in: parse)
        while position &+ 3 <= parse.window.end {
            let next = finder.estimateBest(at: position &+ 1, in: parse)
            let literals = position &- parse.anchor
            var context = Features()
            context.add(here.length < 9 ? here.length &- 3 : 6 &+ bucket(here.length, 12, 16, 32), of: 10)
            let gainByWaiting =
                next.distance == here.distance ? 1 : max(2, (next.score &- here.score &+ 16) / 4)
            context.add(next.length == 0 ? 0 : gainByWaiting, of: 8)
            context.add(here.source < 3 ? here.source : max(3, here.offsetBits / 2 &- 3), of: 8)
            context.add(bucket(literals, 1, 3, 32), of: 4)
            context.add(literals > 0 && parse.window.extendsBackward(at: position, distance: here.distance))
            if coder.code(position == actual, context: Context.starts &+ context.index) { return position }
            (here, position) = (next, position &+ 1)
        }
        return nil
    }

    /// Returns the offset value of the match, or nil if it has to be coded in full.
    @inline(__always)
    private static func codeRank(
        of actual: BlockParse.Match, at start: Int, _ parse: BlockParse, _ finder: inout CandidateFinder,
        _ coder: inout DecisionCoder
    ) -> UInt32? {
        let afterLiterals = start > parse.anchor
        let actualValue = actual.sequence.offsetValue
        var (candidate, next) = finder.rankAll(at: start, in: parse)
        var (rank, previousLength) = (0, 0)
        while candidate.length > 0 {
            var context = Features()
            context.add(rank, of: 4)
            context.add(candidate.source, of: 12)
            context.add(bucket(candidate.length, 5, 8, 16), of: 4)
            context.add(
                next.length == 0 ? 0 : next.length < candidate.length ? 1 : 2, of: 3)
            context.add(candidate.offsetBits / 2 - 7, of: 4)
            context.add(previousLength == candidate.length)
            context.add(
                afterLiterals && parse.window.extendsBackward(at: start, distance: candidate.distance))
            let explicitValue = UInt32(candidate.distance + 3)
            let isActual = actualValue == candidate.offsetValue || actualValue == explicitValue
            guard coder.code(isActual, context: Context.taken + context.index) else {
                (rank, previousLength) = (rank + 1, candidate.length)
                (candidate, next) = (next, finder.candidate(after: candidate, next))
                continue
            }
            if candidate.offsetValue > 3 { return explicitValue }
            // Encoders do not always notice that a distance is a repeated one.
            let form = Context.sameOffsetValue + candidate.source * 2 + (afterLiterals ? 1 : 0)
            return coder.code(actualValue <= 3, context: form) ? candidate.offsetValue : explicitValue
        }
        return nil
    }

    /// The number of thresholds that `value` reaches.
    @inline(__always)
    private static func bucket(_ value: Int, _ first: Int, _ second: Int, _ third: Int) -> Int {
        (value < first ? 0 : 1) &+ (value < second ? 0 : 1) &+ (value < third ? 0 : 1)
    }
}

/// Combines small numbers into the index of a context.
private struct Features {
    private(set) var index = 0

    /// Adds `value`, clamped to `0..<count`.
    @inline(__always)
    mutating func add(_ value: Int, of count: Int) {
        index = index &* count &+ max(0, min(value, count &- 1))
    }

    @inline(__always)
    mutating func add(_ flag: Bool) { add(flag ? 1 : 0, of: 2) }
}
