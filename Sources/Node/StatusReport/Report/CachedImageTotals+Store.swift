import ChunkStore
import OCI

extension ChunkStore {
    /// Returns the cached image totals, keyed by registry name.
    public func cachedImages() async throws -> [String: CachedImageTotals] {
        Dictionary(
            try await images().map { row in
                let registry = row.prefix.dropFirst(Repository.prefix.count).dropLast()
                let cached = CachedImageTotals(
                    repositories: Int(row.repositories), tags: Int(row.tags), bytes: row.bytes)
                return (String(registry), cached)
            }, uniquingKeysWith: { $1 })
    }
}
