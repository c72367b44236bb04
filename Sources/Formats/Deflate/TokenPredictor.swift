/// Predicts the next token of a stream from zlib or one of its relatives, such as GNU gzip, pigz and Info-ZIP. They
/// search for matches in the same way, and differ in where they end blocks.
struct TokenPredictor {
    /// The hash chains, which one predictor after another can use.
    final class Tables {
        fileprivate let chains = RankedChains<ZlibPositionHash>()

        deinit { chains.free() }
    }

    static let levels = 1...9
    /// The number of bytes before a position that influence its prediction.
    static let history = 32 << 10

    /// The parameters of each level, as in `ZlibEncoder`. At levels 1 to 3, `lazy` is the longest match whose
    /// positions are added to the hash chains.
    private static let efforts: [(good: Int, lazy: Int, nice: Int, chain: Int)] = [
        (4, 4, 8, 4), (4, 5, 16, 8), (4, 6, 32, 32), (4, 4, 16, 16), (8, 16, 32, 32), (8, 16, 128, 128),
        (8, 32, 128, 256), (32, 128, 258, 1024), (32, 258, 258, 4096),
    ]
    private static let reach = history - 262
    private typealias Match = (length: Int, distance: Int)

    private let effort: (good: Int, lazy: Int, nice: Int, chain: Int)
    private let isLazy: Bool
    private let bytes: UnsafeBufferPointer<UInt8>
    private let chains: RankedChains<ZlibPositionHash>
    /// The first position that is not in the hash chains yet.
    private var inserted: Int
    /// The match that made the last prediction a literal.
    private var deferred: (position: Int, match: Match) = (-1, (0, 0))
    /// The position of the next token.
    private(set) var position: Int

    /// - Parameter bytes: the history, and the bytes to predict. They and `tables` must outlive the predictor.
    init(level: Int, _ bytes: UnsafeBufferPointer<UInt8>, from start: Int, _ tables: Tables) {
        (effort, isLazy) = (Self.efforts[level - 1], level > 3)
        (self.bytes, position, inserted) = (bytes, start, max(0, start - Self.history))
        chains = tables.chains
        chains.clear()
    }

    /// - Precondition: `position` is before the end of the bytes.
    @inline(__always)
    mutating func predict() -> DeflateToken {
        let match = deferred.position == position ? deferred.match : search(at: position, longerThan: 2)
        guard match.length >= 3 else { return DeflateToken(literal: bytes[position]) }
        if isLazy, match.length < effort.lazy {
            let next = search(at: position + 1, longerThan: match.length)
            if next.length > match.length {
                deferred = (position + 1, next)
                return DeflateToken(literal: bytes[position])
            }
        }
        return DeflateToken(length: match.length, distance: match.distance)
    }

    /// Moves past the token that is actually in the stream.
    @inline(__always)
    mutating func advance(over token: DeflateToken) {
        position += token.length
        if !isLazy, token.length > effort.lazy { inserted = position }
    }

    /// Moves past a stored block.
    mutating func skip(_ count: Int) { position += count }

    @inline(__always)
    private mutating func search(at position: Int, longerThan shortest: Int) -> Match {
        let room = min(bytes.count - position, 258)
        guard room > shortest, let bytes = bytes.baseAddress else { return (0, 0) }
        // Levels 1 to 3 leave out positions depending on the tokens, so they cannot insert ahead.
        if inserted < position &+ room &- 2 {
            let end =
                isLazy
                ? min(position + RankedChains<ZlibPositionHash>.batch, self.bytes.count - 2) : position + 1
            chains.insert(from: inserted, to: end, bytes)
            inserted = end
        }
        // Only the first candidate may be at the full reach, and zlib never matches the first position of a stream.
        let farthest = position &- Self.reach
        let lowest = max(1, chains.before(position) == farthest ? farthest : farthest &+ 1)
        let best = chains.search(
            bytes, at: position, longerThan: shortest, lowest: lowest, room: room, nice: effort.nice,
            tries: shortest >= effort.good ? effort.chain >> 2 : effort.chain, isComplete: isLazy)
        let isTooFar = isLazy && best.length == 3 && best.distance > 4096
        return best.distance == 0 || isTooFar ? (0, 0) : best
    }
}
