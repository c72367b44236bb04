import ChunkStore
import OCI
import RegistryCore
import Support

/// BuildKit's attestations. Unlike other attachments, they are needed to pull an image with docker 29.
extension Prefetcher {
    /// Fetches what the store lacks of the attestations of the images' platforms. It skips an attestation that the
    /// registry does not have or denies, because clients could not pull it from there either.
    /// - Parameter images: each with a digest, and with its own manifests in the store.
    package func fetchAttestations(of images: [ImageReference]) async throws {
        for image in images {
            let stored = try storedRepository(of: image)
            func part(_ digest: Digest, _ id: ContentID) -> Part {
                Part(name: stored.referenceName(of: digest), digest: digest, size: 0, id: id)
            }
            var graph = ImageGraph(
                image.digest.map { [$0] } ?? [], platforms: platforms(for: image), isLimited: true)
            while let node = graph.next() {
                let own = part(node.digest, .manifest(image.repository, .digest(node.digest)))
                if node.isAttachment, try await !fetchIfOffered(own) { continue }
                guard let manifest = try? await store.parsedManifest(node.digest) else { continue }
                for blob in graph.add(manifest, for: node) where node.isAttachment {
                    try await fetchIfOffered(part(blob.digest, .blob(image.repository, blob.digest)))
                }
            }
        }
    }

    /// - Returns: false if the registry does not offer the part.
    @discardableResult
    private func fetchIfOffered(_ part: Part) async throws -> Bool {
        guard try await store.peekReference(part.name) == nil else { return true }
        do { try await fetch([part]) } catch let failure as ContentFailure {
            guard [.notFound, .denied].contains(failure.kind) else { throw failure }
            return false
        }
        guard try await store.peekReference(part.name) != nil else { throw Self.notStored(part, store) }
        return true
    }
}
