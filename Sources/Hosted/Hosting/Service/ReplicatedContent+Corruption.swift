import ChunkStore
import HostedLog
import HostingProblems
import OCI
import Problems
import RegistryCore
import Replication
import StatusReport
import Support

/// Explains what a corrupt blob means for content that cannot be fetched from an upstream.
extension ReplicatedContent {
    /// The most tags and manifests that are examined for one blob, because a failing disk corrupts many blobs.
    private static let searchLimit = 2000

    /// Returns the names that retain queued pushes, by blob. Call it before a check removes corrupt blobs.
    package func queuedPushNames() async throws -> [Digest: [ReferenceName]] {
        let references =
            try await store.references(prefix: PendingPush.prefix)
            + store.references(prefix: PendingPush.blobPrefix)
        return Dictionary(grouping: references, by: \.digest).mapValues { $0.map(\.name) }
    }

    /// Whether a blob belongs to hosted content or a queued push, rather than only to the cache.
    /// - Parameter names: the names that pointed to the blob.
    package func isOriginal(_ digest: Digest, names: [ReferenceName]) -> Bool {
        hosted.read { $0.uses.size(of: digest) != nil || $0.uploads.contains(digest) }
            || names.contains {
                $0.text.hasPrefix(PendingPush.prefix) || $0.text.hasPrefix(PendingPush.blobPrefix)
            }
    }

    /// Returns the events that say what a corrupt blob belongs to and how it is repaired. There are none if it is only
    /// cached.
    /// - Parameter names: the names that pointed to the blob.
    package func events(ofCorrupt digest: Digest, reason: String, names: [ReferenceName]) async -> [Problem] {
        var events = [hostedEvent(digest, reason: reason)].compactMap(\.self)
        if let pushes = Self.list(await queuedPushes(needing: digest, names: names)) {
            events.append(
                Problem(.queuedPushCorrupt, subject: "\(digest)", ["names": pushes, "reason": reason]))
        }
        if events.isEmpty, hosted.read({ $0.uploads.contains(digest) }) {
            return [Problem(.uploadCorrupt, subject: "\(digest)", ["reason": reason])]
        }
        return events
    }

    private func hostedEvent(_ digest: Digest, reason: String) -> Problem? {
        let (groups, names) = hosted.read { state in
            let groups = state.uses.groups(of: digest)
            var (names, budget) = ([String](), Self.searchLimit)
            for group in groups {
                guard case .repository(let repository) = group, budget > 0 else {
                    names.append(group.description)
                    continue
                }
                let all = state.tags(in: repository)
                let keys = all.prefix(budget).map { HostedKey.tag(repository: repository, $0) }
                budget -= keys.count
                let found = keys.filter { state.blobs(of: $0).contains { $0.digest == digest } }
                // The repository stands for its untagged manifests and for the tags that were not examined.
                names += found.isEmpty || keys.count < all.count ? [repository] : found.map(\.description)
            }
            return (groups, names)
        }
        guard let list = Self.list(names) else { return nil }
        let subject = "\(digest)"
        switch groups.map({ peerReplica(of: digest, in: $0) }).max() {
        case .reachable?:
            return Problem(.replicaCorrupt, subject: subject, ["names": list, "reason": reason])
        case .possible?:
            return Problem(.replicaCorruptPeersAway, subject: subject, ["names": list, "reason": reason])
        case .absent?, nil:
            return Problem(.onlyReplicaCorrupt, subject: subject, ["names": list, "reason": reason])
        }
    }

    private func queuedPushes(needing digest: Digest, names: [ReferenceName]) async -> [String] {
        var (found, repositories) = ([String](), Set<String>())
        for name in names.map(\.text) {
            if name.hasPrefix(PendingPush.prefix) {
                // The blob is a manifest, whose queue entry is removed with it.
                found.append(String(name.dropFirst(PendingPush.prefix.count).drop { $0 != "/" }.dropFirst()))
            } else if name.hasPrefix(PendingPush.blobPrefix) {
                repositories.insert(String(name.dropFirst(PendingPush.blobPrefix.count).prefix { $0 != "@" }))
            }
        }
        guard !repositories.isEmpty else { return found }
        // If the queue or a manifest cannot be read, the repositories are named instead of the tags.
        let queued = (try? await store.references(prefix: PendingPush.prefix)) ?? []
        let pushes = queued.compactMap { PendingPush($0) }.filter {
            repositories.contains("\($0.repository)")
        }
        var affected: Set<Digest> = [digest]
        // The queue is in order of arrival, so platforms precede their index.
        for push in pushes.prefix(Self.searchLimit) {
            guard let manifest = try? await store.parsedManifest(push.digest),
                (manifest.possibleBlobs + manifest.manifests.map(\.digest)).contains(where: affected.contains)
            else { continue }
            affected.insert(push.digest)
            found.append(push.description)
        }
        return found.isEmpty ? Array(repositories) : found
    }

    private static func list(_ names: [String]) -> String? {
        let sorted = Set(names).sorted()
        return HostedStatus.List(total: sorted.count, items: sorted.prefix(5).map { .init(name: $0) }).names
    }
}
