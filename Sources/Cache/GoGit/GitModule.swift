import GoModule
import GoProxyCore
import Support

/// The properties of a commit from which versions are derived.
struct GitCommit: Sendable, Equatable {
    let hash: GitObjectID
    /// The committer time (not the author time), in seconds since 1970.
    let time: Int64
    /// All tags on the commit, sorted by name.
    let tags: [String]

    /// The abbreviated hash used in pseudo-versions.
    var short: Substring { hash.text.prefix(12) }
}

/// A resolved version and the commit that it refers to.
struct GitRevision: Sendable {
    let version: ModuleVersion
    let commit: GitCommit
    /// The module's directory in the commit; empty for the repository root.
    let folder: String
    /// The module's go.mod; nil if there is none.
    let goMod: [UInt8]?
    /// The full name of the requested branch or tag.
    var ref: String?
}

/// Resolves the versions of one module in a repository, by the rules that the go command uses when it fetches
/// from version control (golang.org/ref/mod, "Module paths and versions in version control" and
/// "Pseudo-versions").
struct GitModule: Sendable {
    let module: RepositoryModule
    let clone: GitClone
    let refs: GitRefs
    /// The throttle and the timeout for any fetch that resolving needs.
    var pace: GitThrottle?
    let timeout: Duration

    // MARK: lists

    /// Returns all tagged versions, sorted.
    func versions() async throws(GitFailure) -> [ModuleVersion] {
        if module.path.text.hasPrefix("gopkg.in/"), module.path.text.hasSuffix("-unstable") { return [] }
        var list: [ModuleVersion] = []
        var incompatible: [ModuleVersion] = []
        for tag in refs.tags(module.tagPrefix) {
            guard let version = canonical(tag.name), !version.isPseudo else { continue }
            if module.path.admits(version) {
                list.append(version)
            } else if module.folder.isEmpty, module.majorSuffix.isEmpty {
                incompatible.append(version)
            }
        }
        list.sort()
        guard !incompatible.isEmpty else { return list }
        // Once a module has adopted go.mod, its incompatible versions are not listed.
        if let last = list.last, try await hasGoMod(last) { return list }
        let majors = Dictionary(grouping: incompatible.sorted(), by: \.major)
        var kept: [ModuleVersion] = []
        for versions in majors.values {
            guard let last = versions.last, try await !hasGoMod(last) else { continue }
            kept += versions.compactMap { try? ModuleVersion($0.text + "+incompatible") }
        }
        return list + kept.sorted()
    }

    private func hasGoMod(_ version: ModuleVersion) async throws(GitFailure) -> Bool {
        // A tag may point at a tree or a blob.
        guard let target = refs.commits["refs/tags/\(version)"], let commit = try await commit(target) else {
            return false
        }
        return try await files(["go.mod"], at: commit.hash)[0] != nil
    }

    /// Returns the version of one of this module's tags, if the tag is exactly a canonical version.
    private func canonical(_ tag: String) -> ModuleVersion? {
        guard tag.hasPrefix(module.tagPrefix),
            let version = try? ModuleVersion(tag.dropFirst(module.tagPrefix.count)),
            !version.isIncompatible
        else { return nil }
        return version
    }

    /// Returns the version that a tag is equivalent to, such as v1.2.3 for `v1.2.3+build`.
    private func equivalent(_ tag: String) -> (version: ModuleVersion, isCanonical: Bool)? {
        guard tag.hasPrefix(module.tagPrefix) else { return nil }
        if let whole = try? ModuleVersion(tag), whole.isPseudo { return nil }
        let text = tag.dropFirst(module.tagPrefix.count)
        let core = text.prefix { $0 != "+" }
        guard SemanticVersion(text) != nil, let version = try? ModuleVersion(core) else { return nil }
        return (version, core.count == text.count)
    }

    // MARK: single versions

    /// Resolves `HEAD`.
    func latest() async throws(GitFailure) -> GitRevision {
        guard let head = refs.head, let commit = try await commit(head) else {
            throw .notFound("\(clone.remote) has no commits")
        }
        var revision = try await resolve(commit, tag: nil, asked: "")
        revision.ref = "HEAD"
        return revision
    }

    /// Resolves a version, tag, branch or commit.
    func revision(_ asked: String) async throws(GitFailure) -> GitRevision {
        let (hash, ref) = try find(name(asked))
        guard let commit = try await commit(hash) else {
            throw .notFound("\(module.path)@\(asked): unknown revision \(QuotedText(name(asked)))")
        }
        let tag = ref.flatMap { $0.hasPrefix("refs/tags/") ? String($0.dropFirst(10)) : nil }
        var revision = try await resolve(commit, tag: tag, asked: asked)
        revision.ref = ref
        return revision
    }

    /// Returns the tag or commit that a version refers to in the repository. Any other query is returned
    /// unchanged.
    private func name(_ asked: String) -> String {
        guard SemanticVersion(asked) != nil else { return asked }
        if let version = try? ModuleVersion(asked), let pseudo = PseudoVersion(version) {
            return pseudo.revision
        }
        return module.tagPrefix + (asked.hasSuffix("+incompatible") ? String(asked.dropLast(13)) : asked)
    }

    /// - Returns: the hash, and the full ref if `name` is a branch or tag.
    private func find(_ name: String) throws(GitFailure) -> (hash: GitObjectID, ref: String?) {
        for ref in ["refs/tags/\(name)", "refs/heads/\(name)"] + (name == "HEAD" ? ["HEAD"] : []) {
            if let hash = refs.commits[ref] { return (hash, ref) }
        }
        guard let digits = GitObjectID(name.utf8)
        else { throw .notFound("\(module.path): unknown revision \(QuotedText(name))") }
        let named = refs.commits.filter { $0.value.text.hasPrefix(name) }
        guard Set(named.values).count < 2 else {
            throw .notFound("\(module.path): ambiguous revision \(name)")
        }
        return (named.values.first ?? digits, nil)
    }

    /// Looks up a commit by its full or abbreviated hash. Returns nil if there is none.
    func commit(_ hash: GitObjectID) async throws(GitFailure) -> GitCommit? {
        let line = try await clone.read(.describe(hash), mayLack: !refs.commits.values.contains(hash))
        let words = String(decoding: line ?? [], as: UTF8.self).split { $0 == " " || $0 == "\n" }
        guard words.count == 2, let hash = GitObjectID(words[0].utf8), let time = Int64(words[1]) else {
            return nil
        }
        return GitCommit(hash: hash, time: time, tags: refs.tags(at: hash))
    }

    /// - Parameters:
    ///   - tag: the tag by which the commit was found.
    ///   - asked: the requested version or query; empty for the latest version.
    private func resolve(_ commit: GitCommit, tag: String?, asked: String) async throws(GitFailure)
        -> GitRevision
    {
        let home = try await home(at: commit)
        let wanted = try? ModuleVersion(asked)
        if let wanted, wanted.isPseudo {
            let revision = try await checked(wanted, commit, home, wanted: wanted)
            try await validate(wanted, commit)
            return revision
        }
        if let tag, let found = equivalent(tag), found.isCanonical,
            let revision = try? await checked(found.version, commit, home, wanted: wanted)
        {
            return revision
        }
        var highest: ModuleVersion?
        var base: ModuleVersion?
        let retracted = try await retractions()
        func isRetracted(_ version: ModuleVersion) -> Bool { retracted.contains { $0.contains(version) } }
        for tag in commit.tags {
            guard let found = equivalent(tag) else { continue }
            if let sought = SemanticVersion(asked), let version = SemanticVersion(found.version.text),
                SemanticVersion.compare(version, sought) == 0
            {
                if found.isCanonical { return try await checked(found.version, commit, home, wanted: wanted) }
                base = found.version
            }
            guard found.isCanonical, highest.map({ $0 < found.version }) ?? true, !isRetracted(found.version)
            else {
                continue
            }
            if try await isAllowed(found.version, commit, home, wanted) { highest = found.version }
        }
        if let highest { return try await checked(highest, commit, home, wanted: wanted) }
        if base == nil {
            for version in try await tagged(before: commit).sorted(by: >) where !isRetracted(version) {
                guard try await isAllowed(version, commit, home, wanted) else { continue }
                base = version
                break
            }
        }
        let text = PseudoVersion.text(
            after: base, major: module.major, time: commit.time, revision: commit.short)
        guard let version = try? ModuleVersion(text) else {
            throw .notFound("\(module.path): \(text) is not a valid version")
        }
        return try await checked(version, commit, home, wanted: wanted)
    }

    /// Returns the tagged versions that a commit descends from.
    private func tagged(before commit: GitCommit) async throws(GitFailure) -> [ModuleVersion] {
        let lines = try await clone.read(.listTags(reachableFrom: commit.hash))
        return (lines ?? []).split(separator: UInt8(ascii: "\n")).compactMap { line in
            equivalent(String(decoding: line.dropFirst(10), as: UTF8.self))?.version
        }
    }

    /// Validates a version of a commit for this module, and adds `+incompatible` if it is required.
    private func checked(
        _ version: ModuleVersion, _ commit: GitCommit, _ home: Home, wanted: ModuleVersion?
    ) async throws(GitFailure) -> GitRevision {
        let core = version.tagText
        let wantedCore = wanted?.tagText
        func refused(_ reason: String) -> GitFailure { .notFound("\(module.path)@\(version): \(reason)") }
        var text = core == wantedCore ? wanted?.text ?? core : version.text
        guard let plain = try? ModuleVersion(core) else { throw refused("not a valid version") }
        if !module.path.admits(plain) {
            guard try await allowsIncompatible(plain, commit, home, wanted) else {
                throw refused(
                    module.majorSuffix.isEmpty
                        ? "the module has a go.mod file, so its path must end in /\(plain.major)"
                        : "the module path ends in \(module.majorSuffix), so the major version must match"
                )
            }
            text = core + "+incompatible"
        } else if text.hasSuffix("+incompatible") {
            throw refused("+incompatible is not allowed for major version \(plain.major)")
        }
        if let wantedCore, wantedCore != core { throw refused("\(wantedCore) is not a tag") }
        guard let version = try? ModuleVersion(text) else { throw refused("not a valid version") }
        return GitRevision(version: version, commit: commit, folder: home.folder, goMod: home.goMod)
    }

    private func isAllowed(
        _ version: ModuleVersion, _ commit: GitCommit, _ home: Home, _ wanted: ModuleVersion?
    ) async throws(GitFailure) -> Bool {
        if module.path.admits(version) { return true }
        return try await allowsIncompatible(version, commit, home, wanted)
    }

    /// Returns whether a module without a major version suffix may have this major version above 1. The
    /// commit must predate the module's go.mod.
    private func allowsIncompatible(
        _ version: ModuleVersion, _ commit: GitCommit, _ home: Home, _ wanted: ModuleVersion?
    ) async throws(GitFailure) -> Bool {
        guard module.folder.isEmpty, module.majorSuffix.isEmpty, !home.hasGoMod else { return false }
        // Earlier Go releases did not check the major version subdirectory.
        if wanted?.isIncompatible == true { return true }
        return try await files(["\(version.major)/go.mod"], at: commit.hash)[0] == nil
    }

    // MARK: go.mod

    /// The location of the module in a commit.
    private struct Home {
        let folder: String
        let goMod: [UInt8]?
        var hasGoMod: Bool { goMod != nil }
    }

    private func home(at commit: GitCommit) async throws(GitFailure) -> Home {
        let file = module.tagPrefix + "go.mod"
        let majorFile = module.majorFolder.map { $0 + "/go.mod" }
        let found = try await files([file] + (majorFile.map { [$0] } ?? []), at: commit.hash)
        func refused(_ reason: String) -> GitFailure {
            .notFound("\(module.path): \(reason) at revision \(commit.short)")
        }
        let declared = found[0].map(RepositoryModule.declared) ?? ""
        let isOwn = found[0] != nil && module.accepts(declared: declared)
        if let majorFile, let folder = module.majorFolder, let other = found[1] {
            let declared = RepositoryModule.declared(in: other)
            let isMajors = module.accepts(declared: declared)
            if isOwn, isMajors {
                throw refused("both \(file) and \(majorFile) declare the major version \(module.majorSuffix)")
            }
            guard isMajors else { throw refused("\(majorFile) declares the module \(QuotedText(declared))") }
            return Home(folder: folder, goMod: other)
        }
        if isOwn { return Home(folder: module.folder, goMod: found[0]) }
        if found[0] != nil { throw refused("\(file) declares the module \(QuotedText(declared))") }
        guard module.folder.isEmpty, module.majorSuffix.isEmpty || module.majorSuffix.hasPrefix(".") else {
            throw refused("there is no \(file)" + (majorFile.map { " and no \($0)" } ?? ""))
        }
        return Home(folder: "", goMod: nil)
    }

    /// Returns the retractions of the newest release.
    private func retractions() async throws(GitFailure) -> [GoModFile.Retraction] {
        let versions = try await versions().filter { !$0.isIncompatible }
        guard let newest = versions.last(where: { !$0.isPrerelease }) ?? versions.last,
            let hash = refs.commits["refs/tags/\(module.tagPrefix)\(newest)"],
            let commit = try await commit(hash),
            let file = try? await home(at: commit).goMod
        else { return [] }
        return await MemoryBudget.parsing.run(inputSize: Int64(file.count)) {
            await GoModFile.retractions(in: file)
        }
    }

    /// Waits until a part of a commit can be read.
    func provide(_ part: GitContents.Part, of commit: GitObjectID) async throws(GitFailure) {
        try await clone.contents.provide(part, of: [commit], pace: pace, within: timeout)
    }

    /// Returns files of a commit without conversion, with nil for each file that does not exist.
    func files(_ paths: [String], at commit: GitObjectID) async throws(GitFailure) -> [[UInt8]?] {
        try await provide(.files(paths), of: commit)
        return try await clone.onThread { [clone] () throws(GitFailure) in
            try clone.repository.files(paths, at: commit)
        }
    }

    // MARK: pseudo-versions

    /// - Throws: `GitFailure.notFound` if the go command would reject the version for that commit.
    private func validate(_ version: ModuleVersion, _ commit: GitCommit) async throws(GitFailure) {
        func refused(_ reason: String) -> GitFailure {
            .notFound("\(module.path)@\(version): invalid pseudo-version: \(reason)")
        }
        guard let pseudo = PseudoVersion(version) else { return }
        guard pseudo.revision == commit.short else {
            throw refused("the revision must be written as \(commit.short)")
        }
        let time = PseudoVersion.timestamp(commit.time)
        guard pseudo.timestamp == time else { throw refused("the commit timestamp is \(time)") }
        let base: ModuleVersion?
        do throws(ModuleVersionError) { base = try pseudo.base() } catch { throw refused(error.reason) }
        guard let base else {
            if module.major.isEmpty, version.major == "v1" {
                throw refused("a pseudo-version that is not based on a tag must begin with v0")
            }
            return
        }
        let core = base.tagText
        guard !commit.tags.contains(module.tagPrefix + core) else {
            throw refused("the commit has the tag \(module.tagPrefix + core); request that version instead")
        }
        let before = refs.tags(module.tagPrefix + core).filter { tag in
            guard let found = SemanticVersion(tag.name.dropFirst(module.tagPrefix.count)),
                let sought = SemanticVersion(core)
            else { return false }
            return SemanticVersion.compare(found, sought) == 0
        }
        guard !before.isEmpty else { throw refused("there is no tag \(module.tagPrefix + core)") }
        for tag in before {
            if try await clone.read(.isAncestor(tag.commit, of: commit.hash)) != nil { return }
        }
        throw refused("the commit does not descend from \(module.tagPrefix + core)")
    }
}
