import Glibc
import GoModule
import Support

import class FoundationEssentials.FileManager

/// A module's directory in a git working tree, and the commit that a version is packed from: the version's
/// tag if it exists, otherwise `HEAD`. All methods block.
///
/// Content is read through a temporary bare repository that borrows the checkout's objects, so the checkout's
/// own configuration, `info/attributes` and replace refs have no effect on it.
final class GitCheckout {
    /// The maximum number of paths on one command line.
    private static let batchSize = 200

    /// The description of the commit in messages.
    let revision: String
    let isTagged: Bool
    let tree: GitModuleTree
    /// The committed go.mod.
    let goMod: [UInt8]
    private let top: String
    private let folder: String
    private let commit: GitObjectID
    private let repository: GitRepository

    /// Returns the root of the working tree that contains a directory, or nil if there is none.
    ///
    /// This does not run git: if git is missing or distrusts the checkout, ignored files must still not be
    /// packed.
    /// - Parameter path: an absolute path without symbolic links.
    static func top(above path: String) -> String? {
        var parts = path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
        while true {
            let top = "/" + parts.joined(separator: "/")
            // In a linked working tree or a submodule, .git is a file.
            if access(top + "/.git/HEAD", F_OK) == 0 { return top }
            if errno != ENOENT, access(top + "/.git", F_OK) == 0 { return top }
            if parts.popLast() == nil { return nil }
        }
    }

    /// - Parameter path: the module's directory, at or below `top`.
    /// - Throws: `GitFailure.notFound` if the module is not committed.
    init(
        _ path: String, top: String, as module: ModuleIdentity, _ program: GitProgram, in workFolder: String
    ) throws {
        let folder = String(
            decoding: path.utf8.dropFirst(top.utf8.count).drop { $0 == UInt8(ascii: "/") }, as: UTF8.self)
        let objects = String(
            decoding: try Self.output(of: .objectsFolder, top, program).dropLast(), as: UTF8.self)
        let refs = GitRefs(parsing: try Self.output(of: .listLocalRefs, top, program, accepting: 0...1))
        let tag = Self.tag(of: module, in: folder)
        let tagged = refs.commits["refs/tags/" + tag]
        let remedy =
            "Commit the module, or use --no-git to pack the directory as it is, including ignored files"
        guard let commit = tagged ?? refs.head else {
            throw GitFailure.notFound("the git checkout \(top) has no commits. \(remedy)")
        }
        let revision = (tagged == nil ? "" : "tag \(tag), ") + "commit \(commit.text.prefix(12))"
        var template = Array("\(workFolder)/edgenode-publish.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw GitFailure.unable("failed to write to \(workFolder): \(String(cString: strerror(errno)))")
        }
        let name = String(decoding: template.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        let repository = GitRepository(folder: name, program: program)
        let tree: GitModuleTree
        let goMod: [UInt8]
        do {
            try repository.create(isSHA256: refs.isSHA256)
            let alternate = objects.utf8.first == UInt8(ascii: "/") ? objects : top + "/" + objects
            try GitRepository.write(Array("\(alternate)\n".utf8), to: name + "/objects/info/alternates")
            let file = folder.isEmpty ? "go.mod" : folder + "/go.mod"
            // git archive skips a .gitattributes that a partial clone lacks; reading it here fails instead.
            guard let found = try repository.files([file] + Self.attributeFiles(above: folder), at: commit)[0]
            else { throw GitFailure.notFound("\(revision) has no \(QuotedText(file)). \(remedy)") }
            (tree, goMod) = (try GitModuleTree(folder, at: commit, in: repository), found)
        } catch {
            try? FileManager.default.removeItem(atPath: name)
            throw error
        }
        (self.top, self.folder, self.commit, self.repository) = (top, folder, commit, repository)
        (self.revision, self.isTagged, self.tree, self.goMod) = (revision, tagged != nil, tree, goMod)
    }

    deinit { try? FileManager.default.removeItem(atPath: repository.folder) }

    /// Returns the tag under which the go command looks for a version. It excludes a major version
    /// subdirectory.
    private static func tag(of module: ModuleIdentity, in folder: String) -> String {
        var parts = folder.split(separator: "/").map(String.init)
        if let last = parts.last, "/" + last == String(module.path.majorSuffix) { parts.removeLast() }
        return (parts + [module.version.text]).joined(separator: "/")
    }

    private static func attributeFiles(above folder: String) -> [String] {
        let parts = folder.split(separator: "/").map(String.init)
        return parts.indices.map { (parts[..<$0] + [".gitattributes"]).joined(separator: "/") }
    }

    // MARK: the working tree

    /// The module's files that were modified, deleted or added to the index since the commit.
    func changedFiles() throws -> [[UInt8]] {
        let members = Set(members(of: tree.files))
        var changed = try differingFiles(tree.entries.filter { members.contains(tree.name(of: $0)) })
        // Line endings, filters and sparse checkouts can make unmodified files differ.
        if !changed.isEmpty {
            let confirmed = Set(try names(.listChangedFiles(since: commit, in: pathspec)))
            changed.removeAll { !confirmed.contains($0) }
        }
        let committed = Set(tree.entries.map(tree.name))
        let added = try names(.listTrackedFiles(in: pathspec)).filter { !committed.contains($0) }
        return changed + moduleFiles(among: added.filter(isRegularFile))
    }

    /// Files that git neither tracks nor ignores, and that would belong to the module.
    func untrackedFiles() throws -> [[UInt8]] {
        let committed = Set(tree.entries.map(tree.name))
        let names = try names(.listUntrackedFiles(in: pathspec))
        return moduleFiles(among: names.filter { !committed.contains($0) && isRegularFile($0) })
    }

    private var pathspec: [String] { folder.isEmpty ? [] : [folder] }

    private func localPath(_ name: [UInt8]) -> String {
        top + "/" + String(decoding: tree.prefix + name, as: UTF8.self)
    }

    private func isRegularFile(_ name: [UInt8]) -> Bool {
        var status = stat()
        return lstat(localPath(name), &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    /// Returns the names of `files` without nested modules and vendored packages. An invalid name is reported
    /// when the module is packed, not here.
    private func members(of files: [ModuleFileRules.File]) -> [[UInt8]] {
        (try? ModuleFileRules.members(of: files, goMod: goMod)) ?? files.map(\.name)
    }

    /// Returns the uncommitted files among `names` that would belong to the module.
    private func moduleFiles(among names: [[UInt8]]) -> [[UInt8]] {
        guard !names.isEmpty else { return [] }
        let wanted = Set(names)
        let committed = tree.files.filter { !wanted.contains($0.name) }
        return members(of: committed + names.map { ModuleFileRules.File(name: $0, kind: .file) })
            .filter(wanted.contains)
    }

    /// Returns the names of the entries whose files in the working tree differ from their blobs.
    private func differingFiles(_ entries: [GitRepository.Entry]) throws -> [[UInt8]] {
        let present = entries.filter { isRegularFile(tree.name(of: $0)) }
        var equal: Set<[UInt8]> = []
        for batch in present.batches(of: Self.batchSize) {
            let hashes = try repository.output(of: .hashFiles(batch.map { localPath(tree.name(of: $0)) }))
            for (entry, hash) in zip(batch, Lines(hashes)) where entry.blob == GitObjectID(hash) {
                equal.insert(entry.path)
            }
        }
        return entries.filter { !equal.contains($0.path) }.map(tree.name)
    }

    /// Returns the paths that a command lists, relative to the module's directory.
    private func names(_ command: GitCommand) throws -> [[UInt8]] {
        try Self.output(of: command, top, repository.program).split(separator: 0)
            .map { Array($0.dropFirst(tree.prefix.count)) }
    }

    private static func output(
        of command: GitCommand, _ top: String, _ program: GitProgram,
        accepting statuses: ClosedRange<Int> = 0...0
    ) throws -> [UInt8] {
        let (output, ending) = try program.run(
            command, in: top, limit: 256 << 20, within: GitRepository.readTimeout)
        guard statuses.contains(ending.status) else { throw GitFailure.ofClone(ending.errors) }
        return output
    }
}
