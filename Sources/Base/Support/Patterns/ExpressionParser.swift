/// The syntax tree of a regular expression.
indirect enum ExpressionNode: Sendable {
    case character(CharacterSet)
    case sequence([ExpressionNode])
    /// Alternatives in order of preference.
    case choice([ExpressionNode])
    case repetition(ExpressionNode, least: Int, most: Int?, isReluctant: Bool)
    /// An atomic group or possessive quantifier, which does not backtrack: `(?>...)`, `a*+`.
    case atomic(ExpressionNode)
    /// `(?=...)` and `(?!...)`
    case lookahead(ExpressionNode, isWanted: Bool)
    case start
    case end
    /// `\b` and `\B`
    case wordEdge(isWanted: Bool)

    static let empty = ExpressionNode.sequence([])
}

/// Parses a regular expression that Swift's `Regex` has already accepted.
struct ExpressionParser {
    private let text: [Character]
    private var position = 0
    /// The active options, written as a prefix for an expression: `(?i)(?x)`.
    private var options = ""
    /// Whether whitespace and comments are ignored.
    private var isExtended = false

    init(_ text: some StringProtocol) { self.text = Array(text) }

    /// - Throws: `PatternSyntaxError` for constructs that cannot be matched in bounded time.
    mutating func parse() throws(PatternSyntaxError) -> ExpressionNode {
        let node = try choice()
        guard position == text.count else { throw Self.unknown(text[position...]) }
        return node
    }

    private static func unknown(_ rest: some Sequence<Character>) -> PatternSyntaxError {
        PatternSyntaxError("unsupported syntax at \(QuotedText(String(rest.prefix(12))))")
    }

    private static let reference = PatternSyntaxError(
        "backreferences are not supported because they can take exponential time; list the alternatives instead"
    )

    // MARK: reading

    private var next: Character? { position < text.count ? text[position] : nil }

    private mutating func consume(_ expected: String) -> Bool {
        guard text[position...].starts(with: expected) else { return false }
        position += expected.count
        return true
    }

    /// Consumes the input through `end` and returns the text before it.
    private mutating func consume(upTo end: String) -> String {
        var taken = ""
        while let character = next, !consume(end) {
            taken.append(character)
            position += 1
        }
        return taken
    }

    private mutating func consume(atMost count: Int, where isWanted: (Character) -> Bool) -> String {
        let taken = text[position...].prefix(count).prefix(while: isWanted)
        position += taken.count
        return String(taken)
    }

    private mutating func skipComments() {
        while true {
            if consume("(?#") {
                _ = consume(upTo: ")")
            } else if isExtended, next?.isWhitespace == true {
                position += 1
            } else if isExtended, consume("#") {
                _ = consume(upTo: "\n")
            } else {
                return
            }
        }
    }

    // MARK: grammar

    private mutating func choice() throws(PatternSyntaxError) -> ExpressionNode {
        let before = (options, isExtended)
        defer { (options, isExtended) = before }
        var ways = [try sequence()]
        while consume("|") { ways.append(try sequence()) }
        return ways.count == 1 ? ways[0] : .choice(ways)
    }

    private mutating func sequence() throws(PatternSyntaxError) -> ExpressionNode {
        var nodes: [ExpressionNode] = []
        while true {
            skipComments()
            guard let character = next, character != "|", character != ")" else { return .sequence(nodes) }
            nodes.append(repeated(try atom()))
        }
    }

    private mutating func repeated(_ node: ExpressionNode) -> ExpressionNode {
        skipComments()
        let count: (least: Int, most: Int?)
        if consume("*") {
            count = (0, nil)
        } else if consume("+") {
            count = (1, nil)
        } else if consume("?") {
            count = (0, 1)
        } else if let range = parseRange() {
            count = range
        } else {
            return node
        }
        let isReluctant = consume("?")
        let repetition = ExpressionNode.repetition(
            node, least: count.least, most: count.most, isReluctant: isReluctant)
        return !isReluctant && consume("+") ? .atomic(repetition) : repetition
    }

    /// Parses `{2}`, `{2,}`, `{,3}` or `{2,3}`. Any other brace is a literal.
    private mutating func parseRange() -> (least: Int, most: Int?)? {
        let start = position
        guard consume("{") else { return nil }
        let parts = consume(upTo: "}").split(separator: ",", omittingEmptySubsequences: false)
            .map { $0.filter { !$0.isWhitespace } }
        let numbers = parts.map { Int($0) }
        let isRange =
            parts.count <= 2 && numbers.contains { $0 != nil }
            && zip(parts, numbers).allSatisfy { $0.isEmpty || $1 != nil }
        guard isRange, text[position - 1] == "}" else {
            position = start
            return nil
        }
        return (numbers[0] ?? 0, parts.count == 1 ? numbers[0] : numbers[1])
    }

    private mutating func atom() throws(PatternSyntaxError) -> ExpressionNode {
        let character = text[position]
        switch character {
        case "(": return try group()
        case "[": return try characterClass()
        case "\\": return try escape()
        default: position += 1
        }
        switch character {
        case "^": return .start
        case "$": return .end
        case ".": return try one(".")
        default: return try literal(character)
        }
    }

    /// Returns the node for a literal character. Depending on the active options, a letter may also match the
    /// other case.
    private func literal(_ character: Character) throws(PatternSyntaxError) -> ExpressionNode {
        if character.isLetter, !options.isEmpty { return try one(String(character)) }
        return .character(CharacterSet(character.asciiValue.map { [$0] } ?? []))
    }

    /// Returns the node for a single-character expression under the active options.
    private func one(_ expression: String) throws(PatternSyntaxError) -> ExpressionNode {
        guard let set = CharacterSet.matched(by: options + expression) else { throw Self.unknown(expression) }
        return .character(set)
    }

    /// Parses a character class. Classes may contain nested classes, quotes and escaped brackets, so a class
    /// ends at the first `]` that makes it valid.
    private mutating func characterClass() throws(PatternSyntaxError) -> ExpressionNode {
        for end in text.indices[position...] where text[end] == "]" {
            guard let set = CharacterSet.matched(by: options + String(text[position...end])) else { continue }
            position = end + 1
            return .character(set)
        }
        throw Self.unknown(text[position...])
    }

    // MARK: groups

    private mutating func group() throws(PatternSyntaxError) -> ExpressionNode {
        let start = position
        position += 1
        if consume("?:") { return try rest { $0 } }
        if consume("?=") || consume("*pla:") || consume("*positive_lookahead:") {
            return try rest { .lookahead($0, isWanted: true) }
        }
        if consume("?!") || consume("*nla:") || consume("*negative_lookahead:") {
            return try rest { .lookahead($0, isWanted: false) }
        }
        if consume("?>") || consume("*atomic:") { return try rest { .atomic($0) } }
        if consume("?P=") { throw Self.reference }
        if consume("?<") || consume("?P<") {
            _ = consume(upTo: ">")
            return try rest { $0 }
        }
        if consume("?'") {
            _ = consume(upTo: "'")
            return try rest { $0 }
        }
        if consume("?") { return try optionGroup(from: start) }
        if next == "*" { throw Self.unknown(text[start...]) }
        return try rest { $0 }
    }

    private mutating func rest(
        _ make: (ExpressionNode) -> ExpressionNode
    ) throws(PatternSyntaxError) -> ExpressionNode {
        let node = make(try choice())
        guard consume(")") else { throw Self.unknown(text[position...]) }
        return node
    }

    /// Parses an option group. `(?i)` applies to the end of the enclosing group, and `(?i:...)` only inside
    /// itself.
    private mutating func optionGroup(from start: Int) throws(PatternSyntaxError) -> ExpressionNode {
        let letters = consume(atMost: .max) { $0.isLetter || $0 == "-" || $0 == "^" }
        let before = (options, isExtended)
        options += "(?\(letters))"
        var isOn = true
        for letter in letters {
            switch letter {
            case "^": isExtended = false
            case "-": isOn = false
            case "x": isExtended = isOn
            default: break
            }
        }
        if consume(")") { return .empty }
        guard consume(":") else { throw Self.unknown(text[start...]) }
        let node = try rest { $0 }
        (options, isExtended) = before
        return node
    }

    // MARK: escapes

    private mutating func escape() throws(PatternSyntaxError) -> ExpressionNode {
        position += 1
        guard let letter = next else { throw Self.unknown("\\") }
        position += 1
        switch letter {
        case "A", "G": return .start
        case "z", "Z": return .end
        case "b": return .wordEdge(isWanted: true)
        case "B": return .wordEdge(isWanted: false)
        // There is a grapheme boundary between any two ASCII characters.
        case "y": return .empty
        case "Y": return .character(CharacterSet([]))
        case "Q":
            var nodes: [ExpressionNode] = []
            for character in consume(upTo: "\\E") { nodes.append(try literal(character)) }
            return .sequence(nodes)
        case "E": return .empty
        case "1"..."9", "k", "g": throw Self.reference
        case "x", "u", "U", "p", "P", "N", "o", "0", "c": return try longEscape(letter)
        default: return try one("\\\(letter)")
        }
    }

    private mutating func longEscape(_ letter: Character) throws(PatternSyntaxError) -> ExpressionNode {
        if letter != "0", letter != "c", consume("{") {
            let name = consume(upTo: "}")
            guard letter == "u" else { return try one("\\\(letter){\(name)}") }
            // One pair of braces may contain several characters.
            var nodes: [ExpressionNode] = []
            for number in name.split(separator: " ") { nodes.append(try one("\\u{\(number)}")) }
            return .sequence(nodes)
        }
        let digits =
            switch letter {
            case "x": consume(atMost: 2, where: \.isHexDigit)
            case "u": consume(atMost: 4, where: \.isHexDigit)
            case "U": consume(atMost: 8, where: \.isHexDigit)
            case "0": consume(atMost: 3) { ("0"..."7").contains($0) }
            default: consume(atMost: 1) { _ in true }
            }
        return try one("\\\(letter)\(digits)")
    }
}
