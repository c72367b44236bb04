import HostedLog
import Support
import Synchronization

/// The state of the hosted content that should exist, by the names that users know.
package struct HostedHealth: Sendable, Equatable {
    package enum Condition: Sendable, Comparable {
        /// It can be pulled, but some part has fewer replicas than its table asks for.
        case underReplicated
        /// Some part is on no reachable node, but an unreachable one may have it.
        case unavailable
        /// Some part is on no node.
        case missing
    }

    package struct Problem: Sendable, Equatable {
        /// A tag, a manifest that neither a tag nor an index leads to, or a module version.
        package let key: HostedKey
        package let condition: Condition
        /// The number of reachable nodes that store the worst part.
        package let replicas: Int
        package let wanted: Int
    }

    /// False until the peers have been asked after a start. `problems` is then empty, which does not mean healthy.
    package var isKnown = true
    /// False if the node is a cluster member that knows no peer, for example because it is not running. Replicated
    /// content that it lacks is then unavailable, never missing.
    package var knowsPeers = true
    /// The worst first, then by name.
    package var problems: [Problem] = []
    /// For each registry, the number of layers and configurations with too few replicas, including those with none.
    package var shortBlobs: [String: Int] = [:]
    /// The number of existing module versions that a table covers.
    package var moduleVersions = 0
    /// The repositories and module paths that have content in the store but no table in the configuration, sorted.
    package var unconfigured: [String] = []
    package var hasBucket = false
    /// Why the log cannot be written, if changes from peers are only in memory.
    package var saveFailure: String?

    package static let unknown = HostedHealth(isKnown: false)
}

/// What is known about the replicas of a blob on other nodes.
package enum PeerReplica: Sendable, Comparable {
    case absent
    /// A node that is unreachable or unknown may have one.
    case possible
    case reachable
}

extension ReplicatedContent {
    /// Records whether the node belongs to a cluster, even if it cannot take part in it now.
    package func setClusterMember(_ isMember: Bool) { isClusterMember.store(isMember, ordering: .relaxed) }

    private var knowsPeers: Bool {
        !isClusterMember.load(ordering: .relaxed) || replicator.peers().contains(where: \.member.isPrivate)
    }

    /// Whether this node has no records and has read no peer's log, as after the loss of its disk during an outage.
    private var isEmptyAndCutOff: Bool {
        guard !tables.scope.isEmpty, hosted.read({ !$0.hasContent && $0.cursors.isEmpty }) else {
            return false
        }
        let peers = replicator.peers().filter(\.member.isPrivate)
        return !peers.isEmpty && !peers.contains { $0.isReachable || $0.isCounted }
    }

    package func peerReplica(of digest: Digest, in group: HostedGroup) -> PeerReplica {
        guard tables.isReplicated(group) else { return .absent }
        if let bucket, !bucket.contents({ $0.lost.contains(digest) }) {
            return bucket.remote.failure == nil && bucket.contents { $0.has(digest) } ? .reachable : .possible
        }
        guard knowsPeers else { return .possible }
        let unknown: PeerReplica = replicator.expectsFormerPeers ? .possible : .absent
        let holders = replicator.peers().filter {
            $0.mayShare(group) && (!$0.isCounted || $0.holdings.contains(digest))
        }
        return holders.isEmpty
            ? unknown : holders.contains { $0.isReachable && $0.isCounted } ? .reachable : .possible
    }

    /// Counts the replicas. If something is short, this examines every name, so call it on a thread that may block.
    package func health() -> HostedHealth {
        let (isKnown, knowsPeers) = (
            replicator.isReady && (bucket?.isRead ?? !isEmptyAndCutOff), self.knowsPeers
        )
        let counts = isKnown ? replicator.takeCensus().counts.filter(\.isShort) : []
        let (groups, tables, saveFailure) = hosted.memory.withLock {
            (Array($0.state.uses.groups), $0.tables, $0.saveFailure)
        }
        var health = HostedHealth(isKnown: isKnown, knowsPeers: knowsPeers, saveFailure: saveFailure)
        health.hasBucket = bucket != nil
        var unconfigured: Set<String> = []
        for group in groups {
            if tables.replicas(of: group) == nil {
                unconfigured.insert(String(group.description.prefix { $0 != "@" }))
            } else if case .module = group {
                health.moduleVersions += 1
            }
        }
        health.unconfigured = unconfigured.sorted()
        guard !counts.isEmpty else { return health }
        let knowsAll = knowsPeers && !replicator.expectsFormerPeers
        var short: [HostedGroup: [Digest: ReplicaCensus.Count]] = [:]
        var layers: [String: Set<Digest>] = [:]
        for count in counts {
            short[count.group, default: [:]][count.blob.digest] = count
            guard let registry = count.group.registry, !count.isWantedEverywhere || count.reachable == 0
            else { continue }
            layers[String(registry), default: []].insert(count.blob.digest)
        }
        health.shortBlobs = layers.mapValues(\.count)
        // Requests wait for the lock, so it is released between batches.
        let keys = hosted.read { $0.records.map(\.key) }
        let problems = keys.batches(of: 500).flatMap { batch in
            hosted.read { Self.problems(of: batch, short, in: $0, knowsPeers: knowsAll) }
        }
        health.problems = problems.map { (name: $0.key.description, problem: $0) }
            .sorted { ($1.problem.condition, $0.name) < ($0.problem.condition, $1.name) }.map(\.problem)
        return health
    }

    private static func problems(
        of keys: ArraySlice<HostedKey>, _ short: [HostedGroup: [Digest: ReplicaCensus.Count]],
        in state: LogState, knowsPeers: Bool
    ) -> [HostedHealth.Problem] {
        func condition(_ count: ReplicaCensus.Count) -> HostedHealth.Condition {
            if count.reachable > 0 { return .underReplicated }
            return count.mayBeElsewhere || !knowsPeers && count.wanted > 1 ? .unavailable : .missing
        }
        var problems: [HostedHealth.Problem] = []
        for key in keys {
            guard let counts = short[key.group], !state.isReferenced(key) else { continue }
            let parts = state.blobs(of: key).compactMap { counts[$0.digest] }
            guard let worst = parts.max(by: { (condition($0), $1.reachable) < (condition($1), $0.reachable) })
            else { continue }
            let problem = HostedHealth.Problem(
                key: key, condition: condition(worst), replicas: worst.reachable, wanted: worst.wanted)
            problems.append(problem)
        }
        return problems
    }
}
