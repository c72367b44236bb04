/// Reproduces levels 2 and 3 of Go's `compress/flate` before 1.27. Unlike `GoChainEncoder`, it emits every
/// match immediately and does not insert the positions inside long matches into the hash chains.
final class GoGreedyEncoder: ExactEncoder {
    /// The search parameters of a compression level.
    private struct Effort {
        /// A match of this length ends the search.
        let nice: Int
        /// The maximum number of candidates.
        let chain: Int
        /// Positions inside matches longer than this are not inserted.
        let noted: Int
    }
    private static let efforts = [
        2: Effort(nice: 16, chain: 8, noted: 5), 3: Effort(nice: 32, chain: 32, noted: 6),
    ]

    private static let longest = 258
    private static let shortest = 4
    /// The window slides when the lookahead is shorter than this.
    private static let ahead = longest + shortest

    /// The number of bytes before a checkpoint that are replayed to find out which positions were inserted.
    /// In a run of one repeated byte, this is exactly one literal plus full-length matches.
    let margin = 400 * longest + 1

    private let effort: Effort
    private let positions: HashChains<GoPositionHash>
    /// Used in the first pass to check that replaying the bytes before a checkpoint inserts the same
    /// positions as the whole stream did.
    private let trial: HashChains<GoPositionHash>?
    private var writer = GoBlockWriter()
    private var tokens: [DeflateToken] = []

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int, isFirst: Bool) {
        guard let effort = Self.efforts[level] else { return nil }
        self.effort = effort
        // Allocate after the guard, because a failed initializer does not run `deinit`.
        positions = HashChains()
        trial = isFirst ? HashChains<GoPositionHash>() : nil
        tokens.reserveCapacity(GoChainEncoder.blockTokens)
    }

    deinit {
        positions.free()
        trial?.free()
    }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        writer.sink = BitWriter(partial: mark.partial, bits: mark.bits)
        guard let uncompressed = RebasedWindow(window) else { return finish(&mark, window.total) }
        let goal = Int(clamping: goal - window.start)
        var position = Int(mark.uncompressed - window.start)
        let prepared = prepare(positions, for: position, uncompressed)
        // This encoder never sets a checkpoint inside a match.
        guard prepared.end == position else { return nil }
        var base = prepared.base
        while position < uncompressed.total {
            let start = position
            tokens.removeAll(keepingCapacity: true)
            guard find(in: uncompressed, with: positions, from: &position, &base, to: .max) else {
                return nil
            }
            writer.write(tokens, uncompressed: uncompressed.held(start..<position, base: base))
            guard position >= goal, position < uncompressed.total else { continue }
            if let trial {
                let (end, _) = prepare(trial, for: position, uncompressed)
                guard end == position, positions.isEquivalent(trial, at: position) else { continue }
            }
            mark.uncompressed = window.start + Int64(position)
            return writer.sink.endRun(at: &mark)
        }
        return finish(&mark, window.total)
    }

    private func finish(_ mark: inout DeflateCheckpoint, _ position: Int64) -> EncodedRun {
        writer.sink.store(UnsafeBufferPointer(start: nil, count: 0), isLast: true)
        mark = DeflateCheckpoint()
        mark.uncompressed = position
        return EncodedRun(bytes: writer.sink.drain(), isLast: true)
    }

    /// Rebuilds the hash chains by replaying the bytes before `position`.
    /// - Returns: The end of the last replayed token, and the start of the sliding window at that point.
    private func prepare(
        _ positions: HashChains<GoPositionHash>, for position: Int, _ uncompressed: RebasedWindow
    ) -> (
        end: Int, base: Int
    ) {
        positions.clear()
        var at = max(0, position - margin)
        var base = uncompressed.base(at: at)
        while at < position {
            tokens.removeAll(keepingCapacity: true)
            if !find(in: uncompressed, with: positions, from: &at, &base, to: position) { break }
        }
        return (at, base)
    }

    /// Appends tokens until the block is full, the stream ends or `goal` is reached.
    /// - Returns: False if more input is needed.
    private func find(
        in uncompressed: RebasedWindow, with positions: HashChains<GoPositionHash>, from kept: inout Int,
        _ keptBase: inout Int, to goal: Int
    ) -> Bool {
        let (bytes, total) = (uncompressed.bytes, uncompressed.total)
        var (position, base) = (kept, keptBase)
        defer { (kept, keptBase) = (position, base) }
        while position < min(goal, total), tokens.count < GoChainEncoder.blockTokens {
            base = SlidingBase.moved(base, at: position, total: total)
            guard position + Self.ahead <= uncompressed.available || total == uncompressed.available else {
                return false
            }
            let left = total - position
            var match = (length: 0, distance: 0)
            if left >= Self.shortest {
                let candidate = positions.note(position, bytes)
                let lowest = max(base, position - MatchLimits.farthest)
                if candidate >= lowest, candidate >= 0 {
                    match = positions.search(
                        bytes, position, candidate, lowest: lowest, room: min(left, Self.longest),
                        nice: effort.nice, tries: effort.chain)
                }
            }
            guard match.length >= Self.shortest else {
                tokens.append(DeflateToken(literal: bytes[position]))
                position += 1
                continue
            }
            tokens.append(DeflateToken(length: match.length, distance: match.distance))
            let end = position + match.length
            if match.length <= effort.noted {
                for within in position + 1..<max(position + 1, min(end, total - 3)) {
                    positions.note(within, bytes)
                }
            }
            position = end
        }
        return true
    }
}
