/// Escapes text for POSIX shells. It works on bytes, as shells do, because `String` does not treat a quote
/// with a combining accent as a quote.
///
/// Scripts pass all text as quoted words. They use no here-documents, because a line of the text could end
/// one.
package enum ShellText {
    /// Returns a shell word for `text`, quoted only if necessary.
    package static func argument(_ text: String) -> String {
        let isPlain =
            !text.isEmpty
            && text.utf8.allSatisfy { byte in
                switch byte {
                case 0x30...0x39, 0x41...0x5a, 0x61...0x7a: true
                default: "/._-:@%+=,".utf8.contains(byte)
                }
            }
        return isPlain ? text : quoted(text)
    }

    /// Returns a word in double quotes, the only kind that Windows shells understand, unless its characters
    /// require single quotes.
    package static func everywhere(_ text: String) -> String {
        text.utf8.contains(where: "$`\\\"!%".utf8.contains) ? quoted(text) : "\"\(text)\""
    }

    /// Returns a word in single quotes. Shells drop NUL bytes.
    package static func quoted(_ text: String) -> String {
        "'" + replacing(UInt8(ascii: "'"), with: "'\\''", in: text) + "'"
    }

    /// Returns `text` as comment lines, each ending in a line feed.
    package static func comment(_ text: String) -> String {
        "# " + replacing(UInt8(ascii: "\n"), with: "\n# ", in: TerminalText.lines(text)) + "\n"
    }

    /// Returns a command that prints `text` for the user. `echo` would interpret backslashes.
    package static func print(_ text: String) -> String {
        "printf '%s\\n' " + quoted(TerminalText.lines(text))
    }

    private static func replacing(_ special: UInt8, with replacement: String, in text: String) -> String {
        var bytes: [UInt8] = []
        for byte in text.utf8 {
            if byte == special { bytes += replacement.utf8 } else { bytes.append(byte) }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
