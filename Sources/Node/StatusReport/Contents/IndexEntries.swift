import ChunkStore
import OCI
import Support

/// The manifests that the indexes of one repository list. Pushed indexes leave no `oci-part/` names.
struct IndexEntries: Sendable {
    private var repository = ""
    private var digests: Set<Digest> = []

    /// Reads a repository's indexes once, as long as the calls for it are consecutive.
    mutating func contains(
        _ digest: Digest, in repository: String, _ view: StoreView, _ reader: inout CachedImageReader
    ) throws -> Bool {
        guard repository != self.repository else { return digests.contains(digest) }
        (self.repository, digests) = (repository, [])
        var last: String? = ""
        while let after = last {
            let rows = try view.names(prefix: repository + "@", after: after, limit: 4000)
            for row in rows
            where row.contentType?.contains("index") == true || row.contentType?.contains("list") == true {
                digests.formUnion(try reader.manifest(row.digest)?.manifests.map(\.digest) ?? [])
            }
            last = rows.last?.name
        }
        return digests.contains(digest)
    }
}
