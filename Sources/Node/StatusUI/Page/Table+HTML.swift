import HTTPFront

extension Table.Form {
    package static let page = Table.Form(
        .page, size: Markup.bytes, duration: Markup.duration, time: Markup.time)
}

/// Renders tables for pages. The server sorts a table by the column that the viewer clicks.
extension Table {
    /// The page that shows the tables, and the viewer's choice of an order and of a part.
    package struct Order: Sendable {
        /// The page's query, without `sort` and `page`.
        var query = ""
        /// The ID of a table, a dot and a column's number, followed by `r` for the reverse order.
        var sort = ""
        /// The ID of a table or list, a dot and the number of the page that it shows.
        package var page = ""
        var path = "/"

        func link(_ fields: String) -> String { "\(path)?\(query)\(query.isEmpty ? "" : "&")\(fields)" }
    }

    /// The number of rows on a page that mainly lists sites.
    package static let pageSize = 50

    /// The whole table, which the viewer cannot sort. Empty if there are no rows.
    package var html: String {
        guard !isEmpty else { return "" }
        let head = headings.map { "<th>\(Markup.escaped($0))</th>" }
        return "<div class=\"wide\" tabindex=\"0\"><table>\(content(head: head, rows[...]))</table></div>"
    }

    /// Returns the part of the table that the viewer has chosen, or an empty string if there are no rows.
    package func html(_ order: Order, pageSize: Int = .max) -> String {
        guard !isEmpty else { return "" }
        let pager = Pager(id: id, count: rows.count, size: pageSize, order)
        var rows = rows
        let head = headings.enumerated().map { column, title in
            let key = "\(id).\(column)"
            let isAscending = order.sort == key
            let isDescending = order.sort == key + "r"
            if isAscending || isDescending {
                rows.sort {
                    ($0[column].number ?? 0, $0[column].text) < ($1[column].number ?? 0, $1[column].text)
                }
                if isDescending { rows.reverse() }
            }
            let link = order.link("sort=\(key)\(isAscending ? "r" : "")#\(id)")
            let mark =
                isAscending ? " aria-sort=\"ascending\"" : isDescending ? " aria-sort=\"descending\"" : ""
            return "<th\(mark)>\(Markup.link(link, title))</th>"
        }
        let table = "<table class=\"sorted\">\(content(head: head, rows[pager.range]))</table>"
        return "<div class=\"wide\" tabindex=\"0\" id=\"\(id)\">\(table)</div>\(pager.links)"
    }

    /// Each cell has its column's name, which a narrow page shows beside it.
    private func content(head: [String], _ rows: ArraySlice<[Cell]>) -> String {
        let names = headings.map(Markup.escaped)
        let body = rows.map { row in
            let cells = zip(names, row).map { name, cell in
                "<td data-head=\"\(name)\"\(cell.text.utf8.count > 24 ? " class=\"long\"" : "")>\(cell.html)</td>"
            }
            return "<tr>\(cells.joined())</tr>\n"
        }
        return "<thead><tr>\(head.joined())</tr></thead><tbody>\n\(body.joined())</tbody>"
    }
}

extension Table.Cell {
    fileprivate var html: String {
        let html = link.map { Markup.link($0, text) } ?? Markup.escaped(text)
        let tagged = tone.map { "<span class=\"tag \($0.rawValue)\">\(html)</span>" } ?? html
        return tagged + notes.map { " <small>\(Markup.escaped($0))</small>" }.joined()
    }
}

extension Table.Order {
    package init(_ fields: QueryFields, query: String = "", path: String = "/") {
        self.init(
            query: query, sort: fields.values("sort").last ?? "", page: fields.values("page").last ?? "",
            path: path)
    }
}
