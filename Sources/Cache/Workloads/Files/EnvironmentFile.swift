import Support

/// The assignments in a compose project's `.env` file, in the syntax of Docker Compose.
struct EnvironmentFile {
    struct Assignment {
        let name: String
        /// The value without its quotes and escape sequences.
        let text: String
        /// Whether the value had single quotes, which prevent substitutions.
        let isLiteral: Bool
        let line: Int
    }

    private static let escapes: [Unicode.Scalar: String] = [
        "a": "\u{7}", "b": "\u{8}", "f": "\u{c}", "n": "\n", "r": "\r", "t": "\t", "v": "\u{b}", "\\": "\\",
        "$": "$$",
    ]

    private(set) var assignments: [Assignment] = []
    private var rest: ArraySlice<Unicode.Scalar>
    private var line = 1

    /// The messages quote nothing from the file, because it may have passwords.
    /// - Parameter bytes: the file as it is. Compose converts no line endings, and accepts values in any encoding.
    init(_ bytes: [UInt8], named path: String) throws(CommandFailure) {
        guard !bytes.contains(0) else {
            throw CommandFailure(.badData, "\(path): found a zero byte; save the file as UTF-8 text")
        }
        rest = ArraySlice(String(decoding: bytes, as: UTF8.self).unicodeScalars)
        if rest.first == "\u{feff}" { rest.removeFirst() }
        while true {
            take(while: \.properties.isWhitespace)
            guard let first = rest.first else { return }
            if first == "#" {
                take { $0 != "\n" }
                continue
            }
            do throws(WorkloadFile.Problem) { try readStatement() } catch {
                throw CommandFailure(.badData, "\(path):\(error.line): \(error.reason)")
            }
        }
    }

    private mutating func readStatement() throws(WorkloadFile.Problem) {
        let start = line
        var words = take { $0 != "=" && $0 != ":" && $0 != "\n" }.split(whereSeparator: Self.isBlank)
        if words.count == 2, words[0].elementsEqual("export".unicodeScalars) { words.removeFirst() }
        guard words.count == 1, words[0].allSatisfy(Self.isPartOfName) else {
            throw WorkloadFile.Problem(line: start, reason: "expected NAME=value, or # before a comment")
        }
        // A name alone takes its value from the environment, which has precedence anyway.
        guard rest.first == "=" || rest.first == ":" else { return }
        rest.removeFirst()
        take(while: Self.isBlank)
        let quote = rest.first.flatMap { $0 == "\"" || $0 == "'" ? $0 : nil }
        guard let text = quote == nil ? takeBareValue() : takeQuotedValue() else {
            throw WorkloadFile.Problem(line: start, reason: "the value has no closing quote")
        }
        assignments.append(
            Assignment(name: Self.text(words[0]), text: text, isLiteral: quote == "'", line: start))
    }

    private mutating func takeBareValue() -> String {
        var value = take { $0 != "\n" }
        if let comment = value.firstRange(of: [" ", "#"]) { value = value[..<comment.lowerBound] }
        while value.last?.properties.isWhitespace == true { value.removeLast() }
        return Self.text(value)
    }

    /// Returns nil if the quote is not closed.
    private mutating func takeQuotedValue() -> String? {
        let quote = rest.removeFirst()
        var value = ""
        while true {
            value += Self.text(take { $0 != quote && $0 != "\\" })
            guard let delimiter = rest.popFirst() else { return nil }
            if delimiter == quote { return value }
            if rest.first == quote {
                value.unicodeScalars.append(rest.removeFirst())
            } else if quote == "\"", let replacement = rest.first.flatMap({ Self.escapes[$0] }) {
                value += replacement
                rest.removeFirst()
            } else if quote == "\"", rest.first == "0", rest.count >= 4,
                let code = UInt8(Self.text(rest.prefix(4)), radix: 8)
            {
                value.unicodeScalars.append(Unicode.Scalar(code))
                rest.removeFirst(4)
            } else {
                value += "\\"
                if rest.first == "\\" { value.unicodeScalars.append(rest.removeFirst()) }
            }
        }
    }

    @discardableResult
    private mutating func take(while predicate: (Unicode.Scalar) -> Bool) -> ArraySlice<Unicode.Scalar> {
        let taken = rest.prefix(while: predicate)
        rest = rest[taken.endIndex...]
        line += taken.count { $0 == "\n" }
        return taken
    }

    private static func isBlank(_ scalar: Unicode.Scalar) -> Bool {
        " \t\r\u{b}\u{c}\u{85}\u{a0}".unicodeScalars.contains(scalar)
    }

    private static func isPartOfName(_ scalar: Unicode.Scalar) -> Bool {
        Character(scalar).isLetter || Character(scalar).isNumber || "_.-[]".unicodeScalars.contains(scalar)
    }

    private static func text(_ scalars: ArraySlice<Unicode.Scalar>) -> String {
        String(String.UnicodeScalarView(scalars))
    }
}

extension Variables {
    /// Adds the variables of environment files. Those that are already set have precedence, also within the files'
    /// values, and a later assignment replaces an earlier one. Blocks.
    mutating func read(environmentFiles paths: [String]) throws(CommandFailure) {
        let fixed = Set(values.keys)
        for path in paths {
            for assignment in try EnvironmentFile(UserFile.bytes(of: path), named: path).assignments {
                do throws(Failure) {
                    let value =
                        assignment.isLiteral ? Value(text: assignment.text) : try substitute(assignment.text)
                    if !fixed.contains(assignment.name) { values[assignment.name] = value }
                } catch {
                    throw CommandFailure(
                        .badData, "\(path):\(assignment.line): \(assignment.name) \(error.reason)")
                }
            }
        }
    }
}
