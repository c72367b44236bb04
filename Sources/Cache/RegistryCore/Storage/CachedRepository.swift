import ChunkStore
import OCI
import Support

/// A repository with at least one cached tag or digest.
package struct CachedRepository {
    package let location: RepositoryKey
    package var access: Visibility
}

extension ChunkStore {
    /// Returns every repository with a cached tag or digest. Reads at most two references per repository.
    package func repositories(prefix: String) async throws -> [CachedRepository] {
        let references = try await references(prefix: prefix) { reference in
            guard let location = RepositoryKey(reference.name.text) else { return nil }
            // Tags sort before digests, and no character of a name sorts between `@` and `A`.
            return location.isTag ? location.repository + "@" : location.repository + "A"
        }
        var repositories: [CachedRepository] = []
        for reference in references {
            guard let location = RepositoryKey(reference.name.text) else { continue }
            if repositories.last?.location.repository != location.repository {
                repositories.append(CachedRepository(location: location, access: reference.access))
            } else if reference.access == .public {
                repositories[repositories.count - 1].access = .public
            }
        }
        return repositories
    }
}
