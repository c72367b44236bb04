/// A glob that matches a whole string. `*` matches any sequence of characters including `/`, `?` matches one
/// byte, and everything else is literal. See docs/access.md.
package struct TextPattern: Hashable, Sendable, CustomStringConvertible {
    package let text: String
    private let bytes: [UInt8]

    package init(_ text: String) {
        self.text = text
        bytes = Array(text.utf8)
    }

    package var description: String { text }

    /// The literal prefix of every matching string.
    package var beginning: [UInt8] {
        Array(bytes.prefix { $0 != UInt8(ascii: "*") && $0 != UInt8(ascii: "?") })
    }

    /// Returns whether all of `text` matches. It takes O(pattern length × text length) time.
    package func matches(_ text: String) -> Bool {
        var text = text
        return text.withUTF8 { matches($0) }
    }

    private func matches(_ text: UnsafeBufferPointer<UInt8>) -> Bool {
        var at = 0
        var inText = 0
        var star: (pattern: Int, text: Int)?
        while inText < text.count {
            if at < bytes.count, bytes[at] == UInt8(ascii: "*") {
                star = (at, inText)
                at += 1
            } else if at < bytes.count, bytes[at] == UInt8(ascii: "?") || bytes[at] == text[inText] {
                at += 1
                inText += 1
            } else if let back = star {
                // Let the last `*` consume one more byte. Earlier ones never need backtracking.
                star = (back.pattern, back.text + 1)
                at = back.pattern + 1
                inText = back.text + 1
            } else {
                return false
            }
        }
        return bytes[at...].allSatisfy { $0 == UInt8(ascii: "*") }
    }
}
