import Glibc
import GoModule
import PullThrough
import Support

import class FoundationEssentials.FileManager

/// An unpublished module in a local directory.
package struct ModuleDirectory: Sendable {
    package enum Failure: Error, Equatable, CustomStringConvertible {
        /// The directory cannot be packed as a module.
        case unfit(String)
        case unreadable(String)

        package var description: String {
            switch self {
            case .unfit(let reason), .unreadable(let reason): reason
            }
        }

        init(_ failure: GitFailure) {
            if case .notFound(let reason) = failure {
                self = .unfit(reason)
                return
            }
            let reason = failure == .notInstalled ? "git is not installed" : "\(failure)"
            let remedy =
                reason.contains("dubious ownership")
                ? "If you trust the checkout, run: git config --global --add safe.directory PATH"
                : "To pack the directory as it is, including ignored files, use --no-git"
            self = .unreadable("cannot read the git checkout: \(reason). \(remedy)")
        }
    }

    /// A module zip and a list of its contents. File names are relative to the module's directory.
    package struct Package: Sendable {
        /// The zip, in an unlinked temporary file.
        package let zip: FileSlice
        /// The tag or commit that was packed; nil if git was not used.
        package let revision: String?
        package let files: [String]
        /// The subset of `files` that was read from the directory instead of from git.
        package let localFiles: [String]
        /// Files that were left out although git does not ignore them.
        package let untrackedFiles: [String]
    }

    private static let versionControl: Set = [".git", ".hg", ".svn", ".bzr"]

    private let path: String
    private let module: ModuleIdentity
    private let usesGit: Bool
    private let included: [String]

    /// - Parameters:
    ///   - usesGit: if false, the directory is packed as it is, even inside a git checkout.
    ///   - included: files and directories, relative to `path`, whose uncommitted contents are packed too.
    package init(
        _ path: String, as module: ModuleIdentity, usesGit: Bool = true, including included: [String] = []
    ) {
        (self.path, self.module, self.usesGit, self.included) = (path, module, usesGit, included)
    }

    /// Builds the module's zip: from the commit inside a git checkout, otherwise from the files in the
    /// directory.
    /// - Parameter workFolder: a directory with space for the zip.
    /// - Throws: `Failure`
    package func pack(in workFolder: String) async throws -> Package {
        guard let resolved = realpath(path, nil) else {
            throw Failure.unreadable("\(path) is not a readable directory")
        }
        let root = String(cString: resolved)
        free(resolved)
        guard usesGit, let top = GitCheckout.top(above: root) else {
            return try await FileBytes.onThread { try packFolder(root, in: workFolder) }
        }
        let program = GitProgram()
        let result: Result<Package, any Error>
        do {
            result = .success(
                try await FileBytes.onThread {
                    let checkout = try GitCheckout(root, top: top, as: module, program, in: workFolder)
                    return try packCheckout(checkout, root, in: workFolder)
                })
        } catch let failure as GitFailure {
            result = .failure(Failure(failure))
        } catch {
            result = .failure(error)
        }
        await program.close()
        return try result.get()
    }

    private func packFolder(_ root: String, in workFolder: String) throws -> Package {
        let members = try members(of: try files(at: "", in: root), goMod: localGoMod(root))
        let zip = try zip(adding: members, from: root, in: workFolder) { _ in }
        let names = Self.texts(members)
        return Package(zip: zip, revision: nil, files: names, localFiles: names, untrackedFiles: [])
    }

    private func packCheckout(_ checkout: GitCheckout, _ root: String, in workFolder: String) throws
        -> Package
    {
        let paths = try included.map { try normalized($0) }
        func isIncluded(_ name: [UInt8]) -> Bool {
            paths.contains { $0.isEmpty || name.elementsEqual($0.utf8) || name.starts(with: "\($0)/".utf8) }
        }
        let changed = try checkout.changedFiles()
        let uncommitted = changed.filter { !isIncluded($0) }
        guard uncommitted.isEmpty else {
            let names = uncommitted.prefix(5).map { "\(QuotedText($0))" }.joined(separator: ", ")
            let more = uncommitted.count > 5 ? " and \(uncommitted.count - 5) more" : ""
            let remedy =
                checkout.isTagged
                ? "Check out that tag without changes, or publish another version" : "Commit the changes"
            throw Failure.unfit(
                "tracked files differ from \(checkout.revision): \(names)\(more). \(remedy). "
                    + "To pack a changed file as it is, use --include PATH")
        }
        // An unchanged file comes from git even in an included directory, because its checked-out form
        // depends on the machine.
        let replaced = Set(changed)
        let committed = checkout.tree.files.filter { !replaced.contains($0.name) }
        var taken = Set(checkout.tree.entries.map(checkout.tree.name)).subtracting(replaced)
        var local: [ModuleFileRules.File] = []
        for path in paths { local += try files(at: path, in: root).filter { taken.insert($0.name).inserted } }
        let localNames = Set(local.map(\.name))
        let members = try members(
            of: committed.filter { !localNames.contains($0.name) } + local,
            goMod: localNames.contains(Array("go.mod".utf8)) ? localGoMod(root) : checkout.goMod)
        let localMembers = members.filter(localNames.contains)
        let zip = try zip(adding: localMembers, from: root, in: workFolder) { writer in
            try checkout.tree.write(members.filter { !localNames.contains($0) }, of: module, to: &writer)
        }
        return Package(
            zip: zip, revision: checkout.revision, files: Self.texts(members),
            localFiles: Self.texts(localMembers),
            untrackedFiles: Self.texts(try checkout.untrackedFiles().filter { !isIncluded($0) }))
    }

    private static func texts(_ names: [[UInt8]]) -> [String] {
        names.map { String(decoding: $0, as: UTF8.self) }.sorted()
    }

    /// Returns an included path without `.` and empty elements; empty for the module's directory itself.
    private func normalized(_ path: String) throws(Failure) -> String {
        let parts = path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
        guard !parts.isEmpty, path.utf8.first != UInt8(ascii: "/"), !parts.contains("..") else {
            throw .unfit(
                "--include \(QuotedText(path)): expected a file or directory relative to the module directory"
            )
        }
        return parts.filter { $0 != "." }.joined(separator: "/")
    }

    private func members(of files: [ModuleFileRules.File], goMod: [UInt8]?) throws(Failure) -> [[UInt8]] {
        do throws(ModuleFileRules.Refusal) {
            return try ModuleFileRules.members(of: files, goMod: goMod)
        } catch {
            throw .unfit("\(error)")
        }
    }

    private func localGoMod(_ root: String) -> [UInt8]? {
        FileManager.default.contents(atPath: root + "/go.mod").map { Array($0) }
    }

    /// Writes a zip with the files that `begin` adds, followed by the local files in `names`.
    private func zip(
        adding names: [[UInt8]], from root: String, in workFolder: String,
        begin: (inout ModuleZipWriter) throws -> Void
    ) throws -> FileSlice {
        do {
            let zip = try ModuleZipWriter.unnamedFile(in: workFolder)
            var writer = ModuleZipWriter(module, to: zip.descriptor)
            try begin(&writer)
            for name in names {
                let file = root + "/" + String(decoding: name, as: UTF8.self)
                guard let bytes = FileManager.default.contents(atPath: file) else {
                    throw Failure.unreadable("failed to read \(file)")
                }
                try writer.add(Array(bytes), as: name)
            }
            try writer.finish()
            return FileSlice(file: zip, range: 0..<writer.byteCount)
        } catch let failure as ModuleZipWriter.Failure {
            if case .tooLarge(let reason) = failure { throw Failure.unfit(reason) }
            throw Failure.unreadable("\(workFolder): \(failure)")
        }
    }

    /// Returns the file `name`, or all files below that directory, without version control metadata.
    private func files(at name: String, in root: String) throws(Failure) -> [ModuleFileRules.File] {
        let full = name.isEmpty ? root : root + "/" + name
        var status = stat()
        guard lstat(full, &status) == 0 else {
            throw .unreadable("failed to read \(full): \(String(cString: strerror(errno)))")
        }
        let type = status.st_mode & S_IFMT
        guard type == S_IFDIR || name.isEmpty else {
            let kind: ModuleFileRules.Kind = type == S_IFREG ? .file : type == S_IFLNK ? .link : .other
            return [ModuleFileRules.File(name: Array(name.utf8), kind: kind)]
        }
        guard let children = try? FileManager.default.contentsOfDirectory(atPath: full) else {
            throw .unreadable("\(full) is not a readable directory")
        }
        var found: [ModuleFileRules.File] = []
        for child in children.sorted() where !Self.versionControl.contains(child) {
            found += try files(at: name.isEmpty ? child : name + "/" + child, in: root)
        }
        return found
    }
}
