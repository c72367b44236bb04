import GoModule
import HostedLog
import PullThrough
import Support

/// What this node knows about another member that may host the same content.
struct ReplicaPeer: Sendable {
    enum Link: Sendable {
        case untried
        /// The last call succeeded, or the peer has called since.
        case up
        case down
        /// The peer runs a release without a hosted log.
        case legacy
    }

    /// How long the replicas of an unreachable peer still count for repair. Most peers are back within this time.
    static let absence = Duration.seconds(60)

    var member: PeerMember
    var link = Link.untried
    /// What the peer replicates; nil until it has said so.
    var scope: PeerScope?
    var holdings = PeerHoldings()
    /// Whether `holdings` has been read to its end at least once.
    var isCounted = false
    var lastSeen: ContinuousClock.Instant?
    var nextPoll = ContinuousClock.now
    /// The position up to which the peer has read this node's log.
    var readPosition: UInt64 = 0
    /// A group to which this node wrote while the peer could not be told.
    var missedWrite: HostedGroup?
    /// Held while this node reads the peer's log.
    let reading = AsyncMutex()

    init(_ member: PeerMember) { self.member = member }

    /// Whether the peer replicates the group, or may do so.
    func mayShare(_ group: HostedGroup) -> Bool { scope?.contains(group) ?? member.isPrivate }

    func shares(_ group: HostedGroup) -> Bool { scope?.contains(group) ?? false }

    /// Whether the peer can take replicas of the group. One without the private role only offers its own content.
    func accepts(_ group: HostedGroup) -> Bool { member.isPrivate && shares(group) }

    var isReachable: Bool { link == .up || link == .legacy }

    func wasSeenRecently(now: ContinuousClock.Instant) -> Bool {
        lastSeen.map { now - $0 < Self.absence } ?? false
    }
}

/// A peer's `ReplicationScope`, prepared for matching.
struct PeerScope: Sendable, Equatable {
    let scope: ReplicationScope
    private let modules: ModulePatterns

    init(_ scope: ReplicationScope) {
        self.scope = scope
        modules = ModulePatterns(commaSeparated: scope.modules.joined(separator: ","))
    }

    func contains(_ group: HostedGroup) -> Bool {
        if let registry = group.registry { return scope.registries.contains { $0 == registry } }
        if group == .allModules { return !scope.modules.isEmpty }
        return group.module.map { modules.matches($0.path) } ?? false
    }
}
