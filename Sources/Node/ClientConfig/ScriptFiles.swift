import CEmbeddedFiles
import Support

/// The shell and awk files in Sources/Node/CEmbeddedFiles/scripts, which are embedded in the program.
enum ScriptFiles {
    /// Joins shell files into a script that needs no other file. A line `. ./NAME` is replaced with that file
    /// the first time, and `"$(cat NAME.awk)"` with the quoted program. Directives for shellcheck are dropped.
    static func text(of names: [String]) -> String {
        var (text, included) = ("", Set<String>())
        func include(_ name: String) {
            guard included.insert(name).inserted else { return }
            let lines = content(of: name).split(separator: "\n").filter { !$0.hasPrefix("# shellcheck ") }
            for line in lines where line.hasPrefix(". ./") { include(String(line.dropFirst(4))) }
            for line in lines where !line.hasPrefix(". ./") { text += inliningAwk(in: line) + "\n" }
            text += "\n"
        }
        names.forEach(include)
        return text
    }

    private static func inliningAwk(in line: Substring) -> String {
        guard let end = line.firstRange(of: ".awk)\""),
            let start = line[..<end.lowerBound].ranges(of: "\"$(cat ").last
        else { return String(line) }
        let program = content(of: "\(line[start.upperBound..<end.lowerBound]).awk")
        return "\(line[..<start.lowerBound])\(ShellText.quoted(program))\(line[end.upperBound...])"
    }

    private static func content(of name: String) -> String {
        guard let text = edgenode_client_script(name) else {
            preconditionFailure("\(name) is not listed in Sources/Node/CEmbeddedFiles/embedded_files.c")
        }
        return String(cString: text)
    }
}
