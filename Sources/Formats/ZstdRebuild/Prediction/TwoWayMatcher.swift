import CZstd

/// The table lookups of an encoder that keeps two positions for each 8-byte string and takes the longest match.
struct TwoWayMatcher {
    struct Match {
        var position: Int
        var distance = 0
        var length = 0
    }

    private static var slotBits: Int { 19 }
    /// The number of bytes at the start of a match that a replacement, found by the match's end, need not cover.
    private static var slack: Int { 3 }

    /// A slot has two entries, the newer in its low half. An entry is 8 bits of the hash and 24 bits of the position.
    private let slots = UnsafeMutableRawPointer.allocateHugePages(byteCount: 8 << slotBits)
        .initializeMemory(as: UInt64.self, repeating: 0, count: 1 << slotBits)

    /// The owner must call this once.
    func free() { slots.deallocate() }

    @inline(__always)
    private func locate(_ position: Int, in window: MatchWindow) -> (
        slot: UnsafeMutablePointer<UInt64>, entry: UInt32
    ) {
        let product = window.word(at: position) &* ScanPredictor.longMultiplier
        let hash = Int(truncatingIfNeeded: product &>> (56 - Self.slotBits))
        return (slots + hash >> 8, UInt32(truncatingIfNeeded: hash << 24 | position & 0xff_ffff))
    }

    /// The distances to the two entries for the string at `position`, or 0 for an entry of another string.
    @inline(__always)
    private func distances(at position: Int, in window: MatchWindow) -> (newer: Int, older: Int) {
        let (slot, entry) = locate(position, in: window)
        @inline(__always)
        func distance(_ old: UInt32) -> Int { (old ^ entry) >> 24 == 0 ? Int((entry &- old) & 0xff_ffff) : 0 }
        return (distance(UInt32(truncatingIfNeeded: slot.pointee)), distance(UInt32(slot.pointee >> 32)))
    }

    @inline(__always)
    func prefetch(after position: Int, in window: MatchWindow) {
        edgenode_prefetch(locate(position &+ MatchWindow.prefetchDistance, in: window).slot)
    }

    /// Returns the distances to the entries that the slot had before.
    @inline(__always) @discardableResult
    func insert(_ position: Int, in window: MatchWindow) -> (newer: Int, older: Int) {
        let (found, (slot, entry)) = (distances(at: position, in: window), locate(position, in: window))
        slot.pointee = slot.pointee << 32 | UInt64(entry)
        prefetch(after: position, in: window)
        return found
    }

    /// Chooses among the table entries for a visited position and the lookups that they lead to.
    /// - Returns: a distance of 0 if there is no match.
    @inline(__always)
    func longest(
        at position: Int, long: (newer: Int, older: Int), short: Int, limit: Int, in window: MatchWindow
    ) -> Match {
        var best = Match(position: position)
        @inline(__always)
        func consider(_ position: Int, _ distance: Int, minimum: Int) {
            let length = window.matchLength(at: position, distance: distance)
            if length >= minimum, length > best.length {
                best = Match(position: position, distance: distance, length: length)
            }
        }

        consider(position, long.newer, minimum: 8)
        consider(position, long.older, minimum: 8)
        if best.length == 0 {
            consider(position, short, minimum: 4)
            if best.length == 0 { return best }
            let next = insert(position &+ 1, in: window)
            consider(position &+ 1, next.newer, minimum: 8)
            if best.position == position { consider(position &+ 1, next.older, minimum: 8) }
        }
        let first = best
        if first.position &+ first.length < limit {
            let tail = distances(at: first.position &+ first.length, in: window)
            consider(first.position &+ Self.slack, tail.newer, minimum: 4)
            // The older entry is aligned with the end of the best match so far.
            consider(first.position &+ Self.slack, tail.older &+ best.length &- first.length, minimum: 4)
        }
        return best
    }
}
