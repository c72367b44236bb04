import Support

/// A table whose cells can have a link and a color, and that the server sorts by the column that the viewer clicks.
struct Table {
    enum Tone: String { case good, busy, warn, bad, soft }

    struct Cell {
        let text: String
        var link: String?
        var tone: Tone?
        /// The value to sort by, instead of the text.
        var number: Int64?

        init(_ text: String, link: String? = nil, tone: Tone? = nil, number: Int64? = nil) {
            (self.text, self.link, self.tone, self.number) = (text, link, tone, number)
        }

        init(bytes: Int64?) { self.init(bytes.map(Markup.bytes) ?? "unknown", number: bytes ?? -1) }

        var html: String {
            var html = Markup.escaped(text)
            if let link { html = "<a href=\"\(Markup.escaped(link))\">\(html)</a>" }
            return "<td>\(tone.map { "<span class=\"tag \($0.rawValue)\">\(html)</span>" } ?? html)</td>"
        }
    }

    /// The page that shows the tables, and the viewer's choice of an order.
    struct Order: Sendable {
        /// The page's query, without `sort`.
        var page = ""
        /// The ID of a table, a dot and a column's number, followed by `r` for the reverse order.
        var sort = ""
        var path = "/"
    }

    let id: String
    let heads: [String]
    let rows: [[Cell]]

    static func link(_ key: String, _ value: String) -> String { "/?\(query(key, value))" }

    static func query(_ key: String, _ value: String) -> String {
        key + "="
            + value.utf8.map {
                ASCII.isAlphanumeric($0) || "./-_".utf8.contains($0)
                    ? String(UnicodeScalar($0)) : "%" + Hex.encode([$0])
            }
            .joined()
    }

    /// Returns an empty string if there are no rows.
    func html(_ order: Order, limit: Int = .max) -> String {
        guard !rows.isEmpty else { return "" }
        var rows = rows
        let head = heads.enumerated().map { column, title in
            let key = "\(id).\(column)"
            let (isAscending, isDescending) = (order.sort == key, order.sort == key + "r")
            if isAscending || isDescending {
                rows.sort {
                    ($0[column].number ?? 0, $0[column].text) < ($1[column].number ?? 0, $1[column].text)
                }
                if isDescending { rows.reverse() }
            }
            let link =
                "\(order.path)?\(order.page)\(order.page.isEmpty ? "" : "&")sort=\(key)\(isAscending ? "r" : "")#\(id)"
            let mark =
                isAscending ? " aria-sort=\"ascending\"" : isDescending ? " aria-sort=\"descending\"" : ""
            return "<th\(mark)><a href=\"\(Markup.escaped(link))\">\(Markup.escaped(title))</a></th>"
        }
        let body = rows.prefix(limit).map { "<tr>\($0.map(\.html).joined())</tr>" }
        return """
            <div class="wide" tabindex="0" id="\(id)"><table class="sorted"><thead><tr>\(head.joined())</tr></thead><tbody>
            \(body.joined(separator: "\n"))
            </tbody></table></div>
            """
    }
}
