import OCI
import Prefetch
import Support
import Synchronization

/// Looks up the attachments of a revision's images once for all sites.
final class AttachmentIndex: Sendable {
    private struct Key: Hashable, Sendable {
        let revision: UInt64
        let image: ImageReference
        let platforms: [Platform]
    }

    private static let lifetime = Duration.seconds(600)

    private let lookups = SingleFlight<Key, [Digest]>()
    private let results = Mutex(ExpiringCache<Key, [Digest]>(limit: 8192))

    /// Returns the manifests that are attached to an image or to its platforms, as far as the registry has answered.
    /// - Parameter revision: the revision's ID. Each new revision looks again.
    func attachments(of image: ImageReference, revision: UInt64, _ prefetcher: Prefetcher) async throws
        -> [Digest]
    {
        let key = Key(revision: revision, image: image, platforms: prefetcher.platforms)
        if let known = results.withLock({ $0.value(for: key, now: .now) }) { return known }
        return try await lookups.run(key) { [self] in
            var digests: [Digest] = []
            var isComplete = true
            for manifest in (try? await prefetcher.storedImage(image, findsAttachments: false))?.manifests
                ?? []
            {
                let found = await prefetcher.findAttachments(
                    of: manifest, in: image.repository,
                    tags: manifest == image.digest ? Tag.companions(of: manifest) : [], revalidates: true)
                digests += found.tagged + found.referrers.suffix(ImageGraph.Limits.referrers).map(\.digest)
                isComplete = isComplete && found.failure == nil
            }
            let expiry = ContinuousClock.now + (isComplete ? Self.lifetime : .seconds(10))
            results.withLock { $0.set(digests, for: key, until: expiry) }
            return digests
        }.0
    }
}
