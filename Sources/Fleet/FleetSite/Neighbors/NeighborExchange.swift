import FleetModel
import FleetPlan
import Gossip
import PeerExchange
import Support

/// Keeps the `NeighborState` of each other node of the site (Sources/Fleet/wire-formats.md, "Nodes of a site").
///
/// A node asks a neighbor when it meets it and when its own state changes. The request has a digest of that state, so
/// the neighbor asks back if it has not seen it. An idle site sends nothing.
final class NeighborExchange: Sendable {
    enum Answer: Sendable, Equatable {
        case state(NeighborState, digest: String)
        case otherSite
        /// The member runs release 0.5.0 or earlier.
        case unsupported
    }

    /// A member that may belong to this node's site.
    struct Peer: Sendable {
        var member: Member
        /// The last answer, which stays while the member is down.
        var answer: Answer?
        /// Whether the member has restarted, was down or has announced a change since it was last asked.
        fileprivate var isOutdated: Bool
        /// The digest of this node's state that the member has last received.
        fileprivate var told: String?
        fileprivate var failures = 0
        fileprivate var retry: ContinuousClock.Instant?

        /// Nil unless the member is up and belongs to the site.
        var state: NeighborState? {
            guard member.isUp, case .state(let state, _) = answer else { return nil }
            return state
        }
    }

    struct Member: Sendable, Equatable {
        let node: NodeID
        let name: String
        let isUp: Bool
        /// Whether this node follows its rollbacks.
        let isTrusted: Bool
        fileprivate let incarnation: Incarnation
    }

    /// This node's side of the exchange.
    struct Own: Sendable, Equatable {
        var state = NeighborState()
        /// Identifies the site in a request. Nil if the node takes no part.
        var site: String?
        var members: [Member] = []
        /// The keys whose lists the node accepts.
        var signers: Set<NodeID> = []
    }

    struct Snapshot: Sendable {
        var own = Own()
        var peers: [NodeID: Peer] = [:]
        /// The records of the site in the last reply of each uplink, by the rollout's name.
        var kept: [Uplink: [String: ReleaseRecord]] = [:]
        /// Counts the changes.
        var version = 0
        fileprivate var digest = ""

        /// The site's other nodes that are up, in the order of their keys.
        var neighbors: [(member: Member, state: NeighborState)] {
            own.members.compactMap { member in peers[member.node]?.state.map { (member, $0) } }
        }

        /// The entries of the neighbors whose rollbacks count, and those of the head office.
        func entries(of rollout: String) -> [NeighborState.Entry] {
            neighbors.filter(\.member.isTrusted).compactMap { $0.state.rollouts[rollout] }
                + kept.values.compactMap { $0[rollout].map(NeighborState.Entry.init(kept:)) }
        }
    }

    private static let backoff = Backoff(initial: .milliseconds(250), maximum: .seconds(30))
    /// Lets the changes of one installation share a request.
    private static let pause = Duration.milliseconds(100)

    let snapshot = Watched(Snapshot())
    private let environment: Watched<FleetEnvironment>
    private let describe: @Sendable () -> NeighborState
    private let lock = AsyncMutex()

    /// - Parameter describe: returns this node's current state.
    init(_ environment: Watched<FleetEnvironment>, describe: @escaping @Sendable () -> NeighborState) {
        self.environment = environment
        self.describe = describe
    }

    private var clock: FleetClock { environment.value.clock }

    // MARK: this node

    /// Takes note of changes to this node's state and to the members. It sends nothing if there are none.
    func refresh() {
        guard environment.value.node.cluster != nil, currentOwn != snapshot.value.own else { return }
        // It is read again, so that the later of two concurrent calls has the later state.
        snapshot.update { Self.replace(with: currentOwn, in: &$0) }
    }

    /// Takes the records of a reply, in place of the uplink's last ones. They are not signed, so only the head office's count.
    func take(_ records: [String: ReleaseRecord], from uplink: Uplink) {
        guard environment.value.node.cluster != nil,
            records.isEmpty || environment.value.isHeadOffice(uplink),
            records != snapshot.value.kept[uplink] ?? [:]
        else {
            return
        }
        snapshot.update {
            $0.kept[uplink] = records.isEmpty ? nil : records
            $0.version += 1
        }
    }

    private var currentOwn: Own {
        let current = environment.value
        // The nodes of a head office replicate their rollouts instead.
        guard !current.inventory.exists, current.profile?.isRemoved != true else { return Own() }
        let site = current.siteKeys == nil ? Self.digest(of: Array(current.site.name.utf8)) : "enrolled"
        return Own(
            state: describe(), site: site, members: Self.members(in: current), signers: current.trustedSigners
        )
    }

    private static func members(in environment: FleetEnvironment) -> [Member] {
        let zone = environment.node.cluster?.gossip.credentials.zone
        let views = environment.members.filter { view in
            environment.siteKeys?.contains("\(view.node)") ?? (view.zone == zone)
        }
        let count = views.count { $0.state != .left }
        let members = views.map { view in
            Member(
                node: view.node, name: view.name ?? "\(view.node)", isUp: view.isUp,
                isTrusted: environment.siteKeys != nil
                    || StatementTrust.trusts(view.roles, isNeighbor: true, neighborCount: count),
                incarnation: view.incarnation)
        }
        return members.sorted { $0.node.bytes.lexicographicallyPrecedes($1.node.bytes) }
    }

    private static func replace(with own: Own, in snapshot: inout Snapshot) {
        let known = own.site == snapshot.own.site ? snapshot.peers : [:]
        snapshot.peers = [:]
        for member in own.members {
            var peer = known[member.node] ?? Peer(member: member, isOutdated: false)
            if peer.member != member {
                peer = Peer(
                    member: member, answer: peer.answer, isOutdated: peer.answer != nil || peer.isOutdated)
            }
            snapshot.peers[member.node] = peer
        }
        snapshot.own = own
        snapshot.digest = digest(of: (try? JSONCoding.encode(own.state)) ?? [])
        snapshot.version += 1
    }

    private static func digest(of bytes: [UInt8]) -> String {
        Base64URL.encode(Array(SHA256.hash(bytes).prefix(12)))
    }

    // MARK: answering

    enum Refusal: Error {
        case otherSite
        /// The member's request has overtaken the news of it.
        case unknownMember
    }

    /// Returns this node's state, and asks the member back if its digest is new.
    func answer(to node: NodeID, ofSite site: String, digest: String) throws(Refusal) -> NeighborState {
        refresh()
        let current = snapshot.value
        guard current.own.site == site else { throw .otherSite }
        guard let peer = current.peers[node] else { throw .unknownMember }
        if case .state(_, digest) = peer.answer { return current.own.state }
        snapshot.update {
            $0.peers[node]?.isOutdated = true
            $0.peers[node]?.retry = nil
            $0.version += 1
        }
        return current.own.state
    }

    // MARK: asking

    /// Runs until the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            let current = snapshot.value
            let waiting = current.peers.values.filter { Self.needsRequest($0, in: current) }
            let now = clock.now
            let due = waiting.filter { $0.retry ?? now <= now }.map(\.member.node)
            guard due.isEmpty else {
                await ask(due)
                _ = try? await snapshot.wait(within: Self.pause, clock: clock.monotonic) { _ in false }
                continue
            }
            let timeout = waiting.compactMap(\.retry).min().map { $0 - now }
            _ = try? await snapshot.wait(within: timeout, clock: clock.monotonic) {
                $0.version != current.version
            }
        }
    }

    /// Asks all members that are up and may belong to the site, and returns when they have answered or failed.
    func askAll() async {
        refresh()
        let peers = snapshot.value.peers.values.filter { $0.member.isUp && $0.answer != .otherSite }
        await ask(peers.map(\.member.node))
    }

    private static func needsRequest(_ peer: Peer, in snapshot: Snapshot) -> Bool {
        guard peer.member.isUp else { return false }
        if peer.isOutdated { return true }
        switch peer.answer {
        case .state: return peer.told != snapshot.digest
        case .otherSite, .unsupported: return false
        // A cluster outside a fleet has nothing to exchange.
        case nil: return snapshot.own.state.profile != nil || !snapshot.own.state.rollouts.isEmpty
        }
    }

    /// One round runs at a time, so that an earlier answer never replaces a later one.
    private func ask(_ nodes: [NodeID]) async {
        await lock.locked {
            await withDiscardingTaskGroup { group in
                for node in nodes { group.addTask { await self.ask(node) } }
            }
        }
    }

    private func ask(_ node: NodeID) async {
        let (site, digest) = snapshot.update { snapshot in
            snapshot.peers[node]?.isOutdated = false
            return (snapshot.own.site, snapshot.digest)
        }
        guard let site else { return }
        let answer = try? await request(node, site: site, digest: digest)
        let now = clock.now
        snapshot.update { snapshot in
            guard snapshot.own.site == site, var peer = snapshot.peers[node] else { return }
            if let answer {
                peer.answer = answer
                peer.told = digest
                peer.failures = 0
                peer.retry = nil
            } else {
                peer.isOutdated = true
                peer.retry = now + Self.backoff.delay(doublings: peer.failures)
                peer.failures += 1
            }
            snapshot.peers[node] = peer
            snapshot.version += 1
        }
    }

    private func request(_ node: NodeID, site: String, digest: String) async throws -> Answer? {
        guard let network = environment.value.node.cluster?.network else { return nil }
        let sender = Base64URL.encode(environment.value.node.key.id.bytes)
        // Without the random value, the tunnel could answer with the response to an earlier request.
        let query = "from=\(sender)&site=\(site)&digest=\(digest)&nonce=\(UInt32.random(in: 0...UInt32.max))"
        let request = TunneledRequest(
            "\(Uplink.neighborPath)?\(query)", count: Int64(NeighborState.byteLimit))
        let reply = try await network.tunnel(request, at: node, until: .now + .seconds(3))
        switch reply.status {
        case 200: return .state(try NeighborState(parsing: reply.body), digest: Self.digest(of: reply.body))
        case 409: return .otherSite
        case ..<500: return .unsupported
        default: return nil
        }
    }
}
