import ContainerdConfig

/// The lines of a text file, and the blocks that `edgenode clients configure` adds to it.
package enum MarkedText {
    /// Returns the lines without their line feeds.
    package static func lines(of bytes: some Collection<UInt8>) -> [String] {
        var lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        return lines.map { String(decoding: $0, as: UTF8.self) }
    }

    package static func text(of lines: [String]) -> String { lines.map { $0 + "\n" }.joined() }

    /// Returns the text as a file that ends with a line feed, so that other programs can append to it.
    static func file(_ text: String) -> MarkedFile {
        MarkedFile(Self.text(of: lines(of: text.utf8)).utf8, markers: .clients)
    }

    /// Returns the text with a block before the line at `index`, or at the end.
    /// - Parameter replaces: whether the block takes the place of that line.
    package static func inserting(
        _ block: [String], into text: String, at index: Int? = nil, replaces: Bool = false
    ) -> String {
        var file = file(text)
        file.insert(block, at: index, replaces: replaces)
        return String(decoding: file.bytes, as: UTF8.self)
    }

    /// Returns the bytes without any block, or nil if the markers are not paired.
    static func removingBlocks(from bytes: [UInt8]) -> [UInt8]? {
        MarkedFile(bytes, markers: .clients).removingBlocks()?.original.bytes
    }
}
