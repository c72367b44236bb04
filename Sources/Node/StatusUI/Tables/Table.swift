import Support

/// Rows of cells under headings. A command prints a table as text, and a page shows it as HTML.
package struct Table {
    /// The state of a cell, which a page shows as a color.
    package enum Tone: String { case good, busy, warn, bad, soft }

    package struct Cell {
        package let text: String
        let link: String?
        let tone: Tone?
        /// The value to sort by, instead of the text.
        let number: Int64?
        /// Further facts, which a page shows in smaller print.
        package var notes: [String] = []

        package init(_ text: String, link: String? = nil, tone: Tone? = nil, number: Int64? = nil) {
            self.text = text
            self.link = link
            self.tone = tone
            self.number = number
        }
    }

    /// A heading, and the way to make the column's cell from the subject of a row.
    package struct Column<Row> {
        let heading: String
        /// The heading in a command's output, which scripts rely on.
        let textHeading: String
        /// Nil if both forms have the column.
        let only: Form.Kind?
        let cell: (Row) -> Cell

        /// - Parameter text: the heading in a command's output, if it is not `heading` in capitals.
        package init(
            _ heading: String, text: String? = nil, only: Form.Kind? = nil, cell: @escaping (Row) -> Cell
        ) {
            self.heading = heading
            self.textHeading = text ?? heading.uppercased()
            self.only = only
            self.cell = cell
        }

        /// A column of plain text.
        package static func plain(_ heading: String, _ text: @escaping (Row) -> String) -> Column {
            Column(heading) { Cell(text($0)) }
        }
    }

    /// Names the table in a page's links.
    let id: String
    let headings: [String]
    let rows: [[Cell]]

    /// Makes one row of each subject, with the columns that `form` has.
    package init<Row>(
        _ subjects: some Sequence<Row>, id: String = "", in form: Form, _ columns: [Column<Row>]
    ) {
        let columns = columns.filter { $0.only == nil || $0.only == form.kind }
        self.id = id
        headings = columns.map { form.kind == .text ? $0.textHeading : $0.heading }
        rows = subjects.map { subject in columns.map { $0.cell(subject) } }
    }

    package var isEmpty: Bool { rows.isEmpty }

    /// Returns the link to the page that a query field selects.
    package static func link(_ key: String, _ value: String) -> String { "/?\(query(key, value))" }

    package static func query(_ key: String, _ value: String) -> String {
        let escaped = value.utf8.map { byte in
            let isSafe = ASCII.isAlphanumeric(byte) || "./-_".utf8.contains(byte)
            return isSafe ? String(UnicodeScalar(byte)) : "%" + Hex.encode([byte])
        }
        return key + "=" + escaped.joined()
    }
}
