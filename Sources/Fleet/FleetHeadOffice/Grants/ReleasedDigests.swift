import ChunkStore
import OCI
import Prefetch
import RegistryCore
import Support
import Synchronization

/// Finds out whether a manifest or blob belongs to a released image, or to one of its attachments.
final class ReleasedDigests: Sendable {
    struct Root: Sendable {
        /// As the rollout names it.
        let repository: Repository
        let digest: Digest
        /// Attachments are looked up, and upstreams are asked, only for the images of pinned revisions.
        let isPinned: Bool
    }

    private struct Key: Hashable, Sendable {
        let repository: Repository
        let digest: Digest
    }

    /// The content below one manifest, which never changes.
    private struct Parts: Sendable {
        var manifests: [Digest] = []
        var digests: Set<Digest> = []
    }

    /// The most attachments of one image whose own attachments, such as the signature of an SBOM, are looked up.
    private static let nestedLimit = ImageGraph.Limits.referrers
    private static let lifetime = Duration.seconds(3600)

    private let parts = Mutex(ExpiringCache<Key, Parts>(limit: 8192))
    /// The digests that the last search has found in each image's attachments.
    private let attached = Mutex(ExpiringCache<Key, Set<Digest>>(limit: 4096))

    /// - Throws: if the digest was not found, and a part of a pinned image is unavailable.
    func contains(_ digest: Digest, below roots: [Root], _ prefetcher: Prefetcher) async throws -> Bool {
        let isKnown = roots.contains { root in
            let key = Key(repository: root.repository, digest: root.digest)
            return root.digest == digest
                || parts.withLock { $0.value(for: key, now: .now) }?.digests.contains(digest) == true
                || attached.withLock { $0.value(for: key, now: .now) }?.contains(digest) == true
        }
        if isKnown { return true }
        var (prefetcher, failure) = (prefetcher, (any Error)?.none)
        prefetcher.priority = .client
        for root in roots {
            let image = await parts(below: root.digest, of: root, prefetcher, &failure)
            if image.digests.contains(digest) { return true }
        }
        // Signatures can be added at any time, so a miss is never cached.
        var searched = Set<Digest>()
        for root in roots where root.isPinned && searched.insert(root.digest).inserted {
            if await attachments(of: root, prefetcher, &failure).contains(digest) { return true }
        }
        if let failure { throw failure }
        return false
    }

    private func parts(
        below top: Digest, of root: Root, _ prefetcher: Prefetcher, _ failure: inout (any Error)?
    ) async -> Parts {
        let key = Key(repository: root.repository, digest: top)
        if let known = parts.withLock({ $0.value(for: key, now: .now) }) { return known }
        var (graph, found, isComplete) = (ImageGraph([top]), Parts(), true)
        while let node = graph.next() {
            if node.isBlob { continue }
            found.manifests.append(node.digest)
            do {
                if let manifest = try await manifest(node.digest, of: root, prefetcher) {
                    graph.add(manifest, for: node)
                } else {
                    isComplete = false
                }
            } catch is ManifestError {
                // An invalid manifest lists nothing.
            } catch {
                isComplete = false
                if root.isPinned, Self.isOutage(error) { failure = error }
            }
        }
        found.digests = graph.digests
        if isComplete { parts.withLock { [found] in $0.set(found, for: key, until: .now + Self.lifetime) } }
        return found
    }

    /// Returns nil for a manifest of an old revision that is no longer cached.
    private func manifest(_ digest: Digest, of root: Root, _ prefetcher: Prefetcher) async throws -> Manifest?
    {
        if let stored = try await prefetcher.store.parsedManifest(digest) { return stored }
        let image = ImageReference(root.repository, tag: nil, digest: digest)
        let isHosted = try prefetcher.directory.canonical(image).upstream.hosted != nil
        guard root.isPinned || isHosted else { return nil }
        let fetched = try await prefetcher.content.ensure(
            .manifest(root.repository, .digest(digest)), options: FetchOptions(priority: .client))
        return try Manifest(parsing: fetched.bytes)
    }

    private func attachments(of root: Root, _ prefetcher: Prefetcher, _ failure: inout (any Error)?) async
        -> Set<Digest>
    {
        var subjects = await parts(below: root.digest, of: root, prefetcher, &failure).manifests[...]
        var (seen, digests, nested) = (Set(subjects), Set<Digest>(), 0)
        while let subject = subjects.popFirst() {
            // Clients keep their list of referrers under this tag if the registry has no API for them.
            let fallback = try? Tag("\(subject)".replacing(":", with: "-"))
            let tags = Tag.companions(of: subject) + (fallback.map { [$0] } ?? [])
            let found = await prefetcher.findAttachments(of: subject, in: root.repository, tags: tags)
            if let error = found.failure, Self.isOutage(error) { failure = error }
            for top in found.tagged + found.referrers.map(\.digest) where seen.insert(top).inserted {
                digests.formUnion(await parts(below: top, of: root, prefetcher, &failure).digests)
                nested += 1
                if nested <= Self.nestedLimit { subjects.append(top) }
            }
        }
        let key = Key(repository: root.repository, digest: root.digest)
        attached.withLock { [digests] in $0.set(digests, for: key, until: .now + Self.lifetime) }
        return digests
    }

    private static func isOutage(_ error: any Error) -> Bool {
        guard let kind = (error as? ContentFailure)?.kind else { return true }
        return kind == .unavailable || kind == .cancelled || kind == .noSpace
    }
}
