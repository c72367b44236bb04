import Support

/// A finite state entropy table (RFC 8878, section 4.1). A table with accuracy 0 repeats one symbol.
struct FSETable {
    struct State {
        var symbol: UInt8 = 0
        var bits: UInt8 = 0
        var baseline: UInt16 = 0
    }

    private struct Symbol {
        /// The symbol's part of `statesBySymbol`.
        var first: Int
        var count: Int
        /// The most bits that one of its states reads.
        var bits: Int
    }

    /// The base-2 logarithm of the number of states.
    let accuracy: Int
    /// The number of states of each symbol. -1 stands for one state at the end of the table.
    let counts: [Int]
    private(set) var states: [State]
    private var symbols: [Symbol] = []
    private var statesBySymbol: [UInt16]

    init(accuracy: Int, counts: [Int]) throws(WireError) {
        try require(accuracy == 0 || (5...9).contains(accuracy), "FSE accuracy")
        let size = 1 << accuracy
        try require(counts.allSatisfy { $0 >= -1 } && counts.reduce(0) { $0 + abs($1) } == size, "FSE table")
        (self.accuracy, self.counts) = (accuracy, counts)
        states = Array(repeating: State(), count: size)
        statesBySymbol = Array(repeating: 0, count: size)
        var (end, position, first) = (size, 0, 0)
        symbols.reserveCapacity(counts.count)
        for (symbol, count) in counts.enumerated() {
            symbols.append(Symbol(first: first, count: abs(count), bits: accuracy - floorLog2(abs(count))))
            first += abs(count)
            if count == -1 {
                end -= 1
                states[end].symbol = UInt8(symbol)
            }
        }
        for (symbol, count) in counts.enumerated() where count > 0 {
            for _ in 0..<count {
                states[position].symbol = UInt8(symbol)
                repeat { position = (position + size / 2 + size / 8 + 3) & (size - 1) } while position >= end
            }
        }
        var ranks = [Int](repeating: 0, count: counts.count)
        for state in 0..<size {
            let symbol = Int(states[state].symbol)
            let interval = symbols[symbol].count + ranks[symbol]
            let bits = accuracy - floorLog2(interval)
            (states[state].bits, states[state].baseline) = (UInt8(bits), UInt16(interval << bits - size))
            statesBySymbol[symbols[symbol].first + ranks[symbol]] = UInt16(state)
            ranks[symbol] += 1
        }
    }

    init(repeating symbol: Int) throws(WireError) {
        try self.init(accuracy: 0, counts: Array(repeating: 0, count: symbol) + [1])
    }

    /// Parses a table description.
    init(from reader: inout WireReader, symbolCount: Int) throws(WireError) {
        var bits = BitstreamReader(reader.rest.prefix(128))
        let accuracy = bits.read(4) + 5
        var (remaining, counts) = (1 << accuracy, [Int]())
        while remaining > 0 {
            let (width, shortValues) = Self.field(remaining: remaining)
            var value = bits.read(width)
            if value >= shortValues, bits.read(1) == 1 { value += 1 << width - shortValues }
            counts.append(value - 1)
            remaining -= abs(value - 1)
            var zeros = value == 1 ? 3 : 0
            while zeros == 3 {
                zeros = bits.read(2)
                counts += repeatElement(0, count: zeros)
            }
            try require(counts.count <= symbolCount, "FSE table")
        }
        _ = try reader.readBytes((bits.position + 7) / 8)
        try self.init(accuracy: accuracy, counts: counts)
    }

    /// Returns the width of a count in a description, and how many values need no further bit.
    private static func field(remaining: Int) -> (width: Int, shortValues: Int) {
        let width = floorLog2(remaining + 1)
        return (width, 2 << width - remaining - 2)
    }

    /// The table's description in a block.
    var encoded: [UInt8] {
        guard accuracy > 0 else { return [states[0].symbol] }
        return BitstreamWriter.bytes(capacity: 2 * counts.count + 2) { writer in
            writer.write(accuracy - 5, 4)
            var (remaining, rest) = (1 << accuracy, counts[...])
            while remaining > 0, let count = rest.popFirst() {
                let ((width, shortValues), value) = (Self.field(remaining: remaining), count + 1)
                writer.write(
                    value < 1 << width ? value : value + shortValues, value < shortValues ? width : width + 1)
                remaining -= abs(count)
                guard count == 0 else { continue }
                let zeros = rest.prefix { $0 == 0 }.count
                rest = rest.dropFirst(zeros)
                for _ in 0..<zeros / 3 { writer.write(3, 2) }
                writer.write(zeros % 3, 2)
            }
        }
    }

    func count(of symbol: Int) -> Int { symbol < counts.count ? counts[symbol] : 0 }

    /// Returns the states that decode to `symbol`, in ascending order.
    func states(of symbol: Int) -> [UInt16] {
        Array(statesBySymbol[symbols[symbol].first...].prefix(symbols[symbol].count))
    }

    @inline(__always) func advance(_ state: inout Int, _ reader: inout BitstreamReader) {
        let entry = states[state]
        state = Int(entry.baseline) &+ reader.readBackward(Int(entry.bits))
    }

    /// Reverses `advance`: moves to the state of `symbol` that leads to `state`, and adds the bits for that step.
    /// The table must have the symbol.
    @inline(__always) func prepend(_ symbol: UInt8, to state: inout Int, _ writer: inout BitstreamWriter) {
        let (entry, value) = (symbols[Int(symbol)], state &+ (1 &<< accuracy))
        let bits = entry.bits &+ (((value &>> entry.bits) &- entry.count) >> 63)
        writer.add(value & ((1 &<< bits) &- 1), bits)
        state = Int(statesBySymbol[entry.first &+ (value &>> bits) &- entry.count])
    }
}
