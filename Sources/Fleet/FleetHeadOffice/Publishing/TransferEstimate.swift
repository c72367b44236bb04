import ChunkStore
import DeltaTransfer
import FleetModel
import FleetSite
import OCI
import Prefetch
import RegistryCore
import SiteClients
import Support

/// The bytes that one site needs for a revision, without manifests, attachments and protocol overhead.
package struct TransferEstimate: Codable, Sendable, Equatable {
    typealias Blob = (descriptor: Descriptor, manifest: Manifest, repository: Repository)

    /// The revision that the site is assumed to have.
    package var base: Int?
    package var wanBytes: Int64 = 0
    /// The same without deltas.
    package var plainBytes: Int64 = 0
    /// The size for a site that has nothing.
    package var totalBytes: Int64 = 0

    /// Fetches the layers that the site lacks and computes their deltas. Both stay cached for the rollout.
    init(of content: Rollout.Content, after released: Rollout?, _ environment: FleetEnvironment) async throws
    {
        base = released?.revision
        let (old, prefetcher) = (released?.content ?? Rollout.Content(), environment.prefetcher)
        let present = Set(try await Self.blobs(of: old, prefetcher, fetching: false).keys)
        for (digest, blob) in try await Self.blobs(of: content, prefetcher, fetching: !present.isEmpty) {
            let size = min(max(0, blob.descriptor.size), 1 << 40)
            totalBytes += size
            guard !present.contains(digest) else { continue }
            plainBytes += size
            let delta =
                present.isEmpty
                ? nil
                : try? await environment.node.deltas.prepare(
                    blob.descriptor, of: blob.manifest, in: blob.repository, includesPrivate: true,
                    destination: present)?.get().object.size
            wanBytes += delta ?? size
        }
        let added = Set(content.files).subtracting(old.files).reduce(0) { $0 + $1.size }
        totalBytes += content.files.reduce(0) { $0 + $1.size }
        plainBytes += added
        wanBytes += added
    }

    /// Lists the blobs for the prefetcher's platforms and the named ones, or for all platforms of an image that has none of them.
    static func blobs(of content: Rollout.Content, _ prefetcher: Prefetcher, fetching: Bool)
        async throws
        -> [Digest: Blob]
    {
        let named = prefetcher.including(platformsOf: content)
        var blobs: [Digest: Blob] = [:]
        for image in content.imageReferences {
            guard let digest = image.digest else { continue }
            _ = try await named.resolve(image, revalidates: false)
            let prefetcher = try await named.widened(for: image)
            let survey = try await prefetcher.survey([image])
            if fetching, !survey.missing.isEmpty { try await prefetcher.fetch(survey.missing) }
            let repository = try prefetcher.storedRepository(of: image)
            var graph = ImageGraph([digest], platforms: prefetcher.platforms(for: image), isLimited: true)
            while let node = graph.next() {
                guard !node.isAttachment,
                    let manifest = try await prefetcher.store.parsedManifest(node.digest)
                else { continue }
                for blob in graph.add(manifest, for: node) where !blob.isForeign {
                    blobs[blob.digest] = (blob, manifest, repository)
                }
            }
        }
        return blobs
    }
}

extension Prefetcher {
    /// Returns a prefetcher for all platforms if the image's stored index has none of this one's.
    func widened(for image: ImageReference) async throws -> Prefetcher {
        guard let digest = image.digest, let index = try await store.parsedManifest(digest) else {
            return self
        }
        let wanted = platforms(for: image)
        var widened = self
        if index.missing(wanted) == wanted { widened.platforms = [] }
        return widened
    }
}
