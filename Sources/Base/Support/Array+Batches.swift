extension Array {
    /// Returns consecutive slices of `size` elements, of which the last may be shorter.
    package func batches(of size: Int) -> [ArraySlice<Element>] {
        stride(from: 0, to: count, by: size).map { self[$0...].prefix(size) }
    }
}
