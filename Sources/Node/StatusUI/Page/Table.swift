import HTTPFront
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
        /// Further lines in smaller print.
        var notes: [String] = []

        init(_ text: String, link: String? = nil, tone: Tone? = nil, number: Int64? = nil) {
            self.text = text
            self.link = link
            self.tone = tone
            self.number = number
        }

        init(bytes: Int64?) { self.init(bytes.map(Markup.bytes) ?? "unknown", number: bytes ?? -1) }

        var html: String {
            let html = link.map { Markup.link($0, text) } ?? Markup.escaped(text)
            let tagged = tone.map { "<span class=\"tag \($0.rawValue)\">\(html)</span>" } ?? html
            return tagged + notes.map { " <small>\(Markup.escaped($0))</small>" }.joined()
        }
    }

    /// The page that shows the tables, and the viewer's choice of an order and of a part.
    struct Order: Sendable {
        /// The page's query, without `sort` and `page`.
        var query = ""
        /// The ID of a table, a dot and a column's number, followed by `r` for the reverse order.
        var sort = ""
        /// The ID of a table or list, a dot and the number of the page that it shows.
        var page = ""
        var path = "/"

        func link(_ fields: String) -> String { "\(path)?\(query)\(query.isEmpty ? "" : "&")\(fields)" }
    }

    /// The number of rows on a page that mainly lists sites.
    static let pageSize = 50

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

    /// Orders the rows by the numbers of a column, and then by their first cell.
    func sorted(by column: Int) -> Table {
        func key(_ row: [Cell]) -> (Int64, String) { (row[column].number ?? 0, row[0].text) }
        return Table(id: id, heads: heads, rows: rows.sorted { key($0) < key($1) })
    }

    /// Returns the rows as HTML. Each cell has its column's name, which a narrow page shows beside it.
    static func body(_ rows: some Sequence<[Cell]>, heads: [String]) -> String {
        let heads = heads.map(Markup.escaped)
        return rows.map { row in
            let cells = zip(heads, row).map { head, cell in
                "<td data-head=\"\(head)\"\(cell.text.utf8.count > 24 ? " class=\"long\"" : "")>\(cell.html)</td>"
            }
            return "<tr>\(cells.joined())</tr>"
        }.joined(separator: "\n")
    }

    /// Returns an empty string if there are no rows.
    func html(_ order: Order, pageSize: Int = .max) -> String {
        guard !rows.isEmpty else { return "" }
        let pager = Pager(id: id, count: rows.count, size: pageSize, order)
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
            let link = order.link("sort=\(key)\(isAscending ? "r" : "")#\(id)")
            let mark =
                isAscending ? " aria-sort=\"ascending\"" : isDescending ? " aria-sort=\"descending\"" : ""
            return "<th\(mark)><a href=\"\(Markup.escaped(link))\">\(Markup.escaped(title))</a></th>"
        }
        return """
            <div class="wide" tabindex="0" id="\(id)"><table class="sorted"><thead><tr>\(head.joined())</tr></thead><tbody>
            \(Self.body(rows[pager.range], heads: heads))
            </tbody></table></div>\(pager.links)
            """
    }
}

extension Table.Order {
    init(_ fields: QueryFields, query: String = "", path: String = "/") {
        self.init(
            query: query, sort: fields.values("sort").last ?? "", page: fields.values("page").last ?? "",
            path: path)
    }
}
