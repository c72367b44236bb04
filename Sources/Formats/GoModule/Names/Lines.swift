/// The lines of a text without their line feeds, one at a time. Unlike `split`, it needs no memory for each line.
package struct Lines<Bytes: Collection<UInt8>>: Sequence, IteratorProtocol {
    private var rest: Bytes.SubSequence

    package init(_ bytes: Bytes) { rest = bytes[...] }

    package mutating func next() -> Bytes.SubSequence? {
        guard !rest.isEmpty else { return nil }
        let end = rest.firstIndex(of: UInt8(ascii: "\n")) ?? rest.endIndex
        defer { rest = rest[end...].dropFirst() }
        return rest[..<end]
    }
}
