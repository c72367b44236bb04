/// The match finder of levels 7 to 9 of klauspost/compress, and of Go's `compress/flate` from 1.27 on. It
/// uses hash chains over a 64 KiB window, with lazy matching: a match is emitted only if neither the next
/// byte nor the bytes after the match lead to a longer one.
final class ChainMatcher {
    /// The search parameters of a compression level.
    private struct Effort {
        /// A match of this length is emitted without lazy matching.
        let lazy: Int
        /// A match of this length ends the search.
        let nice: Int
        /// The maximum number of candidates, and the number of consecutive literals after which positions are
        /// skipped.
        let chain: Int
        /// Whether matches are compared with the cost of encoding their bytes as literals.
        let weighs: Bool
    }
    private static let efforts: [Int: Effort] = [
        7: Effort(lazy: 12, nice: 16, chain: 24, weighs: false),
        8: Effort(lazy: 30, nice: 40, chain: 64, weighs: false),
        9: Effort(lazy: 258, nice: 258, chain: 1024, weighs: true),
    ]

    private static let longest = 258
    private static let shortest = 4

    /// The matcher's state between two tokens. Positions are relative to the start of the window.
    struct State {
        /// The next position to examine.
        var position: Int
        /// The length of the pending match at the previous byte, or 3 if there is none.
        var length = 3
        var distance = 0
        var isPending = false
        /// The number of consecutive literals.
        var idle: UInt16 = 0
        /// The number of upcoming literals to emit without searching.
        var skipped = 0
        /// The start of the encoder's sliding window, and the position at which that window last moved.
        var base: Int
        var entry: Int

        /// The end of the input that the emitted tokens cover.
        var end: Int { isPending ? position - 1 : position }
    }

    private let effort: Effort
    let positions: HashChains<KlauspostPositionHash>
    private var literals = PrefixCode(symbols: 256)

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int) {
        guard let effort = Self.efforts[level] else { return nil }
        self.effort = effort
        // Allocate after the guard, because a failed initializer does not run `deinit`.
        positions = HashChains()
    }

    deinit { positions.free() }

    /// Restarts from a state that was reached earlier.
    func restart(_ state: State, _ uncompressed: RebasedWindow) {
        positions.clear()
        positions.noteAll(before: state.position, end: uncompressed.total - 3, uncompressed.bytes)
        weigh(state, uncompressed)
    }

    /// Emits tokens until there are at least `limit` or the stream ends.
    /// - Returns: False if more input is needed.
    func run(
        _ uncompressed: RebasedWindow, from kept: inout State, into tokens: inout [DeflateToken], limit: Int
    )
        -> Bool
    {
        var state = kept
        defer { kept = state }
        let bytes = uncompressed.bytes
        while state.position < uncompressed.total {
            if state.skipped > 0 {
                guard Self.end(uncompressed, state) <= uncompressed.available else { return false }
                skip(uncompressed, &state, &tokens, limit)
                if tokens.count >= limit { return true }
                continue
            }
            enter(uncompressed, &state)
            let end = Self.end(uncompressed, state)
            guard end <= uncompressed.available else { return false }
            let position = state.position
            let left = end - position
            let lowest = max(state.base, position - MatchLimits.farthest)
            let (lengthBefore, distanceBefore) = (state.length, state.distance)
            (state.length, state.distance) = (3, 0)
            if left >= Self.shortest {
                let candidate = positions.note(position, bytes)
                if candidate >= lowest, candidate >= 0, left > lengthBefore, lengthBefore < effort.lazy {
                    (state.length, state.distance) = search(
                        bytes, position, candidate, lowest, min(left, Self.longest))
                }
            }
            if lengthBefore >= Self.shortest, state.length <= lengthBefore {
                emitMatch(lengthBefore, distanceBefore, lowest, end, bytes, &state, &tokens)
            } else {
                if state.length >= Self.shortest { state.idle = 0 }
                state.position += 1
                guard state.isPending else {
                    state.isPending = true
                    continue
                }
                tokens.append(DeflateToken(literal: bytes[position - 1]))
                state.idle &+= 1
                let surplus = Int(state.idle) - effort.chain
                if surplus > 0 { state.skipped = 2 + surplus >> 6 }
            }
            if tokens.count >= limit { return true }
        }
        return true
    }

    private static func end(_ uncompressed: RebasedWindow, _ state: State) -> Int {
        min(state.base + 2 * MatchLimits.farthest, uncompressed.total)
    }

    /// Slides the encoder's window if that is due.
    func enter(_ uncompressed: RebasedWindow, _ state: inout State) {
        let base = SlidingBase.moved(state.base, at: state.position, total: uncompressed.total)
        guard base != state.base else { return }
        (state.base, state.entry) = (base, state.position)
        weigh(state, uncompressed)
    }

    /// Estimates the cost of literals from the first bytes after the position at which the window moved.
    private func weigh(_ state: State, _ uncompressed: RebasedWindow) {
        guard effort.weighs else { return }
        var counts = [UInt32](repeating: 0, count: 256)
        let end = min(
            state.entry + MatchLimits.farthest, Self.end(uncompressed, state), uncompressed.available)
        for position in state.entry..<max(state.entry, end) { counts[Int(uncompressed.bytes[position])] += 1 }
        literals.assign(counts, limit: 15)
    }

    /// Emits literals without searching, after a long run with no match. The last of them is the pending
    /// byte.
    private func skip(
        _ uncompressed: RebasedWindow, _ state: inout State, _ tokens: inout [DeflateToken], _ limit: Int
    ) {
        let end = Self.end(uncompressed, state)
        while state.skipped > 0, tokens.count < limit {
            tokens.append(DeflateToken(literal: uncompressed.bytes[state.position - 1]))
            guard state.skipped > 1, state.position < end - 1 else {
                (state.skipped, state.isPending) = (0, false)
                return
            }
            if state.position < end - 3 { positions.note(state.position, uncompressed.bytes) }
            state.position += 1
            state.skipped -= 1
        }
    }

    /// Emits the match that begins at the previous byte, or a longer one that extends past its end.
    @inline(__always)
    private func emitMatch(
        _ lengthBefore: Int, _ distanceBefore: Int, _ lowest: Int, _ end: Int, _ bytes: UnsafePointer<UInt8>,
        _ state: inout State, _ tokens: inout [DeflateToken]
    ) {
        // The first bytes of the longer match may differ.
        let skipped = 2
        var (length, distance) = (lengthBefore, distanceBefore)
        let start = state.position - 1
        if length < Self.longest - skipped, start + length < end - 3 {
            let candidate = positions.latest(like: start + length, bytes) - length
            if start - candidate != distance, candidate > lowest + skipped {
                let room = min(end - state.position, Self.longest + skipped) - skipped
                let found = MatchLength.of(bytes + candidate + skipped, bytes + start + skipped, room)
                if found > length {
                    (length, distance) = (found, start - candidate)
                    var differing = skipped
                    while differing > 0, length < Self.longest,
                        bytes[start + differing - 1] == bytes[candidate + differing - 1]
                    {
                        length += 1
                        differing -= 1
                    }
                    for literal in start..<start + differing {
                        tokens.append(DeflateToken(literal: bytes[literal]))
                        state.position += 1
                        if state.position < end - 3 { positions.note(state.position, bytes) }
                    }
                }
            }
        }
        tokens.append(DeflateToken(length: length, distance: distance))
        let next = state.position + length - 1
        let noted = min(next, end - 3)
        var position = state.position + 1
        while position < noted {
            positions.note(position, bytes)
            position += 1
        }
        (state.position, state.length, state.distance) = (next, 3, 0)
        (state.isPending, state.idle) = (false, 0)
    }

    @inline(__always)
    private func search(
        _ bytes: UnsafePointer<UInt8>, _ position: Int, _ first: Int, _ lowest: Int, _ room: Int
    ) -> (length: Int, distance: Int) {
        let nice = min(effort.nice, room)
        var (length, distance) = (3, 0)
        var candidate = first
        let here = bytes + position
        var next = here[3]
        // The number of bits that a match must save.
        var saved = 4
        for _ in 0..<effort.chain {
            let there = bytes + candidate
            if there[length] == next {
                let found = MatchLength.of(there, here, room)
                if found > length {
                    let saving = effort.weighs ? self.saving(here, found, position - candidate) : .max
                    if !effort.weighs || saving > saved {
                        (length, distance, saved) = (found, position - candidate, saving)
                        if found >= nice { break }
                        next = here[found]
                    }
                }
            }
            if candidate <= lowest { break }
            candidate = positions.before(candidate)
            if candidate < lowest || candidate < 0 { break }
        }
        return (length, distance)
    }

    /// Estimates how many bits a match saves compared with literals.
    @inline(__always)
    private func saving(_ here: UnsafePointer<UInt8>, _ length: Int, _ distance: Int) -> Int {
        var bits = -3 - Int(DeflateTables.lengthBits[Int(DeflateTables.lengthSlots[length - 3])])
        // A byte that was not counted costs one bit.
        for index in 0..<length { bits += max(1, Int(literals.table.lengths[Int(here[index])])) }
        // The original encoder's table maps the maximum distance to the slot of another distance.
        if distance == MatchLimits.farthest { return bits - 6 }
        return bits - max(0, DeflateTables.slot(ofDistance: UInt32(distance)) / 2 - 1)
    }
}
