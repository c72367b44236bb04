import ChunkStore
import OCI
import Support

extension ChunkStore {
    /// Makes the pin of an image retain all of its content, whether cached now or later: its manifest, the
    /// manifests in its index, their configs and layers, and its signatures, attestations and SBOMs.
    public func keepPinnedImagesWhole() {
        setPinReach { [weak self] pinned in
            try await StoreUse.unrecorded { try await self?.reach(ofImages: pinned) ?? [] }
        }
    }

    /// Returns the manifests among `references`, with every digest that they list and their stored attachments.
    /// - Throws: the store's error, because a partial result would protect too little.
    package func reach(ofImages references: [Reference]) async throws -> Set<Digest> {
        let images = references.filter {
            $0.name.text.hasPrefix(Repository.prefix) && $0.contentType != MediaType.octets
        }
        var reached: Set<Digest> = []
        for (repository, roots) in Dictionary(grouping: images, by: { RepositoryKey($0.name.text)?.value }) {
            var graph = ImageGraph(roots.map(\.digest))
            while let node = graph.next() {
                if node.isBlob, let repository,
                    try await reference(repository.referenceName(of: node.digest))?.isOfManifest != true
                {
                    continue
                }
                do {
                    guard let manifest = try await manifestForEviction(node.digest) else { continue }
                    graph.add(manifest, for: node)
                } catch is ManifestError {
                    // An invalid manifest lists nothing.
                }
                guard let repository, !node.isAttachment else { continue }
                graph.attach(
                    try await attachments(of: node.digest, in: repository).map(\.digest), to: node.digest)
            }
            reached.formUnion(graph.digests)
        }
        return reached
    }
}
