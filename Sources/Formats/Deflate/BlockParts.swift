/// The block elements that all encoders write identically.
extension BitWriter {
    /// Writes a stored (uncompressed) block.
    mutating func store(_ uncompressed: UnsafeBufferPointer<UInt8>, isLast: Bool = false) {
        write(isLast ? 1 : 0, 3)
        align()
        write(UInt64(uncompressed.count), 16)
        write(UInt64(~UInt16(truncatingIfNeeded: uncompressed.count)), 16)
        align()
        append(uncompressed)
    }

    /// Writes a whole block with the fixed codes.
    mutating func writeFixedBlock(_ tokens: [DeflateToken], isLast: Bool = false) {
        write(isLast ? 3 : 2, 3)
        write(tokens, FixedCodes.literals, FixedCodes.distances)
        write(DeflateTables.endOfBlock, FixedCodes.literals)
    }

    /// Returns the whole bytes of a run that is not the last, and saves the remaining bits in `mark`.
    mutating func endRun(at mark: inout DeflateCheckpoint) -> EncodedRun {
        let run = drain()
        (mark.partial, mark.bits) = partial
        return EncodedRun(bytes: run, isLast: false)
    }

    @inline(__always)
    mutating func write(_ symbol: Int, _ table: CodeTable) {
        write(UInt64(table.codes[symbol]), Int(table.lengths[symbol]))
    }

    mutating func write(_ tokens: [DeflateToken], _ literals: CodeTable, _ distances: CodeTable) {
        // Each entry has the code, the number of bits with the extra bits, and what is needed to add those.
        typealias Entry = (code: UInt32, extraMask: UInt16, codeBits: UInt8, bits: UInt8)
        let byLength = UnsafeMutablePointer<Entry>.allocate(
            capacity: DeflateToken.lengthIndexes + DeflateToken.distanceIndexes)
        defer { byLength.deallocate() }
        let byDistance = byLength + DeflateToken.lengthIndexes
        for byte in 0..<256 { byLength[byte] = (UInt32(literals.codes[byte]), 0, 0, literals.lengths[byte]) }
        // The last symbol overwrites the entry for a length of 258, which the one before it can also express.
        for (slot, extraBits) in DeflateTables.lengthBits.enumerated() {
            let (code, bits) = (UInt32(literals.codes[257 + slot]), literals.lengths[257 + slot])
            let first = byLength + (256 + DeflateTables.lengthBase[slot] - 3)
            for extra in 0..<UInt32(1) << extraBits {
                first[Int(extra)] = (code | extra &<< bits, 0, 0, bits + extraBits)
            }
        }
        byDistance[0] = (0, 0, 0, 0)
        for (slot, extraBits) in DeflateTables.distanceBits.enumerated() {
            let bits = distances.lengths[slot]
            byDistance[slot + 1] = (UInt32(distances.codes[slot]), 1 << extraBits - 1, bits, bits + extraBits)
        }
        tokens.withUnsafeBufferPointer { tokens in
            write(each: tokens) { token in
                let (length, distance) = (byLength[token.lengthIndex], byDistance[token.distanceIndex])
                let extra = token.distanceLess1 & UInt32(distance.extraMask)
                let second = UInt64(distance.code | extra &<< UInt32(distance.codeBits))
                return (
                    UInt64(length.code) | second &<< UInt64(length.bits), UInt64(length.bits &+ distance.bits)
                )
            }
        }
    }

    mutating func write(literals: UnsafeBufferPointer<UInt8>, _ table: CodeTable) {
        write(each: literals) { (UInt64(table.codes[Int($0)]), UInt64(table.lengths[Int($0)])) }
    }

    /// Writes the header of a dynamic block.
    mutating func write(
        _ header: CodeHeader, _ lengths: CodeTable, listed: (literals: Int, distances: Int),
        isLast: Bool = false
    ) {
        write(isLast ? 5 : 4, 3)
        write(UInt64(listed.literals - 257), 5)
        write(UInt64(listed.distances - 1), 5)
        let count = header.listed(lengths)
        write(UInt64(count - 4), 4)
        for symbol in DeflateTables.lengthOrder.prefix(count) { write(UInt64(lengths.lengths[symbol]), 3) }
        for (symbol, further) in header.symbols {
            write(Int(symbol), lengths)
            write(UInt64(further), CodeHeader.furtherBits(symbol))
        }
    }
}

/// The header of a dynamic block: its run-length encoded code lengths (RFC 1951, 3.2.7).
struct CodeHeader {
    private(set) var symbols: [(symbol: UInt8, further: UInt8)] = []
    private(set) var counts = [UInt32](repeating: 0, count: 19)

    static func furtherBits(_ symbol: UInt8) -> Int {
        symbol < 16 ? 0 : symbol == 16 ? 2 : symbol == 17 ? 3 : 7
    }

    mutating func clear() {
        symbols.removeAll(keepingCapacity: true)
        for index in counts.indices { counts[index] = 0 }
    }

    mutating func put(_ symbol: UInt8, _ further: Int = 0) {
        symbols.append((symbol, UInt8(further)))
        counts[Int(symbol)] += 1
    }

    /// Returns the number of code length codes that the header lists.
    func listed(_ lengths: CodeTable) -> Int {
        (DeflateTables.lengthOrder.lastIndex { lengths.lengths[$0] > 0 }.map { max($0, 3) } ?? 3) + 1
    }

    /// Returns the size of the header in bits.
    func size(_ lengths: CodeTable) -> Int {
        var bits = 17 + 3 * listed(lengths) + lengths.size(counts)
        for symbol: UInt8 in 16...18 { bits += Int(counts[Int(symbol)]) * Self.furtherBits(symbol) }
        return bits
    }
}
