/// Escapes control characters for terminals and logs, so that text from a client, a peer or a registry cannot
/// move the cursor or forge a line. It uses JSON escapes, so JSON output stays valid.
package enum TerminalText {
    /// Returns the escaped text as a single line.
    package static func line(_ text: String) -> String { escaped(text, where: isControl) }

    /// Returns the escaped text with its line feeds and tabs preserved.
    package static func lines(_ text: String) -> String {
        escaped(text) { isControl($0) && $0 != "\n" && $0 != "\t" }
    }

    /// Control characters, line separators, and the marks that reorder bidirectional text.
    static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case ..<0x20, 0x7f...0x9f, 0x2028...0x202e, 0x2066...0x2069: true
        default: false
        }
    }

    private static func escaped(_ text: String, where isEscaped: (Unicode.Scalar) -> Bool) -> String {
        guard text.unicodeScalars.contains(where: isEscaped) else { return text }
        var escaped = ""
        for scalar in text.unicodeScalars {
            if isEscaped(scalar) {
                escaped += StringLiteral.escape(scalar)
            } else {
                escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }
}
