import StatusReport

/// The page of one repository: its tags, with their digests, platforms and attachments.
struct ImagePage {
    let repository: String
    let items: [ContentItem]
    /// The node's host and port.
    let address: String?
    let sources: PageSources
    let order: Table.Order

    /// Returns the repository of an image's name as `edgenode ls` shows it.
    static func repository(of name: String) -> String {
        let start = name.lastIndex(of: "/") ?? name.startIndex
        return String(name[..<(name[start...].firstIndex { $0 == ":" || $0 == "@" } ?? name.endIndex)])
    }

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
        let table = Table(
            id: "tags",
            heads: [
                "tag", "state", isHosted ? "pushed" : "last used", "platforms", "size", "attachments",
                "digest",
            ],
            rows: rows.map { row in
                let (item, count) = (row.item, row.item.attachments)
                let state = isHosted ? "hosted" : item.isPinned ? "pinned" : "cached"
                let time = isHosted ? row.pushed : Int64(item.lastUsed.timeIntervalSince1970)
                return [
                    Table.Cell(row.tag ?? "untagged"),
                    Table.Cell(item.isWhole ? state : "incomplete", tone: item.isWhole ? .good : .warn),
                    Table.Cell(time.map(Markup.time) ?? "unknown", number: time),
                    Table.Cell(item.platforms.joined(separator: ", ")), Table.Cell(bytes: item.bytes),
                    Table.Cell(
                        count > 0 ? "\(count), not verified" : isHosted ? "none" : "none cached",
                        number: Int64(count)),
                    Table.Cell(item.digest ?? ""),
                ]
            })
        let host = isHosted ? sources.registryHost ?? address : address
        let pull = rows.first.map {
            "<code>docker pull \(Markup.escaped((host.map { $0 + "/" } ?? "") + $0.item.name))</code>"
        }
        return Page(
            title: repository, refresh: false,
            "<h1>\(Markup.escaped(repository))</h1>\(Markup.section("Pull", pull ?? ""))\(Markup.section("Tags", table.html(order)))"
        )
    }
}
