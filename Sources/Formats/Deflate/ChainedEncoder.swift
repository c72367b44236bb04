/// Reproduces levels 7 to 9 of klauspost/compress, and of Go's `compress/flate` from 1.27 on, for a single
/// stream.
final class ChainedEncoder: ExactEncoder {
    private static let blockTokens = 32 << 10
    /// Covers the encoder's sliding window, because the bytes before the position at which it last moved also
    /// affect the output.
    let margin = 2 * MatchLimits.farthest + 1024

    private let matcher: ChainMatcher
    /// Used in the first pass to check that all positions before a checkpoint were inserted into the hash
    /// chains.
    private let trial: HashChains<KlauspostPositionHash>?
    private var writer: ReusingBlockWriter
    private var tokens: [DeflateToken] = []

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int, listsAll: Bool, isFirst: Bool) {
        guard let matcher = ChainMatcher(level: level) else { return nil }
        self.matcher = matcher
        trial = isFirst ? HashChains() : nil
        writer = ReusingBlockWriter(listsAll: listsAll, saving: 8)
        tokens.reserveCapacity(Self.blockTokens + 2)
    }

    deinit { trial?.free() }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        writer.sink = BitWriter(partial: mark.partial, bits: mark.bits)
        writer.state = mark.codes
        guard let uncompressed = RebasedWindow(window) else { return finish(&mark, window.total) }
        tokens.removeAll(keepingCapacity: true)
        let goal = Int(clamping: goal - window.start)
        var state = state(at: mark, uncompressed, window)
        var start = state.end
        matcher.restart(state, uncompressed)
        while state.position < uncompressed.total {
            guard matcher.run(uncompressed, from: &state, into: &tokens, limit: Self.blockTokens) else {
                return nil
            }
            guard tokens.count >= Self.blockTokens else { break }
            // The tokens of the last step may span two blocks.
            let rest = Array(tokens[Self.blockTokens...])
            tokens.removeLast(rest.count)
            let end = rest.reduce(state.end) { $0 - $1.length }
            write(start..<end, uncompressed, state)
            start = end
            tokens += rest
            guard state.position >= goal, rest.isEmpty, state.position < uncompressed.total else { continue }
            if state.skipped == 0 {
                matcher.enter(uncompressed, &state)
            } else if SlidingBase.moved(state.base, at: state.position, total: uncompressed.total)
                != state.base
            {
                continue
            }
            if let trial {
                trial.clear()
                trial.noteAll(before: state.position, end: uncompressed.total - 3, uncompressed.bytes)
                guard matcher.positions.isEquivalent(trial, at: state.position) else { continue }
            }
            return stop(&mark, state, window)
        }
        if state.isPending { tokens.append(DeflateToken(literal: uncompressed.bytes[state.position - 1])) }
        if !tokens.isEmpty { write(start..<state.position, uncompressed, state) }
        return finish(&mark, window.total)
    }

    private func write(_ block: Range<Int>, _ uncompressed: RebasedWindow, _ state: ChainMatcher.State) {
        // The original encoder is flushed once the last bytes are in its window.
        let isFlushed = uncompressed.total <= state.base + 2 * MatchLimits.farthest
        writer.write(tokens, uncompressed: uncompressed.held(block, base: state.base), isFlushed: isFlushed)
        tokens.removeAll(keepingCapacity: true)
    }

    private func state(
        at mark: DeflateCheckpoint, _ uncompressed: RebasedWindow, _ window: InputWindow
    ) -> ChainMatcher.State {
        let position = Int(mark.uncompressed - window.start)
        var state = ChainMatcher.State(
            position: position, base: uncompressed.base(at: position), entry: position)
        if let pending = mark.pending {
            (state.length, state.distance, state.isPending) = (pending.length, pending.distance, true)
        }
        if let course = mark.course {
            state.entry = position - course.sinceEntry
            (state.idle, state.skipped) = (UInt16(course.idle), course.skipped)
        }
        return state
    }

    private func stop(_ mark: inout DeflateCheckpoint, _ state: ChainMatcher.State, _ window: InputWindow)
        -> EncodedRun
    {
        mark.uncompressed = window.start + Int64(state.position)
        mark.pending = state.isPending ? .init(length: state.length, distance: state.distance) : nil
        mark.course = .init(
            sinceEntry: state.position - state.entry, idle: Int(state.idle), skipped: state.skipped)
        mark.codes = writer.state
        return writer.sink.endRun(at: &mark)
    }

    private func finish(_ mark: inout DeflateCheckpoint, _ position: Int64) -> EncodedRun {
        writer.finish()
        mark = DeflateCheckpoint()
        mark.uncompressed = position
        return EncodedRun(bytes: writer.sink.drain(), isLast: true)
    }
}
