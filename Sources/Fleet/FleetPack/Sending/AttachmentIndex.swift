import OCI
import Prefetch
import PullThrough
import Support
import Synchronization

/// Looks up the attachments of a revision's images once for all sites.
final class AttachmentIndex: Sendable {
    private struct Key: Hashable, Sendable {
        let revision: UInt64
        let repository: Repository
        let manifest: Digest
        let isRoot: Bool
    }

    private static let lifetime = Duration.seconds(600)

    private let lookups = SingleFlight<Key, [Digest]?>()
    private let results = Mutex(ExpiringCache<Key, [Digest]?>(limit: 8192))

    /// Returns the manifests that are attached to an image or to its platforms, or nil if the registry is unavailable.
    /// - Parameter revision: the revision's ID. Each new revision looks again.
    func attachments(of image: ImageReference, revision: UInt64, _ prefetcher: Prefetcher) async throws
        -> [Digest]?
    {
        guard let stored = try? await prefetcher.storedImage(image, findsAttachments: false) else {
            return nil
        }
        var digests: [Digest] = []
        for manifest in stored.manifests {
            let key = Key(
                revision: revision, repository: image.repository, manifest: manifest,
                isRoot: manifest == image.digest)
            guard let found = try await lookUp(key, prefetcher) else { return nil }
            digests += found
        }
        return digests
    }

    private func lookUp(_ key: Key, _ prefetcher: Prefetcher) async throws -> [Digest]? {
        if let known = results.withLock({ $0.value(for: key, now: .now) }) { return known }
        return try await lookups.run(key) { [self] in
            let found = await prefetcher.findAttachments(
                of: key.manifest, in: key.repository,
                tags: key.isRoot ? Tag.companions(of: key.manifest) : [],
                revalidates: true)
            // Other failures are permanent, as at a registry that denies lists of referrers.
            let isComplete = (found.failure as? ContentFailure)?.kind != .unavailable
            let referrers = found.referrers.suffix(ImageGraph.Limits.referrers).map(\.digest)
            let digests: [Digest]? = isComplete ? found.tagged + referrers : nil
            let expiry = ContinuousClock.now + (isComplete ? Self.lifetime : .seconds(10))
            results.withLock { $0.set(digests, for: key, until: expiry) }
            return digests
        }.0
    }
}
