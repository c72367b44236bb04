import FoundationEssentials
import Glibc
import Support
import Workloads

/// The files of one source: a single file, or those in a directory and below it.
struct SourceFiles {
    struct File {
        /// The path as the user would write it.
        let path: String
        /// The absolute path without symbolic links, by which references to the file are recognized.
        let realPath: String

        var name: String { path.split(separator: "/").last.map(String.init) ?? path }
        var directory: String { path.contains("/") ? SelectorFile.path("", beside: path) : "./" }

        init(_ path: String) {
            self.path = path
            realPath = SourceFiles.realPath(path)
        }

        func sibling(_ path: String) -> File { File(SelectorFile.path(path, beside: self.path)) }

        func exists() throws(CommandFailure) -> Bool { try UserFile.exists(path) }

        func textIfPresent() throws(CommandFailure) -> String? {
            try exists() ? try UserFile.text(of: path) : nil
        }

        /// Returns an empty text for a file that is not text.
        func textUnlessBinary() throws(CommandFailure) -> String {
            let bytes = try UserFile.bytes(of: path)
            return (try? TextDecoding.decode(bytes)) ?? ""
        }

        /// Returns the files in this directory and below it, or none if there is no such directory.
        func filesBelow() throws(CommandFailure) -> [File] {
            try UserFile.type(of: path) == S_IFDIR ? try SourceFiles(below: path).files : []
        }

        /// Returns whether one of the real paths is that of this file or of a directory above it.
        func isCovered(by paths: Set<String>) -> Bool {
            paths.contains(realPath)
                || realPath.indices.contains {
                    realPath[$0] == "/" && paths.contains(String(realPath[..<$0]))
                }
        }
    }

    private static let entryLimit = 10_000

    private(set) var files: [File] = []
    /// The real paths of the directories. It is empty for a single file.
    private(set) var directories: Set<String> = []
    private(set) var brokenLinks: [String] = []

    init(file: String) { files = [File(file)] }

    /// Hidden entries are skipped, and symbolic links are followed.
    init(below directory: String) throws(CommandFailure) {
        var count = 0
        var waiting = [directory.hasSuffix("/") ? directory : directory + "/"]
        while let folder = waiting.popLast() {
            guard directories.insert(Self.realPath(folder)).inserted else { continue }
            guard let names = try? FileManager.default.contentsOfDirectory(atPath: folder) else {
                throw CommandFailure(.noInput, "\(folder): the directory cannot be read")
            }
            count += names.count
            guard count <= Self.entryLimit else {
                throw CommandFailure(
                    .usage, "\(directory) has more than \(Self.entryLimit) entries; name a smaller directory")
            }
            for name in names.sorted() where !name.hasPrefix(".") {
                let file = File(folder + name)
                switch try UserFile.type(of: file.path) {
                case S_IFDIR: waiting.append(file.path + "/")
                case nil: brokenLinks.append(file.path)
                default: files.append(file)
                }
            }
        }
    }

    /// Returns the first of the files that exists.
    static func firstPresent(of files: [File]) throws(CommandFailure) -> File? {
        for file in files where try file.exists() { return file }
        return nil
    }

    /// Returns the path itself if it does not exist.
    private static func realPath(_ path: String) -> String {
        guard let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }
}
