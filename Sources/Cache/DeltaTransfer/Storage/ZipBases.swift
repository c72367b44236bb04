import ChunkStore
import GoModule
import Support

/// Finds the cached versions of a module that probably resemble a new one.
enum ZipBases {
    /// Both nodes decompress every base, so further ones are named only within this total size, in bytes.
    private static let sizeLimit: Int64 = 8 << 20
    private static let page = 2000

    /// Returns the best bases first.
    static func find(for target: ModuleFile, in store: ChunkStore) async -> [BaseCandidate] {
        var cached: [(version: ModuleVersion, base: BaseCandidate)] = []
        var cursor: String? = ""
        while let after = cursor,
            let references = try? await store.references(
                prefix: "go/\(target.module.path.text)@", after: after, limit: page)
        {
            for reference in references where reference.size >= TargetLayer.smallest {
                guard let zip = ModuleFile(zip: reference.name), zip != target else { continue }
                let base = BaseCandidate(
                    name: LayerName(zip, reference.digest), size: reference.size,
                    isPublic: reference.access == .public, holder: nil)
                cached.append((zip.module.version, base))
            }
            cursor = references.count == page ? references.last?.name.text : nil
        }
        let wanted = target.module.version
        if target.module.path.text == "golang.org/toolchain" {
            let same = cached.filter { platform(of: $0.version) == platform(of: wanted) }
            if !same.isEmpty { cached = same }
        }
        cached.sort { $0.version < $1.version }
        let older = cached.prefix { $0.version < wanted }
        let nearest = (older.suffix(1) + cached.dropFirst(older.count).prefix(1)).map(\.base)
        return nearest.reduce(0) { $0 + $1.size } <= sizeLimit ? nearest : Array(nearest.prefix(1))
    }

    /// Returns `linux-amd64` for the toolchain `v0.0.1-go1.26.1.linux-amd64`.
    private static func platform(of version: ModuleVersion) -> Substring? {
        version.text.split(separator: ".").last
    }
}
