import ChunkStore
import HostedLog
import Logging
import PeerExchange
import PullThrough
import Support
import Synchronization

/// Exchanges hosted records and blobs with the other nodes that have the same tables (docs/hosting/hosting.md).
///
/// There is no leader. Every node reads the log of every other, a writer notifies all reachable nodes before it
/// acknowledges, and a periodic poll delivers what a node has missed.
package final class Replicator: Sendable {
    /// How long a peer may send nothing before it counts as unreachable.
    static let silence = Duration.seconds(2)
    /// How long after the start requests wait for the peers to be found.
    private static let startupTimeout = Duration.seconds(4)
    /// How long after the start a node that this one has replicated with is expected to rejoin.
    private static let rejoinTimeout = Duration.seconds(3600)

    /// The result of reading a peer's log to its end.
    struct Synced: Sendable {
        /// The peer's own ticket for the group that was asked about.
        let ticket: UInt64?
    }

    let hosted: LocalReplica
    let bucket: HostedBucket?
    let coordinator: FetchCoordinator
    let logger: Logger
    /// For the timeout of a write's lock, and the pauses before a peer is asked again.
    let clock: any MonotonicClock
    let table = Mutex<[PeerName: ReplicaPeer]>([:])
    /// This node's tickets for the groups that it is about to write to.
    let tickets = Mutex<[HostedGroup: UInt64]>([:])
    /// The locks that serialize this node's own writes to a group, with the number of writes that use each.
    let groupLocks = Mutex<[HostedGroup: (lock: AsyncMutex, users: Int)]>([:])
    let census = Mutex(ReplicaCensus())
    /// The `store` requests of peers that are in progress.
    let storeJobs = SingleFlight<UInt64, StoreReply>()
    /// The uploads to the bucket that the `recover` requests of peers have started.
    let recoveries = SingleFlight<Set<HostedBlob>, PeerReply>()
    private let polls = SingleFlight<PeerName, Void>()
    private let startup = SingleFlight<Bool, Void>()
    private let start = ContinuousClock.now
    private let hasStarted = Atomic(false)

    init(
        _ hosted: LocalReplica, bucket: HostedBucket?, coordinator: FetchCoordinator, logger: Logger,
        clock: any MonotonicClock = ContinuousClock()
    ) {
        self.hosted = hosted
        self.bucket = bucket
        self.coordinator = coordinator
        self.logger = logger
        self.clock = clock
    }

    var store: ChunkStore { hosted.store }
    var client: (any PeerClient)? { coordinator.peers }
    var ownName: String { client?.own?.text ?? "" }

    /// Whether the peers have been asked since the start, so that their state is known as far as it can be.
    var isReady: Bool { hasAskedPeers && bucket?.isReady != false }

    private var hasAskedPeers: Bool {
        hasStarted.load(ordering: .relaxed) || client == nil || hosted.tables.scope.isEmpty
    }

    // MARK: peers

    /// Returns the current members, with what is known about each.
    func peers() -> [ReplicaPeer] {
        // Without the role, this node cannot read any log. Others still read its own.
        let members = client?.mayHavePrivate == true ? client?.members ?? [] : []
        return table.withLock { table in
            var next: [PeerName: ReplicaPeer] = [:]
            for member in members {
                var peer = table[member.name] ?? ReplicaPeer(member)
                if member.isAlive != peer.member.isAlive { peer.nextPoll = .now }
                peer.member = member
                next[member.name] = peer
            }
            table = next
            return members.compactMap { next[$0.name] }
        }
    }

    /// Whether this node has read the log of a node that is not a member now. After a restart, gossip no longer knows
    /// the members that were shut down.
    var hasFormerPeers: Bool {
        let members = Set(peers().map(\.member.name.text))
        return hosted.read { $0.cursors.keys.contains { !members.contains($0) } }
    }

    /// Whether a node that is not a member now may still come back with replicas.
    var expectsFormerPeers: Bool { ContinuousClock.now - start < Self.rejoinTimeout && hasFormerPeers }

    /// Returns the peers that take part in a write to the group.
    /// - Parameter includingSilent: also those that missed the last call, but that gossip considers alive.
    func reachablePeers(of group: HostedGroup, includingSilent: Bool = false) -> [ReplicaPeer] {
        guard hosted.tables.isReplicated(group) else { return [] }
        return peers().filter { peer in
            let isWorthAsking = peer.link == .untried || includingSilent && peer.link == .down
            return peer.mayShare(group) && (peer.link == .up || isWorthAsking && peer.member.isAlive)
        }
    }

    /// Returns the peers that may have an upload to the group.
    package func peersToAsk(about group: HostedGroup) async -> [PeerName] {
        guard hosted.tables.isReplicated(group) else { return [] }
        await waitUntilReady()
        return reachablePeers(of: group, includingSilent: true).map(\.member.name)
    }

    func update(_ peer: PeerName, _ change: (inout ReplicaPeer) -> Void) {
        table.withLock { table in
            guard var known = table.removeValue(forKey: peer) else { return }
            change(&known)
            table[peer] = known
        }
    }

    /// Sends a request, and notes whether the peer is reachable.
    /// - Returns: nil unless the peer answered it.
    package func call(_ request: ReplicationRequest, at peer: PeerName, silence: Duration? = nil) async
        -> [UInt8]?
    {
        let reply = await client?.callHosting(request.encoded, at: peer, silence: silence ?? Self.silence)
        if case .busy(let pause)? = reply,
            (try? await clock.sleep(for: .milliseconds(Int(min(pause, 1000)) + 10))) != nil
        {
            return await body(
                of: client?.callHosting(request.encoded, at: peer, silence: Self.silence), from: peer)
        }
        return body(of: reply, from: peer)
    }

    private func body(of reply: PeerReply?, from peer: PeerName) -> [UInt8]? {
        switch reply {
        case .ok(let bytes)?:
            update(peer) { ($0.link, $0.lastSeen) = (.up, .now) }
            return bytes
        case .unsupported?: update(peer) { ($0.link, $0.lastSeen) = (.legacy, .now) }
        default:
            guard !Task.isCancelled else { break }
            update(peer) { known in
                if known.link == .up { known.nextPoll = .now }
                known.link = .down
            }
        }
        return nil
    }

    /// Runs `body` for each peer concurrently.
    func each<Value: Sendable>(
        _ peers: [ReplicaPeer], _ body: @escaping @Sendable (PeerName) async -> Value?
    ) async -> [PeerName: Value] {
        await withTaskGroup(of: (PeerName, Value?).self) { group in
            for name in peers.map(\.member.name) { group.addTask { (name, await body(name)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    // MARK: reading logs

    /// Waits until the peers have been asked once after the start. Until then, this node's state may be outdated.
    package func waitUntilReady() async {
        await bucket?.waitUntilReady()
        guard !hasAskedPeers else { return }
        _ = try? await startup.run(true) { [self] in
            let deadline = ContinuousClock.now + Self.startupTimeout
            await PeriodicTask.run {
                guard .now < deadline, !hasStarted.load(ordering: .relaxed) else { return nil }
                let all = peers().filter(\.member.isPrivate)
                if client?.mayHavePrivate == false { return nil }
                if !all.isEmpty, all.allSatisfy({ $0.link == .legacy || $0.link == .up && $0.isCounted }) {
                    return nil
                }
                for peer in all where !peer.isCounted { poll(peer.member.name) }
                return .milliseconds(50)
            }
            hasStarted.store(true, ordering: .relaxed)
        }
    }

    /// Reads the logs of the bucket and of the reachable peers that replicate a group.
    package func catchUp(on group: HostedGroup) async {
        await waitUntilReady()
        await bucket?.catchUp()
        _ = await each(reachablePeers(of: group)) { [self] peer in
            _ = try? await polls.run(peer, within: Self.silence * 2) { _ = await self.sync(with: peer) }
        }
    }

    /// Reads the logs of all peers.
    package func syncAll() async {
        _ = try? await bucket?.read()
        _ = await each(peers()) { await self.sync(with: $0) }
        hasStarted.store(true, ordering: .relaxed)
    }

    /// Starts to read the logs of the peers that are due. Writes are announced, so this only repairs omissions, and
    /// peers across the WAN are asked rarely.
    func pollDuePeers() {
        let (now, own) = (ContinuousClock.now, hosted.tables.scope)
        let all = peers()
        for peer in all where peer.nextPoll <= now {
            let sharesNothing =
                peer.link != .legacy
                && peer.scope.map {
                    Set($0.scope.registries).isDisjoint(with: own.registries)
                        && ($0.scope.modules.isEmpty || own.modules.isEmpty)
                } ?? false
            let isMissed = peer.link != .up && peer.link != .legacy && peer.member.isAlive
            // A peer without the private role cannot call to say that its tables have changed.
            // The load on a node does not grow with the size of its zone.
            let near = 1 + all.count { $0.member.isNear } / 8
            let seconds =
                sharesNothing
                ? (peer.member.isPrivate ? 300 : 30) : peer.member.isNear ? near : isMissed ? 5 : 30
            update(peer.member.name) { $0.nextPoll = now + .seconds(seconds) }
            poll(peer.member.name)
        }
    }

    private func poll(_ peer: PeerName) {
        polls.start(peer) {
            guard await self.sync(with: peer) != nil else { return }
            self.announceMissedWrites(to: peer)
        }
    }

    /// Reads a peer's log and holdings to their ends.
    /// - Returns: nil if the peer did not answer.
    func sync(with name: PeerName, lock: HostedGroup? = nil) async -> Synced? {
        guard let before = table.withLock({ $0[name] }) else { return nil }
        return await before.reading.locked {
            // The call that this one waited for has just timed out.
            if before.link != .down, table.withLock({ $0[name]?.link }) == .down { return nil }
            while let holdings = table.withLock({ $0[name]?.holdings.cursor }) {
                let cursor = hosted.read { $0.cursors[name.text] } ?? LogCursor()
                let tables = hosted.tables
                guard
                    let bytes = await call(
                        .sync(tables.scope, cursor, holdings, lock: lock), at: name),
                    let reply = await parse(bytes, from: name, as: SyncReply.init(parsing:)),
                    await merge(reply, from: name, for: tables)
                else { return nil }
                guard reply.hasMore || reply.holdings.hasMore else { return Synced(ticket: reply.ticket) }
                guard reply.cursor != cursor || table.withLock({ $0[name]?.holdings.cursor }) != holdings
                else { break }
            }
            return nil
        }
    }

    func parse<Reply>(
        _ bytes: [UInt8], from peer: PeerName, as parse: ([UInt8]) throws(WireError) -> Reply
    ) async -> Reply? {
        do { return try parse(bytes) } catch {
            update(peer) { ($0.link, $0.nextPoll) = (.down, .now + .seconds(60)) }
            await client?.sentBadData(peer, what: "invalid reply about hosted content: \(error)")
            return nil
        }
    }

    /// - Parameter tables: those of the request, even if they were reloaded since: the reply's cursor stands for them.
    /// - Returns: false if the peer became unreachable, and nothing was merged.
    private func merge(_ reply: SyncReply, from name: PeerName, for tables: HostedTables) async -> Bool {
        let records = reply.records.filter { $0.key.isValid && tables.isReplicated($0.key.group) }
        // Manifests come first, so that a tag moves straight from one stored manifest to the next.
        let manifests = records.compactMap { record -> (HostedGroup, Digest)? in
            guard case .manifest(_, let digest) = record.key, record.value != nil, !hosted.holds(digest)
            else { return nil }
            return (record.key.group, digest)
        }
        let isMerged = await hosted.reserving(manifests.map(\.1)) {
            // A peer that has just died may have the only copy of a manifest. If its disk is lost too, the write
            // must be lost with it, instead of leaving a tag that cannot be pulled.
            if await !fetchManifests(manifests, from: name), let (group, _) = manifests.first,
                await call(.locate(group, []), at: name) == nil
            {
                return false
            }
            await hosted.merge(records, cursor: (name.text, reply.cursor))
            // Merging changes nothing if another peer has sent the same records, but could not send their manifests.
            let unnamed = manifests.map(\.1).filter { !hosted.holds($0) }
            if !unnamed.isEmpty { await hosted.refresh(unnamed) }
            return true
        }
        guard isMerged else { return false }
        var hasLost = false
        update(name) { peer in
            if peer.scope?.scope != reply.scope { peer.scope = PeerScope(reply.scope) }
            hasLost = peer.holdings.apply(reply.holdings)
            peer.isCounted = !reply.holdings.hasMore
        }
        if hasLost { census.withLock { $0.isOutdated = true } }
        return true
    }
}
