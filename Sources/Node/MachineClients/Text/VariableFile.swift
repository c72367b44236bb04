/// A file of `NAME=value` lines without quoting, such as the one that `go env -w` writes.
package struct VariableFile {
    private static let newline = UInt8(ascii: "\n")

    private var lines: [[UInt8]]

    package init(_ bytes: [UInt8]) {
        lines = bytes.split(separator: Self.newline, omittingEmptySubsequences: false).map(Array.init)
        if lines.last?.isEmpty == true { lines.removeLast() }
    }

    var bytes: [UInt8] { lines.flatMap { $0 + [Self.newline] } }

    /// The last line with the name counts.
    package subscript(name: String) -> String? {
        get {
            index(of: name).map { String(decoding: lines[$0].dropFirst(name.utf8.count + 1), as: UTF8.self) }
        }
        set {
            let replacement = newValue.map { [Array("\(name)=\($0)".utf8)] } ?? []
            let range = index(of: name).map { $0..<$0 + 1 } ?? lines.count..<lines.count
            lines.replaceSubrange(range, with: replacement)
        }
    }

    private func index(of name: String) -> Int? { lines.lastIndex { $0.starts(with: "\(name)=".utf8) } }
}
