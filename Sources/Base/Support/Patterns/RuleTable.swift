/// An index for an ordered list of rules in which the first match wins. A lookup tests only a few rules,
/// however many there are.
///
/// A rule matches on several fields, such as a module's path and version. Each rule is indexed by its literal
/// prefixes in one field: the one in which it shares them with the fewest other rules.
package struct RuleTable<Field: Hashable & Sendable>: Sendable {
    /// One way to index a rule. Everything that the rule matches has at least one of these prefixes in the
    /// given field.
    package typealias Filing = [Beginning]
    package struct Beginning: Hashable, Sendable {
        package let field: Field
        package let text: [UInt8]

        package init(field: Field, text: [UInt8]) {
            self.field = field
            self.text = text
        }

    }

    /// With more candidate rules than this, caching the result is cheaper.
    private static var few: Int { 8 }

    private let tables: [(field: Field, rules: PrefixTable)]
    /// The index of the matching rule by subject, or -1 for no match. Nil if lookups are cheap enough without
    /// a cache.
    private let memo: KeyedHashCache?

    /// - Parameters:
    ///   - rules: The possible ways to index each rule, at least one per rule.
    ///   - isSlow: Whether testing a single rule may be slow.
    package init(_ rules: [[Filing]], isSlow: Bool) {
        var crowd: [Beginning: Int] = [:]
        for beginning in rules.joined().joined() { crowd[beginning, default: 0] += 1 }
        var filed: [Field: [(prefix: [UInt8], number: Int)]] = [:]
        for (number, ways) in rules.enumerated() {
            let best = ways.min { Self.company($0, crowd) < Self.company($1, crowd) } ?? []
            for beginning in best { filed[beginning.field, default: []].append((beginning.text, number)) }
        }
        tables = filed.map { ($0.key, PrefixTable($0.value)) }
        let most = tables.reduce(0) { $0 + $1.rules.most }
        memo = most > Self.few || isSlow ? KeyedHashCache() : nil
    }

    private static func company(_ way: Filing, _ crowd: [Beginning: Int]) -> Int {
        way.reduce(0) { max($0, crowd[$1] ?? 0) }
    }

    /// Returns the index of the first matching rule, or nil if none matches.
    /// - Parameters:
    ///   - subject: The cache key, which must include everything that the result depends on.
    ///   - text: Returns the subject's value for a field, or nil if it has none.
    package func first(
        for subject: some Hashable, text: (Field) -> String?, where covers: (Int) -> Bool
    ) -> Int? {
        if tables.isEmpty { return nil }
        guard let memo else { return find(text, covers) }
        let found = memo.value(for: subject) { Int32(find(text, covers) ?? -1) }
        return found < 0 ? nil : Int(found)
    }

    private func find(_ text: (Field) -> String?, _ covers: (Int) -> Bool) -> Int? {
        var found: Int?
        for (field, rules) in tables {
            guard let text = text(field) else { continue }
            found = rules.first(beginning: text, below: found ?? .max, where: covers) ?? found
        }
        return found
    }
}
