/// Which members are short-lived, and when they are forgotten (docs/reference/clusters.md).
extension ClusterView {
    private static let forgottenAfter = Duration.seconds(86_400)
    /// Applies if the member's history is incomplete.
    private static let incompleteForgottenAfter = Member.shownWhenGone
    /// Beyond this many departed short-lived members, those that have been gone the longest are forgotten early.
    private static let departedLimit = 1024
    /// No member is forgotten sooner after its departure or after startup. By then it has been retried, and no
    /// request refers to its position anymore.
    static let forgettingDelay = Duration.seconds(20)

    /// Whether a member is expected to return however long it is gone.
    func isPermanent(_ position: Int) -> Bool {
        let member = members[position]
        // The configuration decides about the members of a static list.
        guard let certificate = member.certifiedRecord.certificate else { return true }
        return isEstablished(member) || member.certifiedRecord.record.isParent
            || !certificate.roles.isDisjoint(with: [.rollout, .issuer])
            || member.history.isIncomplete && certificate.serial.sharedUntil == nil
    }

    private func isEstablished(_ member: Member) -> Bool {
        member.history.presence(now: now) >= MemberHistory.longLife || isSeed(member)
    }

    func isSeed(_ member: Member) -> Bool {
        member.hasAnsweredAsSeed
            || configuration.seeds.contains { seed in
                seed.node.map { $0 == member.node }
                    ?? member.certifiedRecord.record.endpoints.contains(seed.endpoint)
            }
    }

    /// Forgets the short-lived members that have been gone for long enough.
    mutating func forgetDeparted() {
        let announced = Set(
            reached.map { members[$0].certifiedRecord.record.names } + [own.record.names, []])
        let departed = members.indices.filter { position in
            let member = members[position]
            guard !member.isVacant, let gone = member.gone, now - gone >= Self.forgettingDelay else {
                return false
            }
            // The record is still needed if it withdraws a role, or if it alone keeps new members from asking
            // public upstreams for a private name.
            return !isPermanent(position) && isAdmitted(member)
                && member.certifiedRecord.certificate?.isRenewal == false
                && announced.contains(member.certifiedRecord.record.names)
        }
        let ranked = departed.map { (members[$0].history.absence(now: now), $0) }.sorted(by: <)
        for (rank, (absence, position)) in ranked.enumerated() {
            let isIncomplete = members[position].history.isIncomplete
            let limit = isIncomplete ? Self.incompleteForgottenAfter : Self.forgottenAfter
            guard absence >= limit || rank >= Self.departedLimit,
                let entry = formerEntry(of: position, isForgotten: true)
            else { continue }
            former.add(entry, as: members[position].tag)
            vacate(position)
            hasUnsavedChanges = true
            report(.forgotten(entry.node))
        }
        former.trim()
    }

    /// - Returns: nil if the member has no certificate, or a renewal would not admit it.
    func formerEntry(of position: Int, isForgotten: Bool) -> FormerMembers.Entry? {
        let member = members[position]
        guard let serial = member.admission.serial, isAdmittedOnceRenewed(member.certifiedRecord) else {
            return nil
        }
        return FormerMembers.Entry(
            node: member.node, serial: serial, incarnation: member.certifiedRecord.record.incarnation,
            generation: checkedGeneration, presence: member.history.presence(now: now),
            isForgotten: isForgotten, isNear: isNear(position))
    }

    /// The number of key rotations whose carried members have been applied.
    var checkedGeneration: Int { trust.roots.map { $0.rotations.count - ($0.lacksMembers ? 1 : 0) } ?? 0 }

    /// Returns the other member of a zone of two. Departed runners do not count against an established member, and
    /// their departure never promotes another runner.
    /// - Parameter shown: the positions of the members that are listed, reachable or not.
    func soleNeighbor(among shown: [Int]) -> NodeID? {
        let neighbors = shown.filter(isNear)
        let counted = neighbors.filter { position in
            let member = members[position]
            return member.isReached || isPermanent(position) || member.history.isIncomplete
                || member.admission.serial?.sharedUntil == nil
        }
        if neighbors.count == 1, former.forgottenNeighbors == 0 { return members[neighbors[0]].node }
        return counted.count == 1 && isEstablished(members[counted[0]]) ? members[counted[0]].node : nil
    }
}
