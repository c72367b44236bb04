import ChunkStore
import FleetModel
import OCI
import Prefetch
import RegistryCore
import Support

extension WatchedRevision {
    /// Reads the revision's indexes from the store.
    /// - Parameter hostedName: the registry name under which clients pull hosted images.
    init(
        _ content: Rollout.Content, after previous: Rollout.Content?, hostedName: String?,
        _ prefetcher: Prefetcher
    ) async {
        let images = content.images.compactMap(\.reference)
        let digests = Set(images.compactMap(\.digest))
        let added = digests.subtracting(previous?.images.compactMap(\.reference?.digest) ?? [])
        let listed = digests.map(\.description).sorted().joined()
        self.init(fingerprint: String(Digest(of: Array(listed.utf8)).description.suffix(16)))
        platforms = await ImagePlatforms(of: content, in: prefetcher.store)
        earlierPlatforms = await ImagePlatforms(of: previous, in: prefetcher.store)
        for image in images {
            guard let digest = image.digest else { continue }
            let host = image.repository.registry
            let root = Manifest(
                registry: host.isShort ? hostedName : host.text,
                isNew: added.isEmpty || added.contains(digest))
            if let registry = root.registry { registries.insert(registry) }
            manifests[digest.description] = root
            let index = await StoreUse.unrecorded { try? await prefetcher.store.parsedManifest(digest) }
            for entry in index?.manifests ?? [] where manifests[entry.digest.description] == nil {
                guard let platform = entry.platform.flatMap(ClientPlatforms.name) else { continue }
                var manifest = root
                manifest.platform = platform
                manifest.index = digest.description
                manifests[entry.digest.description] = manifest
            }
        }
    }
}
