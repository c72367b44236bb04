import FoundationEssentials
import Glibc
import GoModule
import OCI
import Support
import Workloads

/// A file, named on the command line, that lists modules and images.
package enum SelectorFile {
    case sums(GoSum)
    case module(GoModFile)
    /// A go.work, and the go.mod files of its modules.
    case workspace(GoModFile, [GoModFile])
    /// A list with one name per line, or the images of Kubernetes manifests, compose files, quadlets or Dockerfiles.
    case list([Line])

    package struct Line: Sendable {
        package let name: String
        /// The file name and line number; nil for an argument.
        package let location: String?

        /// Whether the name is only presumed to be an image, so that it is skipped if it does not resolve.
        package let isInferred: Bool
        /// Whether container clients read the name too, as in a manifest.
        package let isForClients: Bool
        /// The `platform` of a compose service.
        package let platform: Platform?

        package init(
            name: String, location: String?, isInferred: Bool = false, isForClients: Bool = false,
            platform: Platform? = nil
        ) {
            self.name = name
            self.location = location
            self.isInferred = isInferred
            self.isForClients = isForClients
            self.platform = platform
        }

        /// Returns the warning for an inferred image that cannot be used.
        package func skipped(_ reason: String) -> SourceWarning {
            let image = name.removing(prefix: "oci:") ?? name
            return SourceWarning(.skipped, "\(location.map { "\($0): " } ?? "")skipped \(image): \(reason)")
        }

        /// Prefixes a failure that concerns this name with the name's location.
        package func failure(_ failure: CommandFailure) -> CommandFailure {
            CommandFailure(failure.status, (location.map { "\($0): " } ?? "") + failure.message)
        }
    }

    /// Returns nil if the argument is itself the name of a module or an image.
    /// - Throws: `CommandFailure` naming the file and the line that cannot be parsed. The failures of manifests and
    ///   the like are thrown by the reader's `finish`.
    package init?(_ argument: String, reader: inout WorkloadReader) throws(CommandFailure) {
        let program = try Self.program(in: argument)
        if let program, let location = Self.firstWorkload(below: argument) {
            reader.warn(
                "\(location): skipped all images below \(argument), which stands for \(program); "
                    + "name that file and the manifests as separate sources")
        }
        let argument = program ?? argument
        guard !["http://", "https://"].contains(where: argument.hasPrefix) else {
            throw CommandFailure(
                .usage, "\(argument) is a URL; name an image without its scheme, or download the list first")
        }
        guard Self.isFile(argument) else { return nil }
        let name = argument == "-" ? "standard input" : argument
        let text = Self.isDirectory(argument) ? nil : try UserFile.text(of: argument)
        let kind = text.flatMap { text in
            // A list of names may be saved as .yaml or .image.
            let named = WorkloadFile.kind(named: argument)
            let isList =
                named == .quadlet && !text.contains("[")
                || named == .yaml && !text.contains(": ") && !text.contains(":\n")
            return (isList ? nil : named) ?? WorkloadFile.kind(of: text)
        }
        guard let text, kind == nil else {
            let chartCount = reader.chartCount
            let failureCount = reader.failures.count
            let lines =
                if let kind { try reader.images(of: argument, kind) } else {
                    try reader.images(below: argument)
                }
            let problem =
                text == nil
                ? "has no go.mod, and no Kubernetes manifest, compose file, quadlet or Dockerfile that names an image"
                : "names no image of a container or a compose service"
            let message = (reader.warnings.map(\.text) + ["\(name) \(problem)"]).joined(separator: "\n")
            guard !lines.isEmpty || reader.chartCount > chartCount || reader.failures.count > failureCount
            else {
                throw CommandFailure(text == nil ? .noInput : .badData, message)
            }
            self = .list(lines)
            return
        }
        switch Self.form(of: text, named: argument.lowercased()) {
        case .sums: self = .sums(try Self.sums(text, name))
        case .list:
            let lines = Self.lines(text, name)
            // A command's input is empty if the program that should write it has failed.
            guard !lines.isEmpty || !reader.isForCommand else {
                throw CommandFailure(.badData, "\(name) names no image or module")
            }
            self = .list(lines)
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
            let modules = try file.folders.map { folder throws(CommandFailure) in
                let path = Self.path(folder + "/go.mod", beside: argument)
                return try Self.module(try UserFile.text(of: path), path, workspace: file)
            }
            self = .workspace(file, modules)
        }
    }

    /// Returns where a directory first names an image, or has something that cannot be read as it is.
    private static func firstWorkload(below directory: String) -> String? {
        do throws(CommandFailure) {
            for file in try SourceFiles(below: directory).files {
                guard let kind = try WorkloadReader.kind(of: file) else { continue }
                let workload = WorkloadFile(
                    try file.textUnlessBinary(), kind: kind, named: file.path, at: file.path,
                    environment: ProcessInfo.processInfo.environment)
                if !workload.failures.isEmpty { return file.path }
                if let image = workload.images.first { return "\(image.file ?? file.path):\(image.line)" }
            }
        } catch { return error.message }
        return nil
    }

    /// Returns the go.work or go.mod of a directory, or nil if `argument` is not the path of a directory that has
    /// one.
    private static func program(in argument: String) throws(CommandFailure) -> String? {
        guard isPath(argument) || argument.hasSuffix("/") else { return nil }
        let folder = argument.hasSuffix("/") ? argument : argument + "/"
        return try SourceFiles.firstPresent(of: ["go.work", "go.mod"].map { SourceFiles.File(folder + $0) })?
            .path
    }

    /// Returns the existing go.sum files that belong to a go.mod, a go.work or a directory that has one.
    package static func sums(beside argument: String) throws(CommandFailure) -> [GoSum] {
        guard argument != "-" else { return [] }
        let file = try program(in: argument) ?? argument
        var paths = [path("go.sum", beside: file)]
        if file.hasSuffix(".work") {
            let folders = try module(try UserFile.text(of: file), file).folders
            paths = [file + ".sum"] + folders.map { path($0 + "/go.sum", beside: file) }
        }
        var found: [GoSum] = []
        for path in paths where try UserFile.exists(path) { found.append(try sums(in: path)) }
        return found
    }

    /// Resolves a path relative to the directory of a file.
    static func path(_ path: String, beside file: String) -> String {
        path.hasPrefix("/") ? path : (file.lastIndex(of: "/").map { file[...$0] } ?? "") + path
    }

    package static func isDirectory(_ argument: String) -> Bool {
        var status = stat()
        return stat(argument, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    private static func isPath(_ argument: String) -> Bool {
        [".", ".."].contains(argument) || ["/", "./", "../"].contains(where: argument.hasPrefix)
    }

    /// Parses a file as a go.sum, regardless of its name.
    package static func sums(in path: String) throws(CommandFailure) -> GoSum {
        try sums(try UserFile.text(of: path), path)
    }

    private static func sums(_ text: String, _ name: String) throws(CommandFailure) -> GoSum {
        try CommandFailure.wrapping(.badData) { try GoSum(parsing: text, file: name) }
    }

    private static func module(_ text: String, _ name: String, workspace: GoModFile? = nil)
        throws(CommandFailure) -> GoModFile
    {
        try CommandFailure.wrapping(.badData) {
            try GoModFile(parsing: text, file: name, workspace: workspace)
        }
    }

    /// Returns whether an argument refers to an existing file or directory.
    static func exists(_ argument: String) -> Bool { isFile(argument) && access(argument, F_OK) == 0 }

    /// Returns whether an argument is a file: a path, a name that ends like one of the go command's files, or
    /// an existing file. A single word without a dot is always an image.
    private static func isFile(_ argument: String) -> Bool {
        if argument == "-" || isPath(argument) { return true }
        guard !argument.contains("@") else { return false }
        let name = argument.lowercased()
        if [".sum", ".mod", ".work"].contains(where: name.hasSuffix) { return true }
        if argument.hasSuffix("/"), isDirectory(argument) { return true }
        if let kind = WorkloadFile.kind(named: argument), kind != .quadlet, !argument.contains(":"),
            argument != name || name.contains("."),
            !argument.contains("/") || presumedType(of: argument) != nil
        {
            return true
        }
        return name.contains { $0 == "." || $0 == "/" } && presumedType(of: argument) == S_IFREG
    }

    /// A relative path into a directory that cannot be searched is taken for a file, so that reading it fails.
    private static func presumedType(of argument: String) -> mode_t? {
        do { return try UserFile.type(of: argument) } catch {
            // If the current directory is the obstacle, the argument may well be a name.
            var status = stat()
            return lstat(String(argument.prefix { $0 != "/" }), &status) == 0 ? S_IFREG : nil
        }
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
            return (areImages ? words : [line]).map(Self.name(in:)).filter { !$0.isEmpty }
                .map { Line(name: $0, location: "\(name):\(index + 1)") }
        }
    }

    /// Extracts the name from a line. A spreadsheet may append separators for empty columns, and `go list -m
    /// all` appends the version after a space.
    private static func name(in line: Substring) -> String {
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
