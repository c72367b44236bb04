/// A pattern with a known literal prefix.
package protocol TextMatcher: Hashable, Sendable {
    /// The prefix of every matching string. It may be empty.
    var beginning: [UInt8] { get }
    func matches(_ text: String) -> Bool
}

/// An ordered list of patterns in which the first match wins. A string is tested only against the patterns
/// whose prefix it has, so long lists stay fast.
package struct PatternList<Pattern: TextMatcher>: Sendable {
    /// Lists up to this length are searched linearly.
    private static var few: Int { 8 }

    package let patterns: [Pattern]
    private let table: PrefixTable?

    package init(_ patterns: [Pattern]) {
        self.patterns = patterns
        table =
            patterns.count <= Self.few
            ? nil : PrefixTable(patterns.enumerated().map { ($0.element.beginning, $0.offset) })
    }

    package var isEmpty: Bool { patterns.isEmpty }

    package func firstMatch(_ text: String) -> Pattern? {
        guard let table else { return patterns.first { $0.matches(text) } }
        return table.first(beginning: text) { patterns[$0].matches(text) }.map { patterns[$0] }
    }

    package func matches(_ text: String) -> Bool { firstMatch(text) != nil }
}

extension PatternList: Hashable {
    package static func == (left: PatternList, right: PatternList) -> Bool { left.patterns == right.patterns }
    package func hash(into hasher: inout Hasher) { hasher.combine(patterns) }
}
