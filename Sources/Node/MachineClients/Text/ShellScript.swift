/// Splits a shell script into simple commands without running it. It knows quotes, comments, here-documents and `$NAME`.
enum ShellScript {
    struct Word: Equatable {
        enum Part: Equatable {
            case text([UInt8])
            case variable(String)
            /// A command substitution, or an expansion with an operator.
            case computed
        }

        var parts: [Part] = []

        /// The word without its quotes, or nil if it has an expansion.
        var literal: String? { expanded { _ in nil } }

        /// The name and the value, if the word has the form `NAME=value`.
        var assignment: (name: String, value: Word)? {
            guard case .text(let bytes) = parts.first, let sign = bytes.firstIndex(of: UInt8(ascii: "=")),
                sign > 0, bytes[..<sign].allSatisfy(isNameByte)
            else { return nil }
            let value = Word(parts: [.text(Array(bytes[(sign + 1)...]))] + parts.dropFirst())
            return (String(decoding: bytes[..<sign], as: UTF8.self), value)
        }

        /// Returns nil if a part is computed, or if `value` does not know a variable.
        func expanded(with value: (String) -> String?) -> String? {
            var bytes: [UInt8] = []
            for part in parts {
                switch part {
                case .text(let text): bytes += text
                case .variable(let name):
                    guard let text = value(name) else { return nil }
                    bytes += text.utf8
                case .computed: return nil
                }
            }
            return String(decoding: bytes, as: UTF8.self)
        }

        fileprivate mutating func append(_ bytes: [UInt8]) {
            guard case .text(var text) = parts.last else { return parts.append(.text(bytes)) }
            parts.removeLast()
            text += bytes
            parts.append(.text(text))
        }
    }

    struct Command: Equatable {
        var words: [Word] = []
        /// Whether the command follows `&&` or `||`.
        var isChained = false
    }

    static func commands(in script: [UInt8]) -> [Command] {
        var commands = [Command()]
        var rest = script[...]
        var documentEnd: String?
        while let byte = rest.first {
            if rest.starts(with: "\\\n".utf8) {
                rest = rest.dropFirst(2)
            } else if rest.starts(with: "<<".utf8), !rest.starts(with: "<<<".utf8) {
                rest = rest.drop(while: "<- ".utf8.contains)
                documentEnd = word(from: &rest).literal
            } else if byte == UInt8(ascii: "#") {
                rest = rest.drop { $0 != newline }
            } else if " \t\r".utf8.contains(byte) {
                rest.removeFirst()
            } else if ";&|()\n".utf8.contains(byte) {
                let isChained = rest.starts(with: "&&".utf8) || rest.starts(with: "||".utf8)
                rest = rest.dropFirst(isChained ? 2 : 1)
                commands.append(Command(isChained: isChained))
                if byte == newline, let end = documentEnd.take() { skipDocument(until: end, in: &rest) }
            } else {
                commands[commands.count - 1].words.append(word(from: &rest))
            }
        }
        return commands.filter { !$0.words.isEmpty }
    }

    private static let newline = UInt8(ascii: "\n")

    private static func isNameByte(_ byte: UInt8) -> Bool {
        let scalar = Character(Unicode.Scalar(byte))
        return scalar.isASCII && (scalar.isLetter || scalar.isNumber || scalar == "_")
    }

    private static func skipDocument(until end: String, in rest: inout ArraySlice<UInt8>) {
        while !rest.isEmpty {
            let line = rest.prefix { $0 != newline }
            rest = rest.dropFirst(line.count + 1)
            if line.drop(while: { $0 == UInt8(ascii: "\t") }).elementsEqual(end.utf8) { return }
        }
    }

    private static func word(from rest: inout ArraySlice<UInt8>) -> Word {
        var word = Word()
        var isQuoted = false
        while let byte = rest.first, isQuoted || !" \t\r;&|()\n".utf8.contains(byte) {
            rest.removeFirst()
            switch Unicode.Scalar(byte) {
            case "\"": isQuoted.toggle()
            case "'" where !isQuoted:
                let text = rest.prefix { $0 != byte }
                word.append(Array(text))
                rest = rest.dropFirst(text.count + 1)
            case "\\":
                if let next = rest.popFirst(), next != newline { word.append([next]) }
            case "`":
                rest = rest.drop { $0 != byte }.dropFirst()
                word.parts.append(.computed)
            case "$": word.parts.append(expansion(from: &rest))
            default: word.append([byte])
            }
        }
        return word
    }

    /// Reads what follows a dollar sign.
    private static func expansion(from rest: inout ArraySlice<UInt8>) -> Word.Part {
        var name = rest.prefix(while: isNameByte)
        if let opening = rest.first, "({".utf8.contains(opening) {
            let closing = UInt8(ascii: opening == UInt8(ascii: "(") ? ")" : "}")
            var depth = 0
            let inner = rest.prefix { byte in
                depth += byte == opening ? 1 : byte == closing ? -1 : 0
                return depth > 0
            }
            rest = rest.dropFirst(inner.count + 1)
            name = opening == UInt8(ascii: "{") ? inner.dropFirst() : []
        } else {
            rest = rest.dropFirst(name.count)
        }
        let isPlain = !name.isEmpty && name.allSatisfy(isNameByte)
        return isPlain ? .variable(String(decoding: name, as: UTF8.self)) : .computed
    }
}
