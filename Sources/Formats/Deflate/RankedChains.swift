/// Hash chains that find the same match as a walk along one chain, but visit fewer candidates.
///
/// A match that is longer than the best so far is in two chains: that of its first bytes, and that of the bytes that
/// end one byte after the best match. The search follows both, and ends with the shorter one. The rank of a position
/// in its chain tells whether the original encoder, which limits its candidates, would have reached it.
///
/// Positions are relative to the start of a window of uncompressed bytes. The owner must call `free`.
struct RankedChains<Hash: PositionHash> {
    typealias Match = (length: Int, distance: Int)

    /// The number of positions to insert ahead of the search. They share the ring with 32 KiB of history.
    static var batch: Int { 4096 }
    private static var mask: Int { 0xffff }

    /// The latest position for each hash.
    private let heads = UnsafeMutablePointer<Int32>.allocate(capacity: 1 << Hash.bits)
    /// A ring with the distance from each position to its predecessor, capped at `mask`.
    private let links = UnsafeMutablePointer<UInt16>.allocate(capacity: 2 * (mask + 1))
    /// A ring in which each position has the rank of its predecessor plus one. Only differences are meaningful.
    private var ranks: UnsafeMutablePointer<UInt16> { links + (Self.mask + 1) }

    /// Call `clear` before the first insertion.
    init() { ranks.initialize(repeating: 0, count: Self.mask + 1) }

    func free() {
        heads.deallocate()
        links.deallocate()
    }

    func clear() { heads.initialize(repeating: -1, count: 1 << Hash.bits) }

    /// Inserts the positions from `start` up to `end`, each of which must have `Hash.width` bytes.
    @inline(__always)
    func insert(from start: Int, to end: Int, _ bytes: UnsafePointer<UInt8>) {
        var position = start
        while position < end {
            let head = heads + Hash.hash(bytes + position)
            let previous = Int(head.pointee)
            head.pointee = Int32(truncatingIfNeeded: position)
            links[position & Self.mask] = UInt16(truncatingIfNeeded: min(position &- previous, Self.mask))
            ranks[position & Self.mask] = ranks[previous & Self.mask] &+ 1
            position &+= 1
        }
    }

    /// Returns the predecessor of an inserted position. If there is none, the result is negative or beyond match
    /// distance.
    @inline(__always)
    func before(_ position: Int) -> Int { position &- Int(links[position & Self.mask]) }

    /// Returns false if an inserted position has no candidate, or only one with other bytes. It has no branches,
    /// because hash collisions are unpredictable.
    @inline(__always)
    func mayMatch(_ bytes: UnsafePointer<UInt8>, at position: Int, lowest: Int) -> Bool {
        let first = before(position)
        let candidate = max(first, lowest)
        let differs = Hash.word(bytes + candidate) == Hash.word(bytes + position) ? 0 : -1
        return (first &- lowest) | (differs & (before(candidate) &- lowest)) >= 0
    }

    /// Finds the longest match among the first `tries` candidates. Ties go to the nearest.
    /// - Parameters:
    ///   - shortest: At least `Hash.width - 1`, and less than `room` and `nice`.
    ///   - lowest: The lowest position that a match may refer to; not negative, and within match distance.
    ///   - room: The maximum match length.
    ///   - nice: A match of this length ends the search.
    ///   - isComplete: Whether all positions are inserted, up to the end of the longest possible match.
    /// - Returns: A distance of 0 if no match is longer than `shortest`.
    @inline(__always)
    func search(
        _ bytes: UnsafePointer<UInt8>, at position: Int, longerThan shortest: Int, lowest: Int, room: Int,
        nice: Int, tries: Int, isComplete: Bool = true
    ) -> Match {
        var best: Match = (shortest, 0)
        var (byHead, left) = (before(position), tries)
        let here = bytes + position
        let head = Hash.word(here)
        while true {
            let offset = best.length &+ 1 &- Hash.width
            let (tail, shift) = (Hash.word(here + offset), isComplete ? offset : 0)
            var byTail = before(position &+ shift) &- shift
            var (candidate, length) = (0, 0)
            while true {
                guard (byHead &- lowest) | (byTail &- lowest) | (left &- 1) >= 0 else { return best }
                // Each chain has ruled out everything nearer than its own candidate.
                candidate = min(byHead, byTail)
                let there = bytes + candidate
                if (Hash.paddedWord(there) ^ head) | (Hash.paddedWord(there + offset) ^ tail) == 0 {
                    length = MatchLength.of(there, here, room)
                    if length > best.length { break }
                }
                (byHead, byTail, left) = (before(byHead), before(byTail &+ shift) &- shift, left &- 1)
            }
            left = tries &- Int(ranks[position & Self.mask] &- ranks[candidate & Self.mask])
            if left < 0 { return best }
            best = (length, position &- candidate)
            if length >= min(nice, room) { return best }
            byHead = before(candidate)
        }
    }
}
