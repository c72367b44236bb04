/// A set of reference-counted elements: each stays until it has been removed as often as it was inserted.
package struct CountedSet<Element: Hashable & Sendable>: Sendable {
    private var counts: [Element: Int] = [:]

    package init() {}

    package var isEmpty: Bool { counts.isEmpty }

    package func contains(_ element: Element) -> Bool { counts[element] != nil }

    package mutating func insert(_ element: Element) { counts[element, default: 0] += 1 }

    /// - Returns: whether the element is now absent.
    @discardableResult
    package mutating func remove(_ element: Element) -> Bool {
        let count = counts[element, default: 1] - 1
        counts[element] = count > 0 ? count : nil
        return count == 0
    }
}
