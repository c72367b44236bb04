/// Reproduces levels 4 to 9 of zlib's deflate at the default memory level. `GoChainEncoder` is modeled on the
/// same algorithm but differs in the details: zlib hashes 3 bytes, allows 3-byte matches, and starts each
/// search from the previous match.
final class ZlibEncoder: ExactEncoder {
    /// The search parameters of a compression level.
    private struct Effort {
        /// If the previous match is at least this long, only a quarter of the chain is searched.
        let good: Int
        /// A match of this length is emitted without lazy matching.
        let lazy: Int
        /// A match of this length ends the search.
        let nice: Int
        /// The maximum number of candidates.
        let chain: Int
    }
    private static let efforts: [Int: Effort] = [
        4: Effort(good: 4, lazy: 4, nice: 16, chain: 16), 5: Effort(good: 8, lazy: 16, nice: 32, chain: 32),
        6: Effort(good: 8, lazy: 16, nice: 128, chain: 128),
        7: Effort(good: 8, lazy: 32, nice: 128, chain: 256),
        8: Effort(good: 32, lazy: 128, nice: 258, chain: 1024),
        9: Effort(good: 32, lazy: 258, nice: 258, chain: 4096),
    ]

    let margin = 33 << 10
    private static let step = 32 << 10
    private static let longest = 258
    private static let shortest = 3
    /// The window slides when the lookahead is shorter than this.
    private static let ahead = longest + shortest + 1
    private static let reach = step - ahead
    private static let blockTokens = 16_383

    private let effort: Effort
    private let heads: UnsafeMutablePointer<Int32>
    private let links: UnsafeMutablePointer<Int32>
    private var writer = ZlibBlockWriter()
    private var tokens: [DeflateToken] = []

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int) {
        guard let effort = Self.efforts[level] else { return nil }
        self.effort = effort
        heads = .allocate(capacity: Self.step)
        links = .allocate(capacity: Self.step)
    }

    deinit {
        heads.deallocate()
        links.deallocate()
    }

    @inline(__always)
    private func note(_ position: Int, _ bytes: UnsafePointer<UInt8>) -> Int {
        let hash = ZlibPositionHash.hash(bytes + position)
        let before = heads[hash]
        links[position & (Self.step - 1)] = before
        heads[hash] = Int32(truncatingIfNeeded: position)
        return Int(before)
    }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        writer.sink = BitWriter(partial: mark.partial, bits: mark.bits)
        tokens.removeAll(keepingCapacity: true)
        guard let bytes = window.bytes.baseAddress else { return finish(&mark, window.bytes) }
        heads.update(repeating: -1, count: Self.step)

        let total = Int(clamping: window.total - window.start)
        let goal = Int(clamping: goal - window.start)
        // From here on, positions are relative to the start of the window.
        var position = Int(mark.uncompressed - window.start)
        var base = Int(SlidingBase.base(at: mark.uncompressed, total: window.total) - window.start)
        let first = max(0, position - Self.step)
        if first < min(position, total - 2) {
            for earlier in first..<min(position, total - 2) { _ = note(earlier, bytes) }
        }
        var length = mark.pending.map { $0.distance > 0 ? $0.length : 2 } ?? 2
        var distance = mark.pending?.distance ?? 0
        var isPending = mark.pending != nil
        var blockStart = isPending ? position - 1 : position

        func uncompressed(to end: Int) -> UnsafeBufferPointer<UInt8>? {
            blockStart >= base ? UnsafeBufferPointer(start: bytes + blockStart, count: end - blockStart) : nil
        }

        while position < total {
            base = SlidingBase.moved(base, at: position, total: total)
            guard position + Self.ahead <= window.bytes.count || total == window.bytes.count else {
                return nil
            }
            let left = total - position
            let (lengthBefore, distanceBefore) = (length, distance)
            length = 2
            if left >= Self.shortest {
                let candidate = note(position, bytes)
                // zlib treats the first position of its window as no candidate.
                if candidate > base, candidate >= 0, lengthBefore < effort.lazy,
                    position - candidate <= Self.reach
                {
                    (length, distance) = search(
                        bytes, position, candidate, max(base, position - Self.reach),
                        (lengthBefore, distance), left
                    )
                    // A 3-byte match is worthwhile only at a short distance.
                    if length == 3, distance > 4096 { length = 2 }
                }
            }
            if lengthBefore >= Self.shortest, length <= lengthBefore {
                tokens.append(DeflateToken(length: lengthBefore, distance: distanceBefore))
                let end = position + lengthBefore - 1
                position += 1
                while position < min(end, total - 2) {
                    _ = note(position, bytes)
                    position += 1
                }
                position = end
                isPending = false
                length = 2
                if tokens.count == Self.blockTokens {
                    writer.write(tokens, uncompressed: uncompressed(to: position), isLast: false)
                    tokens.removeAll(keepingCapacity: true)
                    blockStart = position
                    if position >= goal { return stop(&mark, window, position, nil) }
                }
            } else {
                if isPending {
                    tokens.append(DeflateToken(literal: bytes[position - 1]))
                    if tokens.count == Self.blockTokens {
                        writer.write(tokens, uncompressed: uncompressed(to: position), isLast: false)
                        tokens.removeAll(keepingCapacity: true)
                        blockStart = position
                        if position + 1 >= goal {
                            let pending =
                                length > 2
                                ? DeflateCheckpoint.Pending(length: length, distance: distance)
                                : DeflateCheckpoint.Pending(length: 3, distance: 0)
                            return stop(&mark, window, position + 1, pending)
                        }
                    }
                }
                position += 1
                isPending = true
            }
        }
        if isPending { tokens.append(DeflateToken(literal: bytes[position - 1])) }
        mark.uncompressed = window.total
        return finish(&mark, uncompressed(to: position))
    }

    /// Returns the longest match among the candidates, or the previous match if none is longer.
    @inline(__always)
    private func search(
        _ bytes: UnsafePointer<UInt8>, _ position: Int, _ first: Int, _ lowest: Int,
        _ before: (length: Int, distance: Int), _ left: Int
    ) -> (length: Int, distance: Int) {
        let nice = min(effort.nice, left)
        let room = min(left, Self.longest)
        var (length, distance) = before
        var tries = length >= effort.good ? effort.chain >> 2 : effort.chain
        let here = bytes + position
        var candidate = first
        while true {
            let there = bytes + candidate
            if length >= room || there[length] == here[length] {
                let found = MatchLength.of(there, here, room)
                if found > length {
                    (length, distance) = (found, position - candidate)
                    if found >= nice { break }
                }
            }
            candidate = Int(links[candidate & (Self.step - 1)])
            tries -= 1
            if candidate <= lowest || tries == 0 { break }
        }
        return (min(length, left), distance)
    }

    private func stop(
        _ mark: inout DeflateCheckpoint, _ window: InputWindow, _ position: Int,
        _ pending: DeflateCheckpoint.Pending?
    ) -> EncodedRun {
        mark.uncompressed = window.start + Int64(position)
        mark.pending = pending
        return writer.sink.endRun(at: &mark)
    }

    private func finish(_ mark: inout DeflateCheckpoint, _ uncompressed: UnsafeBufferPointer<UInt8>?)
        -> EncodedRun
    {
        writer.write(tokens, uncompressed: uncompressed, isLast: true)
        (mark.partial, mark.bits, mark.pending) = (0, 0, nil)
        return EncodedRun(bytes: writer.sink.drain(), isLast: true)
    }
}
