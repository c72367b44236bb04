import Glibc
import GoModule
import Support
import Workloads

/// A file, named on the command line, that lists modules and images.
package enum SelectorFile {
    case sums(GoSum)
    case module(GoModFile)
    /// A go.work, and the go.mod files of its modules.
    case workspace(GoModFile, [GoModFile])
    /// A list with one name per line, or the images of Kubernetes manifests, compose files or Dockerfiles.
    case list([Line])

    package struct Line {
        package let name: String
        /// The file name and line number; nil for an argument.
        package let location: String?

        /// Prefixes a failure that concerns this name with the name's location.
        func failure(_ failure: CommandFailure) -> CommandFailure {
            CommandFailure(failure.status, (location.map { "\($0): " } ?? "") + failure.message)
        }
    }

    /// Returns nil if the argument is itself the name of a module or an image.
    /// - Throws: `CommandFailure` naming the file and the line that cannot be parsed.
    package init?(_ word: String) throws(CommandFailure) {
        let word = Self.program(in: word) ?? word
        guard !["http://", "https://"].contains(where: word.hasPrefix) else {
            throw CommandFailure(
                .usage, "\(word) is a URL; name an image without its scheme, or download the list first")
        }
        guard Self.isFile(word) else { return nil }
        let name = word == "-" ? "standard input" : word
        let text = Self.isDirectory(word) ? nil : try Self.text(of: word)
        let kind = text.flatMap { text in
            // A list of names may be saved as .yaml.
            let named = WorkloadFile.kind(named: word)
            return named == .yaml && !text.contains(": ")
                ? WorkloadFile.kind(of: text) : named ?? WorkloadFile.kind(of: text)
        }
        guard let text, kind == nil else {
            let lines =
                if let text, let kind { try Self.images(in: text, kind, path: word) } else {
                    try Self.images(below: word)
                }
            guard !lines.isEmpty else {
                throw CommandFailure(
                    text == nil ? .noInput : .badData,
                    text == nil
                        ? "\(name) has no go.mod, and no Kubernetes manifest, compose file or Dockerfile that names an image"
                        : "\(name) names no image of a container or a compose service")
            }
            self = .list(lines)
            return
        }
        switch Self.form(of: text, named: word.lowercased()) {
        case .sums: self = .sums(try Self.sums(text, name))
        case .list: self = .list(Self.lines(text, name))
        case .go:
            let file = try Self.module(text, name)
            guard file.module == nil else {
                self = .module(file)
                return
            }
            guard !file.folders.isEmpty else {
                throw CommandFailure(
                    .badData, "\(name) has no module or use directive; the file may be truncated")
            }
            let top = word.lastIndex(of: "/").map { String(word[...$0]) } ?? ""
            var modules: [GoModFile] = []
            for folder in file.folders {
                let path = (folder.hasPrefix("/") ? folder : top + folder) + "/go.mod"
                modules.append(try Self.module(try Self.text(of: path), path, workspace: file))
            }
            self = .workspace(file, modules)
        }
    }

    /// Returns the go.work or go.mod of a directory, or nil if `word` is not the path of a directory that has
    /// one.
    private static func program(in word: String) -> String? {
        let isPath =
            [".", ".."].contains(word) || ["/", "./", "../"].contains(where: word.hasPrefix)
            || word.hasSuffix("/")
        guard isPath else { return nil }
        let folder = word.hasSuffix("/") ? word : word + "/"
        return ["go.work", "go.mod"].map { folder + $0 }.first { access($0, F_OK) == 0 }
    }

    /// Returns the existing go.sum files that belong to a go.mod, a go.work or a directory that has one.
    package static func sums(beside word: String) throws(CommandFailure) -> [GoSum] {
        guard word != "-" else { return [] }
        let file = program(in: word) ?? word
        let top = file.lastIndex(of: "/").map { String(file[...$0]) } ?? ""
        var paths = [top + "go.sum"]
        if file.hasSuffix(".work") {
            let folders = try module(try text(of: file), file).folders
            paths = [file + ".sum"] + folders.map { ($0.hasPrefix("/") ? $0 : top + $0) + "/go.sum" }
        }
        var found: [GoSum] = []
        for path in paths where access(path, F_OK) == 0 { found.append(try sums(in: path)) }
        return found
    }

    /// Parses a file as a go.sum, regardless of its name.
    static func sums(in path: String) throws(CommandFailure) -> GoSum { try sums(try text(of: path), path) }

    static func text(of path: String) throws(CommandFailure) -> String {
        do throws(TextFileError) {
            let text = try TextFile(path).text
            // Text copied from a web page may contain no-break spaces, which no name does.
            return text.utf8.contains(0xa0) ? text.replacing("\u{a0}", with: " ") : text
        } catch { throw CommandFailure(error) }
    }

    private static func sums(_ text: String, _ name: String) throws(CommandFailure) -> GoSum {
        do throws(GoFileError) { return try GoSum(parsing: text, file: name) } catch {
            throw CommandFailure(.badData, "\(error)")
        }
    }

    private static func module(
        _ text: String, _ name: String, workspace: GoModFile? = nil
    ) throws(CommandFailure) -> GoModFile {
        do throws(GoFileError) {
            return try GoModFile(parsing: text, file: name, workspace: workspace)
        } catch {
            throw CommandFailure(.badData, "\(error)")
        }
    }

    /// Returns whether an argument refers to an existing file or directory.
    static func exists(_ word: String) -> Bool {
        isFile(program(in: word) ?? word) && access(word, F_OK) == 0
    }

    /// Returns whether an argument is a file: a path, a name that ends like one of the go command's files, or
    /// an existing file. A single word without a dot is always an image.
    private static func isFile(_ word: String) -> Bool {
        if ["-", ".", ".."].contains(word) || ["/", "./", "../"].contains(where: word.hasPrefix) {
            return true
        }
        guard !word.contains("@") else { return false }
        let name = word.lowercased()
        if [".sum", ".mod", ".work"].contains(where: name.hasSuffix) { return true }
        if word.hasSuffix("/"), isDirectory(word) { return true }
        if WorkloadFile.kind(named: word) != nil, !word.contains(":"), word != name || name.contains("."),
            !word.contains("/") || access(word, F_OK) == 0
        {
            return true
        }
        var status = stat()
        return name.contains { $0 == "." || $0 == "/" } && stat(word, &status) == 0
            && status.st_mode & S_IFMT == S_IFREG
    }

    private enum Form { case sums, go, list }

    /// Detects the format from the file name, or else from the first line, because users save these files
    /// under other names.
    private static func form(of text: String, named name: String) -> Form {
        if name.hasSuffix(".sum") { return .sums }
        if name.hasSuffix(".mod") || name.hasSuffix(".work") { return .go }
        let first = text.split(separator: "\n").lazy.map { $0.split(whereSeparator: \.isWhitespace) }
            .first { words in words.first.map { !$0.hasPrefix("#") && !$0.hasPrefix("//") } ?? false }
        guard let words = first, words.count > 1 else { return .list }
        if words.count == 3, words[2].hasPrefix("h1:") { return .sums }
        return ["module", "go", "toolchain", "use"].contains(words[0]) ? .go : .list
    }

    private static func lines(_ text: String, _ name: String) -> [Line] {
        text.split(separator: "\n", omittingEmptySubsequences: false).enumerated().flatMap { index, line in
            let line = line.prefix { $0 != "#" }
            let words = line.split(whereSeparator: \.isWhitespace)
            // kubectl prints all images of a cluster on one line.
            let areImages = words.count > 1 && words.allSatisfy { $0.contains(":") || $0.contains("/") }
            return (areImages ? words : [line]).map(word).filter { !$0.isEmpty }
                .map { Line(name: $0, location: "\(name):\(index + 1)") }
        }
    }

    /// Extracts the name from a line. A spreadsheet may append separators for empty columns, and `go list -m
    /// all` appends the version after a space.
    private static func word(in line: Substring) -> String {
        var line = TextDecoding.trimmed(line)
        while let last = line.last, last == "," || last == ";" || last.isWhitespace { line.removeLast() }
        var words = line.split(whereSeparator: \.isWhitespace)
        if let arrow = words.firstIndex(of: "=>") {
            // Use the replacement, which is another module or a directory. A directory needs no fetch.
            words.removeFirst(arrow + 1)
            if words.count == 1 { return "" }
        }
        if words.count == 2, (try? ModuleVersion(words[1])) != nil { return words.joined(separator: "@") }
        return TextDecoding.word(line)
    }
}
