/// The match finder of levels 4 to 9 of Go's `compress/flate` before 1.27. It uses hash chains over a 64 KiB
/// window, with lazy matching: a match is emitted only if the next byte starts no longer one.
final class GoChains {
    /// The search parameters of a compression level.
    private struct Effort {
        /// A match of this length is emitted without lazy matching.
        let lazy: Int
        /// A match of this length ends the search.
        let nice: Int
        /// The maximum number of candidates.
        let chain: Int
    }
    private static let efforts: [Int: Effort] = [
        4: Effort(lazy: 4, nice: 16, chain: 16), 5: Effort(lazy: 16, nice: 32, chain: 32),
        6: Effort(lazy: 16, nice: 128, chain: 128), 7: Effort(lazy: 32, nice: 128, chain: 256),
        8: Effort(lazy: 128, nice: 258, chain: 1024), 9: Effort(lazy: 258, nice: 258, chain: 4096),
    ]

    static let blockTokens = 16_384
    private static let longest = 258
    /// The window slides when the lookahead is shorter than this.
    private static let ahead = longest + 4

    /// The matcher's state between two tokens.
    struct State: Hashable {
        /// The next position to examine.
        var position: Int
        /// The length of the pending match at the previous byte, or 3 if there is none.
        var length = 3
        var distance = 0
        var isPending = false

        /// The end of the input that the emitted tokens cover.
        var end: Int { isPending ? position - 1 : position }
    }

    private let effort: Effort
    private let positions: RankedChains<GoPositionHash>
    private let buffer: TokenBuffer
    /// The first position that is not in the hash chains yet.
    private var inserted = 0

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int) {
        guard let effort = Self.efforts[level] else { return nil }
        self.effort = effort
        // Allocate after the guard, because a failed initializer does not run `deinit`.
        positions = RankedChains()
        buffer = TokenBuffer(capacity: Self.blockTokens)
    }

    deinit {
        positions.free()
        buffer.free()
    }

    /// Clears the hash chains to restart at `position`.
    func restart(at position: Int) {
        positions.clear()
        inserted = max(0, position - MatchLimits.farthest)
    }

    /// Appends `blockTokens` tokens, or fewer if the stream ends.
    /// - Parameters:
    ///   - available: The number of bytes in the window.
    ///   - total: The length of the stream from the start of the window.
    ///   - base: The start of the encoder's sliding window.
    /// - Returns: False if more input is needed.
    func run(
        _ bytes: UnsafePointer<UInt8>, available: Int, total: Int, from state: inout State,
        into tokens: inout [DeflateToken], base: inout Int
    ) -> Bool {
        var buffer = buffer
        let end = total == available ? total : min(total, available - Self.ahead + 1)
        while state.position < total, buffer.count < Self.blockTokens {
            base = SlidingBase.moved(base, at: state.position, total: total)
            guard state.position < end else { return false }
            let stop = min(
                end, state.position + RankedChains<GoPositionHash>.batch,
                SlidingBase.nextMove(base, total: total))
            let needed = min(max(stop, state.position) + Self.longest, min(available, total) - 3)
            positions.insert(from: inserted, to: needed, bytes)
            inserted = max(inserted, needed)
            match(bytes, from: &state, to: stop, floor: max(0, base), total: total, into: &buffer)
        }
        tokens += buffer.tokens
        return true
    }

    /// Examines at least one position, and continues until `stop` or the end of the block.
    @inline(never)
    private func match(
        _ bytes: UnsafePointer<UInt8>, from state: inout State, to stop: Int, floor: Int, total: Int,
        into buffer: inout TokenBuffer
    ) {
        var (position, length, distance) = (state.position, state.length, state.distance)
        var (isPending, tokens) = (state.isPending, buffer)
        let (positions, effort) = (positions, effort)
        repeat {
            if length == 3, isPending {
                // Passes over a run of literals, and leaves a position and a token for the full search.
                let end = min(stop &- 4, position &+ Self.blockTokens &- tokens.count &- 1)
                while position < end,
                    !positions.mayMatch(
                        bytes, at: position, lowest: max(floor, position &- MatchLimits.farthest))
                {
                    tokens.append(DeflateToken(literal: bytes[position &- 1]))
                    position &+= 1
                }
            }
            let room = min(total &- position, Self.longest)
            var next = (length: 3, distance: 0)
            if length < min(room, effort.lazy) {
                let found = positions.search(
                    bytes, at: position, longerThan: length,
                    lowest: max(floor, position &- MatchLimits.farthest),
                    room: room, nice: effort.nice, tries: effort.chain)
                // A 4-byte match is worthwhile only at a short distance.
                if found.distance > 0, found.length > 4 || found.distance <= 4096 { next = found }
            }
            if length > 3, next.distance == 0 {
                tokens.append(DeflateToken(length: length, distance: distance))
                position &+= length &- 1
                isPending = false
            } else {
                if isPending { tokens.append(DeflateToken(literal: bytes[position &- 1])) }
                position &+= 1
                isPending = true
            }
            (length, distance) = next
        } while position < stop && tokens.count < Self.blockTokens
        state = State(position: position, length: length, distance: distance, isPending: isPending)
        buffer = tokens
    }
}
