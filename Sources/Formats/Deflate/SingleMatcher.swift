/// The match finder of level 1 of klauspost/compress. It has one table of 5-byte hashes and inserts few
/// positions.
final class SingleMatcher: BlockMatcher {
    private let table = PositionTable()

    func clear() { table.clear() }
    func move(by distance: Int) { table.move(by: distance) }
    func isEquivalent(_ other: any BlockMatcher, at position: Int) -> Bool {
        (other as? SingleMatcher).map { table.isEquivalent($0.table, at: position) } ?? false
    }

    func match(
        _ block: Range<Int>, of bytes: UnsafePointer<UInt8>, floor: Int, into tokens: inout TokenBuffer
    ) {
        let limit = block.upperBound - MatchLimits.tail
        var (position, written) = (block.lowerBound, block.lowerBound)
        var value = LookaheadBytes.load(bytes, position)
        search: while true {
            var candidate: Int
            var next: Int
            while true {
                var slot = LookaheadBytes.hash5(value)
                candidate = table[slot]
                next = position + 2 + (position - written) >> 5
                if next > limit { break search }
                let following = LookaheadBytes.load(bytes, next)
                table[slot] = position
                slot = LookaheadBytes.hash5(following)
                if position - candidate < MatchLimits.farthest,
                    LookaheadBytes.match4(value, at: candidate, bytes)
                {
                    table[slot] = next
                    break
                }
                value = following
                position = next
                next += 1
                candidate = table[slot]
                table[slot] = position
                if position - candidate < MatchLimits.farthest,
                    LookaheadBytes.match4(value, at: candidate, bytes)
                {
                    table[slot] = next
                    break
                }
                value = following >> 8
                position = next
            }
            while true {
                let distance = position - candidate
                var length =
                    4
                    + MatchLength.of(
                        bytes + candidate + 4, bytes + position + 4, block.upperBound - position - 4)
                while position - distance > floor, position > written,
                    bytes[position - 1] == bytes[position - distance - 1]
                {
                    position -= 1
                    length += 1
                }
                tokens.append(written..<position, of: bytes, end: block.upperBound)
                tokens.append(length: length, distance: distance)
                position += length
                written = position
                if next >= position { position = next + 1 }
                if position >= limit {
                    if position + length + 8 < block.upperBound {
                        table[LookaheadBytes.hash5(LookaheadBytes.load(bytes, position))] = position
                    }
                    break search
                }
                let around = LookaheadBytes.load(bytes, position - 2)
                table[LookaheadBytes.hash5(around)] = position - 2
                let slot = LookaheadBytes.hash5(around >> 16)
                candidate = table[slot]
                table[slot] = position
                guard position - candidate <= MatchLimits.farthest,
                    LookaheadBytes.match4(around >> 16, at: candidate, bytes)
                else {
                    value = around >> 24
                    position += 1
                    break
                }
            }
        }
        if tokens.count > 0 { tokens.append(written..<block.upperBound, of: bytes, end: block.upperBound) }
    }
}
