extension String {
    private static let ellipsis = Array("...".utf8)

    /// Replaces every byte that is not printable ASCII by `?`, for text from a client that reaches a terminal.
    package var printableASCII: String {
        String(decoding: utf8.map { (0x20..<0x7f).contains($0) ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
    }

    /// Shortens a message of the form "cause; remedy" without cutting a command.
    ///
    /// Only the first clause is cut. Each later one is kept whole or left out, and the last ones have priority.
    package func shortened(toBytes limit: Int) -> String {
        guard utf8.count > limit else { return self }
        guard limit > Self.ellipsis.count else { return "" }
        let clauses = self.clauses
        var cause = clauses[0]
        let shortestCause = Swift.min(cause.count, Swift.max(limit / 3, Self.ellipsis.count))
        var rest: [UInt8] = []
        for clause in clauses.dropFirst().reversed() {
            guard shortestCause + clause.count + rest.count <= limit else { break }
            rest = clause + rest
        }
        if cause.count + rest.count > limit {
            var end = limit - rest.count - Self.ellipsis.count
            // A byte of the form 10xxxxxx continues a character.
            while end > 0, cause[end] & 0xc0 == 0x80 { end -= 1 }
            cause = cause[..<end] + Self.ellipsis
        }
        return String(decoding: cause + rest, as: UTF8.self)
    }

    /// The message without its last clause, or all of it if it has only one.
    var withoutLastClause: String {
        let clauses = self.clauses
        return clauses.count > 1 ? String(decoding: clauses.dropLast().joined(), as: UTF8.self) : self
    }

    /// At least one. Each but the first starts with its separator, which is a semicolon or a period before a space.
    private var clauses: [[UInt8]] {
        let bytes = Array(utf8)
        var clauses: [[UInt8]] = [[]]
        for (index, byte) in bytes.enumerated() {
            let isBeforeSpace = index + 1 < bytes.count && bytes[index + 1] == UInt8(ascii: " ")
            if isBeforeSpace, ";.".utf8.contains(byte) { clauses.append([]) }
            clauses[clauses.count - 1].append(byte)
        }
        return clauses
    }
}
