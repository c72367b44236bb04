import Support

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
        var isMet = false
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
    /// The time of the next attempt to contact a dead member.
    private var nextRetry: GossipTime

    init(_ configuration: GossipConfiguration, now: GossipTime) {
        seeds = configuration.seeds.map { Seed(seed: $0, next: now) }
        nextSync = now + .seconds(2)
        nextFar = now + configuration.farExchangeInterval
        nextRetry = now + configuration.retryInterval
    }

    var nextWake: GossipTime {
        seeds.lazy.filter { !$0.isMet }.map(\.next).reduce(min(nextSync, nextRetry), min)
    }

    // MARK: choosing sync partners

    /// Adds previously known members as seeds, because the configured seeds may no longer exist.
    mutating func addSeeds(_ members: [Member], now: GossipTime) {
        let known = Set(seeds.map(\.seed.endpoint))
        for member in members where !known.contains(member.endpoint) && seeds.count < 64 {
            seeds.append(Seed(seed: .init(endpoint: member.endpoint, node: member.node), next: now))
        }
    }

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
        nextRetry = now
    }

    /// Schedules immediate syncs to spread a new revocation list.
    mutating func spreadRevocations(now: GossipTime) { (nextSync, width) = (now, Self.revocationFanout) }

    /// Starts the syncs that are due.
    mutating func tick(_ cluster: inout ClusterView) {
        for index in seeds.indices where !seeds[index].isMet && cluster.now >= seeds[index].next {
            let seed = seeds[index].seed
            seeds[index].next = .distantFuture
            if cluster.configuration.endpoints.contains(seed.endpoint) || seed.node == cluster.own.id {
                seeds[index].isMet = true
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
        if cluster.now >= nextRetry {
            let interval = cluster.configuration.retryInterval
            nextRetry = cluster.now + interval * Double.random(in: 0.5..<1.5, using: &cluster.random)
            // Retry dead remote members rarely: they rejoin by themselves, and retries use the WAN.
            let isRare = !cluster.far.isEmpty && Int.random(in: 0..<6, using: &cluster.random) > 0
            let dead = cluster.members.indices.filter {
                cluster[$0].status == .dead && !(isRare && cluster.isLeftToOthers($0))
            }
            if let position = dead.randomElement(using: &cluster.random) {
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
    func startSync(_ node: NodeID?, at endpoint: Endpoint, _ cluster: inout ClusterView) {
        let request = MembershipSyncRequest.encode(cluster)
        cluster.exchange(request, for: .membershipSync(at: endpoint), at: endpoint, expecting: node)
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
        var certifiedRecords = certifiedRecords(besides: position, unknownTo: request, cluster)
        // Return the requester's own record if it must supersede it, after losing its disk or restoring an
        // old backup. This also delivers a certificate that the root has issued to it in the meantime.
        if let earlier, record.incarnation(above: earlier.record) != nil {
            certifiedRecords.append(earlier)
        } else if let renewed = cluster.renewedRecord(
            of: position, showing: request.certifiedRecord.certificate)
        {
            certifiedRecords.append(renewed)
        }
        return MembershipSyncReply(
            certifiedRecord: cluster.own.certifiedRecord, revocations: cluster.trust.revocations,
            certifiedRecords: certifiedRecords)
    }

    /// Returns the records that the requester lacks or has in an older version.
    private func certifiedRecords(
        besides position: Int, unknownTo request: MembershipSyncRequest, _ cluster: ClusterView
    ) -> [CertifiedMemberRecord] {
        var size = 0
        return cluster.members.indices.lazy
            .filter { other in
                let known = request.known[cluster.members[other].tag] ?? Incarnation(boot: 0)
                return other != position && known < cluster.members[other].certifiedRecord.record.incarnation
            }
            .map { cluster.members[$0].certifiedRecord }
            .prefix { certifiedRecord in
                size += certifiedRecord.encodedByteCount
                return size <= Self.recordsByteLimit
            }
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
        }
    }

    /// Handles the result of a sync started by `startSync`.
    mutating func finish(
        at endpoint: Endpoint, _ result: Result<(NodeID, [UInt8]), ExchangeFailure>,
        _ cluster: inout ClusterView
    ) {
        do throws(ExchangeFailure) {
            let (node, bytes) = try result.get()
            try mergeResponse(bytes, from: node, &cluster)
            for index in seeds.indices where seeds[index].seed.endpoint == endpoint {
                seeds[index].isMet = true
            }
        } catch {
            for index in seeds.indices where seeds[index].seed.endpoint == endpoint && !seeds[index].isMet {
                seeds[index].failures += 1
                let pause = Backoff(initial: .seconds(1), maximum: .seconds(60))
                    .delay(doublings: seeds[index].failures - 1)
                seeds[index].next =
                    cluster.now + pause * Double.random(in: 0.75..<1.25, using: &cluster.random)
                // Log only the first failure; retries continue.
                if seeds[index].failures == 1 { cluster.report(.seedFailed(endpoint, error.reason)) }
            }
        }
    }

    private mutating func mergeResponse(
        _ bytes: [UInt8], from node: NodeID, _ cluster: inout ClusterView
    ) throws(ExchangeFailure) {
        let reply: MembershipSyncReply
        do throws(WireError) {
            reply = try MembershipSyncReply(parsing: bytes, memberLimit: cluster.configuration.memberLimit)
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
        for certifiedRecord in reply.certifiedRecords {
            if certifiedRecord.record.node == cluster.own.id {
                recall(certifiedRecord, &cluster)
            } else {
                let spreads = reply.certifiedRecords.count <= Self.newsLimit
                hasNews = cluster.learn(certifiedRecord, spreads: spreads) || hasNews
            }
        }
        // A node that was behind syncs again soon.
        if hasNews { (nextSync, wasBehind) = (min(nextSync, cluster.now + .seconds(1)), true) }
    }

    /// Records that a member is alive and has authenticated over TCP with the key of this record.
    private func recordSync(with position: Int, _ record: MemberRecord, _ cluster: inout ClusterView) {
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
