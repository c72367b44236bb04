import Support

/// Renders rows as lines with aligned columns, and escapes control characters.
///
/// A long table can be rendered in batches. Its columns then widen as needed, but never narrow.
package struct TextTable {
    private var widths: [Int] = []
    private var hasPrintedHeadings = false

    package init() {}

    /// Renders rows that have no headings, such as names with their values.
    package static func lines(_ rows: [[String]]) -> [String] {
        var renderer = TextTable()
        return renderer.aligned(rows)
    }

    /// Renders the next batch of a table. The first rows follow the headings.
    package mutating func lines(of batch: Table) -> [String] {
        guard !batch.isEmpty else { return [] }
        let headings = hasPrintedHeadings ? [] : [batch.headings]
        hasPrintedHeadings = true
        return aligned(headings + batch.texts)
    }

    private mutating func aligned(_ rows: [[String]]) -> [String] {
        let rows = rows.map { $0.map(TerminalText.line) }
        for row in rows {
            while widths.count < row.count { widths.append(0) }
            for (column, text) in row.enumerated() { widths[column] = max(widths[column], text.count) }
        }
        return rows.map(line)
    }

    private func line(_ row: [String]) -> String {
        guard let last = row.lastIndex(where: { !$0.isEmpty }) else { return "" }
        var line = ""
        for column in 0..<last { line += row[column].padded(to: widths[column] + 2) }
        return line + row[last]
    }
}

extension Table {
    /// The table as text. Without rows, it has no headings either.
    package var lines: [String] {
        var renderer = TextTable()
        return renderer.lines(of: self)
    }

    /// The text of each cell, followed by its notes.
    package var texts: [[String]] {
        rows.map { row in
            row.map { $0.notes.isEmpty ? $0.text : ([$0.text] + $0.notes).joined(separator: ", ") }
        }
    }
}
