import CTOMLParser
import Support

/// A TOML value and its line number.
package struct TOMLNode: Sendable {
    package enum Value: Sendable {
        case string(String)
        case integer(Int)
        case number(Double)
        case flag(Bool)
        case date
        case list([TOMLNode])
        case table([String: TOMLNode])

        /// The name of this type in messages.
        var kind: String {
            switch self {
            case .string: "a string"
            case .integer: "an integer"
            case .number: "a number"
            case .flag: "true or false"
            case .date: "a date"
            case .list: "a list"
            case .table: "a table"
            }
        }
    }

    package var value: Value
    /// Counted from 1; nil if unknown.
    package var line: Int?

    /// Parses a document into its root table.
    /// - Throws: A `ConfigurationIssue` with the line of the first syntax error, or of too deep a nesting.
    package static func parse(_ text: String) throws(ConfigurationIssue) -> TOMLNode {
        // The parser takes a C string, so it would silently ignore everything after a zero byte.
        if let zero = text.utf8.firstIndex(of: 0) {
            let line = text.utf8[..<zero].count { $0 == UInt8(ascii: "\n") } + 1
            throw ConfigurationIssue(
                .line(line), key: "", "contains a zero byte; the configuration must be a text file")
        }
        do { try TOMLLimits().check(text) } catch {
            throw ConfigurationIssue(.line(error.line ?? 1), key: "", "\(error)")
        }
        let root = ctoml_parse(text)
        defer { ctoml_free(root) }
        guard root.kind != CTOML_ERROR else {
            let line = Int(root.line)
            throw ConfigurationIssue(
                .line(line), key: "", String(cString: root.text) + hint(text, line: line))
        }
        return TOMLNode(value: convert(root).value, line: 1)
    }

    /// A hint about characters that are invalid in TOML but common in text pasted from a web page, chat or
    /// word processor.
    private static func hint(_ text: String, line: Int) -> String {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        guard lines.indices.contains(line - 1) else { return "" }
        for scalar in lines[line - 1].unicodeScalars {
            switch scalar {
            case "“", "”", "„", "‘", "’": return "; \(scalar) is a typographic quote; use \" instead"
            case "`": return "; remove the backticks (`) that were copied with the example"
            case _ where scalar.value > 0x7f && scalar.properties.isWhitespace:
                return "; the line contains a non-ASCII space; replace it with a regular space"
            default: continue
            }
        }
        return ""
    }

    private static func convert(_ node: ctoml_node) -> TOMLNode {
        let children = UnsafeBufferPointer(start: node.children, count: node.count)
        let value: Value =
            switch node.kind {
            // Pasted text often has surrounding whitespace, which no setting needs.
            case CTOML_STRING: .string(TextDecoding.trimmed(String(cString: node.text)))
            case CTOML_INTEGER: .integer(Int(node.integer))
            case CTOML_FLOAT: .number(node.number)
            case CTOML_BOOLEAN: .flag(node.integer != 0)
            case CTOML_ARRAY: .list(children.map(convert))
            case CTOML_TABLE: .table(children.reduce(into: [:]) { $0[String(cString: $1.key)] = convert($1) })
            default: .date
            }
        return TOMLNode(value: value, line: node.line == 0 ? nil : Int(node.line))
    }
}
