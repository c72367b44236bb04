import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Extracts selected fields from a JSON document in one pass, without allocating for the others.
///
/// `JSONDecoder` first indexes every value, which takes 20 times the size of a document with many small
/// values. A value of an unexpected type is read as nil.
package struct JSONScanner {
    package enum Kind { case object, array, string, null, other }

    private static let depthLimit = 256

    private let text: UnsafeBufferPointer<UInt8>
    private var at = 0
    private var depth = 0
    /// Set at the first syntax error, after which nothing more is read.
    private var isBroken = false

    /// - Parameter text: The document, which must outlive the scanner.
    package init(_ text: UnsafeBufferPointer<UInt8>) {
        self.text = text
        if text.starts(with: [0xEF, 0xBB, 0xBF]) { at = 3 }
    }

    /// Calls `field` with each key of a document.
    /// - Returns: whether the document is exactly one well-formed object.
    package static func readObject(_ bytes: [UInt8], _ field: (String, inout JSONScanner) -> Void) -> Bool {
        bytes.withUnsafeBufferPointer { text in
            var scanner = JSONScanner(text)
            guard scanner.kind == .object else { return false }
            scanner.object(field)
            return scanner.isComplete
        }
    }

    /// Whether the whole text was read without a syntax error.
    package var isComplete: Bool { mutating get { next == nil && !isBroken } }

    /// The type of the value that begins here.
    package var kind: Kind {
        mutating get {
            switch next {
            case UInt8(ascii: "{")?: .object
            case UInt8(ascii: "[")?: .array
            case UInt8(ascii: "\"")?: .string
            case UInt8(ascii: "n")?: .null
            default: .other
            }
        }
    }

    // MARK: containers

    /// Calls `field` with each key of the object that begins here. A value that it does not read is skipped.
    package mutating func object(_ field: (String, inout JSONScanner) -> Void) {
        members { key, value in field(value.decoded(key) ?? "", &value) }
    }

    /// As `object`, with the position of each key instead of its text.
    package mutating func members(_ field: (Range<Int>, inout JSONScanner) -> Void) {
        each("{", "}") { scanner in
            guard scanner.kind == .string, let key = scanner.rawString(), scanner.consume(":") else {
                scanner.isBroken = true
                return
            }
            scanner.value { field(key, &$0) }
        }
    }

    /// Calls `element` at each element of the array that begins here.
    package mutating func array(_ element: (inout JSONScanner) -> Void) {
        each("[", "]") { $0.value(element) }
    }

    private mutating func value(_ read: (inout JSONScanner) -> Void) {
        _ = next
        let start = at
        read(&self)
        if at == start { skip() }
    }

    private mutating func each(
        _ open: Unicode.Scalar, _ close: Unicode.Scalar, _ member: (inout JSONScanner) -> Void
    ) {
        // The value has another type, such as the null that Go writes for an empty list.
        guard consume(open) else { return skip() }
        if consume(close) { return }
        depth += 1
        defer { depth -= 1 }
        if depth > Self.depthLimit { isBroken = true }
        while !isBroken {
            member(&self)
            guard consume(",") else { break }
        }
        if !consume(close) { isBroken = true }
    }

    // MARK: scalars

    package mutating func string() -> String? { rawString().flatMap { decoded($0) } }

    /// The position of the string that begins here, between its quotes.
    package mutating func rawString() -> Range<Int>? {
        guard consume("\"") else {
            skip()
            return nil
        }
        let (start, count) = (at, text.count)
        while at < count, text[at] != 0x22 { at += text[at] == 0x5C ? 2 : 1 }
        guard at < count else {
            isBroken = true
            return nil
        }
        at += 1
        return start..<at - 1
    }

    /// Returns the raw bytes of a string, including its quotes.
    package func quoted(_ string: Range<Int>) -> UnsafeBufferPointer<UInt8> {
        UnsafeBufferPointer(rebasing: text[string.lowerBound - 1..<string.upperBound + 1])
    }

    /// Whether a string's escapes and UTF-8 are valid.
    package func isValidString(_ string: Range<Int>) -> Bool { isPlain(string) || decoded(string) != nil }

    /// Whether a string is printable ASCII without escapes.
    private func isPlain(_ string: Range<Int>) -> Bool {
        var position = string.lowerBound
        while position < string.upperBound, text[position] >= 0x20, text[position] < 0x80,
            text[position] != 0x5C
        {
            position += 1
        }
        return position == string.upperBound
    }

    private func decoded(_ string: Range<Int>) -> String? {
        if isPlain(string) {
            return String(decoding: UnsafeBufferPointer(rebasing: text[string]), as: UTF8.self)
        }
        return try? JSONDecoder().decode(String.self, from: Data(quoted(string)))
    }

    package mutating func integer() -> Int64? {
        guard kind == .other else {
            skip()
            return nil
        }
        let word = String(decoding: literal().prefix(64), as: UTF8.self)
        return Int64(word) ?? Double(word).flatMap { Int64(exactly: $0) }
    }

    /// Skips the value that begins here, and returns its position.
    package mutating func rawValue() -> Range<Int> {
        _ = next
        let start = at
        skip()
        return start..<at
    }

    private mutating func skip() {
        switch kind {
        case .object: members { _, _ in }
        case .array: array { _ in }
        case .string: _ = rawString()
        case .null, .other: _ = literal()
        }
    }

    /// Reads a number, `true`, `false` or `null`.
    private mutating func literal() -> UnsafeBufferPointer<UInt8> {
        guard let first = next else {
            isBroken = true
            return UnsafeBufferPointer(start: nil, count: 0)
        }
        let start = at
        if first == UInt8(ascii: "-") || ASCII.isDigit(first) {
            while at < text.count, ASCII.isDigit(text[at]) || "+-.eE".utf8.contains(text[at]) { at += 1 }
            if !ASCII.isDigit(text[at - 1]) { isBroken = true }
        } else {
            let word = first == UInt8(ascii: "t") ? "true" : first == UInt8(ascii: "f") ? "false" : "null"
            if text[at...].starts(with: word.utf8) { at += word.utf8.count } else { isBroken = true }
        }
        return UnsafeBufferPointer(rebasing: text[start..<at])
    }

    /// The next non-whitespace byte.
    private var next: UInt8? {
        mutating get {
            while !isBroken, at < text.count {
                let byte = text[at]
                guard byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 else { return byte }
                at += 1
            }
            return nil
        }
    }

    private mutating func consume(_ sign: Unicode.Scalar) -> Bool {
        guard next == UInt8(ascii: sign) else { return false }
        at += 1
        return true
    }
}
