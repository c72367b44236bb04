import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support

/// Describes how the reference names of modules are shared with other nodes. Names are scanned as bytes,
/// because a node reads all of its names at startup.
struct ModuleNames: StatedNameSharing {
    let prefix = "go/"

    private static let cachedEnd = "cached"

    /// The name by which a node asks a peer for the versions whose zips it has. Nothing is stored under it.
    static func cachedVersions(of module: ModulePath) -> ReferenceName? {
        try? ReferenceName(GoResource.prefix(of: module) + cachedEnd)
    }

    /// The files of a version are immutable; queries, lists and `@latest` are mutable.
    func kind(of name: ReferenceName) -> SharedName {
        let text = name.text
        guard let at = text.utf8.lastIndex(of: UInt8(ascii: "@")) else { return .own }
        let file = text[text.utf8.index(after: at)...]
        if file == "list" || file == "latest" { return .mutable }
        guard let dot = file.utf8.lastIndex(of: UInt8(ascii: ".")) else { return .own }
        let kind = file[file.utf8.index(after: dot)...]
        guard kind == "info" || kind == "mod" || kind == "zip" else { return .own }
        return (try? ModuleVersion(file[..<dot])) == nil ? .mutable : .immutable
    }

    /// Of a version's files, only "not found" is copied by name. Their content is verified like any download.
    func copy(of name: ReferenceName, in coordinator: FetchCoordinator) -> (any StatedName)? {
        guard let resource = Self.resource(name) else { return nil }
        return PlainStatedName(
            name, isMutable: !resource.isImmutable, keepsRefusals: true,
            limit: resource.isImmutable ? 0 : resource.limit, contentType: resource.contentType
        ) { bytes in
            let isValid = ModuleFileValidator.rejectionReason(to: bytes, as: resource) == nil
            return isValid && !resource.isImmutable ? bytes : nil
        }
    }

    private static func resource(_ name: ReferenceName) -> GoResource? {
        if let file = ModuleFile(name) { return file.resource }
        let parts = name.text.dropFirst("go/".count).split(separator: "@", maxSplits: 1)
        guard parts.count == 2, let module = try? ModulePath(String(parts[0])) else { return nil }
        let request: GoRequest? =
            switch parts[1] {
            case "list": .list(module)
            case "latest": .latest(module)
            default: (try? VersionQuery(String(parts[1].dropLast(".info".count)))).map { .info(module, $0) }
            }
        return request.flatMap { try? GoResource($0) }.flatMap { $0.name == name ? $0 : nil }
    }

    /// Synthesizes a version list from the cached zips that match a checksum database or a pin.
    func synthesizer(of name: ReferenceName) -> Synthesis? {
        guard let end = ["list", Self.cachedEnd].first(where: { name.text.hasSuffix("@" + $0) }) else {
            return nil
        }
        return { store, includesPrivate in
            let zips = try await store.references(prefix: String(name.text.dropLast(end.count))).filter {
                $0.verified != .unverified && (includesPrivate || $0.access == .public)
                    && ModuleFile($0.name)?.kind == .zip
            }
            let versions = zips.compactMap { ModuleFile($0.name)?.module.version }
            guard let newest = zips.max(by: { $0.learned < $1.learned }),
                let bytes = VersionList.joined(last: nil, cached: versions)
            else { return nil }
            let reference = Reference(
                name: name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: newest.learned,
                checked: newest.learned, origin: newest.origin, contentType: "text/plain; charset=UTF-8",
                access: zips.allSatisfy { $0.access == .public } ? .public : .private)
            return (reference, bytes)
        }
    }
}
