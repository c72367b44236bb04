import struct FoundationEssentials.Date

/// Admission of members, based on certified records from any sender and on revocation lists
/// (docs/reference/clusters.md).
extension ClusterView {
    /// The grace period, in seconds, in which a node that used a multi-use invitation just before its
    /// deadline can contact other members.
    private static let acquaintance = 3600.0
    /// An unknown member counts as dead from the start if the sender of its record has missed it for this long.
    private static let certainAbsence = Duration.seconds(60)

    func isAdmitted(_ position: Int) -> Bool { isAdmitted(members[position]) }

    func isAdmitted(_ member: Member) -> Bool {
        trust.refusal(of: member.node, member.certifiedRecord.certificate, now: trusted) == nil
    }

    /// Whether the record's node is admitted, or is rejected only because its certificate has expired.
    func isAdmittedOnceRenewed(_ certifiedRecord: CertifiedMemberRecord) -> Bool {
        switch trust.refusal(of: certifiedRecord.record.node, certifiedRecord.certificate, now: trusted) {
        case nil, .expired?: true
        default: false
        }
    }

    /// Applies a certified record if it is authentic and newer than the known one.
    /// - Parameters:
    ///   - spreads: whether to broadcast the record.
    ///   - isMet: the record came directly from its node, so other members may not know it yet.
    ///   - history: the sender's history of the member, which applies if this node does not know the member.
    /// - Returns: whether the record contained anything new.
    @discardableResult
    mutating func learn(
        _ shown: CertifiedMemberRecord, spreads: Bool = true, isMet: Bool = false,
        history: MemberHistory? = nil
    ) -> Bool {
        let record = shown.record
        guard record.node != own.id else { return false }
        let tag = own.credentials.secret.tag(of: record.node)
        let known = position(of: tag)
        // A renewed certificate may withdraw a role.
        if known == nil, !isMet, shown.certificate?.isRenewal != true,
            former.hasForgotten(tag, at: record.incarnation)
        {
            former.noteOffer(of: tag, now: now)
            return false
        }
        var certifiedRecord = withLatestCertificate(shown, of: known)
        let admission: Trust.Admission
        do throws(TrustError) {
            guard record.cluster == trust.cluster else { throw .otherCluster(record.cluster) }
            if let known, record.incarnation <= members[known].certifiedRecord.record.incarnation {
                return renew(certifiedRecord.certificate, of: known)
            }
            guard known != nil || memberCount < configuration.memberLimit else {
                throw .malformed("the cluster is at its limit of \(memberCount) members")
            }
            admission = try trust.admit(certifiedRecord.certificate, key: record.node, now: trusted).get()
            let isGenuine =
                configuration.memo?.isGood(record.encoded) { record.isSigned } ?? record.isSigned
            guard isGenuine else { throw .malformed("invalid member record signature") }
            if let refusal = refusal(ofProtocols: record) {
                // The protocol versions that the member supported before no longer apply.
                if let known, members[known].status != .left {
                    exclude(known)
                    hasUnsavedChanges = true
                }
                throw refusal
            }
        } catch {
            refuse(certifiedRecord, error)
            return false
        }
        hasUnsavedChanges = true
        let isSaved = known.map {
            members[$0].status != .left && members[$0].certifiedRecord.record.endpoints == record.endpoints
        }
        if isSaved != true { hasUnsavedMembers = true }
        // The nodes of a simulation share one copy.
        certifiedRecord = configuration.memo?.shared(certifiedRecord) ?? certifiedRecord
        if let known {
            let before = members[known].status
            note(admission, of: known)
            self[known].renew(certifiedRecord, admission, from: configuration.endpoints)
            set(record.isLeaving ? .left : .alive, of: known)
            if record.isLeaving {
                guard before != .left else { return false }
                report(.left(record.node))
            } else if before == .dead || before == .left {
                report(.returned(record.node))
            }
        } else {
            guard addMember(certifiedRecord, as: tag, admission, history: history, isMet: isMet) else {
                return false
            }
            report(.joined(record.node))
            if trust.strictExpiry, let expires = admission.expires,
                trusted.addingTimeInterval(30 * 86_400) > expires
            {
                report(.expires(record.node, expires))
            }
        }
        if spreads {
            spread(
                .certifiedRecord(certifiedRecord), .init(topic: .certifiedRecord, about: tag),
                isFirstHand: isMet)
        }
        return true
    }

    /// - Returns: whether the new member counts as reachable.
    private mutating func addMember(
        _ certifiedRecord: CertifiedMemberRecord, as tag: NodeTag, _ admission: Trust.Admission,
        history: MemberHistory?, isMet: Bool
    ) -> Bool {
        let entry = former.remove(tag)
        var member = Member(
            tag: tag, certifiedRecord: certifiedRecord, admission: admission,
            history: history ?? MemberHistory(presence: entry?.presence ?? .zero, now: now),
            from: configuration.endpoints)
        // Otherwise a new node would have to probe and suspect every member that has ever gone.
        if member.isReached, member.history.absence(now: now) >= Self.certainAbsence { member.status = .dead }
        // The member then signs a newer record, which the other nodes that have forgotten it accept.
        member.wasDeclaredDead = isMet && entry?.isForgotten == true
        add(member)
        return member.isReached
    }

    /// Returns the record with the node's latest certificate, if a later one is known than the node presents.
    /// This prevents a node from regaining a withdrawn role with an old certificate.
    private func withLatestCertificate(_ certifiedRecord: CertifiedMemberRecord, of position: Int?)
        -> CertifiedMemberRecord
    {
        guard let position, let known = members[position].certifiedRecord.certificate,
            let shown = certifiedRecord.certificate, known.replaces(shown) || evades(known, with: shown),
            isAdmitted(position)
        else { return certifiedRecord }
        return CertifiedMemberRecord(record: certifiedRecord.record, certificate: known)
    }

    /// Whether an untrusted member presents a certificate that it may have backdated with another, expired invitation.
    private func evades(_ known: NodeCertificate, with shown: NodeCertificate) -> Bool {
        guard known.roles.contains(.untrustedInZone), known.serial != shown.serial, !shown.isRenewal,
            let deadline = shown.serial.sharedUntil
        else { return false }
        return trusted > deadline.addingTimeInterval(Self.acquaintance)
    }

    /// Returns the member's certified record if its known certificate supersedes `certificate`; otherwise
    /// nil.
    func renewedRecord(of position: Int, showing certificate: NodeCertificate?) -> CertifiedMemberRecord? {
        members[position].certifiedRecord.certificate?.replaces(certificate) == true
            ? members[position].certifiedRecord : nil
    }

    /// Applies a member's newer certificate, which changes its roles.
    /// - Returns: whether the certificate was newer.
    private mutating func renew(_ certificate: NodeCertificate?, of position: Int) -> Bool {
        guard let certificate, certificate.replaces(members[position].certifiedRecord.certificate),
            isAdmitted(position),
            case .success(let admission) = trust.admit(
                certificate, key: members[position].node, now: trusted)
        else { return false }
        hasUnsavedChanges = true
        let certifiedRecord = CertifiedMemberRecord(
            record: members[position].certifiedRecord.record, certificate: certificate)
        self[position].certifiedRecord = configuration.memo?.shared(certifiedRecord) ?? certifiedRecord
        note(admission, of: position)
        // The node normally sends its own records to other zones, but it may be down.
        spread(
            .certifiedRecord(certifiedRecord), .init(topic: .certifiedRecord, about: members[position].tag),
            isFirstHand: true)
        return true
    }

    private mutating func note(_ admission: Trust.Admission, of position: Int) {
        let before = members[position].admission
        self[position].admission = admission
        if admission.zone != before.zone { set(members[position].status, of: position) }
        if admission.roles != before.roles { report(.roles(members[position].node, admission.roles)) }
    }

    /// Applies a certificate that the root has just signed for any node of the cluster, including this one.
    /// - Returns: false if it is not newer than the known one, or does not belong to a member.
    mutating func applyCertificate(_ certificate: NodeCertificate) -> Bool {
        guard certificate.node == own.id else {
            return position(of: certificate.node).map { renew(certificate, of: $0) } ?? false
        }
        guard own.applyCertificate(certificate) else { return false }
        report(.certified(certificate))
        renewOwnRecord(own.record.incarnation.next)
        return true
    }

    /// The certificates of this node and of the reachable members that the root may renew without an operator.
    var renewable: [NodeCertificate] {
        // Until a rotation's members are known, a certificate from a retired root may belong to a stranger.
        guard trust.roots?.lacksMembers != true, let certificate = own.certificate,
            isAdmittedOnceRenewed(own.certifiedRecord)
        else { return [] }
        // A member with a renewed certificate is never forgotten, and a reusable token admits any number of runners.
        let lasting = reached.filter { isPermanent($0) || members[$0].admission.serial?.sharedUntil == nil }
        return [certificate]
            + lasting.filter(isAdmitted).compactMap { members[$0].certifiedRecord.certificate }
    }

    private mutating func refuse(_ certifiedRecord: CertifiedMemberRecord, _ refusal: TrustError) {
        if isAboutItsNode(certifiedRecord, refusal) { report(.refused(certifiedRecord.record.node, refusal)) }
        guard case .invitationUsed(let serial) = refusal, let certificate = certifiedRecord.certificate,
            trust.conflict(certificate)
        else { return }
        hasUnsavedChanges = true
        for member in members where member.certifiedRecord.certificate?.serial == serial {
            report(.refused(member.node, .heldBack(serial)))
        }
        report(
            .alarm(
                "two nodes (\(certifiedRecord.record.node) and another) joined with invitation \(serial): "
                    + "both are blocked until the invitation is revoked"))
    }

    /// Returns whether a rejection can be attributed to the record's node. An unsigned record, or a member's
    /// record without its certificate, comes from a third party, which must not be able to cut that member
    /// off from this node.
    private func isAboutItsNode(_ certifiedRecord: CertifiedMemberRecord, _ refusal: TrustError) -> Bool {
        guard certifiedRecord.record.isSigned else { return false }
        if case .otherProtocols = refusal { return true }
        return position(of: certifiedRecord.record.node).map { !isAdmitted($0) } ?? true
    }

    /// Applies a revocation list if it is newer, or has entries that this node lacks.
    mutating func enforce(_ list: RevocationList) {
        let divergentCount = trust.divergentLists.count
        do throws(TrustError) {
            if try trust.merge(list) {
                (hasUnsavedChanges, hasNewRevocations) = (true, true)
                report(.revoked(number: list.number))
            } else if trust.divergentLists.count == divergentCount {
                return
            }
        } catch {
            return report(.alarm("rejected a revocation list: \(error)"))
        }
        for position in members.indices where members[position].status != .left {
            let node = members[position].node
            guard
                let refusal = trust.refusal(
                    of: node, members[position].certifiedRecord.certificate, now: trusted)
            else { continue }
            exclude(position)
            report(.refused(node, refusal))
        }
    }

    /// Applies a rotation of the root key, and excludes the members that it does not carry over.
    mutating func enforce(_ roots: RootHistory) {
        trust.roots = roots
        if trust.discardRetiredList() {
            hasUnsavedChanges = true
            report(.alarm("rejected a revocation list: \(TrustError.retiredList)"))
        }
        for position in known {
            let member = members[position]
            guard
                case .failure(.retiredRoot) = trust.admit(
                    member.certifiedRecord.certificate, key: member.node, now: trusted)
            else { continue }
            trust.retired.insert(member.node)
            hasUnsavedChanges = true
            exclude(position)
            report(.refused(member.node, .retiredRoot))
        }
    }

    /// The members whose certificates stay valid if the root key is rotated now.
    package var carried: CarriedMembers {
        let records = known.map { members[$0].certifiedRecord } + [own.certifiedRecord]
        // A former member of an earlier generation is either among the last carried members, or retired.
        let serials =
            former.all.filter { $0.generation == checkedGeneration }.map { ($0.node, $0.serial) }
            + records.compactMap(\.certificate).map { ($0.node, $0.serial) }
        return trust.carrying(Dictionary(serials) { $1 })
    }

    /// Applies a new static member list and excludes the members that are no longer on it.
    mutating func enforce(_ list: [StaticMember]) {
        guard trust.replace(list) else { return }
        hasUnsavedChanges = true
        for position in members.indices where members[position].status != .left {
            let node = members[position].node
            switch trust.admit(nil, key: node, now: trusted) {
            case .success(let admission): note(admission, of: position)
            case .failure(let refusal):
                exclude(position)
                report(.refused(node, refusal))
            }
        }
    }

    /// Marks a member as left and discards its inventory.
    private mutating func exclude(_ position: Int) {
        set(.left, of: position)
        self[position].inventory = MemberInventory(epoch: 0)
    }

    /// Marks an unreachable member as alive after hearing from it.
    mutating func revive(_ position: Int) {
        guard !members[position].isReached, isAdmitted(position) else { return }
        set(.alive, of: position)
        self[position].link.sentSequence = nil
        report(.returned(members[position].node))
    }

    /// Decides whether this node may communicate with an authenticated node.
    /// - Parameter dialed: the address at which this node has reached it, or nil if the other node has connected.
    mutating func admit(_ certifiedRecord: CertifiedMemberRecord, dialed: Endpoint?, now: Date) -> Result<
        Trust.Admission, TrustError
    > {
        let certifiedRecord = withLatestCertificate(
            certifiedRecord, of: position(of: certifiedRecord.record.node))
        let record = certifiedRecord.record
        guard record.cluster == trust.cluster else { return .failure(.otherCluster(record.cluster)) }
        // The join time is self-reported, and anyone with the token can claim any time. A node that appears
        // late must therefore be known to other members, which forward its record. A new node knows no such
        // member yet, so it accepts the node at a seed's address.
        if let deadline = certifiedRecord.certificate?.serial.sharedUntil,
            now > deadline.addingTimeInterval(Self.acquaintance),
            position(of: record.node) == nil, former[own.credentials.secret.tag(of: record.node)] == nil,
            !configuration.seeds.contains(where: { $0.endpoint == dialed }) || knowsMember(joinedBy: deadline)
        {
            return .failure(.joinedTooLate(deadline))
        }
        let result = trust.admit(certifiedRecord.certificate, key: record.node, now: now)
        if case .success = result, let refusal = refusal(ofProtocols: record) { return .failure(refusal) }
        return result
    }

    /// Whether this node or a member that it knows had joined by that time.
    private func knowsMember(joinedBy date: Date) -> Bool {
        ([own.certificate] + known.map { members[$0].certifiedRecord.certificate })
            .contains { $0.map { $0.joined <= date } ?? false }
    }

    /// Returns an error if the record's node has no protocol version in common with this node.
    private func refusal(ofProtocols record: MemberRecord) -> TrustError? {
        guard !record.protocols.overlaps(configuration.protocols) else { return nil }
        return .otherProtocols(record.protocols, own: configuration.protocols)
    }
}
