import StatusReport

/// The page of one repository: its tags, with their digests, platforms and attachments.
struct ImagePage {
    let repository: String
    let items: [ContentItem]
    /// The node's host and port.
    let address: String?
    let sources: PageSources
    let order: Table.Order

    private struct Row {
        let item: ContentItem
        let tag: String?
        let pushed: Int64?

        /// Tags that were not pushed here are ordered by their numbers, so that `10` is newer than `9`.
        var recency: [Int64] {
            let numbers = (tag ?? "").split { !$0.isNumber }.compactMap { Int64($0) }
            return [tag == nil ? 0 : 1, pushed ?? 0] + numbers
        }
    }

    var page: Page {
        let rows = items.map { item in
            let suffix = item.name.dropFirst(repository.count)
            let reference = String(suffix.dropFirst())
            return Row(
                item: item, tag: suffix.hasPrefix(":") ? reference : nil,
                pushed: sources.pushTime(repository, reference))
        }.sorted { $1.recency.lexicographicallyPrecedes($0.recency) }
        let isHosted = rows.contains { $0.pushed != nil }
        let table = Self.table(of: rows, isHosted: isHosted)
        let host = isHosted ? sources.registryHost ?? address : address
        let pull = rows.first.map {
            "<code>docker pull \(Markup.escaped((host.map { $0 + "/" } ?? "") + $0.item.name))</code>"
        }
        return Page(
            title: repository, refresh: false,
            "<h1>\(Markup.escaped(repository))</h1>\(Markup.section("Pull", pull ?? ""))\(Markup.section("Tags", table.html(order)))"
        )
    }

    private static func table(of rows: [Row], isHosted: Bool) -> Table {
        typealias TagColumn = Table.Column<Row>
        let columns = [
            TagColumn.plain("tag") { $0.tag ?? "untagged" },
            TagColumn("state") { row in
                guard row.item.isWhole else { return Table.Cell("incomplete", tone: .warn) }
                return Table.Cell(isHosted ? "hosted" : row.item.isPinned ? "pinned" : "cached", tone: .good)
            },
            TagColumn(isHosted ? "pushed" : "last used") { row in
                let time = isHosted ? row.pushed : Int64(row.item.lastUsed.timeIntervalSince1970)
                return Table.Cell(time.map(Markup.time) ?? "unknown", number: time)
            },
            TagColumn.plain("platforms") { $0.item.platforms.joined(separator: ", ") },
            TagColumn("size") { Table.Cell(bytes: $0.item.bytes, in: .page) },
            TagColumn("attachments") { row in
                let count = row.item.attachments
                let none = isHosted ? "none" : "none cached"
                return Table.Cell(count > 0 ? "\(count), not verified" : none, number: Int64(count))
            },
            TagColumn.plain("digest") { $0.item.digest ?? "" },
        ]
        return Table(rows, id: "tags", in: .page, columns)
    }
}
