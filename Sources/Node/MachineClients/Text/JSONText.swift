import Support

/// A JSON object that is edited in place, so that its layout and all other values stay as they are.
package struct JSONText: Sendable {
    /// A member of an object, or an element of an array, whose key is then empty.
    private struct Entry {
        let key: String
        let start: Int
        let value: Range<Int>
    }

    package private(set) var bytes: [UInt8]

    /// Returns nil unless the bytes are one JSON object. An empty file is an empty object, as it is for dockerd.
    package init?(_ bytes: [UInt8]) {
        let isBlank = bytes.allSatisfy { $0 <= 0x20 }
        self.bytes = isBlank ? Array("{}\n".utf8) : bytes
        guard JSONScanner.readObject(self.bytes, { _, _ in }) else { return nil }
    }

    /// Returns the JSON text of a value.
    package func value(at path: [String]) -> String? { range(of: path).map(text) }

    package func string(at path: [String]) -> String? { range(of: path).flatMap(decodedString) }

    /// Returns the strings in an array.
    package func strings(at path: [String]) -> [String] {
        guard let array = range(of: path) else { return [] }
        return entries(in: array).compactMap { decodedString($0.value) }
    }

    /// Whether the value is an object or an array without entries.
    func isEmptyContainer(at path: [String]) -> Bool {
        guard let container = range(of: path) else { return false }
        return "{[".utf8.contains(bytes[container.lowerBound]) && entries(in: container).isEmpty
    }

    /// Sets a value, and creates the objects above it.
    /// - Parameter value: JSON text.
    mutating func set(_ value: String, at path: [String]) {
        guard let key = path.last else { return }
        if let present = range(of: path) { return bytes.replaceSubrange(present, with: value.utf8) }
        let member = "\(StringLiteral.quoted(key)): \(value)"
        let parentPath = Array(path.dropLast())
        guard let parent = range(of: parentPath), bytes[parent.lowerBound] == UInt8(ascii: "{") else {
            return set("{\(member)}", at: parentPath)
        }
        let isEmptyRoot = parentPath.isEmpty && entries(in: parent).isEmpty
        insert(isEmptyRoot ? "\n  \(member)\n" : member, in: parent)
    }

    mutating func remove(at path: [String]) {
        guard let parent = range(of: Array(path.dropLast())) else { return }
        guard let index = entries(in: parent).lastIndex(where: { $0.key == path.last }) else { return }
        removeEntry(index, in: parent)
    }

    /// Makes a string the first element of an array, which is created if necessary.
    mutating func prepend(_ string: String, at path: [String]) {
        let element = StringLiteral.quoted(string)
        guard let array = range(of: path), bytes[array.lowerBound] == UInt8(ascii: "[") else {
            return set("[\(element)]", at: path)
        }
        insert(element, in: array)
    }

    mutating func remove(_ string: String, at path: [String]) {
        guard let array = range(of: path),
            let index = entries(in: array).firstIndex(where: { decodedString($0.value) == string })
        else { return }
        removeEntry(index, in: array)
    }

    private mutating func insert(_ entry: String, in container: Range<Int>) {
        let interior = container.lowerBound + 1..<container.upperBound - 1
        guard let first = entries(in: container).first else {
            return bytes.replaceSubrange(interior, with: entry.utf8)
        }
        let indentation = bytes[interior.lowerBound..<first.start]
        bytes.insert(contentsOf: Array("\(entry),".utf8) + indentation, at: first.start)
    }

    private mutating func removeEntry(_ index: Int, in container: Range<Int>) {
        let entries = entries(in: container)
        if index + 1 < entries.count {
            bytes.removeSubrange(entries[index].start..<entries[index + 1].start)
        } else if index > 0 {
            bytes.removeSubrange(entries[index - 1].value.upperBound..<entries[index].value.upperBound)
        } else {
            bytes.removeSubrange(container.lowerBound + 1..<container.upperBound - 1)
        }
    }

    /// Of several members with the same key, Go reads the last.
    private func range(of path: [String]) -> Range<Int>? {
        var current = bytes.withUnsafeBufferPointer { text in
            var scanner = JSONScanner(text)
            return scanner.rawValue()
        }
        for key in path {
            guard let entry = entries(in: current).last(where: { $0.key == key }) else { return nil }
            current = entry.value
        }
        return current
    }

    private func entries(in container: Range<Int>) -> [Entry] {
        let offset = container.lowerBound
        var entries: [Entry] = []
        func add(key: Range<Int>?, value: Range<Int>) {
            let value = value.lowerBound + offset..<value.upperBound + offset
            let quotedKey = key.map { $0.lowerBound + offset - 1..<$0.upperBound + offset + 1 }
            let start = (quotedKey ?? value).lowerBound
            entries.append(Entry(key: quotedKey.flatMap(decodedString) ?? "", start: start, value: value))
        }
        bytes[container].withUnsafeBufferPointer { text in
            var scanner = JSONScanner(text)
            if scanner.kind == .object {
                scanner.members { add(key: $0, value: $1.rawValue()) }
            } else {
                scanner.array { add(key: nil, value: $0.rawValue()) }
            }
        }
        return entries
    }

    private func text(_ range: Range<Int>) -> String { String(decoding: bytes[range], as: UTF8.self) }

    private func decodedString(_ range: Range<Int>) -> String? {
        bytes[range].withUnsafeBufferPointer { text in
            var scanner = JSONScanner(text)
            return scanner.string()
        }
    }
}
