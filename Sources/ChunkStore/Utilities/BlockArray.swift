/// An array that grows by adding blocks. A large `Array` moves whenever it grows, and the allocator keeps much of the memory
/// that it leaves behind.
struct BlockArray<Element: Sendable>: Sendable {
    /// The binary logarithm of the number of elements in a full block.
    private let shift: Int
    private var blocks: [[Element]] = []
    private(set) var count = 0

    /// - Parameter blockSize: the number of elements in a block, a power of two.
    init(blockSize: Int) { shift = blockSize.trailingZeroBitCount }

    var indices: Range<Int> { 0..<count }
    /// The number of elements that can be appended before the next block begins.
    var roomInBlock: Int { 1 << shift - offset(count) }

    private func offset(_ index: Int) -> Int { index & (1 &<< shift - 1) }

    subscript(index: Int) -> Element {
        get { blocks[index &>> shift][offset(index)] }
        _modify { yield &blocks[index &>> shift][offset(index)] }
    }

    /// Returns the elements from `index` to the end of its block.
    func run(from index: Int) -> ArraySlice<Element> { blocks[index &>> shift][offset(index)...] }

    /// Appends elements that fit into `roomInBlock`.
    mutating func append(contentsOf elements: some Collection<Element>) {
        precondition(elements.count <= roomInBlock, "the elements fit into the block")
        if count &>> shift == blocks.count {
            blocks.append([])
            // The first block grows gradually, so that a small array stays small.
            if count > 0 { blocks[blocks.count - 1].reserveCapacity(1 << shift) }
        }
        blocks[count &>> shift].append(contentsOf: elements)
        count += elements.count
    }

    mutating func removeLast() {
        count -= 1
        blocks[count &>> shift].removeLast()
        if blocks.count > count &>> shift + 1 { blocks.removeLast() }
    }
}
