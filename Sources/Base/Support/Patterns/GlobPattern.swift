/// A shell pattern that matches the leading elements of a path, as in GOPRIVATE. A pattern with three
/// elements is matched against the first three of the path (golang.org/x/mod/module, `MatchPrefixPatterns`;
/// Go's `path.Match`).
///
/// `*` matches any sequence within an element, `?` one character, and `[a-z]` and `[^a-z]` one character of a
/// class. A backslash escapes the next character.
package struct GlobPattern: Hashable, Sendable {
    package enum Token: Hashable {
        case literal(UInt8)
        case anyCharacter
        case anyRun
        case characters(ranges: [ClosedRange<UInt8>], negated: Bool)

        /// The byte of a literal token.
        package var byte: UInt8? { if case .literal(let byte) = self { byte } else { nil } }
    }

    /// The tokens of each path element.
    package let elements: [[Token]]
    /// The literal prefix of every matching path.
    package let beginning: [UInt8]
    /// Whether the pattern has no wildcards, and so matches only `beginning` and the paths below it.
    private let isLiteral: Bool

    /// - Throws: `PatternSyntaxError` saying what is wrong with the pattern.
    init(_ text: some StringProtocol) throws(PatternSyntaxError) {
        var bytes = Array(text.utf8)[...]
        guard bytes.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw PatternSyntaxError(
                "it can never match, because paths contain only visible ASCII characters")
        }
        if bytes.last == UInt8(ascii: "/") { bytes.removeLast() }
        guard !bytes.isEmpty else { throw PatternSyntaxError("it is empty") }
        var elements: [[Token]] = [[]]
        while let byte = bytes.popFirst() {
            switch byte {
            case UInt8(ascii: "/"): elements.append([])
            case UInt8(ascii: "*"): elements[elements.count - 1].append(.anyRun)
            case UInt8(ascii: "?"): elements[elements.count - 1].append(.anyCharacter)
            case UInt8(ascii: "["): elements[elements.count - 1].append(try Self.parseClass(&bytes))
            case UInt8(ascii: "\\"):
                guard let next = bytes.popFirst(), next != UInt8(ascii: "/") else {
                    throw PatternSyntaxError("it ends with a backslash")
                }
                elements[elements.count - 1].append(.literal(next))
            default: elements[elements.count - 1].append(.literal(byte))
            }
        }
        self.elements = elements
        let tokens = elements.joined(separator: [.literal(UInt8(ascii: "/"))])
        beginning = tokens.prefix { $0.byte != nil }.compactMap(\.byte)
        isLiteral = tokens.allSatisfy { $0.byte != nil }
    }

    /// Creates a pattern that treats every character of `path` as a literal.
    init(path: String) {
        elements = path.utf8.split(separator: UInt8(ascii: "/")).map { $0.map(Token.literal) }
        beginning = Array(path.utf8)
        isLiteral = true
    }

    /// A path that the pattern matches.
    package var example: String {
        elements.map { tokens in
            String(
                decoding: tokens.map { token -> UInt8 in
                    if case .literal(let byte) = token { return byte }
                    return (UInt8(ascii: "a")...UInt8(ascii: "z")).first { Self.matches(token, $0) }
                        ?? (UInt8(0x21)...0x7e).first { Self.matches(token, $0) } ?? UInt8(ascii: "x")
                }, as: UTF8.self)
        }.joined(separator: "/")
    }

    /// - Parameter path: elements separated by slashes, none of them empty.
    package func matches(_ path: String) -> Bool {
        var path = path
        return path.withUTF8 { path in
            guard path.starts(with: beginning) else { return false }
            if isLiteral {
                return path.count == beginning.count || path[beginning.count] == UInt8(ascii: "/")
            }
            var rest = path[...]
            for element in elements {
                if rest.isEmpty { return false }
                let end = rest.firstIndex(of: UInt8(ascii: "/")) ?? rest.endIndex
                guard Self.matches(element, UnsafeBufferPointer(rebasing: rest[..<end])) else { return false }
                rest = rest[end...].dropFirst()
            }
            return true
        }
    }

    package static func matches(_ tokens: [Token], _ text: UnsafeBufferPointer<UInt8>) -> Bool {
        var token = 0
        var position = 0
        // The backtracking point for a mismatch: the token after the last `*`, one character further on.
        var retry: (token: Int, position: Int)?
        while position < text.count {
            if token < tokens.count, tokens[token] == .anyRun {
                retry = (token + 1, position)
                token += 1
            } else if token < tokens.count, matches(tokens[token], text[position]) {
                token += 1
                position += 1
            } else if let last = retry {
                token = last.token
                position = last.position + 1
                retry = (last.token, position)
            } else {
                return false
            }
        }
        return tokens[token...].allSatisfy { $0 == .anyRun }
    }

    package static func matches(_ token: Token, _ byte: UInt8) -> Bool {
        switch token {
        case .literal(let expected): byte == expected
        case .anyCharacter, .anyRun: true
        case .characters(let ranges, let negated): ranges.contains { $0.contains(byte) } != negated
        }
    }

    private static func parseClass(_ bytes: inout ArraySlice<UInt8>) throws(PatternSyntaxError) -> Token {
        var negated = false
        if bytes.first == UInt8(ascii: "^") {
            negated = true
            bytes.removeFirst()
        }
        var ranges: [ClosedRange<UInt8>] = []
        while let next = bytes.first {
            if next == UInt8(ascii: "]"), !ranges.isEmpty {
                bytes.removeFirst()
                return .characters(ranges: ranges, negated: negated)
            }
            let low = try parseClassMember(&bytes)
            var high = low
            if bytes.first == UInt8(ascii: "-") {
                bytes.removeFirst()
                high = try parseClassMember(&bytes)
            }
            guard low <= high else { throw PatternSyntaxError("a range in its [...] is reversed") }
            ranges.append(low...high)
        }
        throw PatternSyntaxError("its [...] is not closed")
    }

    private static func parseClassMember(_ bytes: inout ArraySlice<UInt8>) throws(PatternSyntaxError) -> UInt8
    {
        guard var member = bytes.popFirst(), member != UInt8(ascii: "-"), member != UInt8(ascii: "]") else {
            throw PatternSyntaxError("its [...] is missing a character")
        }
        if member == UInt8(ascii: "\\") {
            guard let literal = bytes.popFirst() else {
                throw PatternSyntaxError("it ends with a backslash")
            }
            member = literal
        }
        guard member != UInt8(ascii: "/") else {
            throw PatternSyntaxError("its [...] contains a slash, which cannot occur in a path element")
        }
        return member
    }
}

/// A syntax error in a pattern. The reason does not include the pattern itself.
package struct PatternSyntaxError: Error {
    package let reason: String
    package init(_ reason: String) { self.reason = reason }
}
