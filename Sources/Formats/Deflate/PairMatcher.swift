/// The match finder of levels 5 and 6 of klauspost/compress. It has one table of 4-byte hashes and two of
/// 7-byte hashes, which hold the latest position and the one before it.
final class PairMatcher: BlockMatcher {
    private static let longestLook = 258

    private let short = PositionTable()
    private let long = PositionTable()
    private let longBefore = PositionTable()
    /// Whether this is level 6, which examines more positions.
    private let isThorough: Bool
    /// Controls how quickly the search skips ahead where nothing matches.
    private let skipShift: Int

    init(isThorough: Bool) {
        self.isThorough = isThorough
        skipShift = isThorough ? 7 : 6
    }

    func clear() { for table in [short, long, longBefore] { table.clear() } }
    func move(by distance: Int) { for table in [short, long, longBefore] { table.move(by: distance) } }
    func isEquivalent(_ other: any BlockMatcher, at position: Int) -> Bool {
        guard let other = other as? PairMatcher else { return false }
        return short.isEquivalent(other.short, at: position) && long.isEquivalent(other.long, at: position)
            && longBefore.isEquivalent(other.longBefore, at: position)
    }

    @inline(__always)
    private func noteLong(_ position: Int, _ value: UInt64) {
        let slot = LookaheadBytes.hash7(value)
        longBefore[slot] = long[slot]
        long[slot] = position
    }

    @inline(__always)
    private func note(_ position: Int, _ value: UInt64) {
        short[LookaheadBytes.hash4(value)] = position
        noteLong(position, value)
    }

    private struct Match {
        /// The position of the match, the earlier position that it refers to, and its length.
        var position: Int
        var from: Int
        var length = 0
    }

    /// A block, with helpers that extend a known 4-byte match.
    private struct Block {
        let bytes: UnsafePointer<UInt8>
        let end: Int
        /// No match begins at or after this position.
        let limit: Int
        /// The lowest position that a match may refer to.
        let floor: Int

        @inline(__always)
        func length(_ position: Int, _ from: Int) -> Int {
            4
                &+ MatchLength.of(
                    bytes + from + 4, bytes + position + 4,
                    min(PairMatcher.longestLook &- 4, end &- position &- 4))
        }

        @inline(__always)
        func wholeLength(_ position: Int, _ from: Int) -> Int {
            MatchLength.of(bytes + from, bytes + position, end &- position)
        }

        @inline(__always)
        func matches(_ value: UInt64, _ position: Int, _ from: Int) -> Bool {
            position &- from < MatchLimits.farthest && LookaheadBytes.match4(value, at: from, bytes)
        }
    }

    func match(
        _ range: Range<Int>, of bytes: UnsafePointer<UInt8>, floor: Int, into tokens: inout TokenBuffer
    ) {
        let block = Block(
            bytes: bytes, end: range.upperBound, limit: range.upperBound &- MatchLimits.tail, floor: floor)
        var written = range.lowerBound
        var value = LookaheadBytes.load(bytes, written)
        var position = written
        // The distance of the previous match.
        var distance = 1
        while true {
            guard let found = find(value, from: position, written, distance, block) else { break }
            var match = found.match
            if match.length == 0 {
                match.length = block.wholeLength(match.position, match.from)
            } else if match.length == Self.longestLook {
                match.length &+= block.wholeLength(match.position &+ match.length, match.from &+ match.length)
            }
            lookBehind(&match, block)
            while match.from > floor, match.position > written,
                bytes[match.from &- 1] == bytes[match.position &- 1]
            {
                match.position &-= 1
                match.from &-= 1
                match.length &+= 1
            }
            distance = match.position &- match.from
            tokens.append(written..<match.position, of: bytes, end: block.end)
            tokens.append(length: match.length, distance: distance)
            position = match.position &+ match.length
            written = position
            if found.next >= position { position = found.next &+ 1 }
            if isThorough {
                noteMost(after: found.next, to: position, block)
                if position >= block.limit { break }
                value = LookaheadBytes.load(bytes, position)
            } else {
                if position >= block.limit { break }
                noteSome(from: position &- match.length &+ 1, to: position, bytes)
                let before = LookaheadBytes.load(bytes, position &- 1)
                note(position &- 1, before)
                value = before >> 8
            }
        }
        if tokens.count > 0 { tokens.append(written..<block.end, of: bytes, end: block.end) }
    }

    /// Returns the next match and the position that would have been examined after it, or nil at the end of
    /// the block.
    @inline(__always)
    private func find(
        _ first: UInt64, from start: Int, _ written: Int, _ distance: Int, _ block: Block
    ) -> (match: Match, next: Int)? {
        var value = first
        var next = start
        while true {
            let position = next
            next = position &+ 1 &+ (position &- written) &>> skipShift
            if next > block.limit { return nil }
            let (shortSlot, longSlot) = (LookaheadBytes.hash4(value), LookaheadBytes.hash7(value))
            let (near, latest, before) = (short[shortSlot], long[longSlot], longBefore[longSlot])
            let following = LookaheadBytes.load(block.bytes, next)
            short[shortSlot] = position
            longBefore[longSlot] = latest
            long[longSlot] = position
            if position &- latest < MatchLimits.farthest {
                if LookaheadBytes.match4(value, at: latest, block.bytes) {
                    note(next, following)
                    var match = Match(position: position, from: latest)
                    if block.matches(value, position, before) {
                        match.length = block.length(position, latest)
                        let other = block.length(position, before)
                        if other > match.length { (match.from, match.length) = (before, other) }
                    }
                    return (match, next)
                }
                if block.matches(value, position, before) {
                    note(next, following)
                    return (Match(position: position, from: before), next)
                }
            }
            if block.matches(value, position, near) {
                var match = Match(position: position, from: near, length: block.length(position, near))
                let slot = LookaheadBytes.hash7(following)
                let candidates = (long[slot], longBefore[slot])
                note(next, following)
                improve(&match, value, next, following, candidates, distance, block)
                return (match, next)
            }
            value = following
        }
    }

    /// Improves a match that was found through the 4-byte hash if a longer one begins a byte later.
    @inline(__always)
    private func improve(
        _ match: inout Match, _ value: UInt64, _ next: Int, _ following: UInt64, _ candidates: (Int, Int),
        _ distance: Int, _ block: Block
    ) {
        @inline(__always)
        func replaceIfLonger(_ position: Int, _ from: Int) -> Bool {
            let length = block.length(position, from)
            guard length > match.length else { return false }
            match = Match(position: position, from: from, length: length)
            return true
        }
        if isThorough {
            // Try the distance of the previous match.
            let from = match.position &+ 1 &- distance
            if LookaheadBytes.match4(value >> 8, at: from, block.bytes),
                replaceIfLonger(match.position &+ 1, from)
            {
                return
            }
        }
        guard next &- candidates.0 < MatchLimits.farthest else { return }
        if LookaheadBytes.match4(following, at: candidates.0, block.bytes),
            replaceIfLonger(next, candidates.0),
            !isThorough
        {
            return
        }
        if block.matches(following, next, candidates.1) { _ = replaceIfLonger(next, candidates.1) }
    }

    /// Looks for a longer match using the hash of the bytes after this one. Its first two bytes may differ.
    @inline(__always)
    private func lookBehind(_ match: inout Match, _ block: Block) {
        let skipped = 2
        let end = match.position &+ match.length
        guard end < block.limit, isThorough || match.length < 30 else { return }
        let slot = LookaheadBytes.hash7(LookaheadBytes.load(block.bytes, end))
        let position = match.position &+ skipped
        @inline(__always)
        func look(at candidate: Int) {
            let from = candidate &- match.length &+ skipped
            guard from >= block.floor, position > from, position &- from < MatchLimits.farthest else {
                return
            }
            let length = block.wholeLength(position, from)
            if length > match.length { match = Match(position: position, from: from, length: length) }
        }
        let (latest, before) = (long[slot], longBefore[slot])
        guard end &- latest < MatchLimits.farthest else { return }
        look(at: latest)
        if isThorough { look(at: before) }
    }

    /// Inserts every third position of a match, as level 5 does.
    @inline(__always)
    private func noteSome(from start: Int, to end: Int, _ bytes: UnsafePointer<UInt8>) {
        guard start < end &- 1 else { return }
        let first = LookaheadBytes.load(bytes, start)
        note(start, first)
        noteLong(start &+ 1, first >> 8)
        short[LookaheadBytes.hash4(first >> 16)] = start &+ 2
        for position in stride(from: start &+ 4, to: end &- 1, by: 3) {
            let value = LookaheadBytes.load(bytes, position)
            noteLong(position, value)
            short[LookaheadBytes.hash4(value >> 8)] = position &+ 1
        }
    }

    /// Inserts every position of a match, or every second one near the end of the block, as level 6 does.
    @inline(__always)
    private func noteMost(after start: Int, to end: Int, _ block: Block) {
        if end >= block.limit {
            for position in stride(from: start &+ 1, to: block.end &- 8, by: 2) {
                note(position, LookaheadBytes.load(block.bytes, position))
            }
            return
        }
        for position in stride(from: start &+ 1, to: end &- 1, by: 2) {
            let value = LookaheadBytes.load(block.bytes, position)
            note(position, value)
            noteLong(position &+ 1, value >> 8)
        }
    }
}
