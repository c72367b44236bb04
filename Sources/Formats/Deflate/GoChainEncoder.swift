/// Reproduces levels 4 to 9 of Go's `compress/flate` before 1.27.
final class GoChainEncoder: ExactEncoder {
    let margin = 33 << 10
    static let blockTokens = GoChains.blockTokens

    private let chains: GoChains
    private var writer = GoBlockWriter()
    private var tokens: [DeflateToken] = []

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int) {
        guard let chains = GoChains(level: level) else { return nil }
        self.chains = chains
        tokens.reserveCapacity(Self.blockTokens)
    }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        guard let bytes = window.bytes.baseAddress else { return finish(&mark) }
        writer.sink = BitWriter(partial: mark.partial, bits: mark.bits)
        tokens.removeAll(keepingCapacity: true)

        let total = Int(clamping: window.total - window.start)
        let goal = Int(clamping: goal - window.start)
        // From here on, positions are relative to the start of the window.
        var state = GoChains.State(position: Int(mark.uncompressed - window.start))
        if let pending = mark.pending {
            (state.length, state.distance, state.isPending) = (pending.length, pending.distance, true)
        }
        var base = Int(SlidingBase.base(at: mark.uncompressed, total: window.total) - window.start)
        chains.restart(at: state.position)
        var blockStart = state.end
        while state.position < total {
            let continues = chains.run(
                bytes, available: window.bytes.count, total: total, from: &state, into: &tokens,
                base: &base)
            if !continues { return nil }
            guard tokens.count == Self.blockTokens else { break }
            flush(bytes, blockStart, state.end, base)
            blockStart = state.end
            if state.position >= goal { return stop(&mark, window, state) }
        }
        if state.isPending { tokens.append(DeflateToken(literal: bytes[state.position - 1])) }
        if !tokens.isEmpty { flush(bytes, blockStart, state.position, base) }
        mark.uncompressed = window.total
        return finish(&mark)
    }

    private func flush(_ bytes: UnsafePointer<UInt8>, _ start: Int, _ end: Int, _ base: Int) {
        // Bytes that have left the encoder's window cannot be written as a stored block.
        let uncompressed = start >= base ? UnsafeBufferPointer(start: bytes + start, count: end - start) : nil
        writer.write(tokens, uncompressed: uncompressed)
        tokens.removeAll(keepingCapacity: true)
    }

    private func stop(_ mark: inout DeflateCheckpoint, _ window: InputWindow, _ state: GoChains.State)
        -> EncodedRun
    {
        mark.uncompressed = window.start + Int64(state.position)
        mark.pending = state.isPending ? .init(length: state.length, distance: state.distance) : nil
        return writer.sink.endRun(at: &mark)
    }

    private func finish(_ mark: inout DeflateCheckpoint) -> EncodedRun {
        writer.sink.store(UnsafeBufferPointer(start: nil, count: 0), isLast: true)
        (mark.partial, mark.bits, mark.pending) = (0, 0, nil)
        return EncodedRun(bytes: writer.sink.drain(), isLast: true)
    }
}
