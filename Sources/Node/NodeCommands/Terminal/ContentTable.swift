import FoundationEssentials
import StatusReport
import StatusUI
import Support

/// Prints the table of cached content in batches, and counts its items.
struct ContentTable {
    private let now: Date
    private var renderer = TextTable()
    private var counts: [ContentItem.Kind: Int] = [:]

    init(now: Date) { self.now = now }

    /// Returns the rows for a batch of items, preceded by the header for the first batch.
    mutating func lines(_ items: [ContentItem]) -> [UInt8] {
        for item in items { counts[item.kind, default: 0] += 1 }
        let batch = Table.contents(items, now: Int64(now.timeIntervalSince1970), in: .text)
        var text: [UInt8] = []
        for line in renderer.lines(of: batch) {
            text += line.utf8
            text.append(UInt8(ascii: "\n"))
        }
        return text
    }

    var summary: String {
        let images = counts[.image] ?? 0
        let modules = counts[.module] ?? 0
        if images + modules == 0 { return "no matching images or modules are cached" }
        let parts = [
            images == 0 ? nil : pluralize(images, "image"),
            modules == 0 ? nil : pluralize(modules, "module version"),
        ]
        return parts.compactMap(\.self).joined(separator: ", ")
    }
}
