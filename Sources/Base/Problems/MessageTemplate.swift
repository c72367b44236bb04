import Support

/// A message with placeholders for the facts of a problem.
///
/// `{name}` is a fact as it is, and `{name:shell}` is the fact as one word of a command. `{name:client}`, with any other
/// noun, is a count such as `1 client` or `3 clients`.
package struct MessageTemplate: Sendable, ExpressibleByStringLiteral {
    package let pattern: String

    package init(stringLiteral pattern: String) { self.pattern = pattern }

    /// The names of the placeholders.
    package var factNames: Set<String> { Set(parts.compactMap(\.placeholder?.name)) }

    /// A missing fact appears as its name in capitals, like a placeholder in the manual.
    package func filled(with facts: [String: String]) -> String {
        parts.map { part in part.text + (part.placeholder?.filled(with: facts) ?? "") }.joined()
    }

    private struct Placeholder {
        let name: String
        let format: String?

        func filled(with facts: [String: String]) -> String {
            guard let value = facts[name] else { return name.uppercased() }
            guard let format else { return value }
            if format == "shell" { return ShellText.argument(value) }
            return Int(value).map { pluralize($0, format) } ?? "\(value) \(format)s"
        }
    }

    private var parts: [(text: String, placeholder: Placeholder?)] {
        pattern.split(separator: "}", omittingEmptySubsequences: false).map { part in
            guard let brace = part.lastIndex(of: "{") else { return (String(part), nil) }
            let words = part[brace...].dropFirst().split(separator: ":", maxSplits: 1).map(String.init)
            let placeholder = Placeholder(name: words.first ?? "", format: words.dropFirst().first)
            return (String(part[..<brace]), placeholder)
        }
    }
}
