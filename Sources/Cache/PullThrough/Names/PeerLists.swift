/// Operations on lists received from peers.
package enum PeerLists {
    /// Returns the lines that occur in at least two of the lists, or nil if there are none.
    package static func sharedLines(_ lists: [[UInt8]]) -> [UInt8]? {
        let end = UInt8(ascii: "\n")
        var seen: Set<ArraySlice<UInt8>> = []
        var shared: Set<ArraySlice<UInt8>> = []
        for list in lists {
            let lines = Set(list.split(separator: end))
            shared.formUnion(seen.intersection(lines))
            seen.formUnion(lines)
        }
        guard !shared.isEmpty else { return nil }
        return lists.flatMap { $0.split(separator: end) }.flatMap { line in
            shared.remove(line).map { $0 + [end] } ?? []
        }
    }
}
