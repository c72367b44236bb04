/// Queries an object's owners for its holders, its fetchers and a lease, and answers such queries as an owner
/// (Sources/Gossip/wire-formats.md).
///
/// Every node computes the same two owners from the member list, so no election is needed. Leases are
/// advisory: a node that gets no response proceeds on its own.
package struct OwnerQueries: Sendable {
    /// A query that is waiting for an owner's response.
    private struct Query: Sendable {
        let number: UInt32
        let token: UInt64
        let id: InventoryID
        let wantsLease: Bool
        /// The lease holder, if it delivered nothing.
        let suspecting: NodeTag?
        /// The owners left to query; the first is the current one.
        var owners: [NodeTag]
        var isFirstOwner = true
        var asked = GossipTime()
        var timeout = GossipTime()
        /// The time by which an owner that is not busy should have responded.
        var expected = GossipTime()
        /// The time of the next retransmission, and the interval between retransmissions.
        var again = GossipTime()
        var pause = Duration.zero

        var message: GossipMessage { .ask(number, id, wantsLease: wantsLease, suspecting: suspecting) }
    }

    /// An owner's response.
    package struct Answer {
        let lease: GossipMessage.OwnerLease
        let holders: [NodeTag]
        let fetchers: [NodeTag]
    }

    package var leases = LeaseTable()
    private var questions: [Query] = []
    private var lastNumber: UInt32
    /// Owners that let a query time out and have not responded since. They get a short timeout, so that an
    /// unreachable owner delays few requests.
    private var unresponsive: Set<NodeTag> = []

    init(lastNumber: UInt32) { self.lastNumber = lastNumber }

    var nextWake: GossipTime { questions.reduce(.distantFuture) { min($0, $1.again, $1.timeout) } }

    /// Returns the two owners of an object, which may include this node.
    private func owners(of id: InventoryID, _ cluster: ClusterView) -> [NodeTag] {
        let zone = cluster.own.credentials.zone
        let others = cluster.reached.filter {
            cluster[$0].admission.zone == zone && cluster[$0].status == .alive
        }
        return Rendezvous.owners(of: id, among: others.map { cluster[$0].tag } + [cluster.own.tag])
    }

    // MARK: requests

    mutating func ask(
        _ id: InventoryID, wantsLease: Bool, suspecting: NodeTag?, token: UInt64, _ cluster: inout ClusterView
    ) {
        lastNumber &+= 1
        let question = Query(
            number: lastNumber, token: token, id: id, wantsLease: wantsLease, suspecting: suspecting,
            owners: owners(of: id, cluster))
        put(question, &cluster)
    }

    /// Queries the first remaining owner. The expected response time scales with the owner's round-trip time.
    /// Because datagrams may be lost, the query is sent up to four times within that time, and then at
    /// growing intervals until the timeout.
    private mutating func put(_ question: Query, _ cluster: inout ClusterView) {
        guard let owner = question.owners.first else { return finish(question, nil, &cluster) }
        guard owner != cluster.own.tag else {
            let answer = answer(
                question.id, wantsLease: question.wantsLease, suspecting: question.suspecting, by: owner,
                &cluster)
            return finish(question, answer, &cluster)
        }
        guard let position = cluster.position(of: owner) else { return }
        var question = question
        let roundTrip = cluster[position].proximity.roundTrip ?? .zero
        let timeout = max(.milliseconds(50), min(roundTrip * 3, .milliseconds(500)))
        question.pause = max(timeout / 4, min(roundTrip * 3 / 2, timeout / 2))
        question.asked = cluster.now
        question.expected = cluster.now + timeout
        question.timeout =
            cluster.now
            + (unresponsive.contains(owner) ? timeout : max(timeout, cluster.configuration.ownerTimeout))
        question.again = cluster.now + question.pause
        questions.append(question)
        cluster.send([question.message], to: position)
    }

    /// Retransmits queries, and moves on to the next owner after a timeout.
    mutating func tick(_ cluster: inout ClusterView) {
        let late = questions.filter { cluster.now >= $0.timeout }
        for index in questions.indices
        where cluster.now < questions[index].timeout && cluster.now >= questions[index].again {
            questions[index].again =
                cluster.now + max(questions[index].pause, (cluster.now - questions[index].asked) / 2)
            if let owner = questions[index].owners.first.flatMap({ cluster.position(of: $0) }) {
                cluster.send([questions[index].message], to: owner)
            }
        }
        guard !late.isEmpty else { return }
        questions.removeAll { cluster.now >= $0.timeout }
        unresponsive = unresponsive.filter { cluster.position(of: $0) != nil }
        for var question in late {
            unresponsive.insert(question.owners.removeFirst())
            question.isFirstOwner = false
            put(question, &cluster)
        }
    }

    mutating func handleAnswer(
        _ answer: Answer, to number: UInt32, from position: Int, _ cluster: inout ClusterView
    ) {
        let owner = cluster[position].tag
        unresponsive.remove(owner)
        guard let index = questions.firstIndex(where: { $0.number == number && $0.owners.first == owner })
        else {
            return
        }
        let question = questions.remove(at: index)
        // A late response measures the owner's load or a retransmission, not the network.
        if cluster.now <= question.expected {
            cluster[position].proximity.sample(cluster.now - question.asked)
        }
        finish(question, answer, &cluster)
    }

    /// - Parameter answer: nil if no owner responded.
    private func finish(_ question: Query, _ answer: Answer?, _ cluster: inout ClusterView) {
        func nodes(_ tags: [NodeTag]) -> [NodeID] {
            tags.compactMap { cluster.position(of: $0) }.map { cluster[$0].node }
        }
        let fetchers = nodes(answer?.fetchers ?? [])
        let lease: OwnerResponse.Lease =
            switch answer?.lease {
            case .granted: .granted(cluster.configuration.leaseTime)
            case .leased: fetchers.first.map { .leased(by: $0) } ?? .unreachable
            case .notWanted: .notAsked
            case nil: question.wantsLease ? .unreachable : .notAsked
            }
        var holders = cluster.holders(of: question.id, now: cluster.now).map { cluster[$0].node }
        for node in nodes(answer?.holders ?? []) where !holders.contains(node) { holders.append(node) }
        cluster.effects.append(
            .answer(
                token: question.token,
                OwnerResponse(
                    lease: lease, holders: holders, fetchers: fetchers,
                    isFirstOwner: answer != nil && question.isFirstOwner)))
    }

    /// Releases this node's lease after it has stopped fetching.
    mutating func release(_ id: InventoryID, _ cluster: inout ClusterView) {
        for owner in owners(of: id, cluster) {
            if owner == cluster.own.tag {
                leases.end(id, by: owner, now: cluster.now)
            } else if let position = cluster.position(of: owner) {
                cluster.send([.release(id)], to: position)
            }
        }
    }

    // MARK: responding

    /// Answers a query as an owner.
    mutating func answer(
        _ id: InventoryID, wantsLease: Bool, suspecting: NodeTag?, by requester: NodeTag,
        _ cluster: inout ClusterView
    ) -> Answer {
        var lease = GossipMessage.OwnerLease.notWanted
        if wantsLease {
            examine(id, suspecting: suspecting, by: requester, &cluster)
            let span = cluster.configuration.leaseTime
            lease =
                leases.ask(id, by: requester, for: span, now: cluster.now) == requester ? .granted : .leased
            if lease == .granted { inform(id, of: requester, &cluster) }
        }
        let own = cluster.own
        var holders = cluster.holders(of: id, now: cluster.now).map { cluster[$0].tag }.filter {
            $0 != requester
        }
        if requester != own.tag, own.log.ids.contains(id.rawValue) { holders.insert(own.tag, at: 0) }
        if let last = leases.lastHolder(of: id, now: cluster.now), last != requester, !holders.contains(last),
            last == own.tag || cluster.position(of: last).map({ cluster[$0].isReached }) == true
        {
            holders.insert(last, at: 0)
        }
        let fetchers = leases.fetchers(of: id, for: requester, now: cluster.now) { tag in
            tag == own.tag || cluster.position(of: tag).map { cluster[$0].isReached } == true
        }
        return Answer(
            lease: lease, holders: Array(holders.prefix(GossipMessage.tagLimit)), fetchers: fetchers)
    }

    /// Notifies the other owner of a lease, so that the lease is not granted twice if one of the two owners
    /// is temporarily unreachable.
    private func inform(_ id: InventoryID, of holder: NodeTag, _ cluster: inout ClusterView) {
        for owner in owners(of: id, cluster) where owner != cluster.own.tag && owner != holder {
            guard let position = cluster.position(of: owner) else { continue }
            cluster.send([.granted(id, holder)], to: position)
        }
    }

    /// Records a lease that the other owner granted.
    mutating func noteLease(
        _ id: InventoryID, of holder: NodeTag, by owner: NodeTag, _ cluster: ClusterView
    ) {
        // Only owners may grant leases.
        guard owners(of: id, cluster).contains(owner) else { return }
        leases.note(id, holder: holder, for: cluster.configuration.leaseTime, now: cluster.now)
    }

    /// Checks whether a lease holder is still alive after a member, or this node's own data path, received
    /// nothing from it. If the holder does not respond, its lease ends early.
    private mutating func examine(
        _ id: InventoryID, suspecting: NodeTag?, by requester: NodeTag, _ cluster: inout ClusterView
    ) {
        guard let holder = leases.holder(of: id, now: cluster.now), holder != requester,
            holder != cluster.own.tag,
            let position = cluster.position(of: holder)
        else { return }
        let isSuspected = suspecting == holder || cluster[position].proximity.isDemoted(now: cluster.now)
        switch leases.examine(
            id, isSuspected: isSuspected, lastHeard: cluster[position].lastHeard, now: cluster.now)
        {
        case .stands: break
        // Any response proves that the holder is alive.
        case .probe: cluster.send([.ping(cluster.nextNumber())], to: position)
        case .ends: leases.release(id, by: holder)
        }
    }
}
