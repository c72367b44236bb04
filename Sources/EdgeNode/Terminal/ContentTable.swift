import FoundationEssentials
import NodeConfig
import StatusReport
import Support

/// Formats cached content as a streaming table, whose columns can widen but never narrow.
struct ContentTable {
    private let now: Date
    private var widths = [0, 0, 0, 0]
    private var counts: [ContentItem.Kind: Int] = [:]
    private var isBegun = false

    init(now: Date) { self.now = now }

    /// Returns the rows for a batch of items, preceded by the header for the first batch.
    mutating func lines(_ items: [ContentItem]) -> [UInt8] {
        guard !items.isEmpty else { return [] }
        for item in items { counts[item.kind, default: 0] += 1 }
        var rows = items.map { item in
            [
                item.name, item.kind == .module ? "module" : item.platforms.joined(separator: ","),
                ByteSize.rounded(item.bytes), Self.span(since: item.lastUsed, now),
                item.marks.joined(separator: " "),
            ]
        }
        if !isBegun { rows.insert(["NAME", "PLATFORMS", "SIZE", "LAST USED", ""], at: 0) }
        isBegun = true
        for row in rows {
            for column in widths.indices { widths[column] = max(widths[column], row[column].utf8.count) }
        }
        var text: [UInt8] = []
        for row in rows {
            for (column, cell) in row.enumerated() {
                text += Array(cell.utf8)
                guard row[(column + 1)...].contains(where: { !$0.isEmpty }) else { break }
                text += [UInt8](repeating: 0x20, count: max(0, widths[column] - cell.utf8.count) + 2)
            }
            text.append(UInt8(ascii: "\n"))
        }
        return text
    }

    var summary: String {
        let (images, modules) = (counts[.image] ?? 0, counts[.module] ?? 0)
        if images + modules == 0 { return "no matching images or modules are cached" }
        let parts = [
            images == 0 ? nil : pluralize(images, "image"),
            modules == 0 ? nil : pluralize(modules, "module version"),
        ]
        return parts.compactMap(\.self).joined(separator: ", ")
    }

    /// Formats an age in whole units, such as `5 min ago`.
    static func span(since time: Date, _ now: Date) -> String { span(.seconds(now.timeIntervalSince(time))) }

    static func span(_ age: Duration) -> String {
        let seconds = age.components.seconds
        switch seconds {
        case ..<60: return "just now"
        case ..<3600: return "\(seconds / 60) min ago"
        case ..<172_800: return "\(seconds / 3600) h ago"
        default: return "\(seconds / 86_400) days ago"
        }
    }
}
