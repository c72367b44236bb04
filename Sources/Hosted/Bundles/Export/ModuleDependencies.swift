import ChunkStore
import GoModule
import HostedLog
import Replication
import Support

/// The cached files of a module's dependencies.
struct ModuleDependencies {
    /// The highest version of each module in the graph, if its zip is cached.
    private(set) var whole: [ModuleIdentity] = []
    /// The other versions whose go.mod is cached.
    private(set) var modFiles: [ModuleIdentity] = []
    /// The module's own requirements that cannot be exported.
    private(set) var missing: [ModuleIdentity] = []

    init(of root: ModuleIdentity, in store: ChunkStore, hosted: ReplicatedContent?, includesPrivate: Bool)
        async throws
    {
        func object(_ module: ModuleIdentity, _ kind: ModuleFile.Kind) async throws -> StoredObject? {
            guard let file = try? ModuleFile(module, kind),
                let reference = try await store.reference(file.name),
                reference.access == .public || includesPrivate
            else { return nil }
            return try await store.object(reference.digest)
        }
        var (waiting, seen, cached, direct) = ([root], Set([root]), Set<ModuleIdentity>(), [ModuleIdentity]())
        while let module = waiting.popLast() {
            if let hosted, hosted.tables.modules(of: HostedGroup(module)) != nil {
                // An unavailable version is treated like one that is not cached.
                try? await hosted.fetchModule(HostedGroup(module))
            }
            guard let bytes = try await object(module, .mod)?.wholeBytes(atMost: 16 << 20) else { continue }
            cached.insert(module)
            let file = try? GoModFile(parsing: String(decoding: bytes, as: UTF8.self), isDependency: true)
            let required = (file?.requirements ?? []).compactMap { entry in
                entry.version.version.map { ModuleIdentity(path: entry.path, version: $0) }
            }
            if module == root { direct = required }
            waiting += required.filter { seen.insert($0).inserted }
        }
        let highest = Dictionary(seen.map { ($0.path, $0.version) }, uniquingKeysWith: max)
        let named = Set(direct)
        for module in cached.sorted() where module != root {
            let isUsed = highest[module.path] == module.version || named.contains(module)
            if isUsed, try await object(module, .zip) != nil {
                whole.append(module)
            } else {
                modFiles.append(module)
            }
        }
        let paths = Set(whole.map(\.path) + [root.path])
        missing = direct.filter { !paths.contains($0.path) }
    }
}
