/// The symbol frequencies of a block.
struct SymbolCounts {
    /// The counts of literals, the end-of-block symbol and match lengths.
    private(set) var literals = [UInt32](repeating: 0, count: DeflateTables.literalSymbols)
    private(set) var distances = [UInt32](repeating: 0, count: DeflateTables.distanceSymbols)
    /// The total number of extra bits, which does not depend on the code.
    private(set) var furtherBits = 0

    private mutating func clear() {
        for index in literals.indices { literals[index] = 0 }
        for index in distances.indices { distances[index] = 0 }
        furtherBits = 0
    }

    /// Counts the tokens and one end-of-block symbol.
    mutating func count(_ tokens: [DeflateToken]) {
        clear()
        let size = DeflateToken.lengthIndexes + DeflateToken.distanceIndexes
        let byLength = UnsafeMutablePointer<UInt32>.allocate(capacity: size)
        defer { byLength.deallocate() }
        byLength.initialize(repeating: 0, count: size)
        let byDistance = byLength + DeflateToken.lengthIndexes
        for token in tokens {
            byLength[token.lengthIndex] &+= 1
            byDistance[token.distanceIndex] &+= 1
        }
        literals.withUnsafeMutableBufferPointer { literals in
            literals.baseAddress?.update(from: byLength, count: 256)
            for (index, slot) in DeflateTables.lengthSlots.enumerated() {
                literals[257 + Int(slot)] &+= byLength[256 + index]
            }
        }
        for slot in distances.indices { distances[slot] = byDistance[slot + 1] }
        for slot in DeflateTables.lengthBits.indices {
            furtherBits += Int(literals[257 + slot]) * Int(DeflateTables.lengthBits[slot])
        }
        for slot in distances.indices {
            furtherBits += Int(distances[slot]) * Int(DeflateTables.distanceBits[slot])
        }
        literals[DeflateTables.endOfBlock] = 1
    }

    /// Counts every byte as a literal, and one end-of-block symbol.
    mutating func count(_ uncompressed: UnsafeBufferPointer<UInt8>) {
        clear()
        for byte in uncompressed { literals[Int(byte)] += 1 }
        literals[DeflateTables.endOfBlock] = 1
    }

    /// Some encoders list one distance for a block without a match.
    mutating func useDistance() { if !distances.contains(where: { $0 > 0 }) { distances[0] = 1 } }

    mutating func setEnds(_ count: UInt32) { literals[DeflateTables.endOfBlock] = count }

    /// The number of symbols that a header lists for each code: up to the highest one in use.
    var listed: (literals: Int, distances: Int) {
        ((literals.lastIndex { $0 > 0 } ?? 0) + 1, (distances.lastIndex { $0 > 0 } ?? 0) + 1)
    }

    /// The size of the block in bits with the fixed codes.
    var fixedSize: Int {
        3 + FixedCodes.literals.size(literals) + FixedCodes.distances.size(distances) + furtherBits
    }
}
