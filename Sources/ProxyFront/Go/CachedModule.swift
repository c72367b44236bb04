import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support

/// The cached files of a module, used to answer queries while the upstream is unreachable. Like the go
/// command's own module cache, it offers only versions that are available.
struct CachedModule: Sendable {
    let path: ModulePath
    /// The versions with a cached zip (sorted), a cached `go.mod` (sorted), and a cached `.info`.
    private(set) var zips: [ModuleVersion] = []
    private(set) var mods: [ModuleVersion] = []
    private var infos: Set<ModuleVersion> = []
    private let coordinator: FetchCoordinator

    /// - Parameter admits: whether the client may read a file.
    init(
        _ path: ModulePath, in coordinator: FetchCoordinator, admits: @Sendable (Reference) -> Bool
    ) async throws {
        (self.path, self.coordinator) = (path, coordinator)
        for reference in try await coordinator.store.references(prefix: GoResource.prefix(of: path))
        where admits(reference) {
            // Files of another major version can be fetched, but never appear in a list.
            guard let file = ModuleFile(reference.name), path.admits(file.module.version) else { continue }
            switch file.kind {
            case .zip: zips.append(file.module.version)
            case .mod: mods.append(file.module.version)
            case .info: infos.insert(file.module.version)
            }
        }
        zips.sort()
        mods.sort()
    }

    /// Adds the versions whose zip is cached on other nodes.
    mutating func add(_ others: [ModuleVersion]) { if !others.isEmpty { zips = Set(zips + others).sorted() } }

    var isEmpty: Bool { zips.isEmpty && mods.isEmpty }

    /// The versions that can be built or, for a module that is only in the module graph, those with a cached
    /// `go.mod`.
    private var usable: [ModuleVersion] { zips.isEmpty ? mods : zips }

    func offers(_ version: ModuleVersion) -> Bool { usable.contains(version) }

    // MARK: lists

    /// Returns the tagged versions. If the newest cached `go.mod` retracts some, its version is listed too
    /// where that is safe, because clients read retractions from it. Otherwise the retracted versions are
    /// omitted.
    func listed() async -> [ModuleVersion] {
        let tagged = usable.filter { !$0.isPseudo }
        guard let newest = VersionList.newest(of: mods), !newest.isPseudo,
            let retracted = await retractions(by: newest), !retracted.isEmpty
        else { return tagged }
        if tagged.contains(newest) { return tagged }
        if retracted.contains(where: { $0.contains(newest) }) { return (tagged + [newest]).sorted() }
        let good = tagged.filter { version in !retracted.contains { $0.contains(version) } }
        return good.isEmpty ? tagged : good
    }

    /// Resolves `@latest`: prefers a release to a pre-release, and falls back to a commit if nothing is
    /// tagged.
    func latest() async -> ModuleVersion? {
        let listed = await listed()
        return VersionList.newest(of: listed.filter(usable.contains)) ?? VersionList.newest(of: usable)
    }

    private func retractions(by version: ModuleVersion) async -> [GoModFile.Retraction]? {
        guard let file = try? ModuleFile(ModuleIdentity(path: path, version: version), .mod),
            let cached = await coordinator.content(file.name)
        else { return nil }
        return try? await cached.object.parsed(atMost: file.limit) { await GoModFile.retractions(in: $0) }
    }

    // MARK: single versions

    func holds(_ version: ModuleVersion) -> Bool { mods.contains(version) || zips.contains(version) }

    /// Returns the pseudo-version of a commit, matching the first twelve digits as the go command does in its
    /// cache.
    func version(ofCommit query: String) -> ModuleVersion? {
        guard query.utf8.count >= 12, query.allSatisfy(\.isHexDigit) else { return nil }
        let revision = query.prefix(12).lowercased()
        return usable.last { PseudoVersion($0)?.revision == revision }
    }

    /// Returns the cached `.info` of a version, or synthesizes it if only the other files are cached.
    func info(of version: ModuleVersion) async -> [UInt8] {
        if infos.contains(version),
            let file = try? ModuleFile(ModuleIdentity(path: path, version: version), .info),
            let cached = await coordinator.content(file.name),
            let bytes = try? await cached.object.wholeBytes(atMost: file.limit)
        {
            return bytes
        }
        var time: String?
        if let stamp = PseudoVersion(version)?.timestamp {
            let digits = Array(stamp)
            func part(_ range: Range<Int>) -> String { String(digits[range]) }
            time =
                "\(part(0..<4))-\(part(4..<6))-\(part(6..<8))T"
                + "\(part(8..<10)):\(part(10..<12)):\(part(12..<14))Z"
        }
        return VersionInfo.bytes(version: version.text, time: time)
    }

    // MARK: packages

    /// Returns whether a cached zip has files in a directory, which rules out a nested module there: a zip
    /// omits the directories of other modules (golang.org/ref/mod, "Module zip files"). A directory may
    /// become a module later, so only the version that the client would use instead is checked.
    /// - Parameter asked: the requested version, or nil for the newest.
    func hasFolder(_ folder: Substring, at asked: ModuleVersion?) async -> Bool {
        var version = asked
        if version == nil { version = await latest() }
        guard let version, zips.contains(version) else { return false }
        let module = ModuleIdentity(path: path, version: version)
        guard let file = try? ModuleFile(module, .zip), let cached = await coordinator.content(file.name)
        else {
            return false
        }
        let start = Array("\(module)/\(folder)/".utf8)
        let found = try? await ZipDirectory.reading(cached.object) { directory in
            (0..<directory.table.count).contains { directory.table.name($0).starts(with: start) }
        }
        return found ?? false
    }
}
