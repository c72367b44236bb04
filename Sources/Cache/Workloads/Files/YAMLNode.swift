import Support

/// A YAML value and its line number. An alias is the node of its anchor.
package struct YAMLNode {
    /// The key is empty if it is not a scalar.
    package typealias Entry = (key: String, value: YAMLNode)

    enum Value {
        case scalar(String)
        case sequence([YAMLNode])
        case mapping([Entry])
    }

    let value: Value
    /// Counted from 1, from the start of the file.
    package let line: Int
    /// Whether a scalar has no quotes, so that it may be a number, a Boolean or null.
    var isPlain = false
    /// Whether a scalar begins on the next line, after `|` or `>`.
    var isBlock = false
    /// For example `!reset`. It does not affect the value.
    var tag: String?

    package var scalar: String? { if case .scalar(let text) = value { text } else { nil } }
    package var sequence: [YAMLNode]? { if case .sequence(let items) = value { items } else { nil } }
    package var mapping: [Entry]? { if case .mapping(let entries) = value { entries } else { nil } }

    /// Returns nil if the text has no document.
    package static func firstDocument(of text: String) throws(CommandFailure) -> YAMLNode? {
        var parser = YAMLParser()
        for document in YAMLDocument.all(in: text) {
            do throws(YAMLParser.Failure) {
                if let root = try parser.roots(of: document).first { return root }
            } catch {
                switch error {
                case .syntax(let reason, let line): throw CommandFailure(.badData, "line \(line): \(reason)")
                case .tooLarge(let line): throw CommandFailure(.badData, "line \(line): too many values")
                }
            }
        }
        return nil
    }

    /// Returns all documents of a file.
    static func documents(of text: String, named name: String) throws(CommandFailure) -> [YAMLNode] {
        var parser = YAMLParser()
        var roots: [YAMLNode] = []
        for document in YAMLDocument.all(in: text) {
            do { roots += try parser.roots(of: document) } catch {
                throw CommandFailure(.badData, WorkloadFile.Problem(error, in: text).message(in: name))
            }
        }
        return roots
    }

    /// An entry whose key the mapping has twice, apart from merge keys.
    var duplicateEntry: Entry? {
        for (key, _) in mapping ?? [] where key.hasPrefix(YAMLParser.duplicatePrefix) && !key.hasSuffix("<<")
        {
            let name = String(key.drop { $0 != "-" }.dropFirst())
            if let later = self[name] { return (name, later) }
        }
        return nil
    }

    /// The entries of a mapping, followed by those that are merged into it with `<<` and not overridden.
    package var mergedEntries: [Entry] {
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

    /// The node as YAML on one line, with its aliases and merge keys expanded.
    package var flowText: String {
        switch value {
        case .scalar(let text):
            let isSimple =
                text.allSatisfy { $0.isLetter || $0.isNumber || "._+-~".contains($0) } && text != "-"
            return isPlain && isSimple ? (text.isEmpty ? "null" : text) : Self.quoted(text)
        case .sequence(let items): return "[" + items.map(\.flowText).joined(separator: ", ") + "]"
        case .mapping:
            let entries = mergedEntries.map { "\(Self.quoted($0.key)): \($0.value.flowText)" }
            return "{" + entries.joined(separator: ", ") + "}"
        }
    }

    private static func quoted(_ text: String) -> String {
        let escaped = text.unicodeScalars.map { scalar in
            guard scalar.value < 0x20 || scalar == "\"" || scalar == "\\" else { return String(scalar) }
            return (scalar.value < 0x10 ? "\\x0" : "\\x") + String(scalar.value, radix: 16)
        }
        return "\"" + escaped.joined() + "\""
    }

    /// Does not follow merge keys.
    subscript(key: String) -> YAMLNode? { mapping?.last { $0.key == key }?.value }
    package subscript(merged key: String) -> YAMLNode? { mergedEntries.first { $0.key == key }?.value }
}
