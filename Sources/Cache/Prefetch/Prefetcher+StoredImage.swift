import ChunkStore
import OCI
import RegistryCore
import Support

extension Prefetcher {
    /// What the store has of an image, for the prefetcher's platforms.
    package struct StoredImage: Sendable {
        /// The image's own manifests, as far as the stored ones list them.
        package var manifests: [Digest] = []
        package var lacksManifests = false
        /// The manifests of the attachments that are stored with all of their blobs.
        package var attachments: [Digest] = []
    }

    /// Reads only the store.
    package func storedImage(_ image: ImageReference, findsAttachments: Bool) async throws -> StoredImage {
        let repository = try storedRepository(of: image)
        var graph = ImageGraph(
            image.digest.map { [$0] } ?? [], platforms: platforms(for: image), isLimited: true)
        var stored = StoredImage()
        while let node = graph.next() {
            guard findsAttachments || !node.isAttachment else { continue }
            if !node.isAttachment { stored.manifests.append(node.digest) }
            guard
                try await store.peekReference(repository.referenceName(of: node.digest))?.isOfManifest
                    == true,
                let manifest = try? await store.parsedManifest(node.digest)
            else {
                if !node.isAttachment { stored.lacksManifests = true }
                continue
            }
            let blobs = graph.add(manifest, for: node).map { repository.referenceName(of: $0.digest) }
            if node.isAttachment {
                let isComplete = try await store.look { view in
                    try blobs.allSatisfy { try view.reference($0) != nil }
                }
                if isComplete { stored.attachments.append(node.digest) }
            } else if findsAttachments {
                let attached = try await StoreUse.unrecorded {
                    try await store.attachments(of: node.digest, in: repository)
                }
                graph.attach(attached.map(\.digest), to: node.digest)
            }
        }
        return stored
    }
}
