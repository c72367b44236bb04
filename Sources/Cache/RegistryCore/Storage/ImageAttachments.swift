import ChunkStore
import OCI
import Support

extension ChunkStore {
    /// Returns the names of the stored manifests that are attached to a manifest, by a tag or as referrers.
    package func attachments(of digest: Digest, in repository: Repository) async throws -> [Reference] {
        var found: [Reference] = []
        for tag in Tag.companions(of: digest) {
            if let tagged = try await reference(repository.referenceName(of: tag)) {
                found.append(tagged)
            }
        }
        return try await found + references(prefix: repository.subjectPrefix(digest))
    }
}
