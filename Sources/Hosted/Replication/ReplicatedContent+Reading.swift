import ChunkStore
import HostedLog
import OCI
import PullThrough
import Support

/// Reads of hosted content that this node's index cannot answer by itself.
extension ReplicatedContent {
    /// Content exists, but no reachable node has its bytes.
    package struct Unavailable: Error, CustomStringConvertible {
        package let name: String
        /// Whether no node has it at all.
        package let isLost: Bool
        /// Whether it was replicated earlier, and its table no longer is.
        let wasReplicated: Bool
        /// Whether the bucket should have it.
        var isInBucket = false

        package var description: String {
            if isInBucket {
                return
                    "\(name) is not stored on this node, and the bucket is unavailable; see `edgenode status`"
            }
            if wasReplicated {
                return "\(name) is not stored on this node, and its table no longer has `replicas`; "
                    + "set `replicas` again on all nodes, or push it again"
            }
            return isLost
                ? "\(name) was pushed, but its data is corrupt or lost on every node; push it again or run `edgenode restore`"
                : "\(name) is stored only on nodes that are currently unreachable; try again later"
        }
    }

    /// Returns the error for a part of a group that could not be fetched.
    package func unavailable(_ name: String, part digest: Digest, of group: HostedGroup) -> Unavailable {
        Unavailable(
            name: name, isLost: peerReplica(of: digest, in: group) == .absent,
            wasReplicated: !tables.isReplicated(group) && hosted.read { !$0.cursors.isEmpty },
            isInBucket: bucket?.contents { !$0.lost.contains(digest) } ?? false)
    }

    /// Throws if "not found" would be a guess: this node is still reading its bucket's records, or has none at all.
    package func checkIsKnown(_ name: String) throws(Unavailable) {
        guard let bucket, !bucket.isRead,
            bucket.remote.isOpen && bucket.remote.failure == nil || hosted.read({ !$0.hasContent })
        else { return }
        throw Unavailable(name: name, isLost: false, wasReplicated: false, isInBucket: true)
    }

    /// Returns a manifest that has no reference on this node. The peers are asked before the answer is nil.
    /// - Throws: `Unavailable`.
    package func manifest(_ reference: ManifestReference, in repository: Repository) async throws
        -> NamedContent?
    {
        let group = HostedGroup(repository)
        func resolve() -> (Digest, ManifestRecord)? {
            hosted.read { state in
                let digest: Digest? =
                    switch reference {
                    case .tag(let tag): state.target(ofTag: tag.text, in: group.description)
                    case .digest(let digest): digest
                    }
                return digest.flatMap { digest in
                    state.manifest(digest, in: group.description).map { (digest, $0) }
                }
            }
        }
        if resolve() == nil { await replicator.catchUp(on: group) }
        guard let (digest, record) = resolve() else {
            try checkIsKnown("\(repository)")
            return nil
        }
        let name = repository.reference(
            repository.referenceName(of: reference), to: digest, record, time: hosted.clock.milliseconds())
        if let object = try? await store.object(digest) { return NamedContent(name, object) }
        for peer in await replicator.locate([digest], in: group)[digest]?.holders ?? [] {
            guard let bytes = await replicator.manifestBytes(digest, of: group, from: peer) else { continue }
            return NamedContent(bytes, as: name, from: .peer)
        }
        if let bytes = await bucket?.manifest(digest, size: record.size) {
            return NamedContent(bytes, as: name, from: .upstream)
        }
        // It may have been deleted in the meantime.
        guard resolve() != nil else { return nil }
        throw unavailable("\(repository)@\(digest)", part: digest, of: group)
    }

    /// Returns the request that fetches a blob from the reachable peers that have it, with the blob's size.
    /// - Parameter isRead: whether the client wants the bytes. The bucket is then asked even if it lacked them before.
    /// - Returns: nil if the repository has no such blob.
    /// - Throws: `Unavailable`.
    package func remoteBlob(_ digest: Digest, in repository: Repository, isRead: Bool = false)
        async throws(Unavailable) -> (
            FetchRequest, size: Int64
        )?
    {
        let group = HostedGroup(repository)
        var location = await replicator.locate([digest], in: group)[digest]
        if location == nil, isRead, bucket != nil {
            if hosted.read({ !$0.uses.contains(digest, in: group) }) { await replicator.catchUp(on: group) }
            try checkIsKnown("\(repository)")
            location = hosted.read { $0.uses.size(of: digest, in: group) }
                .map { Replicator.Location(size: $0, holders: []) }
        }
        if !isRead, let found = location, found.holders.isEmpty,
            await bucket?.confirms(HostedBlob(digest, size: found.size)) == false
        {
            location = nil
        }
        if location != nil, hosted.read({ !$0.uses.contains(digest, in: group) }) {
            await replicator.catchUp(on: group)
        }
        let (isListed, isExcluded) = hosted.read { state in
            (
                state.uses.contains(digest, in: group),
                state.isDeleted(blob: digest, in: group.description)
                    || state.manifest(digest, in: group.description) != nil
            )
        }
        guard !isExcluded else { return nil }
        guard let location else {
            if isListed { throw unavailable("\(repository)@\(digest)", part: digest, of: group) }
            return nil
        }
        return replicator.request(
            for: HostedBlob(digest, size: location.size), of: group, holders: location.holders
        )
        .map { ($0, location.size) }
    }

    /// Makes the index list all referrers of a manifest that reachable nodes have. A record can arrive before its
    /// manifest, which is otherwise left to repair.
    package func fetchReferrers(of subject: Digest, in repository: Repository) async {
        let group = HostedGroup(repository)
        guard tables.isReplicated(group) else { return }
        let absent = replicator.takeCensus().counts.filter { $0.group == group && !$0.isStoredHere }.map(
            \.blob)
        let missing = hosted.read { state in
            absent.filter { state.manifest($0.digest, in: group.description)?.subject == subject }
        }
        _ = await replicator.fetch(missing, of: group, preferring: nil)
        await hosted.refresh(missing.map(\.digest))
        // A manifest counts as stored while its references are still being written.
        await hosted.writing.locked {}
    }

    /// Fetches the files of a module version, if it exists and this node lacks them.
    /// - Throws: `Unavailable`.
    package func fetchModule(_ group: HostedGroup) async throws(Unavailable) {
        if hosted.read({ $0.module(group.description) == nil }) { await replicator.catchUp(on: group) }
        guard let files = hosted.read({ $0.module(group.description)?.files }) else {
            return try checkIsKnown(group.description)
        }
        guard await replicator.fetch(files, of: group, preferring: nil) != .stored,
            let missing = files.first(where: { !hosted.holds($0.digest) })
        else { return }
        throw unavailable(group.description, part: missing.digest, of: group)
    }
}
