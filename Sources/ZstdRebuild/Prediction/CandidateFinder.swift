/// Finds the matches at a position and ranks them by the bits that they would save.
struct CandidateFinder: ~Copyable {
    struct Candidate {
        var distance = 0
        /// At most `lengthLimit`, or 0 if there is no match.
        var length = 0
        var offsetValue: UInt32 = 1
        /// The lookup that found the match, below 12.
        var source = 0

        var offsetBits: Int { 31 &- offsetValue.leadingZeroBitCount }
        var score: Int { length &* 4 &- offsetBits }
    }

    /// Maps a string to its last positions, newest first. An entry is 8 bits of the hash and 24 bits of the position.
    private struct Table {
        static var depth: Int { 8 }

        let entries: UnsafeMutablePointer<UInt32>
        let multiplier: UInt64
        let shift: UInt64

        init(rowBits: Int, stringLength: Int) {
            let count = Self.depth << rowBits
            entries = UnsafeMutableRawPointer.allocate(byteCount: count * 4, alignment: 64)
                .initializeMemory(as: UInt32.self, repeating: 0, count: count)
            // Fibonacci hashing: 2^64 divided by the golden ratio.
            multiplier = 0x9e37_79b9_7f4a_7c15 << UInt64(64 - 8 * stringLength)
            shift = UInt64(56 - rowBits)
        }

        /// The row of the string that `word` begins with, and the entry that it has at `position`.
        @inline(__always)
        func locate(_ word: UInt64, at position: Int) -> (row: UnsafeMutablePointer<UInt32>, entry: UInt32) {
            let hash = Int(truncatingIfNeeded: (word &* multiplier) &>> shift)
            return (
                entries + (hash >> 8) &* Self.depth,
                UInt32(truncatingIfNeeded: hash << 24 | position & 0xff_ffff)
            )
        }

        @inline(__always)
        func insert(_ word: UInt64, at position: Int) {
            let (row, entry) = locate(word, at: position)
            UnsafeMutableRawPointer(row + 1).copyMemory(from: row, byteCount: (Self.depth - 1) * 4)
            row.pointee = entry
        }
    }

    private static let lengthLimit = 256
    private static let tailLookups = 2

    private let short = Table(rowBits: 16, stringLength: 4)
    private let long = Table(rowBits: 18, stringLength: 8)
    private let ranking = UnsafeMutablePointer<Candidate>.allocate(
        capacity: 3 + (2 + tailLookups) * Table.depth)
    private(set) var count = 0
    private var indexedEnd = 0
    private var prefetchedEnd = 0
    /// Keeps the optimizer from removing the reads that prefetch rows.
    private var prefetchedSum: UInt32 = 0

    deinit {
        short.entries.deallocate()
        long.entries.deallocate()
        ranking.deallocate()
    }

    /// A result of the last `rankAll`.
    subscript(rank: Int) -> Candidate { ranking[rank] }

    /// Indexes the block's positions before `end`.
    @inline(__always)
    mutating func index(upTo end: Int, in window: MatchWindow) {
        var position = max(indexedEnd, window.start)
        while position < end {
            if position &+ 8 >= prefetchedEnd { prefetch(in: window) }
            let word = window.word(at: position)
            short.insert(word, at: position)
            long.insert(word, at: position)
            position &+= 1
        }
        indexedEnd = position
    }

    /// The best of the repeated offsets and the newest table entries.
    @inline(__always)
    mutating func estimateBest(at position: Int, in parse: BlockParse) -> Candidate {
        rank(at: position, in: parse, depth: 2)
        return count > 0 ? ranking[0] : Candidate()
    }

    /// Ranks all matches that the tables have for `position`.
    @inline(__always)
    mutating func rankAll(at position: Int, in parse: BlockParse) {
        rank(at: position, in: parse, depth: Table.depth)
        // A longer match than the best one includes the string that ends one byte after it.
        var length = 7
        for _ in 0..<Self.tailLookups where count > 0 && ranking[0].length > length {
            length = ranking[0].length
            search(long, at: position, ahead: length - 7, depth: Table.depth, source: 9, in: parse.window)
        }
    }

    @inline(__always)
    private mutating func rank(at position: Int, in parse: BlockParse, depth: Int) {
        let window = parse.window
        index(upTo: position, in: window)
        count = 0
        for source in 0..<3 {
            let offsetValue = UInt32(source + 1)
            let distance = parse.recent.distance(
                offsetValue: offsetValue, afterLiterals: position > parse.anchor)
            guard window.matches(at: position, distance: distance) else { continue }
            add(
                Candidate(distance: distance, offsetValue: offsetValue, source: source), at: position,
                in: window)
        }
        search(long, at: position, depth: depth, source: 3, in: window)
        search(short, at: position, depth: depth, source: 6, in: window)
    }

    @inline(__always)
    private mutating func search(
        _ table: Table, at position: Int, ahead: Int = 0, depth: Int, source: Int, in window: MatchWindow
    ) {
        let (row, entry) = table.locate(window.word(at: position &+ ahead), at: position &+ ahead)
        var hits = 0
        for age in 0..<depth where (row[age] ^ entry) >> 24 == 0 && row[age] != entry {
            let distance = (entry &- row[age]) & 0xff_ffff
            let candidate = Candidate(
                distance: Int(distance), offsetValue: distance &+ 3, source: source &+ min(hits, 2))
            add(candidate, at: position, in: window)
            hits &+= 1
        }
    }

    @inline(__always)
    private mutating func add(_ unmeasured: Candidate, at position: Int, in window: MatchWindow) {
        for rank in 0..<count where ranking[rank].distance == unmeasured.distance { return }
        var candidate = unmeasured
        candidate.length = window.matchLength(
            at: position, distance: candidate.distance, limit: Self.lengthLimit)
        guard candidate.length >= 4 else { return }
        var rank = count
        while rank > 0, ranking[rank &- 1].score < candidate.score {
            ranking[rank] = ranking[rank &- 1]
            rank &-= 1
        }
        ranking[rank] = candidate
        count &+= 1
    }

    /// Reads the rows of the next positions in one loop, so that their cache misses overlap.
    @inline(never)
    private mutating func prefetch(in window: MatchWindow) {
        let start = max(prefetchedEnd, window.start)
        prefetchedEnd = min(start + 64, window.end)
        var sum = prefetchedSum
        for position in start..<prefetchedEnd {
            let word = window.word(at: position)
            sum &+=
                short.locate(word, at: position).row.pointee &+ long.locate(word, at: position).row.pointee
        }
        prefetchedSum = sum
    }
}
