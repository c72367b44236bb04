/// Escapes double-quoted strings so that JSON, TOML, YAML and logfmt all parse them identically.
package enum StringLiteral {
    package static func quoted(_ text: String) -> String { "\"" + escaped(text) + "\"" }

    /// Returns the text to put between the quotes. It is a single line without control characters.
    package static func escaped(_ text: String) -> String {
        if text.utf8.allSatisfy(isPlain) { return text }
        var escaped = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": escaped += "\\\""
            case "\\": escaped += "\\\\"
            // YAML forbids these.
            case "\u{feff}", "\u{fffe}", "\u{ffff}": escaped += escape(scalar)
            case _ where TerminalText.isControl(scalar): escaped += escape(scalar)
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }

    private static func isPlain(_ byte: UInt8) -> Bool {
        byte >= 0x20 && byte < 0x7f && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
    }

    /// - Parameter scalar: below U+10000.
    package static func escape(_ scalar: Unicode.Scalar) -> String {
        switch scalar {
        case "\n": return "\\n"
        case "\r": return "\\r"
        case "\t": return "\\t"
        default: return "\\u" + scalar.value.zeroPadded(to: 4, radix: 16)
        }
    }
}
