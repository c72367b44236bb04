import GoModule

/// The files of a module's directory in one commit. The node's git source and `edgenode publish` both pack
/// modules with it, by the rules of the go command. All methods block.
struct GitModuleTree: Sendable {
    static let license = Array("LICENSE".utf8)

    private let repository: GitRepository
    private let commit: GitObjectID
    private let folder: String
    /// The directory with a trailing slash; empty for the repository root.
    let prefix: [UInt8]
    let entries: [GitRepository.Entry]
    /// The LICENSE in the repository root, which a module in a subdirectory inherits unless it has its own.
    private let inheritedLicense: [UInt8]?

    /// Returns the command that lists the directory.
    static func listing(of folder: String, at commit: GitObjectID) -> GitCommand {
        .listTree(commit, paths: folder.isEmpty ? [] : [folder + "/"], isRecursive: true)
    }

    /// - Parameter folder: the directory relative to the repository root; empty for the root itself.
    init(_ folder: String, at commit: GitObjectID, in repository: GitRepository) throws(GitFailure) {
        (self.repository, self.commit, self.folder) = (repository, commit, folder)
        let prefix: [UInt8] = folder.isEmpty ? [] : Array("\(folder)/".utf8)
        let entries = try repository.entries(Self.listing(of: folder, at: commit))
        let ownLicense = prefix + Self.license
        if folder.isEmpty || entries.contains(where: { $0.path == ownLicense }) {
            inheritedLicense = nil
        } else {
            inheritedLicense = try repository.files(["LICENSE"], at: commit)[0]
        }
        (self.prefix, self.entries) = (prefix, entries)
    }

    /// Returns an entry's path relative to the module's directory.
    func name(of entry: GitRepository.Entry) -> [UInt8] { Array(entry.path.dropFirst(prefix.count)) }

    /// The input for `ModuleFileRules`, including an inherited LICENSE.
    var files: [ModuleFileRules.File] {
        let own = entries.map { ModuleFileRules.File(name: name(of: $0), kind: $0.kind) }
        return inheritedLicense == nil ? own : own + [ModuleFileRules.File(name: Self.license, kind: .file)]
    }

    /// Adds `members`, a subset of `files`, to a zip, converted according to the commit's `.gitattributes`.
    /// - Throws: `GitFailure.notFound` if they exceed the limits of a module.
    func write(
        _ members: [[UInt8]], of module: ModuleIdentity, to writer: inout ModuleZipWriter
    ) throws(GitFailure) {
        var missing = Set(members)
        let license = inheritedLicense.flatMap { missing.remove(Self.license) == nil ? nil : $0 }
        var archive = GitArchive()
        var isWanted = false
        var refusal: ModuleZipWriter.Failure?
        do throws(GitFailure) {
            try repository.stream(.archive(commit, paths: folder.isEmpty ? [] : [folder])) { bytes in
                do throws(ModuleZipWriter.Failure) {
                    return try archive.receive(bytes) { part throws(ModuleZipWriter.Failure) in
                        switch part {
                        case .file(let path, let size):
                            let name = Array(path.dropFirst(prefix.count))
                            isWanted = path.starts(with: prefix) && missing.remove(name) != nil
                            if isWanted { try writer.begin(name, size: size) }
                        case .bytes(let bytes, let isLast):
                            if isWanted { try writer.add(bytes, isLast: isLast) }
                        }
                    }
                } catch {
                    refusal = error
                    return false
                }
            }
        } catch {
            throw refusal.map { GitFailure($0, writing: module) } ?? error
        }
        guard missing.isEmpty else {
            throw .unable("\(module): git archive omitted files (missing: \(missing.count))")
        }
        guard let license else { return }
        do throws(ModuleZipWriter.Failure) { try writer.add(license, as: Self.license) } catch {
            throw GitFailure(error, writing: module)
        }
    }
}

extension GitFailure {
    init(_ failure: ModuleZipWriter.Failure, writing module: ModuleIdentity) {
        switch failure {
        case .tooLarge: self = .notFound("\(module) is not a valid module: \(failure)")
        case .unwritable: self = .unable("\(module): \(failure)")
        }
    }
}
