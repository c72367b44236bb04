/// A pattern that selects paths. It is either a glob as in GOPRIVATE, which also matches everything below a
/// matching path, or `re:<expression>`, a regular expression that must match the whole path. See
/// docs/access.md.
package struct PathPattern: Sendable {
    package enum Form: Sendable {
        case glob(GlobPattern)
        case expression(RegularExpression)
    }

    /// The pattern as it was written.
    package let text: String
    package let form: Form

    /// - Throws: `PatternSyntaxError` if the pattern is invalid.
    package init(_ text: String) throws(PatternSyntaxError) {
        self.text = text
        form =
            if text.hasPrefix("re:") {
                .expression(try RegularExpression(text.dropFirst(3)))
            } else {
                .glob(try GlobPattern(text))
            }
    }

    /// Creates a pattern that matches the literal `path` and everything below it.
    package init(path: String) {
        text = path
        form = .glob(GlobPattern(path: path))
    }

    /// Whether the pattern is a regular expression, which may be slow to match.
    package var isExpression: Bool { if case .expression = form { true } else { false } }

    package func matches(_ path: String) -> Bool {
        switch form {
        case .glob(let glob): glob.matches(path)
        case .expression(let expression): expression.matches(path)
        }
    }
}

extension PathPattern: TextMatcher {
    package var beginning: [UInt8] {
        switch form {
        case .glob(let glob): glob.beginning
        case .expression(let expression): expression.beginning
        }
    }

    package static func == (left: PathPattern, right: PathPattern) -> Bool { left.text == right.text }
    package func hash(into hasher: inout Hasher) { hasher.combine(text) }
}
