import Support

/// A tag that names the repository of an import path: `<meta name="go-import" content="prefix git url
/// [folder]">` (golang.org/ref/mod, "Finding a repository for a module path").
struct GoImportTag: Hashable, Sendable {
    /// The import path of the repository root.
    let prefix: String
    /// `git`, `mod`, or another version control system.
    let system: String
    let url: String
    let folder: String

    /// Returns the `go-import` tags in the head of an HTML page.
    static func tags(in page: [UInt8]) -> [GoImportTag] {
        var tags: [GoImportTag] = []
        var rest = page[...]
        while let open = rest.firstIndex(of: UInt8(ascii: "<")) {
            rest = rest[(open + 1)...]
            if rest.starts(with: "!--".utf8) {
                rest = rest.dropFirst(3)
                while !rest.isEmpty, !rest.starts(with: "-->".utf8) { rest = rest.dropFirst() }
                continue
            }
            let name = rest.prefix { ASCII.isAlphanumeric($0) || $0 == UInt8(ascii: "/") }.map(
                ASCII.lowercased)
            if name.elementsEqual("body".utf8) || name.elementsEqual("/head".utf8) { break }
            rest = rest.dropFirst(name.count)
            let attributes = attributes(&rest)
            guard name.elementsEqual("meta".utf8), attributes["name"] == "go-import" else { continue }
            let words = (attributes["content"] ?? "").split { $0.isWhitespace }.map(String.init)
            guard words.count == 3 || words.count == 4 else { continue }
            tags.append(
                GoImportTag(
                    prefix: words[0], system: words[1], url: words[2],
                    folder: words.count == 4 ? words[3] : ""))
        }
        return tags
    }

    /// Consumes the attributes of a tag and its closing bracket.
    private static func attributes(_ rest: inout ArraySlice<UInt8>) -> [String: String] {
        var attributes: [String: String] = [:]
        func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0d).contains(byte) }
        while true {
            rest = rest.drop { isBlank($0) || $0 == UInt8(ascii: "/") }
            guard let first = rest.first else { return attributes }
            if first == UInt8(ascii: ">") {
                rest = rest.dropFirst()
                return attributes
            }
            let name = rest.prefix { !isBlank($0) && $0 != UInt8(ascii: "=") && $0 != UInt8(ascii: ">") }
            rest = rest.dropFirst(max(name.count, 1)).drop(while: isBlank)
            guard rest.first == UInt8(ascii: "=") else { continue }
            rest = rest.dropFirst().drop(while: isBlank)
            let value: ArraySlice<UInt8>
            if let quote = rest.first, quote == UInt8(ascii: "\"") || quote == UInt8(ascii: "'") {
                rest = rest.dropFirst()
                value = rest.prefix { $0 != quote }
                rest = rest.dropFirst(value.count + 1)
            } else {
                value = rest.prefix { !isBlank($0) && $0 != UInt8(ascii: ">") }
                rest = rest.dropFirst(value.count)
            }
            let key = String(decoding: name.map(ASCII.lowercased), as: UTF8.self)
            attributes[key] = attributes[key] ?? text(of: value)
        }
    }

    /// Decodes HTML character references.
    private static func text(of value: ArraySlice<UInt8>) -> String {
        var text = String(decoding: value, as: UTF8.self)
        for (word, character) in [
            ("&quot;", "\""), ("&#34;", "\""), ("&#39;", "'"), ("&lt;", "<"), ("&gt;", ">"), ("&amp;", "&"),
        ] {
            text = text.split(separator: word, omittingEmptySubsequences: false).joined(separator: character)
        }
        return text
    }
}
