import Support

/// A TOML or YAML file to which edgenode adds blocks of lines between two marker comments. All other bytes are preserved.
package struct MarkedFile {
    package struct Markers: Sendable {
        /// The markers of the Helm chart's sidecar.
        package static let chart = Markers(begin: "# BEGIN edgenode", end: "# END edgenode")
        /// The markers of `edgenode clients configure`.
        package static let clients = Markers(
            begin: "# BEGIN edgenode clients (changes in this block are overwritten)",
            end: "# END edgenode clients")

        package let begin: String
        package let end: String
    }

    /// Precedes a line of the user's that a block replaces.
    private static let replacedPrefix = Array("# replaces: ".utf8)
    /// Precedes the start of a line of the user's that continues after the block.
    private static let splitPrefix = Array("# starts the next line: ".utf8)
    private static let newline = UInt8(ascii: "\n")

    let markers: Markers
    /// The last element is empty if the file ends with a line feed.
    private var lines: [ArraySlice<UInt8>]

    package init(_ bytes: some Sequence<UInt8>, markers: Markers) {
        lines = Array(bytes).split(separator: Self.newline, omittingEmptySubsequences: false)
        self.markers = markers
    }

    package var bytes: [UInt8] { Array(lines.joined(separator: [Self.newline])) }

    /// The lines without their surrounding whitespace.
    var trimmedLines: [String] { lines.prefix(lineCount).map(Self.trimmed) }

    private var lineCount: Int { lines.count - (lines.last?.isEmpty == true ? 1 : 0) }

    /// Adds a block before the line at `index`, or at the end.
    /// - Parameter replaces: whether the block takes the place of that line.
    package mutating func insert(_ block: [String], at index: Int? = nil, replaces: Bool = false) {
        let position = min(index ?? lineCount, lineCount)
        var marked = [ArraySlice(markers.begin.utf8)]
        if replaces, position < lineCount {
            marked.append(ArraySlice(Self.replacedPrefix) + lines.remove(at: position))
        }
        marked += (block + [markers.end]).map { ArraySlice($0.utf8) }
        lines.insert(contentsOf: marked, at: position)
    }

    /// Adds items to the start of the array that opens in the line at `index`. The user's items stay outside the block, where
    /// the user can change them.
    package mutating func prepend(_ items: String, toArrayAt index: Int) {
        guard index < lineCount, let bracket = lines[index].firstIndex(of: UInt8(ascii: "[")) else { return }
        let start = lines[index][...bracket]
        let rest = lines[index][(bracket + 1)...]
        guard !Self.trimmed(rest).isEmpty else { return insert(["  " + items], at: index + 1) }
        lines[index] = rest
        let block = [Self.splitPrefix + start, Array(start) + items.utf8]
        insert(block.map { String(decoding: $0, as: UTF8.self) }, at: index)
    }

    /// Returns the file without its blocks, and their trimmed lines, which are nil if there is no block.
    /// - Returns: nil if the markers are not paired.
    package func removingBlocks() -> (original: MarkedFile, removed: [String]?)? {
        var original = self
        original.lines = []
        var removed: [String]?
        var isInside = false
        var lineStart: ArraySlice<UInt8> = []
        for line in lines {
            let text = Self.trimmed(line)
            if text == markers.begin || text == markers.end {
                guard isInside == (text == markers.end) else { return nil }
                isInside.toggle()
                removed = removed ?? []
            } else if !isInside {
                original.lines.append(lineStart + line)
                lineStart = []
            } else if line.starts(with: Self.splitPrefix) {
                lineStart = line.dropFirst(Self.splitPrefix.count)
            } else if line.starts(with: Self.replacedPrefix) {
                original.lines.append(line.dropFirst(Self.replacedPrefix.count))
            } else {
                removed?.append(text)
            }
        }
        return isInside ? nil : (original, removed)
    }

    private static func trimmed(_ line: ArraySlice<UInt8>) -> String {
        TextDecoding.trimmed(String(decoding: line, as: UTF8.self))
    }
}
