import Glibc
import GoModule
import Support

import class FoundationEssentials.FileManager

/// A bare repository that this program created, read without the machine's git configuration. All methods block.
struct GitRepository: Sendable {
    /// A file or symbolic link of a commit.
    struct Entry: Sendable {
        /// The path relative to the repository root.
        let path: [UInt8]
        let kind: ModuleFileRules.Kind
        let blob: GitObjectID
    }

    static let readTimeout = Duration.seconds(120)
    private static let archiveTimeout = Duration.seconds(1800)
    private static let outputLimit = 256 << 20

    let folder: String
    let program: GitProgram

    func create(isSHA256: Bool) throws(GitFailure) {
        // git reports the failure if the directory is still missing.
        try? FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        _ = try output(of: .initialize(isSHA256: isSHA256))
        try disableExportAttributes()
    }

    /// Disables `export-subst` and `export-ignore`, as the go command does. They would make an archive depend
    /// on the clone.
    func disableExportAttributes() throws(GitFailure) {
        mkdir(folder + "/info", 0o700)
        try Self.write(Array("* -export-subst -export-ignore\n".utf8), to: folder + "/info/attributes")
    }

    /// Replaces a file of a repository atomically.
    static func write(_ bytes: [UInt8], to path: String) throws(GitFailure) {
        do { try AtomicFile.write(bytes, to: path) } catch { throw .unable("\(error)") }
    }

    /// The output of a command that must succeed.
    func output(of command: GitCommand, limit: Int = Self.outputLimit) throws(GitFailure) -> [UInt8] {
        let (output, ending) = try program.run(command, in: folder, limit: limit, within: Self.readTimeout)
        guard ending.status == 0 else { throw GitFailure.ofClone(ending.errors) }
        return output
    }

    /// Passes the output of a command that must succeed to `take`, which returns false to stop it.
    func stream(_ command: GitCommand, to take: (UnsafeRawBufferPointer) -> Bool) throws(GitFailure) {
        let ending = try program.run(command, in: folder, within: Self.archiveTimeout, streamingTo: take)
        guard ending.status == 0 else { throw GitFailure.ofClone(ending.errors) }
    }

    /// Returns the files that a `listTree` command prints, without submodules and directories.
    func entries(_ listing: GitCommand) throws(GitFailure) -> [Entry] {
        try output(of: listing).split(separator: 0).compactMap { line -> Entry? in
            // <mode> <type> <hash>\t<path>
            guard let tab = line.firstIndex(of: 0x09) else { return nil }
            let words = line[..<tab].split(separator: 0x20)
            guard words.count == 3, words[1].elementsEqual("blob".utf8), let blob = GitObjectID(words[2])
            else { return nil }
            return Entry(
                path: Array(line[(tab + 1)...]), kind: line.starts(with: "120".utf8) ? .link : .file,
                blob: blob)
        }
    }

    /// Returns files of a commit without conversion, with nil for each file that does not exist.
    /// - Throws: `GitFailure.notFound` for a file that exceeds the size limit of a go.mod or LICENSE.
    func files(_ paths: [String], at commit: GitObjectID) throws(GitFailure) -> [[UInt8]?] {
        let found = try entries(.listTree(commit, paths: paths, isRecursive: false))
        var files: [[UInt8]?] = []
        for path in paths {
            guard let entry = found.first(where: { $0.path.elementsEqual(path.utf8) }) else {
                files.append(nil)
                continue
            }
            let limit = Int(ZipLimits.module.rootFileByteCount)
            do throws(GitFailure) { files.append(try output(of: .readBlob(entry.blob), limit: limit)) } catch
            {
                guard case .notFound = error else { throw error }
                throw .notFound("\(path) is larger than \(limit >> 20) MiB")
            }
        }
        return files
    }
}
