import HostedLog
import PullThrough
import Support

/// The blobs that should exist and have too few replicas, counted from what the log lists.
struct ReplicaCensus: Sendable {
    /// The replicas of one blob, for one of the groups that need it.
    struct Count: Sendable {
        let blob: HostedBlob
        let group: HostedGroup
        let wanted: Int
        let isStoredHere: Bool
        /// Whether every node stores it: manifests and the files of modules.
        let isWantedEverywhere: Bool
        /// The replicas on reachable nodes, including this one.
        var reachable = 0
        /// The replicas on nodes that were reachable a moment ago.
        var recentlyReachable = 0
        /// Whether a node that is not reachable may have a replica.
        var mayBeElsewhere = false
        /// The reachable peers that lack it.
        var candidates: [String] = []

        var isShort: Bool { reachable < wanted }
        var needsAttention: Bool { isShort || isWantedEverywhere && !isStoredHere }
    }

    /// What a complete count depends on, apart from the blobs themselves.
    private struct View: Equatable {
        let tables: HostedTables
        let reachable: [PeerName: PeerScope?]
    }

    /// Whether a peer may have lost blobs, so that everything must be counted again.
    var isOutdated = false
    /// The blobs that need attention, and since when.
    private(set) var suspects: [Digest: ContinuousClock.Instant] = [:]
    private var view: View?

    /// Returns the counts that need attention. Unless the peers or the tables have changed, it looks only at the blobs
    /// that changed or needed attention before.
    mutating func count(
        _ memory: inout LocalReplica.Memory, peers: [ReplicaPeer], now: ContinuousClock.Instant
    ) -> [Count] {
        let current = View(
            tables: memory.tables,
            reachable: Dictionary(peers.filter(\.isReachable).map { ($0.member.name, $0.scope) }) { $1 })
        var (counts, next) = ([Count](), [Digest: ContinuousClock.Instant]())
        let changed = isOutdated || view != current ? nil : memory.uncounted?.union(suspects.keys)
        for digest in changed.map({ AnySequence($0) }) ?? AnySequence(memory.state.uses.digests) {
            for group in memory.state.uses.groups(of: digest) {
                guard let count = Self.count(digest, of: group, memory, peers, now), count.needsAttention
                else { continue }
                counts.append(count)
                next[digest] = suspects[digest] ?? now
            }
        }
        (memory.uncounted, suspects, view, isOutdated) = ([], next, current, false)
        return counts
    }

    private static func count(
        _ digest: Digest, of group: HostedGroup, _ memory: LocalReplica.Memory, _ peers: [ReplicaPeer],
        _ now: ContinuousClock.Instant
    ) -> Count? {
        let state = memory.state
        guard let size = state.uses.size(of: digest), let wanted = memory.tables.replicas(of: group) else {
            return nil
        }
        let isWantedEverywhere: Bool
        switch group {
        case .module(let version):
            // The files that lost a conflict are kept where they are.
            guard state.module(version)?.files.contains(where: { $0.digest == digest }) == true else {
                return nil
            }
            isWantedEverywhere = true
        case .repository(let name):
            isWantedEverywhere = state.manifest(digest, in: name) != nil
            if !isWantedEverywhere, state.isDeleted(blob: digest, in: name) { return nil }
        }
        var count = Count(
            blob: HostedBlob(digest, size: size), group: group, wanted: wanted,
            isStoredHere: memory.holdings.contains(digest), isWantedEverywhere: isWantedEverywhere)
        count.reachable = count.isStoredHere ? 1 : 0
        if let bucket = memory.bucket, !bucket.lost.contains(digest) {
            count.mayBeElsewhere = true
            // The bucket stands for all replicas, and modules are fetched from it on demand.
            if bucket.has(digest) {
                count.reachable = wanted
                return memory.isEvictable(digest) ? nil : count
            }
        }
        for peer in peers where memory.tables.isReplicated(group) && peer.mayShare(group) {
            let hasIt = peer.holdings.contains(digest)
            if !peer.isReachable || !peer.isCounted {
                if hasIt || !peer.isCounted { count.mayBeElsewhere = true }
                if hasIt, peer.wasSeenRecently(now: now) { count.recentlyReachable += 1 }
            } else if hasIt {
                count.reachable += 1
            } else if peer.member.isPrivate {
                count.candidates.append(peer.member.name.text)
            }
        }
        return count
    }
}
