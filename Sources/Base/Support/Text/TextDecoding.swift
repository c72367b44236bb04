/// Decodes text files as editors, shells and spreadsheets save them: UTF-8 or UTF-16, with or without a byte
/// order mark, and with any line endings.
public enum TextDecoding {
    /// Returns the text without byte order marks and with all line endings converted to line feeds.
    ///
    /// - Throws: `TextDecodingError` with the first invalid line.
    public static func decode(_ bytes: [UInt8]) throws(TextDecodingError) -> String {
        let plain = try plain(bytes)
        if let zero = plain.firstIndex(of: 0) {
            throw TextDecodingError(line: line(of: zero, in: plain), .zeroByte)
        }
        return try text(plain, as: UTF8.self)
    }

    /// Like `decode(_:)`, for data that is only partly text. Other bytes are left unchanged.
    static func plain(_ bytes: [UInt8]) throws(TextDecodingError) -> [UInt8] {
        var bytes = bytes
        if let isLittle = isUTF16(bytes) {
            guard bytes.count.isMultiple(of: 2) else {
                throw TextDecodingError(line: line(of: bytes.count - 1, in: bytes), .mixed)
            }
            let units = stride(from: 0, to: bytes.count, by: 2).map { location in
                let (first, second) = (UInt16(bytes[location]), UInt16(bytes[location + 1]))
                return isLittle ? second << 8 | first : first << 8 | second
            }
            bytes = Array(try text(units, as: UTF16.self).utf8)
        }
        // On Windows, `copy a.txt+b.txt` appends this end-of-file character.
        if bytes.last == 0x1a { bytes.removeLast() }
        guard bytes.contains(where: { $0 == 0x0d || $0 == mark[0] }) else { return bytes }
        var plain: [UInt8] = []
        plain.reserveCapacity(bytes.count)
        var location = 0
        while location < bytes.count {
            // Concatenated files have byte order marks in the middle.
            if plain.last ?? 0x0a == 0x0a, bytes[location...].starts(with: mark) {
                location += mark.count
                continue
            }
            if bytes[location] == 0x0d {
                plain.append(0x0a)
                if location + 1 < bytes.count, bytes[location + 1] == 0x0a { location += 1 }
            } else {
                plain.append(bytes[location])
            }
            location += 1
        }
        return plain
    }

    /// U+FEFF in UTF-8.
    private static let mark: [UInt8] = [0xef, 0xbb, 0xbf]

    /// Returns nil for UTF-8, and for UTF-16 whether it is little-endian. Without a byte order mark, the
    /// first character decides, which is ASCII in all files read here.
    private static func isUTF16(_ bytes: [UInt8]) -> Bool? {
        guard bytes.count >= 2 else { return nil }
        return switch (bytes[0], bytes[1]) {
        case (0xff, 0xfe): true
        case (0xfe, 0xff): false
        case (1..., 0): true
        case (0, 1...): false
        default: nil
        }
    }

    private static func text<Encoding: Unicode.Encoding>(
        _ units: [Encoding.CodeUnit], as encoding: Encoding.Type
    ) throws(TextDecodingError) -> String {
        if let text = String(validating: units, as: encoding) { return text }
        // No character spans two lines.
        let lines = units.split(separator: 0x0a, omittingEmptySubsequences: false)
        let line = lines.firstIndex { String(validating: $0, as: encoding) == nil } ?? 0
        throw TextDecodingError(line: line + 1, encoding == UTF8.self ? .notUTF8 : .mixed)
    }

    private static func line(of position: Int, in bytes: [UInt8]) -> Int {
        bytes[..<position].count { $0 == 0x0a } + 1
    }

    /// Returns the first non-blank line, untrimmed but without its line ending, or nil if there is none.
    public static func firstLine(of text: some StringProtocol) -> String? {
        text.split(separator: "\n").first { !$0.allSatisfy(\.isWhitespace) }.map { String($0) }
    }

    /// Returns the text without leading and trailing whitespace, including invisible characters such as
    /// no-break spaces.
    public static func trimmed(_ text: some StringProtocol) -> String {
        text.trimmed { $0.isWhitespace || $0 == "\u{200b}" || $0 == "\u{feff}" }
    }

    /// Cleans up a pasted word or name by removing surrounding whitespace and enclosing quotes.
    public static func word(_ text: some StringProtocol) -> String {
        let word = trimmed(text)
        guard let quote = word.first, quote == "\"" || quote == "'", word.count > 1, word.last == quote else {
            return word
        }
        return String(word.dropFirst().dropLast())
    }

    /// Returns the text with invisible characters escaped, for use in messages.
    public static func visible(_ text: String) -> String {
        func isHidden(_ scalar: Unicode.Scalar) -> Bool {
            switch scalar.properties.generalCategory {
            case .control: scalar != "\n" && scalar != "\t"
            case .format, .lineSeparator, .paragraphSeparator: true
            case .spaceSeparator: scalar != " "
            default: false
            }
        }
        guard text.unicodeScalars.contains(where: isHidden) else { return text }
        return text.unicodeScalars.reduce(into: "") { shown, scalar in
            if isHidden(scalar) {
                shown += "\\u{\(String(scalar.value, radix: 16))}"
            } else {
                shown.unicodeScalars.append(scalar)
            }
        }
    }
}

/// The reason why bytes cannot be decoded as text.
public struct TextDecodingError: Error, Equatable, CustomStringConvertible {
    public enum Cause: Sendable {
        case notUTF8
        /// Part of the text is UTF-16.
        case mixed
        case zeroByte
    }

    /// The line number, starting at 1.
    public let line: Int
    public let cause: Cause

    init(line: Int, _ cause: Cause) { (self.line, self.cause) = (line, cause) }

    /// The message without the line number.
    public var reason: String {
        switch cause {
        case .notUTF8: "the text is not UTF-8; save the file as UTF-8 text"
        case .mixed: "only part of the file is UTF-16; save the whole file as UTF-8 text"
        case .zeroByte:
            "found a zero byte; if PowerShell's >> appended to the file, save it as UTF-8; otherwise it is not a text file"
        }
    }

    public var description: String { "line \(line): \(reason)" }
}
