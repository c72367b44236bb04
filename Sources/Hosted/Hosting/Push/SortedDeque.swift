import DequeModule
import Support

/// A sorted set for elements that mostly arrive last and leave first. Those changes take a binary search, and
/// others also move the elements up to the nearer end.
struct SortedDeque<Element: Comparable & Sendable>: Sendable {
    private(set) var elements = Deque<Element>()

    var first: Element? { elements.first }
    var last: Element? { elements.last }
    var isEmpty: Bool { elements.isEmpty }

    func elements(before element: Element) -> [Element] { Array(elements[..<position(of: element)]) }

    mutating func insert(_ element: Element) {
        let index = position(of: element)
        if index == elements.count || elements[index] != element { elements.insert(element, at: index) }
    }

    mutating func remove(_ element: Element) {
        let index = position(of: element)
        if index < elements.count, elements[index] == element { elements.remove(at: index) }
    }

    /// Returns the index of the first element that is not less than `element`.
    private func position(of element: Element) -> Int { elements.partitioningIndex { $0 >= element } }
}
