/// Hash chains that link each position to the latest earlier position whose four bytes have the same hash.
///
/// Positions are relative to the start of a window of uncompressed bytes. The owner must call `free`.
struct HashChains<Hash: PositionHash> {
    private static var headCount: Int { 1 << Hash.bits }

    /// The latest position for each hash, and the previous position with the same hash for each position. -1
    /// means none.
    private let heads: UnsafeMutablePointer<Int32>
    private let links: UnsafeMutablePointer<Int32>

    init() {
        heads = .allocate(capacity: Self.headCount)
        links = .allocate(capacity: MatchLimits.farthest)
        links.initialize(repeating: -1, count: MatchLimits.farthest)
        clear()
    }

    func free() {
        heads.deallocate()
        links.deallocate()
    }

    func clear() { heads.update(repeating: -1, count: Self.headCount) }

    /// Inserts a position and returns the latest earlier position with the same hash.
    @inline(__always) @discardableResult
    func note(_ position: Int, _ bytes: UnsafePointer<UInt8>) -> Int {
        let hash = Hash.hash(bytes + position)
        let before = heads[hash]
        links[position & (MatchLimits.farthest - 1)] = before
        heads[hash] = Int32(truncatingIfNeeded: position)
        return Int(before)
    }

    /// Inserts all positions within match distance before `position`.
    /// - Parameter end: Positions from this one on are not inserted.
    func noteAll(before position: Int, end: Int, _ bytes: UnsafePointer<UInt8>) {
        let first = max(0, position - MatchLimits.farthest)
        for earlier in first..<max(first, min(position, end)) { note(earlier, bytes) }
    }

    /// Returns the latest inserted position that has the same hash as `position`.
    @inline(__always)
    func latest(like position: Int, _ bytes: UnsafePointer<UInt8>) -> Int {
        Int(heads[Hash.hash(bytes + position)])
    }

    /// Returns the predecessor of an inserted position in its chain.
    @inline(__always)
    func before(_ position: Int) -> Int { Int(links[position & (MatchLimits.farthest - 1)]) }

    /// Returns whether searches from `position` on give the same results in both sets of chains.
    func isEquivalent(_ other: Self, at position: Int) -> Bool {
        let lowest = max(0, position - MatchLimits.farthest)
        for slot in 0..<Self.headCount {
            var (one, another) = (Int(heads[slot]), Int(other.heads[slot]))
            while one >= lowest, one == another {
                let (next, nextOther) = (before(one), other.before(another))
                // Positions in a valid chain strictly decrease.
                guard next < one, nextOther < another else { return next == nextOther }
                (one, another) = (next, nextOther)
            }
            if one != another, one >= lowest || another >= lowest { return false }
        }
        return true
    }
}

extension HashChains<GoPositionHash> {
    /// Finds the longest match among at most `tries` candidates. Ties go to the nearest.
    /// - Parameters:
    ///   - first: The candidate returned by inserting `position`.
    ///   - lowest: The lowest position that a match may refer to.
    ///   - room: The maximum match length.
    ///   - nice: A match of this length ends the search.
    /// - Returns: The match, or a length of 3 if there is none.
    @inline(__always)
    func search(
        _ bytes: UnsafePointer<UInt8>, _ position: Int, _ first: Int, lowest: Int, room: Int, nice: Int,
        tries: Int
    ) -> (length: Int, distance: Int) {
        let nice = min(nice, room)
        var (length, distance) = (3, 0)
        var candidate = first
        let here = bytes + position
        // A longer match also has the four bytes that end one byte after the best match so far.
        func tail(_ start: UnsafePointer<UInt8>) -> UInt32 {
            UnsafeRawPointer(start + length - 3).loadUnaligned(as: UInt32.self)
        }
        var next = tail(here)
        for _ in 0..<tries {
            let there = bytes + candidate
            if tail(there) == next {
                let found = MatchLength.of(there, here, room)
                // A 4-byte match is worthwhile only at a short distance.
                if found > length, found > 4 || position - candidate <= 4096 {
                    (length, distance) = (found, position - candidate)
                    if found >= nice { break }
                    next = tail(here)
                }
            }
            if candidate == position - MatchLimits.farthest { break }
            candidate = before(candidate)
            if candidate < lowest || candidate < 0 { break }
        }
        return (length, distance)
    }
}
