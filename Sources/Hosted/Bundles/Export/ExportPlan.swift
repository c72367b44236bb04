import ChunkStore
import OCI
import Support

/// Collects the contents of a bundle, reference by reference.
struct ExportPlan: Sendable {
    /// The sort order of objects, which puts each object before the manifests that list it
    /// (Sources/Hosted/bundle-format.md).
    enum ExportStage {
        static let proof = 0
        static let smallFile = 1
        static let zip = 2
        static let blob = 3
        /// The lowest stage of a manifest. A manifest always sorts after the manifests that it lists.
        static let manifest = 4
    }

    private struct Entry {
        var size: Int64
        var location: Int
        var references: [Reference]
    }

    /// A blob of an image, which may be written as a delta.
    struct Layer {
        let descriptor: Descriptor
        let manifest: Manifest
        let repository: Repository
    }

    var layers: [Digest: Layer] = [:]
    private var entries: [Digest: Entry] = [:]
    private var names: Set<ReferenceName> = []
    /// The problems that prevent the export.
    private(set) var refused: [String] = []
    private(set) var notes: [String] = []

    mutating func add(_ reference: Reference, location: Int) {
        guard names.insert(reference.name).inserted else { return }
        var entry =
            entries[reference.digest] ?? Entry(size: reference.size, location: location, references: [])
        entry.location = max(entry.location, location)
        entry.references.append(reference)
        entries[reference.digest] = entry
    }

    mutating func refuse(_ line: String) { if !refused.contains(line) { refused.append(line) } }
    mutating func note(_ line: String) { if !notes.contains(line) { notes.append(line) } }

    var digests: Set<Digest> { Set(entries.keys) }

    /// - Parameter cached: the digests that the target already has.
    func manifest(leavingOut cached: Set<Digest>, deltas: [Digest: StoredObject]) throws(BundleError)
        -> BundleManifest
    {
        let ordered = entries.map { digest, entry in
            let references = entry.references.sorted {
                $0.name.text.utf8.lexicographicallyPrecedes($1.name.text.utf8)
            }
            // Always include a checksum database's tree head. It is small, and the other records are verified
            // against it.
            let isHead = references.contains {
                $0.name.text.hasPrefix("sumdb/") && $0.name.text.hasSuffix("/served")
            }
            let object = BundleObject(
                digest: digest, size: entry.size, isAbsent: cached.contains(digest) && !isHead,
                deltaSize: deltas[digest]?.size, references: references)
            return (location: entry.location, first: references[0].name.text, object: object)
        }.sorted { left, right in
            left.location == right.location
                ? left.first.utf8.lexicographicallyPrecedes(right.first.utf8) : left.location < right.location
        }
        return try BundleManifest(ordered.map(\.object))
    }
}
