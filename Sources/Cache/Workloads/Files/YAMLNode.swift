/// A YAML value and its line number. Tags are ignored, and an alias is the node of its anchor.
struct YAMLNode {
    /// The key is empty if it is not a scalar.
    typealias Entry = (key: String, value: YAMLNode)

    enum Value {
        case scalar(String)
        case sequence([YAMLNode])
        case mapping([Entry])
    }

    let value: Value
    /// Counted from 1, from the start of the file.
    let line: Int

    var scalar: String? { if case .scalar(let text) = value { text } else { nil } }
    var sequence: [YAMLNode]? { if case .sequence(let items) = value { items } else { nil } }
    var mapping: [Entry]? { if case .mapping(let entries) = value { entries } else { nil } }

    /// The entries of a mapping, followed by those that are merged into it with `<<` and not overridden.
    var mergedEntries: [Entry] {
        let own = mapping ?? []
        var found = own.filter { !$0.key.hasSuffix("<<") }
        var keys = Set(found.map(\.key))
        for (key, merged) in own where key.hasSuffix("<<") {
            for base in merged.sequence ?? [merged] {
                found += base.mergedEntries.filter { keys.insert($0.key).inserted }
            }
        }
        return found
    }

    /// Does not follow merge keys.
    subscript(key: String) -> YAMLNode? { mapping?.last { $0.key == key }?.value }
    subscript(merged key: String) -> YAMLNode? { mergedEntries.first { $0.key == key }?.value }
}
