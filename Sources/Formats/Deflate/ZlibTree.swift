/// A Huffman code built as zlib builds it. Ties are broken by subtree depth, and codes above the length limit
/// are shortened by lengthening others.
struct ZlibTree {
    private(set) var table: CodeTable
    private var lengths: [UInt8]
    /// The highest symbol in use.
    private(set) var last = 0

    private let limit: Int
    /// Indexed by node: first the symbols, then the internal nodes.
    private var parents: [Int32]
    private var bits: [UInt8]

    init(symbols: Int, limit: Int) {
        table = CodeTable(symbols: symbols)
        lengths = Array(repeating: 0, count: symbols)
        self.limit = limit
        parents = Array(repeating: 0, count: 2 * symbols + 2)
        bits = Array(repeating: 0, count: 2 * symbols + 2)
    }

    /// A node in the heap, which is ordered by weight and then by depth.
    private struct Entry {
        private let value: Int

        init(node: Int, weight: Int, depth: Int = 0) { value = weight << 24 | depth << 16 | node }

        var node: Int { value & 0xffff }
        var depth: Int { value >> 16 & 0xff }
        var weight: Int { value >> 24 }

        func isBefore(_ other: Entry) -> Bool { value <= other.value | 0xffff }
    }

    /// Puts `entry` at `index` and sifts it down the heap.
    @inline(__always)
    private static func sink(_ entry: Entry, from index: Int, _ heap: UnsafeMutablePointer<Entry>, count: Int)
    {
        var index = index
        while case var child = 2 &* index &+ 1, child < count {
            if child &+ 1 < count { child &+= heap[child &+ 1].isBefore(heap[child]) ? 1 : 0 }
            if entry.isBefore(heap[child]) { break }
            heap[index] = heap[child]
            index = child
        }
        heap[index] = entry
    }

    /// Rebuilds the code for the given frequencies.
    mutating func assign(_ frequencies: [UInt32]) {
        let heap = UnsafeMutablePointer<Entry>.allocate(capacity: lengths.count)
        defer { heap.deallocate() }
        lengths = Array(repeating: 0, count: lengths.count)
        var count = 0
        for symbol in lengths.indices {
            heap[count] = Entry(node: symbol, weight: Int(frequencies[symbol]))
            count &+= frequencies[symbol] > 0 ? 1 : 0
        }
        last = count > 0 ? heap[count - 1].node : -1
        // Force at least two codes, so that a single symbol still takes one bit.
        while count < 2 {
            let symbol = last < 2 ? last + 1 : 0
            if last < 2 { last = symbol }
            heap[count] = Entry(node: symbol, weight: 1)
            count += 1
        }
        for index in (0..<count / 2).reversed() { Self.sink(heap[index], from: index, heap, count: count) }
        var joined = [Int32](repeating: 0, count: 2 * count - 2)
        for step in 0..<count - 1 {
            let (first, next) = (heap[0], lengths.count + step)
            count -= 1
            Self.sink(heap[count], from: 0, heap, count: count)
            let second = heap[0]
            (joined[2 * step], joined[2 * step + 1]) = (Int32(first.node), Int32(second.node))
            (parents[first.node], parents[second.node]) = (Int32(next), Int32(next))
            let parent = Entry(
                node: next, weight: first.weight + second.weight, depth: max(first.depth, second.depth) + 1)
            Self.sink(parent, from: 0, heap, count: count)
        }
        setLengths(root: Int32(heap[0].node), joined)
        table.assign(lengths)
    }

    private mutating func setLengths(root: Int32, _ joined: [Int32]) {
        var counts = [Int](repeating: 0, count: limit + 2)
        var excess = 0
        bits[Int(root)] = 0
        for node in joined.reversed() {
            var length = Int(bits[Int(parents[Int(node)])]) + 1
            if length > limit {
                length = limit
                excess += 1
            }
            bits[Int(node)] = UInt8(length)
            if Int(node) < lengths.count { counts[length] += 1 }
        }
        if excess > 0 {
            while excess > 0 {
                var length = limit - 1
                while counts[length] == 0 { length -= 1 }
                counts[length] -= 1
                counts[length + 1] += 2
                counts[limit] -= 1
                excess -= 2
            }
            // The rarest symbols get the longest codes.
            var rest = joined.filter { Int($0) < lengths.count }[...]
            for length in stride(from: limit, to: 0, by: -1) {
                for _ in 0..<counts[length] {
                    if let node = rest.popFirst() { bits[Int(node)] = UInt8(length) }
                }
            }
        }
        for node in joined where Int(node) < lengths.count { lengths[Int(node)] = bits[Int(node)] }
    }
}
