import ChunkStore
import HostedLog
import OCI
import PullThrough
import RegistryCore
import Support

/// The pulls and pins of hosted images, on this node and on its peers.
extension ReplicatedContent {
    /// A current member that may replicate registries.
    package struct RegistryPeer: Sendable {
        package let member: PeerMember
        /// Nil if the peer has not said which ones.
        package let registries: [String]?
        package let isReachable: Bool
    }

    /// False outside a cluster, and in a command that has opened the store itself.
    package var hasPeerClient: Bool { replicator.client != nil }

    package var registryPeers: [RegistryPeer] {
        replicator.peers().filter { $0.member.isPrivate || $0.scope != nil }.map {
            RegistryPeer(
                member: $0.member, registries: $0.scope?.scope.registries, isReachable: $0.isReachable)
        }
    }

    /// Returns this node's use of some manifests of a repository. Call `ChunkStore.flushTouches` first.
    package func usage(of digests: [Digest], in group: HostedGroup) async throws -> ImageUsage {
        try await hosted.usage(of: digests, in: group)
    }

    /// Asks a peer for its use of some manifests of a repository.
    /// - Returns: nil if the peer is unreachable or does not know the request.
    package func usage(of digests: [Digest], in group: HostedGroup, at peer: PeerName) async -> ImageUsage? {
        var usage = ImageUsage()
        for page in digests.batches(of: ReplicationRequest.blobLimit).map(Array.init) {
            guard let bytes = await replicator.call(.usage(group, page), at: peer, silence: .seconds(10)),
                let reply = await replicator.parse(bytes, from: peer, as: ImageUsage.init(parsing:))
            else { return nil }
            usage.merge(reply)
        }
        return usage
    }
}

extension LocalReplica {
    func usage(of digests: [Digest], in group: HostedGroup) async throws -> ImageUsage {
        guard let repository = group.repository, tables.registry(of: group) != nil else {
            return ImageUsage()
        }
        let now = store.environment.clock.milliseconds()
        var usage = ImageUsage()
        usage.idle = try await store.look { view in
            var idle: [Digest: Int64] = [:]
            for digest in digests {
                idle[digest] = try view.lastUse(of: repository.referenceName(of: digest)).map {
                    max(0, now - $0.milliseconds)
                }
            }
            return idle
        }
        let name = group.description
        usage.pins = Set(try await localPins(of: group) + read { $0.pins(of: group) })
        usage.isPushing = read { $0.uploads.all.contains { $0.repository == name } }
        return usage
    }

    /// Answers a peer's `ReplicationRequest.usage`.
    func usageReply(of digests: [Digest], in group: HostedGroup, to peer: PeerName) async throws -> [UInt8] {
        guard tables.isReplicated(group) else { return ImageUsage().encoded }
        await store.flushTouches()
        var reply = try await usage(of: digests, in: group)
        // A peer that has not declared its rules runs an earlier release, whose deletions could not be undone.
        if !read({ $0.protections.all(.rules, in: group.scope).contains { $0.node == peer.text } }) {
            reply.pins.insert(group.referencePrefix + "*")
        }
        return reply.encoded
    }
}
