import Support

/// Predicts a greedy encoder whose hash tables have one or two entries for each slot.
///
/// It visits the positions that the encoder visits and codes, for each match there, whether the encoder took it. The
/// coder learns when the encoder declines a kind of match. A sequence that is not proposed is coded in full, and the
/// scan continues after it. Sources/Formats/zstd-prediction.md describes how the parameters are measured.
final class ScanPredictor: SequencePredictor {
    struct Parameters {
        /// The multiplier of the short table's hash, shifted left by the bits of a word that are not hashed.
        let shortMultiplier: UInt64
        /// Whether there is a table of 8-byte strings. Otherwise each visit looks up two positions in the short table.
        let hasLongTable: Bool
        /// The distance between visited positions, and from a visited position to its test for a repeated offset.
        let step: Int
        /// The step grows by one for every 2^`skipShift` literals.
        let skipShift: Int
        /// The number of positions at the end of a block that are not visited.
        let margin: Int
        var shortBits = 15
        /// Whether a `TwoWayMatcher` replaces the table of 8-byte strings.
        var isTwoWay = false
        /// With a two-way table: whether a match from a table is indexed from its start or from the visited position.
        var indexesFromStart = false

        static let goDefault = Parameters(
            shortMultiplier: 0xcf_1bbc_dcbb << 24, hasLongTable: true, step: 1, skipShift: 7, margin: 10)
        static let goFastest = Parameters(
            shortMultiplier: 0xcf1b_bcdc_bf9b << 16, hasLongTable: false, step: 2, skipShift: 5, margin: 8)

        static func goBetter(indexesFromStart: Bool) -> Parameters {
            Parameters(
                shortMultiplier: goDefault.shortMultiplier, hasLongTable: true, step: 1, skipShift: 8,
                margin: 10,
                shortBits: 13, isTwoWay: true, indexesFromStart: indexesFromStart)
        }
    }

    /// Where a proposed match comes from. The first two are repeated offsets, without and with literals before them.
    private enum Source: Int { case adjacentRepeat, laterRepeat, table }

    private struct Proposal {
        let source: Source
        let position: Int
        let distance: Int
        /// The position of the scan that led to the match.
        var visited: Int?
    }

    private enum Context {
        static let keepScanning = 0
        static let blockEnds = 1
        static let fullLength = 2
        static let taken = 3
    }

    /// Maps a string to its last position. Entries include four bytes of the string, which saves most reads of the history.
    private struct Table {
        let entries: UnsafeMutablePointer<UInt64>
        let multiplier: UInt64
        let shift: UInt64

        init(bits: Int, multiplier: UInt64) {
            (entries, self.multiplier, shift) = (
                .allocate(capacity: 1 << bits), multiplier, UInt64(64 - bits)
            )
            entries.initialize(repeating: 0, count: 1 << bits)
        }

        /// The distance to the entry for the string at `position`, or 0.
        @inline(__always)
        func distance(at position: Int, in window: MatchWindow) -> Int {
            let word = window.word(at: position)
            let entry = slot(word).pointee
            return entry >> 32 == word & 0xffff_ffff
                ? (position &- Int(truncatingIfNeeded: entry)) & 0xffff_ffff : 0
        }

        @inline(__always)
        func insert(_ position: Int, in window: MatchWindow) {
            let word = window.word(at: position)
            slot(word).pointee = word << 32 | UInt64(UInt32(truncatingIfNeeded: position))
        }

        @inline(__always)
        private func slot(_ word: UInt64) -> UnsafeMutablePointer<UInt64> {
            entries + Int(truncatingIfNeeded: (word &* multiplier) &>> shift)
        }
    }

    static var longMultiplier: UInt64 { 0xcf1b_bcdc_b7a5_6463 }

    let contextCount = Context.taken + 5 * 3 * 3
    private let parameters: Parameters
    private let short: Table
    private let long = Table(bits: 17, multiplier: longMultiplier)
    private let twoWay: TwoWayMatcher?

    init(_ parameters: Parameters) {
        self.parameters = parameters
        short = Table(bits: parameters.shortBits, multiplier: parameters.shortMultiplier)
        twoWay = parameters.isTwoWay ? TwoWayMatcher() : nil
    }

    deinit {
        short.entries.deallocate()
        long.entries.deallocate()
        twoWay?.free()
    }

    func code(_ parse: inout BlockParse, with coder: inout DecisionCoder) throws(WireError) {
        let window = parse.window
        var previous = Source.table
        // A miss makes the scan go back. The budget keeps the time linear for any input.
        var budget = 4 * (window.end - window.start)
        while true {
            let actual = parse.upcoming
            let context = Context.taken + (min(parse.sequences.count, 4) * 3 + previous.rawValue) * 3
            let start: Int
            // Two calls, so that each kind of table gets its own inlined loop.
            let found =
                if let twoWay {
                    scan(parse, twoWay, for: actual, coder: &coder, context: context, budget: &budget)
                } else { scan(parse, nil, for: actual, coder: &coder, context: context, budget: &budget) }
            if let found {
                start = Self.earliestStart(of: found, in: parse)
                let end = found.position + window.matchLength(at: found.position, distance: found.distance)
                let offsetValue = found.source == .table ? UInt32(found.distance + 3) : 1
                try parse.append(start: start, length: end - start, offsetValue: offsetValue)
                previous = found.source
            } else {
                if coder.mode == .guessing || coder.code(actual.start == .max, context: Context.blockEnds) {
                    return
                }
                start = parse.anchor + Int(coder.code(actual.sequence.literalLength, as: .literalLength))
                let offsetValue = coder.code(actual.sequence.offsetValue, as: .offset)
                previous = Self.source(offsetValue: offsetValue, afterLiterals: start > parse.anchor)
                try parse.codeLength(
                    of: actual, start: start, offsetValue: offsetValue, coder: &coder,
                    context: Context.fullLength)
            }
            if let twoWay {
                let first =
                    previous == .table && parameters.indexesFromStart ? start : found?.visited ?? start
                index(first..<parse.anchor, from: previous, in: window, twoWay)
            } else {
                index(start..<parse.anchor, from: previous, in: window)
            }
        }
    }

    /// Proposes matches until one is taken. Returns nil at the end of the block, or if the actual match was passed.
    @inline(__always)
    private func scan(
        _ parse: BlockParse, _ twoWay: TwoWayMatcher?, for actual: BlockParse.Match,
        coder: inout DecisionCoder, context: Int,
        budget: inout Int
    ) -> Proposal? {
        let (window, anchor, recent) = (parse.window, parse.anchor, parse.recent)
        let (parameters, short, long) = (parameters, short, long)
        let limit = window.end - parameters.margin
        let actualSource = Self.proposableSource(of: actual, in: parse)
        var (position, declined) = (anchor, false)

        @inline(__always)
        func propose(_ source: Source, _ start: Int, _ distance: Int) -> Proposal? {
            guard window.matches(at: start, distance: distance) else { return nil }
            let isActual =
                source == actualSource && distance == actual.distance && start >= actual.start
                && start &- actual.start < Int(actual.sequence.matchLength)
            if coder.code(isActual, context: context &+ source.rawValue) {
                return Proposal(source: source, position: start, distance: distance, visited: position)
            }
            if source == .table { declined = true }
            return nil
        }

        if anchor < limit, let found = propose(.adjacentRepeat, anchor, recent.second) { return found }
        while position < limit, budget > 0 {
            let next = position &+ 1
            let (other, otherPosition) = parameters.hasLongTable ? (long, position) : (short, next)
            let shortDistance = short.distance(at: position, in: window)
            let distances: (newer: Int, older: Int) =
                twoWay?.insert(position, in: window) ?? (other.distance(at: otherPosition, in: window), 0)
            short.insert(position, in: window)
            if twoWay == nil { other.insert(otherPosition, in: window) }
            budget &-= 1

            if let found = propose(.laterRepeat, position &+ parameters.step, recent.first) { return found }
            if let twoWay {
                let best = twoWay.longest(
                    at: position, long: distances, short: shortDistance, limit: limit, in: window)
                budget &-= best.length >> 3
                if let found = propose(.table, best.position, best.distance) { return found }
            } else if parameters.hasLongTable {
                if let found = propose(.table, position, distances.newer) { return found }
                if window.reaches(shortDistance, from: position) {
                    let nextDistance = long.distance(at: next, in: window)
                    long.insert(next, in: window)
                    if let found = propose(.table, next, nextDistance) { return found }
                    if let found = propose(.table, position, shortDistance) { return found }
                }
            } else {
                if let found = propose(.table, position, shortDistance) { return found }
                if let found = propose(.table, next, distances.newer) { return found }
            }
            if declined, !coder.code(position < actual.start, context: Context.keepScanning) { return nil }
            declined = false
            position &+= parameters.step &+ (position &- anchor) &>> parameters.skipShift
        }
        return nil
    }

    /// Adds the positions within a match that the encoder indexes.
    @inline(__always)
    private func index(_ match: Range<Int>, from source: Source, in window: MatchWindow) {
        if source == .adjacentRepeat {
            short.insert(match.lowerBound, in: window)
            long.insert(match.lowerBound, in: window)
        } else if source == .table, parameters.hasLongTable, match.upperBound < window.end - parameters.margin
        {
            long.insert(match.lowerBound + 1, in: window)
            short.insert(match.lowerBound + 2, in: window)
            long.insert(match.upperBound - 2, in: window)
            short.insert(match.upperBound - 1, in: window)
        }
    }

    /// With a two-way table, the positions within a match alternate between the two tables.
    @inline(__always)
    private func index(
        _ match: Range<Int>, from source: Source, in window: MatchWindow, _ long: TwoWayMatcher
    ) {
        let short = short
        if source == .adjacentRepeat {
            short.insert(match.lowerBound, in: window)
            long.insert(match.lowerBound, in: window)
        } else if match.upperBound < window.end - parameters.margin {
            var position = match.lowerBound &+ 1
            while position < match.upperBound &- 1 {
                long.insert(position, in: window)
                short.insert(position &+ 1, in: window)
                long.prefetch(after: position &+ 1, in: window)
                position &+= 2
            }
        }
    }

    private static func source(offsetValue: UInt32, afterLiterals: Bool) -> Source {
        offsetValue > 3 ? .table : afterLiterals ? .laterRepeat : .adjacentRepeat
    }

    /// The source of the proposals that extend to exactly `match`, or nil if none can.
    @inline(__always)
    private static func proposableSource(of match: BlockParse.Match, in parse: BlockParse) -> Source? {
        let offsetValue = match.sequence.offsetValue
        guard match.isFullLength, offsetValue == 1 || offsetValue > 3 else { return nil }
        let source = source(offsetValue: offsetValue, afterLiterals: match.start > parse.anchor)
        let proposal = Proposal(source: source, position: match.start, distance: match.distance)
        return earliestStart(of: proposal, in: parse) == match.start ? source : nil
    }

    @inline(__always)
    private static func earliestStart(of proposal: Proposal, in parse: BlockParse) -> Int {
        // Without a literal, offset value 1 would name another distance.
        let floor = parse.anchor + (proposal.source == .laterRepeat ? 1 : 0)
        var start = proposal.position
        while start > floor, parse.window.extendsBackward(at: start, distance: proposal.distance) {
            start -= 1
        }
        return start
    }
}
