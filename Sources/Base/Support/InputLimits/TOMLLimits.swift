/// Bounds a TOML document before it is parsed. toml++ limits nested arrays and inline tables, but not dotted keys or
/// table headers, and it walks and frees the tables of those recursively.
package struct TOMLLimits: Sendable {
    /// The most dots and open brackets in a table header, or on the way from a key to one of its values.
    package static let depth = 32

    private let entries: Int

    /// - Parameter entries: the most keys, tables and list items in the document.
    package init(entries: Int = .max) { self.entries = entries }

    /// Reads the document once, without recursion. Strings and comments end where they do for toml++, up to the first
    /// syntax error, at which toml++ stops.
    package func check(_ text: String) throws(LimitExceeded) {
        let bytes = Array(text.utf8)
        // The depth inside each open bracket.
        var open: [Int] = []
        var (at, depth, total) = (0, 0, 0)
        while at < bytes.count {
            switch bytes[at] {
            case UInt8(ascii: "\""), UInt8(ascii: "'"):
                at = Self.endOfString(in: bytes, from: at)
                continue
            case UInt8(ascii: "#"):
                at = bytes[at...].firstIndex(of: UInt8(ascii: "\n")) ?? bytes.count
                continue
            // The dot of a number counts too, but only until the next comma or line.
            case UInt8(ascii: "."): (depth, total) = (depth + 1, total + 1)
            case UInt8(ascii: "["), UInt8(ascii: "{"):
                (depth, total) = (depth + 1, total + 1)
                open.append(depth)
            case UInt8(ascii: "]"), UInt8(ascii: "}"): depth = open.popLast().map { $0 - 1 } ?? depth
            case UInt8(ascii: ","): (depth, total) = (open.last ?? depth, total + 1)
            case UInt8(ascii: "="): total += 1
            case UInt8(ascii: "\n") where open.isEmpty: depth = 0
            default: break
            }
            guard depth <= Self.depth, total <= entries else {
                throw LimitExceeded(
                    description: total > entries
                        ? "the document has more than \(entries) keys, tables and list items"
                        : "keys, tables and lists are nested more than \(Self.depth) levels deep",
                    line: bytes[..<at].count { $0 == UInt8(ascii: "\n") } + 1)
            }
            at += 1
        }
    }

    /// Returns the position after the string whose first quote is at `start`.
    private static func endOfString(in bytes: [UInt8], from start: Int) -> Int {
        let quote = bytes[start]
        func quotes(at position: Int) -> Int { bytes[position...].prefix(5).prefix { $0 == quote }.count }
        let isMultiline = quotes(at: start) >= 3
        var at = start + (isMultiline ? 3 : 1)
        while at < bytes.count {
            if bytes[at] == quote {
                guard isMultiline else { return at + 1 }
                // Up to two quotes before the closing three belong to the string.
                let count = quotes(at: at)
                at += count
                if count >= 3 { return at }
            } else {
                at += bytes[at] == UInt8(ascii: "\\") && quote == UInt8(ascii: "\"") ? 2 : 1
            }
        }
        return bytes.count
    }
}
