import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support

/// Describes how the reference names of modules are shared with other nodes. Names are scanned as bytes,
/// because a node reads all of its names at startup.
struct ModuleNames: NameSharing {
    /// How many older and newer versions are searched for reusable chunks.
    private static let (before, after) = (2, 1)

    let prefix = "go/"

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

    /// Returns the zips of the versions closest to the requested one.
    func relatives(of name: ReferenceName) -> RelatedBlobs? {
        guard let wanted = ModuleFile(name), wanted.kind == .zip else { return nil }
        return { store in
            var cached: [(ModuleVersion, Digest)] = []
            let prefix = "go/\(wanted.module.path.text)@"
            for reference in try await store.references(prefix: prefix, after: "", limit: 2000) {
                guard let file = ModuleFile(reference.name), file.kind == .zip, file != wanted else {
                    continue
                }
                cached.append((file.module.version, reference.digest))
            }
            cached.sort { $0.0 < $1.0 }
            let lower = cached.prefix { $0.0 < wanted.module.version }
            return (lower.suffix(Self.before) + cached.dropFirst(lower.count).prefix(Self.after)).map(\.1)
        }
    }

    /// Synthesizes a version list from the cached, verified zips.
    func synthesizer(of name: ReferenceName) -> Synthesis? {
        let end = "list"
        guard name.text.hasSuffix("@" + end) else { return nil }
        return { store, includesPrivate in
            let zips = try await store.references(prefix: String(name.text.dropLast(end.count))).filter {
                $0.verified == .verified && (includesPrivate || $0.access == .public)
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
