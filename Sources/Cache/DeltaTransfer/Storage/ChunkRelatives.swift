import ChunkStore
import GoModule
import LayerDelta
import OCI
import RegistryCore
import Support

/// Finds the stored layers and module zips that may have chunks of a layer, whatever their names.
enum ChunkRelatives {
    /// Returns those that the store's index knows to share chunks, and then the newest ones that it does not list.
    /// - Parameter mayUse: whether the content with this name may supply chunks.
    static func find(
        _ summary: ChunkSummary, for target: TargetLayer, in store: ChunkStore,
        mayUse: (Reference) -> Bool
    ) async -> [BaseCandidate] {
        // Without an index, there are no bases.
        let sharing = (try? await store.blobs(sharing: summary.storeChunks)) ?? []
        let newest = (try? await store.newestUnindexedBlobs(ofAtLeast: TargetLayer.smallest)) ?? []
        var (found, seen) = ([BaseCandidate](), Set([target.name.digest]))
        for digest in sharing + newest where seen.insert(digest).inserted {
            for reference in (try? await store.references(to: digest)) ?? [] where mayUse(reference) {
                guard let name = name(of: reference) else { continue }
                found.append(
                    BaseCandidate(
                        name: name, size: reference.size, isPublic: reference.access == .public, holder: nil,
                        rank: sharing.contains(digest) ? .related : .other))
                break
            }
        }
        return found
    }

    static func name(of reference: Reference) -> LayerName? {
        if let zip = ModuleFile(zip: reference.name) { return LayerName(zip, reference.digest) }
        guard let repository = RepositoryKey(reference.name.text)?.value,
            repository.referenceName(of: reference.digest) == reference.name
        else { return nil }
        return LayerName(repository, reference.digest)
    }
}
