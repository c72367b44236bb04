import CZstd

/// Finds the matches at a position and ranks them by the bits that they would save.
///
/// Its time goes to cache misses and mispredicted branches. It therefore lists candidates before it reads any of them,
/// and sorts only as many as the predictor asks for.
struct CandidateFinder: ~Copyable {
    /// A match packed into a number that is higher for a better match, and 0 for none.
    struct Candidate {
        /// From the top: the score plus 16, 255 minus the index in the list, the length, the source and the distance.
        fileprivate var key = 0

        var distance: Int { key & 0xff_ffff }
        /// The lookup that found the match, below 12. The first three are the repeated offsets.
        var source: Int { key >> 24 & 15 }
        /// At most `lengthLimit`, or 0 if there is no match.
        var length: Int { key >> 28 & 0xfff }
        var offsetValue: UInt32 { UInt32(truncatingIfNeeded: source < 3 ? source &+ 1 : distance &+ 3) }
        var offsetBits: Int { length &* 4 &- score }
        var score: Int { key == 0 ? 0 : key >> 48 &- 16 }
    }

    /// Maps a string to its last positions, newest first. An entry is 8 bits of the hash and 24 bits of the position.
    private struct Table {
        static var depth: Int { 8 }

        let rows: UnsafeMutablePointer<SIMD8<UInt32>>
        let rowBits: Int
        let stringLength: Int

        /// The row of the string that `word` begins with, and the entry that it has at `position`.
        @inline(__always)
        func locate(_ word: UInt64, at position: Int) -> (
            row: UnsafeMutablePointer<SIMD8<UInt32>>, entry: UInt32
        ) {
            // Fibonacci hashing: 2^64 divided by the golden ratio.
            let product = (word &* 0x9e37_79b9_7f4a_7c15) &<< (64 - 8 * stringLength)
            let hash = Int(truncatingIfNeeded: product &>> (56 - rowBits))
            return (rows + hash >> 8, UInt32(truncatingIfNeeded: hash << 24 | position & 0xff_ffff))
        }

        @inline(__always)
        func insert(_ word: UInt64, at position: Int) {
            let (row, entry) = locate(word, at: position)
            let old = row.pointee
            row.pointee = SIMD8(entry, old[0], old[1], old[2], old[3], old[4], old[5], old[6])
        }
    }

    /// The candidates at one position.
    private struct Search {
        let keys: UnsafeMutablePointer<Int>
        let position: Int
        let here: UnsafeRawPointer
        let farthest: Int
        let longest: Int
        var (count, measured, best, second) = (0, 0, 0, 0)

        /// Starts the list with the repeated offsets.
        @inline(__always)
        init(at position: Int, in parse: BlockParse, keys: UnsafeMutablePointer<Int>) {
            let window = parse.window
            (self.keys, self.position, here) = (keys, position, window.address(of: position))
            farthest = max(0, min(window.size &- 1, position &- window.frameStart))
            longest = min(lengthLimit, window.end &- position)
            for source in 0..<3 {
                let recent = parse.recent.distance(
                    offsetValue: UInt32(source + 1), afterLiterals: position > parse.anchor)
                let distance = recent & (0 &- reaches(recent))
                let matches =
                    here.loadUnaligned(as: UInt32.self) == (here - distance).loadUnaligned(as: UInt32.self)
                keys[count] = source << 24 | distance
                count &+= reaches(recent) & (matches ? 1 : 0)
            }
        }

        /// Returns 1 or 0.
        @inline(__always)
        private func reaches(_ distance: Int) -> Int {
            UInt(bitPattern: distance &- 1) < UInt(bitPattern: farthest) ? 1 : 0
        }

        /// Lists the newest `depth` entries for the string `ahead` bytes further on.
        @inline(__always)
        mutating func list(_ table: Table, ahead: Int = 0, depth: Int, source: Int) {
            let word = (here + ahead).loadUnaligned(as: UInt64.self).littleEndian
            let (row, entry) = table.locate(word, at: position &+ ahead)
            var hits = 0
            for age in 0..<depth {
                let old = UnsafeRawPointer(row).load(fromByteOffset: 4 &* age, as: UInt32.self)
                let hit = (old ^ entry) &- 1 < 0xff_ffff ? 1 : 0
                let distance = Int((entry &- old) & 0xff_ffff) & (0 &- hit)
                edgenode_prefetch(here - distance)
                keys[count] = (source &+ min(hits, 2)) << 24 | distance
                count &+= reaches(distance)
                hits &+= hit
            }
        }

        /// Completes the keys of the new candidates. Of several with one distance, the first has the highest key.
        @inline(__always)
        mutating func measure() {
            while measured < count {
                let listed = Candidate(key: keys[measured])
                let isNew = listed.distance != Candidate(key: best).distance ? -1 : 0
                let there = here - listed.distance
                var length = edgenode_common_prefix16(here, there) & isNew
                if length == 16 { length = commonPrefix(here, there, from: 16, limit: longest) }
                length = min(length, longest)
                let score = length &* 4 &- floorLog2(Int(listed.offsetValue) | 1)
                let fields = (score &+ 16) << 48 | (255 &- measured) << 40 | length << 28 | listed.key
                let key = fields & ((3 &- length) >> 63)
                keys[measured] = key
                (best, second) = (max(best, key), max(second, min(best, key)))
                measured &+= 1
            }
        }
    }

    private static var lengthLimit: Int { 256 }
    private static var tailLookups: Int { 2 }
    private static var rowCount: Int { 1 << 16 + 1 << 18 }

    private let rows = UnsafeMutableRawPointer.allocateHugePages(byteCount: rowCount * 32)
        .initializeMemory(as: SIMD8<UInt32>.self, repeating: .zero, count: rowCount)
    private var short: Table { Table(rows: rows, rowBits: 16, stringLength: 4) }
    private var long: Table { Table(rows: rows + 1 << 16, rowBits: 18, stringLength: 8) }
    private let keys = UnsafeMutablePointer<Int>.allocate(capacity: 3 + (2 + tailLookups) * Table.depth)
    private var count = 0
    private var indexedEnd = 0

    deinit {
        rows.deallocate()
        keys.deallocate()
    }

    /// Indexes the block's positions before `end`.
    @inline(__always)
    mutating func index(upTo end: Int, in window: MatchWindow) {
        let (short, long) = (short, long)
        var position = max(indexedEnd, window.start)
        while position < end {
            let (word, later) = (
                window.word(at: position), window.word(at: position &+ MatchWindow.prefetchDistance)
            )
            edgenode_prefetch(short.locate(later, at: 0).row)
            edgenode_prefetch(long.locate(later, at: 0).row)
            short.insert(word, at: position)
            long.insert(word, at: position)
            position &+= 1
        }
        indexedEnd = position
    }

    /// The best of the repeated offsets and the newest table entries.
    @inline(__always)
    mutating func estimateBest(at position: Int, in parse: BlockParse) -> Candidate {
        Candidate(key: search(at: position, in: parse, depth: 2).best)
    }

    /// Returns the best two of all matches that the tables have for `position`.
    @inline(__always)
    mutating func rankAll(at position: Int, in parse: BlockParse) -> (Candidate, Candidate) {
        var search = search(at: position, in: parse, depth: Table.depth)
        // A longer match than the best one includes the string that ends one byte after it.
        var length = 7
        for _ in 0..<Self.tailLookups where Candidate(key: search.best).length > length {
            length = Candidate(key: search.best).length
            search.list(long, ahead: length &- 7, depth: Table.depth, source: 9)
            search.measure()
        }
        count = search.count
        return (Candidate(key: search.best), Candidate(key: search.second))
    }

    /// Continues the ranking of `rankAll` after its last two results.
    @inline(__always)
    func candidate(after one: Candidate, _ other: Candidate) -> Candidate {
        var best = 0
        for index in 0..<count {
            let distance = Candidate(key: keys[index]).distance
            keys[index] &= (distance == one.distance ? 0 : -1) & (distance == other.distance ? 0 : -1)
            best = max(best, keys[index])
        }
        return Candidate(key: best)
    }

    @inline(__always)
    private mutating func search(at position: Int, in parse: BlockParse, depth: Int) -> Search {
        index(upTo: position, in: parse.window)
        var search = Search(at: position, in: parse, keys: keys)
        search.list(long, depth: depth, source: 3)
        search.list(short, depth: depth, source: 6)
        search.measure()
        return search
    }
}
