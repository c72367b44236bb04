/// The substitution of `$NAME`, `${NAME}`, `${NAME:-default}` and their relatives in compose files and Dockerfiles.
struct Variables {
    struct Value {
        var text: String
        /// A variable without a value or a default, which the text has as an empty string.
        var unset: String?
    }

    /// A substitution has no result.
    struct Failure: Error {
        /// The variable that is missing, or in whose substitution the syntax is wrong.
        let name: String
        var isInvalid = false

        var reason: String {
            isInvalid
                ? "has an invalid substitution; write ${NAME} or ${NAME:-default}, or $$ for a dollar sign"
                : "needs \(name); set it in the environment or in .env"
        }
    }

    private typealias Bytes = ArraySlice<UInt8>

    /// Longer values are cut, so that variables cannot multiply each other. No name or path is this long.
    private static let lengthLimit = 4096
    private static let depthLimit = 16

    var values: [String: Value]
    /// False if a file with further variables could not be read, so that no default can be trusted.
    var isComplete = true

    init(_ values: [String: String]) { self.values = values.mapValues { Value(text: $0) } }

    /// Returns nil if the variable is unset or empty.
    subscript(name: String) -> String? { values[name].flatMap { $0.text.isEmpty ? nil : $0.text } }

    /// Like `substitute`, but fails for an unset variable, because it may well be set where the file is used.
    func expand(_ text: String) throws(Failure) -> String {
        let value = try substitute(text)
        if let name = value.unset { throw Failure(name: name) }
        return value.text
    }

    func substitute(_ text: String) throws(Failure) -> Value { try substitute(Bytes(text.utf8), depth: 0) }

    private func substitute(_ text: Bytes, depth: Int) throws(Failure) -> Value {
        let dollar = UInt8(ascii: "$")
        var result: [UInt8] = []
        var unset: String?
        var rest = text
        while let byte = rest.popFirst(), result.count < Self.lengthLimit {
            if byte == dollar, let value = try takeSubstitution(from: &rest, depth: depth) {
                result += value.text.utf8
                unset = unset ?? value.unset
            } else {
                result.append(byte)
                if byte == dollar, rest.first == dollar { rest.removeFirst() }
            }
        }
        return Value(text: String(decoding: result.prefix(Self.lengthLimit), as: UTF8.self), unset: unset)
    }

    /// Evaluates what follows a dollar sign. Returns nil if the sign stands for itself.
    private func takeSubstitution(from rest: inout Bytes, depth: Int) throws(Failure) -> Value? {
        let isBraced = rest.first == UInt8(ascii: "{")
        let word = Self.name(startingAt: rest.dropFirst(isBraced ? 1 : 0))
        let name = String(decoding: word, as: UTF8.self)
        let missing = Value(text: "", unset: name)
        guard isBraced else {
            rest = rest.dropFirst(word.count)
            return word.isEmpty ? nil : values[name] ?? missing
        }
        guard !word.isEmpty, depth < Self.depthLimit, let end = Self.closingBrace(in: rest) else {
            throw Failure(name: name, isInvalid: true)
        }
        var modifier = rest[word.endIndex..<end]
        rest = rest[(end + 1)...]
        guard !modifier.isEmpty, values[name] != nil || isComplete else { return values[name] ?? missing }
        var value = values[name]
        if modifier.first == UInt8(ascii: ":") {
            modifier.removeFirst()
            if value?.text == "" { value = nil }
        }
        switch (modifier.popFirst().map(Unicode.Scalar.init), value) {
        case ("-", nil), ("+", .some): return try substitute(modifier, depth: depth + 1)
        case ("+", nil): return Value(text: "")
        case ("-", let value?), ("?", let value?): return value
        case (let sign, _): throw Failure(name: name, isInvalid: sign != "?")
        }
    }

    private static func name(startingAt text: Bytes) -> Bytes {
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
        if let first = text.first, digits.contains(first) { return text.prefix(0) }
        return text.prefix { $0 == UInt8(ascii: "_") || digits.contains($0) || letters.contains($0 | 0x20) }
    }

    /// Returns the brace that matches the first byte, or else the last one of the line.
    private static func closingBrace(in text: Bytes) -> Int? {
        var level = 0
        var last: Int?
        var index = text.startIndex
        while index < text.endIndex, text[index] != UInt8(ascii: "\n") {
            if text[index] == UInt8(ascii: "{") {
                level += 1
                // Compose does not count a brace that directly follows an opening one.
                index += 1
            } else if text[index] == UInt8(ascii: "}") {
                level -= 1
                if level == 0 { return index }
                last = index
            }
            index += 1
        }
        return last
    }
}
