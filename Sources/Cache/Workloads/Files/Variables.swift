import Support

/// The substitution of `$NAME`, `${NAME}`, `${NAME:-default}` and their relatives in compose files and Dockerfiles.
package enum Variables {
    struct Unset: Error {
        let name: String
    }

    private static let lengthLimit = 4096

    /// Parses the `NAME=value` and `NAME: value` lines of a compose project's .env file.
    package static func parse(environmentFile text: String) -> [String: String] {
        var values: [String: String] = [:]
        for line in text.split(whereSeparator: \.isNewline).map({ TextDecoding.trimmed($0) })
        where !line.hasPrefix("#") {
            guard let equals = line.firstIndex(where: "=:".contains),
                let name = line[..<equals].split(separator: " ").last
            else { continue }
            let value = TextDecoding.trimmed(line[equals...].dropFirst())
            let bare = value.first.flatMap { "\"'".contains($0) ? $0 : nil }.map { quote in
                value.dropFirst().prefix { $0 != quote }
            }
            let text = String(bare ?? value.prefix { !$0.isWhitespace })
            values[String(name)] = value.hasPrefix("'") ? text : (try? expand(text[...], values)) ?? text
        }
        return values
    }

    static func expand(_ text: Substring, _ values: [String: String], depth: Int = 0) throws(Unset) -> String
    {
        func isName(_ character: Character) -> Bool {
            character == "_" || character.isLetter || character.isNumber
        }
        var (result, rest) = ("", text)
        while let dollar = rest.firstIndex(of: "$"), result.utf8.count < lengthLimit {
            result += rest[..<dollar]
            rest = rest[dollar...].dropFirst()
            guard rest.hasPrefix("{") else {
                let name = rest.prefix(while: isName)
                guard let value = name.isEmpty ? "$" : values[String(name)] else {
                    throw Unset(name: String(name))
                }
                result += value
                rest = rest.dropFirst(name.isEmpty && rest.hasPrefix("$") ? 1 : name.count)
                continue
            }
            var level = 0
            let end = rest.firstIndex {
                level += $0 == "{" ? 1 : $0 == "}" ? -1 : 0
                return level == 0
            }
            let name = rest.dropFirst().prefix(while: isName)
            guard let end, depth < 16 else { throw Unset(name: String(name)) }
            var modifier = rest[name.endIndex..<end]
            var value = values[String(name)]
            if modifier.hasPrefix(":") {
                (modifier, value) = (modifier.dropFirst(), value == "" ? nil : value)
            }
            switch (modifier.first, value) {
            case ("-", nil), ("+", .some):
                result += try expand(modifier.dropFirst(), values, depth: depth + 1)
            case ("+", nil): break
            case (nil, let value?), ("-", let value?), ("?", let value?): result += value
            default: throw Unset(name: String(name))
            }
            rest = rest[end...].dropFirst()
        }
        return result + rest
    }
}
