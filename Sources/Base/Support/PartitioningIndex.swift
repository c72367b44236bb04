extension RandomAccessCollection {
    /// Finds the first element that satisfies `predicate`, by binary search.
    /// - Precondition: all elements after one that satisfies `predicate` satisfy it too.
    /// - Returns: its index, or `endIndex` when there is none.
    @inlinable public func partitioningIndex(where predicate: (Element) -> Bool) -> Index {
        var (low, high) = (startIndex, endIndex)
        while low < high {
            let middle = index(low, offsetBy: distance(from: low, to: high) / 2)
            if predicate(self[middle]) { high = middle } else { low = index(after: middle) }
        }
        return low
    }
}
