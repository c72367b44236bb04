/// The part of a long list that a page shows, and the links to the other parts.
package struct Pager {
    private let id: String
    private let count: Int
    private let size: Int
    private let order: Table.Order
    /// Starts at 1.
    private let number: Int
    private let last: Int

    /// A page beyond the end shows the last one, because a list can shrink between two requests.
    /// - Parameter id: the ID of the list's element.
    package init(id: String, count: Int, size: Int, _ order: Table.Order) {
        self.id = id
        self.count = count
        self.size = size
        self.order = order
        last = max(0, count - 1) / size + 1
        let requested = order.page.hasPrefix("\(id).") ? Int(order.page.dropFirst(id.count + 1)) : nil
        number = min(max(1, requested ?? 1), last)
    }

    package var range: Range<Int> { (number - 1) * size..<min(count, number * size) }

    /// The links keep the viewer's filter and order. Empty if the list fits on one page.
    package var links: String {
        guard last > 1 else { return "" }
        let targets = [("First", 1), ("Previous", number - 1), ("Next", number + 1), ("Last", last)]
        let sort = order.sort.isEmpty ? "" : Table.query("sort", order.sort) + "&"
        let links = targets.filter { $0.1 != number && (1...last).contains($0.1) }.map { text, target in
            Markup.link(order.link("\(sort)page=\(id).\(target)#\(id)"), text)
        }
        let position = "<span>\(range.lowerBound + 1) to \(range.upperBound) of \(count)</span>"
        return "<p class=\"pager\">\(position)\(links.joined())</p>"
    }
}
