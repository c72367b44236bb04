import FoundationEssentials
import Support

/// Formats rows of cells with aligned columns.
enum TextTable {
    static func lines(_ rows: [[String]]) -> [String] {
        let rows = rows.map { $0.map(TerminalText.line) }
        let columns = rows.map(\.count).max() ?? 0
        let widths = (0..<columns).map { column in
            rows.map { $0.indices.contains(column) ? $0[column].count : 0 }.max() ?? 0
        }
        return rows.map { row in
            zip(row, widths).map { $0.padded(to: $1) }
                .joined(separator: "  ").trimmed(of: \.isWhitespace)
        }
    }
}

/// Formats seconds since 1970 as an ISO 8601 time in UTC.
func isoTime(_ seconds: some BinaryInteger) -> String {
    Date(timeIntervalSince1970: Double(seconds)).ISO8601Format()
}

/// Lists the first names, followed by the number of the others.
func abridged(_ names: [String], to limit: Int) -> String {
    names.prefix(limit).joined(separator: ", ")
        + (names.count > limit ? " and \(names.count - limit) more" : "")
}
