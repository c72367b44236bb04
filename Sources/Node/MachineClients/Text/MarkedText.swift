import Support

/// The lines of a TOML or YAML file, to which blocks of edgenode's lines are added between two marker comments.
package enum MarkedText {
    static let begin = "# BEGIN edgenode clients (changes in this block are overwritten)"
    static let end = "# END edgenode clients"
    /// Precedes a line of the user's that the block replaces.
    private static let replacedPrefix = "# replaces: "
    private static let newline = UInt8(ascii: "\n")

    /// Returns the lines without their line feeds.
    package static func lines(of bytes: some Collection<UInt8>) -> [String] {
        var lines = bytes.split(separator: newline, omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        return lines.map { String(decoding: $0, as: UTF8.self) }
    }

    package static func text(of lines: [String]) -> String { lines.map { $0 + "\n" }.joined() }

    /// Returns the text with a block before the line at `index`, or at the end.
    /// - Parameter replaces: whether the block takes the place of that line.
    package static func inserting(
        _ block: [String], into text: String, at index: Int? = nil, replaces: Bool = false
    ) -> String {
        var lines = lines(of: text.utf8)
        let position = min(index ?? lines.count, lines.count)
        var marked = [begin]
        if replaces, position < lines.count { marked.append(replacedPrefix + lines.remove(at: position)) }
        lines.insert(contentsOf: marked + block + [end], at: position)
        return Self.text(of: lines)
    }

    /// Returns the bytes without any block, or nil if the markers are not paired.
    static func removingBlocks(from bytes: [UInt8]) -> [UInt8]? {
        var kept: [ArraySlice<UInt8>] = []
        var isInside = false
        for line in bytes.split(separator: newline, omittingEmptySubsequences: false) {
            let text = TextDecoding.trimmed(String(decoding: line, as: UTF8.self))
            if text == begin || text == end {
                guard isInside == (text == end) else { return nil }
                isInside.toggle()
            } else if !isInside {
                kept.append(line)
            } else if line.starts(with: replacedPrefix.utf8) {
                kept.append(line.dropFirst(replacedPrefix.utf8.count))
            }
        }
        return isInside ? nil : Array(kept.joined(separator: [newline]))
    }
}
