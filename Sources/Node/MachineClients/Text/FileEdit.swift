import Support

/// One change to a file, in a form that can be undone after the user has changed other parts of the file.
package enum FileEdit: Codable, Equatable, Sendable {
    /// The text of a file that belongs to edgenode alone.
    case whole(_ text: String)
    /// The new text of a file, in which `MarkedText` has marked edgenode's lines.
    case marked(_ text: String)
    /// The first string in an array of a JSON file. The array must not have it yet.
    case jsonItem(path: [String], item: String)
    /// A string in a JSON file.
    case jsonValue(path: [String], value: String)
    /// A `NAME=value` line whose value is a list, and the items that edgenode has added to it.
    case variable(name: String, value: String, added: [String])

    /// Returns nil if the file does not have the format that the edit needs.
    func applied(to bytes: [UInt8]) -> [UInt8]? {
        switch self {
        case .whole(let text), .marked(let text):
            return Array(text.utf8)
        case .jsonItem(let path, let item):
            var json = JSONText(bytes)
            json?.prepend(item, at: path)
            return json?.bytes
        case .jsonValue(let path, let value):
            var json = JSONText(bytes)
            json?.set(StringLiteral.quoted(value), at: path)
            return json?.bytes
        case .variable(let name, let value, _):
            var file = VariableFile(bytes)
            file[name] = value
            return file.bytes
        }
    }

    /// Removes the edit from a file that the user has changed since.
    /// - Parameter original: the file to which the edit was applied.
    /// - Returns: nil if the file no longer has the format that the edit needs.
    func reverted(in bytes: [UInt8], original: [UInt8]) -> [UInt8]? {
        switch self {
        case .whole(let text):
            guard let range = bytes.firstRange(of: Array(text.utf8)) else { return original }
            return Array(bytes[..<range.lowerBound]) + original + Array(bytes[range.upperBound...])
        case .marked:
            return MarkedText.removingBlocks(from: bytes)
        case .jsonItem(let path, let item):
            guard var json = JSONText(bytes) else { return nil }
            json.remove(item, at: path)
            return Self.removingNewContainers(along: path, from: json, original: JSONText(original))
        case .jsonValue(let path, let value):
            guard var json = JSONText(bytes) else { return nil }
            guard json.string(at: path) == value else { return bytes }
            if let earlier = JSONText(original)?.value(at: path) {
                json.set(earlier, at: path)
            } else {
                json.remove(at: path)
            }
            return Self.removingNewContainers(along: path, from: json, original: JSONText(original))
        case .variable(let name, let value, let added):
            var file = VariableFile(bytes)
            guard let current = file[name] else { return bytes }
            file[name] = current == value ? VariableFile(original)[name] : Self.removing(added, from: current)
            return file.bytes
        }
    }

    private static func removingNewContainers(along path: [String], from json: JSONText, original: JSONText?)
        -> [UInt8]
    {
        var json = json
        for length in path.indices.reversed() {
            let container = Array(path[...length])
            let isNew = original?.value(at: container) == nil
            if isNew, json.isEmptyContainer(at: container) { json.remove(at: container) }
        }
        return json.bytes
    }

    /// Removes items from a list whose separators are commas or bars. Returns nil if none is left.
    private static func removing(_ items: [String], from list: String) -> String? {
        var kept = ""
        var rest = list[...]
        while !rest.isEmpty {
            let item = rest.prefix { $0 != "," && $0 != "|" }
            let itemAndSeparator = rest.prefix(item.count + 1)
            if !items.contains(String(item)) { kept += itemAndSeparator }
            rest = rest.dropFirst(itemAndSeparator.count)
        }
        let trimmed = kept.trimmed { $0 == "," || $0 == "|" }
        return trimmed.isEmpty ? nil : trimmed
    }
}
