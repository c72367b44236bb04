import Support

import struct FoundationEssentials.Date

/// Runs membership syncs over TCP, in which two nodes exchange their records and compare their member lists
/// (Sources/Gossip/wire-formats.md).
///
/// This is the only way for an unknown node to join, because its datagrams are dropped. Updates sent by
/// datagram reach nearly all members; periodic syncs reach the rest and heal network partitions.
struct MembershipSync: Sendable {
    private struct Seed: Sendable {
        let seed: GossipConfiguration.Seed
        var next: GossipTime
        var failures = 0
        /// The node that has answered at the seed's address.
        var met: NodeID?

        var isMet: Bool { met != nil }
    }

    /// The maximum number of records in a reply for them to be rebroadcast by datagram. Larger batches, as
    /// when many nodes start at once, spread through further syncs, which cost almost nothing for nodes that
    /// already know them.
    private static let newsLimit = 16
    /// The number of members to which each node forwards a new revocation list: enough to reach almost all
    /// members in a few rounds.
    private static let revocationFanout = 4
    /// The number of initial syncs, in the first minute, whose partner is chosen from all zones.
    private static let firstCount = 5
    /// The maximum size of the records in one reply, in bytes.
    private static let recordsByteLimit = 768 << 10
    /// The minimum interval between syncs with a member that knows more, since it may know records that this
    /// node rejects.
    private static let newsPause = Duration.seconds(10)
    /// While a node reaches no member, it tries each seed at `retryInterval` this many times, or for about an hour.
    private static let eagerSeedAttempts = 360

    private var seeds: [Seed]
    private var nextSync: GossipTime
    /// The number of syncs with random members since startup. The first ones run at shorter intervals.
    private var count = 0
    /// The time of the next routine sync with a member of another zone.
    private var nextFar: GossipTime
    /// Whether the last sync brought updates, in which case any zone may have more.
    private var wasBehind = false
    /// The number of members to sync with in the next round.
    private var width = 1
    private var retries: RetrySchedule

    init(_ configuration: GossipConfiguration, now: GossipTime) {
        seeds = configuration.seeds.map { Seed(seed: $0, next: now) }
        nextSync = now + .seconds(2)
        nextFar = now + configuration.farExchangeInterval
        retries = RetrySchedule(now: now)
    }

    var nextWake: GossipTime {
        seeds.lazy.filter { !$0.isMet }.map(\.next).reduce(min(nextSync, retries.nextWake), min)
    }

    // MARK: choosing sync partners

    /// Replaces the configured seeds.
    mutating func replaceSeeds(
        _ old: [GossipConfiguration.Seed], by new: [GossipConfiguration.Seed], now: GossipTime
    ) {
        let gone = Set(old).subtracting(new)
        seeds.removeAll { gone.contains($0.seed) }
        let known = Set(seeds.map(\.seed))
        seeds += new.filter { !known.contains($0) }.map { Seed(seed: $0, next: now) }
    }

    /// Retries all nodes that did not respond; they may have been unreachable only from this node's previous
    /// address.
    mutating func retryAll(now: GossipTime) {
        for index in seeds.indices where !seeds[index].isMet {
            seeds[index] = Seed(seed: seeds[index].seed, next: now)
        }
        retries = RetrySchedule(now: now)
    }

    /// Contacts the seeds again whose node has left. Such a node may return without knowing this one.
    mutating func retryLeftSeeds(_ cluster: ClusterView) {
        for index in seeds.indices {
            guard let position = seeds[index].met.flatMap(cluster.position(of:)),
                cluster[position].status == .left, cluster.isAdmitted(position)
            else { continue }
            seeds[index] = Seed(seed: seeds[index].seed, next: cluster.now, failures: Self.eagerSeedAttempts)
        }
    }

    /// Schedules immediate syncs to spread a new revocation list.
    mutating func spreadRevocations(now: GossipTime) { (nextSync, width) = (now, Self.revocationFanout) }

    /// Starts the syncs that are due.
    mutating func tick(_ cluster: inout ClusterView) {
        for index in seeds.indices where !seeds[index].isMet && cluster.now >= seeds[index].next {
            let seed = seeds[index].seed
            seeds[index].next = .distantFuture
            if cluster.configuration.endpoints.contains(seed.endpoint) || seed.node == cluster.own.id {
                seeds[index].met = cluster.own.id
            } else {
                startSync(seed.node, at: seed.endpoint, &cluster)
            }
        }
        if cluster.now >= nextSync {
            // Sync less often in a larger cluster, so that the cost per member stays constant.
            let whole = cluster.configuration.exchangeInterval * max(1, Double(cluster.reached.count) / 1000)
            count += 1
            let interval = Backoff(initial: .seconds(2), maximum: whole).delay(doublings: count)
            nextSync = cluster.now + interval * Double.random(in: 0.5..<1.5, using: &cluster.random)
            for position in cluster.pick(width, among: group(&cluster)) { startSync(position, &cluster) }
            (width, wasBehind) = (1, false)
        }
        for position in retries.due(&cluster) {
            let endpoint = cluster[position].endpoint
            // An attempt to reach a seed at this address may be in progress.
            if !seeds.contains(where: {
                !$0.isMet && $0.seed.endpoint == endpoint && $0.next == .distantFuture
            }) {
                startSync(position, &cluster)
            }
        }
    }

    /// Returns the candidates for the next sync. While there are no updates, other zones are chosen only
    /// occasionally.
    private mutating func group(_ cluster: inout ClusterView) -> [Int] {
        if count <= Self.firstCount || wasBehind || width > 1 || cluster.far.isEmpty {
            return cluster.reached
        }
        guard cluster.now >= nextFar else { return cluster.near }
        let pause = cluster.configuration.farExchangeInterval * (cluster.near.count + 1)
        nextFar = cluster.now + pause * Double.random(in: 0.5..<1.5, using: &cluster.random)
        return cluster.far
    }

    /// Starts a sync with a member.
    func startSync(_ position: Int, _ cluster: inout ClusterView) {
        startSync(cluster[position].node, at: cluster[position].endpoint, &cluster)
    }

    /// - Parameter node: the node expected at the endpoint, or nil to accept any member.
    func startSync(
        _ node: NodeID?, at endpoint: Endpoint, for purpose: PendingExchanges.Purpose? = nil,
        _ cluster: inout ClusterView
    ) {
        let request = MembershipSyncRequest.encode(cluster)
        cluster.exchange(
            request, for: purpose ?? .membershipSync(at: endpoint), at: endpoint, expecting: node)
    }

    /// Handles the sync request of an authenticated node.
    /// - Returns: nil if the node is not, or no longer, a member.
    func answer(_ request: MembershipSyncRequest, _ cluster: inout ClusterView) -> MembershipSyncReply? {
        let record = request.certifiedRecord.record
        if record.node == cluster.own.id {
            // Another node with this node's key receives only this node's record.
            _ = cluster.own.handleDuplicate(record, now: cluster.now, &cluster.effects)
            return MembershipSyncReply(certifiedRecord: cluster.own.certifiedRecord)
        }
        if let list = request.revocations { cluster.enforce(list) }
        let earlier = cluster.certifiedRecord(of: record.node)
        cluster.learn(request.certifiedRecord, isMet: true)
        guard let position = cluster.position(of: record.node),
            cluster.isAdmitted(position)
        else { return nil }
        recordSync(with: position, record, &cluster)
        // The request shows that the member is alive, but `learn` ignores a record that is already known.
        if record.incarnation == cluster[position].certifiedRecord.record.incarnation, !record.isLeaving {
            cluster.revive(position)
        }
        // An unsigned list proves nothing. Start a sync to get the signed records in its reply.
        if cluster[position].metForNews.map({ cluster.now - $0 >= Self.newsPause }) ?? true,
            knowsMore(request.known, cluster)
        {
            cluster[position].metForNews = cluster.now
            startSync(record.node, at: record.endpoint(from: cluster.configuration.endpoints), &cluster)
        }
        var entries = entries(besides: position, unknownTo: request, cluster)
        // Return the requester's own record if it must supersede it, after losing its disk or restoring an
        // old backup. This also delivers a certificate that the root has issued to it in the meantime.
        if let earlier, record.incarnation(above: earlier.record) != nil {
            entries.append((earlier, nil))
        } else if let renewed = cluster.renewedRecord(
            of: position, showing: request.certifiedRecord.certificate)
        {
            entries.append((renewed, nil))
        }
        return MembershipSyncReply(
            certifiedRecord: cluster.own.certifiedRecord,
            revocations: cluster.trust.revocations(answering: request.revocations), entries: entries)
    }

    /// Returns the records that the requester lacks or has in an older version.
    private func entries(
        besides position: Int, unknownTo request: MembershipSyncRequest, _ cluster: ClusterView
    ) -> [MembershipSyncReply.Entry] {
        var entries: [MembershipSyncReply.Entry] = []
        var size = 0
        // Reachable members come first, in case the records do not all fit.
        for other in cluster.reached + cluster.known.filter({ !cluster[$0].isReached })
        where other != position {
            let certifiedRecord = cluster[other].certifiedRecord
            let known = request.known[cluster[other].tag] ?? Incarnation(boot: 0)
            guard known < certifiedRecord.record.incarnation else { continue }
            size += certifiedRecord.encodedByteCount
            guard size <= Self.recordsByteLimit else { break }
            entries.append((certifiedRecord, cluster[other].history))
        }
        return entries
    }

    /// Returns whether another node knows members or newer records that this node does not, including this
    /// node's own record after a disk loss.
    private func knowsMore(_ known: [NodeTag: Incarnation], _ cluster: ClusterView) -> Bool {
        // The result does not depend on the iteration order.
        known.contains { tag, incarnation in
            let record =
                tag == cluster.own.tag
                ? cluster.own.record : cluster.position(of: tag).map { cluster[$0].certifiedRecord.record }
            return record?.incarnation ?? Incarnation(boot: 0) < incarnation
                && !cluster.former.hasForgotten(tag, at: incarnation)
        }
    }

    /// Handles the result of a sync started by `startSync`.
    /// - Returns: the node that has answered, or nil if the sync failed.
    @discardableResult
    mutating func finish(
        at endpoint: Endpoint, _ result: Result<(NodeID, [UInt8]), ExchangeFailure>,
        _ cluster: inout ClusterView
    ) -> NodeID? {
        do throws(ExchangeFailure) {
            let (node, bytes) = try result.get()
            try mergeResponse(bytes, from: node, &cluster)
            for index in seeds.indices where seeds[index].seed.endpoint == endpoint {
                seeds[index].met = node
                guard let position = cluster.position(of: node) else { continue }
                cluster[position].hasAnsweredAsSeed = true
                // After a restart without DNS, nothing else would show that this member is a seed.
                if !cluster.configuration.namedSeedPorts.isEmpty { cluster[position].history.markLongLived() }
            }
            return node
        } catch {
            for index in seeds.indices where seeds[index].seed.endpoint == endpoint && !seeds[index].isMet {
                seeds[index].failures += 1
                let isEager = cluster.reached.isEmpty && seeds[index].failures < Self.eagerSeedAttempts
                let longest = isEager ? cluster.configuration.retryInterval : .seconds(60)
                let pause = Backoff(initial: .seconds(1), maximum: longest)
                    .delay(doublings: seeds[index].failures - 1)
                seeds[index].next =
                    cluster.now + pause * Double.random(in: 0.75..<1.25, using: &cluster.random)
                // Log only the first failure; retries continue.
                if seeds[index].failures == 1 { cluster.report(.seedFailed(endpoint, error.reason)) }
            }
            return nil
        }
    }

    private mutating func mergeResponse(
        _ bytes: [UInt8], from node: NodeID, _ cluster: inout ClusterView
    ) throws(ExchangeFailure) {
        let reply: MembershipSyncReply
        do throws(WireError) {
            reply = try MembershipSyncReply(
                parsing: bytes, memberLimit: cluster.configuration.memberLimit, now: cluster.now)
            guard reply.certifiedRecord.record.node == node else {
                throw .malformed("the peer sent another node's membership record as its own")
            }
        } catch { throw ExchangeFailure("invalid response: \(error)") }
        let record = reply.certifiedRecord.record
        if node == cluster.own.id {
            guard cluster.own.handleDuplicate(record, now: cluster.now, &cluster.effects) else { return }
            throw ExchangeFailure(
                "the peer has the same node.key as this node; one machine may be a clone of the other")
        }
        if let list = reply.revocations { cluster.enforce(list) }
        cluster.learn(reply.certifiedRecord, isMet: true)
        if let position = cluster.position(of: node) {
            recordSync(with: position, record, &cluster)
            if !record.isLeaving { cluster.revive(position) }
        }
        var hasNews = false
        for (certifiedRecord, history) in reply.entries {
            if certifiedRecord.record.node == cluster.own.id {
                recall(certifiedRecord, &cluster)
            } else {
                let spreads = reply.entries.count <= Self.newsLimit
                // Release 0.5.0 sends no histories, so its members may be of any age.
                var known = history ?? MemberHistory(now: cluster.now)
                if history == nil { known.isIncomplete = true }
                hasNews = cluster.learn(certifiedRecord, spreads: spreads, history: known) || hasNews
            }
        }
        // A node that was behind syncs again soon.
        if hasNews { (nextSync, wasBehind) = (min(nextSync, cluster.now + .seconds(1)), true) }
    }

    /// Records that a member is alive and has authenticated over TCP with the key of this record.
    private func recordSync(with position: Int, _ record: MemberRecord, _ cluster: inout ClusterView) {
        // This node has missed most of the life of a member that had joined long before their first sync.
        if cluster[position].lastHeard == nil,
            let joined = cluster[position].certifiedRecord.certificate?.joined,
            .seconds(cluster.trusted.timeIntervalSince(joined)) >= MemberHistory.longLife
        {
            cluster[position].history.isIncomplete = true
        }
        cluster[position].lastHeard = cluster.now
        switch cluster[position].keyUse.check(record, now: cluster.now) {
        case .oneMachine: break
        case .unclear(let other): startSync(record.node, at: other, &cluster)
        case .shared(let locations):
            cluster.report(
                .alarm(
                    "two machines use the key \(record.node), at \(locations): \(DuplicateKeyDetector.remedy)"
                ))
        }
    }

    /// Handles a record of this node received from a peer. If another machine may have signed it, starts a
    /// sync with that machine.
    func recall(_ certifiedRecord: CertifiedMemberRecord, _ cluster: inout ClusterView) {
        if let certificate = certifiedRecord.certificate { _ = cluster.applyCertificate(certificate) }
        let record = certifiedRecord.record
        guard
            let other = cluster.own.recall(record, cluster.configuration, now: cluster.now, &cluster.effects)
        else { return }
        startSync(cluster.own.id, at: other, &cluster)
    }
}
