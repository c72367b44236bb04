/// The text of one document of a YAML stream. Each is parsed separately, so that the errors of all are reported.
struct YAMLDocument {
    /// The number of lines of the stream that precede the document.
    let lineOffset: Int
    private(set) var lines: [Substring] = []

    var text: String { lines.joined(separator: "\n") }

    static func all(in text: String) -> [YAMLDocument] {
        // libyaml rejects JSON's surrogate pairs, which no image name has.
        let text = text.replacing("\\ud", with: "\\u0").replacing("\\uD", with: "\\u0")
        var documents = [YAMLDocument(lineOffset: 0)]
        let lines = text.split(omittingEmptySubsequences: false) { ["\n", "\r\n", "\r"].contains($0) }
        for (index, line) in lines.enumerated() {
            if line == "---", index > 0, !lines[index - 1].hasPrefix("%") {
                documents.append(YAMLDocument(lineOffset: index))
            }
            documents[documents.count - 1].lines.append(line)
        }
        return documents.flatMap { $0.jsonValues ?? [$0] }
    }

    /// Splits JSON objects that follow each other, as jq prints them. Returns nil for any other text.
    private var jsonValues: [YAMLDocument]? {
        guard lines.lazy.compactMap({ $0.first { !$0.isWhitespace } }).first == "{" else { return nil }
        let bytes = text.utf8
        var values: [YAMLDocument] = []
        var start = (index: bytes.startIndex, line: lineOffset)
        var line = lineOffset
        var depth = 0
        var isInString = false
        var isEscaped = false
        for index in bytes.indices {
            let character = Unicode.Scalar(bytes[index])
            if character == "\n" { line += 1 }
            if isInString {
                isInString = isEscaped || character != "\""
                isEscaped = !isEscaped && character == "\\"
                continue
            }
            switch character {
            case " ", "\t", "\n": break
            // YAML's comments and single quotes may hide braces.
            case "#", "'": return nil
            case "{":
                if depth == 0 { start = (index, line) }
                depth += 1
            case _ where depth == 0: return nil
            case "}":
                depth -= 1
                guard depth == 0 else { break }
                values.append(
                    YAMLDocument(lineOffset: start.line, lines: [Substring(bytes[start.index...index])]))
            default: isInString = character == "\""
            }
        }
        return depth == 0 ? values : nil
    }
}
