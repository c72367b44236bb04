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
        return documents
    }
}
