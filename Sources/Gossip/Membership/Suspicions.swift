/// Moves members from suspected to dead, and handles their return.
///
/// No member is declared dead immediately: a suspect has time to refute the suspicion (SWIM, section 4.2).
/// Death is a local decision that requires this node's own failed probes or direct accusations from several
/// members, so that one malicious member cannot declare another dead. A member is alive again as soon as it
/// is heard from.
package struct Suspicions: Sendable {
    /// Members that this node declared dead and has heard from since.
    private var returned: [Int] = []

    /// Handles an accusation that a node at the given incarnation is unresponsive.
    /// - Parameter isDirect: the accuser itself sent the accusation.
    package func handleAccusation(
        of accused: NodeTag, _ incarnation: Incarnation, by accuser: NodeTag, isDirect: Bool,
        _ cluster: inout ClusterView
    ) {
        if accused == cluster.own.tag { return cluster.own.accuse(of: incarnation) }
        guard let position = cluster.position(of: accused), cluster[position].isReached,
            cluster.position(of: accuser) != nil, incarnation >= cluster[position].incarnation
        else { return }
        suspect(position, by: accuser, isDirect: isDirect, &cluster)
    }

    /// Starts a suspicion, or adds an accuser to an existing one.
    private func suspect(_ position: Int, by accuser: NodeTag, isDirect: Bool, _ cluster: inout ClusterView) {
        let configuration = cluster.configuration
        if cluster[position].suspicion == nil {
            cluster.set(.suspect, of: position)
            // An accusation and its refutation each need a round trip and a number of gossip rounds that
            // grows with the logarithm of the cluster size.
            let growth = max(0, Double(cluster.reached.count + 1).decimalLogarithm - 1)
            let least = configuration.suspicion + configuration.suspicionGrowth * growth
            cluster[position].suspicion = Suspicion(
                since: cluster.now, span: (least, least * configuration.suspicionStretch),
                confirmations: min(configuration.accusers, max(0, cluster.reached.count - 2)))
            cluster.report(.suspected(cluster[position].node))
        }
        let isNews = cluster[position].suspicion?.add(
            accuser, isDirect: isDirect, limit: configuration.accusers)
        guard isNews == true else { return }
        cluster.spread(
            cluster.accusation(of: position, by: accuser),
            .init(topic: .accusation, about: cluster[position].tag, by: accuser))
    }

    /// Suspects a member after this node's own probes have failed.
    func suspectUnanswered(_ position: Int, _ cluster: inout ClusterView) {
        suspect(position, by: cluster.own.tag, isDirect: true, &cluster)
        cluster[position].suspicion?.ownProbeFailed = true
    }

    /// Resolves the suspicions that have timed out.
    func tick(_ cluster: inout ClusterView) {
        for position in cluster.suspects {
            guard let suspicion = cluster[position].suspicion, cluster.now >= suspicion.deadline else {
                continue
            }
            if suspicion.isVerified(quorum: min(3, max(1, (cluster.reached.count + 1) / 2))) {
                cluster.set(.dead, of: position)
                cluster[position].wasDeclaredDead = true
                cluster.report(.died(cluster[position].node))
            } else {
                // Wait a few more probe intervals, in which this node probes the member itself.
                let (now, span) = (cluster.now, cluster.configuration.probeInterval * 3)
                cluster[position].suspicion?.extend(from: now, by: span)
            }
        }
    }

    /// Handles a member that has become reachable.
    mutating func noteReturn(_ position: Int, _ cluster: inout ClusterView) {
        guard cluster[position].wasDeclaredDead else { return }
        cluster[position].wasDeclaredDead = false
        returned.append(position)
    }

    /// Sends each returned member an accusation against itself. Its refutation revives it on all nodes at
    /// once; otherwise, after a partition, each member would have to hear from every other member directly.
    mutating func welcome(_ cluster: inout ClusterView) {
        guard !returned.isEmpty else { return }
        for position in returned where cluster[position].isReached {
            cluster.send([cluster.accusation(of: position, by: cluster.own.tag)], to: position)
        }
        returned = []
    }
}
