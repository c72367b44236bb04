import Support

import struct FoundationEssentials.Date

/// Decides whether a node is a cluster member, and keeps the state that the decision needs (docs/reference/clusters.md).
/// It is a pure value: callers pass in all inputs.
public struct Trust: Sendable {
    /// The attributes of an admitted node.
    public struct Admission: Hashable, Sendable {
        public let zone: Zone
        public let roles: Roles
        public let serial: InvitationSerial?
        public let expires: Date?
    }

    /// The maximum number of invitations whose first key is tracked; beyond it, unknown invitations are
    /// rejected.
    static let serialLimit = 65_536
    /// The maximum number of certificate chains cached as verified.
    static let memoLimit = 16_384
    private static let divergentLimit = 4

    public private(set) var anchor: TrustAnchor
    public let cluster: ClusterID
    /// Whether an expired certificate ends membership. Otherwise its date has no effect.
    public internal(set) var strictExpiry: Bool
    public private(set) var revocations: RevocationList? { didSet { collectRevoked() } }
    /// The entries of `revocations` and `divergentLists` as sets, because every datagram is checked against them.
    private(set) var revokedKeys: Set<NodeID> = []
    private(set) var revokedSerials: Set<InvitationSerial> = []
    /// Other lists of the current root with entries that `revocations` lacks. They arise if the root key is used on a node
    /// that has missed a list. They apply too, but are not saved.
    private(set) var divergentLists: [RevocationList] = [] { didSet { collectRevoked() } }
    /// The keys on the static member list, if the cluster uses one.
    private var listed: Set<NodeID>?
    /// The first key seen for each invitation. If a second key appears, both are blocked.
    private var holders: [InvitationSerial: NodeID] = [:]
    private var heldBack: Set<InvitationSerial> = []
    private var verified: Set<[UInt8]> = []
    /// Nil unless the root key has been rotated.
    package var roots: RootHistory? { didSet { (verified, divergentLists) = ([], []) } }
    /// The nodes that were admitted before a rotation that does not name them.
    var retired: Set<NodeID> = []
    /// Shared by the nodes of a simulation.
    package var memo: SignatureCache?

    public init(anchor: TrustAnchor, cluster: ClusterID, strictExpiry: Bool = false) {
        self.anchor = anchor
        self.cluster = cluster
        self.strictExpiry = strictExpiry
        if case .members(let members) = anchor { listed = Set(members.map(\.key)) }
    }

    /// Replaces the static member list.
    /// - Returns: false if the cluster does not use a static member list.
    mutating func replace(_ members: [StaticMember]) -> Bool {
        guard listed != nil else { return false }
        (anchor, listed) = (.members(members), Set(members.map(\.key)))
        return true
    }

    /// Decides whether the node that has authenticated with `key` is a member.
    ///
    /// A second key for one invitation is rejected. If that key was admitted elsewhere during a network
    /// partition, `conflict(_:key:)` blocks both.
    /// - Parameter now: the trusted time.
    public mutating func admit(
        _ certificate: NodeCertificate?, key: NodeID, now: Date
    ) -> Result<Admission, TrustError> {
        switch anchor {
        case .members(let members):
            guard let member = members.first(where: { $0.key == key }) else { return .failure(.notListed) }
            return .success(Admission(zone: member.zone, roles: member.roles, serial: nil, expires: nil))
        case .root(let root):
            guard let certificate else { return .failure(.noCertificate) }
            guard certificate.node == key else { return .failure(.otherNode) }
            do throws(TrustError) { try verify(certificate, root: root) } catch {
                return .failure(
                    error == .retiredRoot ? refusal(of: key, certificate, now: now) ?? error : error)
            }
            retired.remove(key)
            if let refusal = refusal(of: key, certificate, now: now) { return .failure(refusal) }
            if certificate.serial.sharedUntil == nil { holders[certificate.serial] = key }
            return .success(
                Admission(
                    zone: certificate.zone, roles: certificate.roles, serial: certificate.serial,
                    expires: certificate.expires))
        }
    }

    private mutating func verify(_ certificate: NodeCertificate, root: NodeID) throws(TrustError) {
        if certificate.cluster == cluster, roots == nil,
            memo?.isGood(
                root.bytes + certificate.encoded,
                { (try? certificate.verify(root: root, cluster: cluster)) != nil })
                == true
        {
            return
        }
        let digest = Blake2b.hash(certificate.encoded, count: 32)
        guard !verified.contains(digest) else { return }
        try certificate.verify(root: roots?.root(for: certificate) ?? root, cluster: cluster)
        if verified.count >= Self.memoLimit { verified.removeAll() }
        verified.insert(digest)
    }

    /// Returns the reason to reject a node whose certificate is authentic, or nil if the node is a member.
    public func refusal(of key: NodeID, _ certificate: NodeCertificate?, now: Date) -> TrustError? {
        if revokedKeys.contains(key) { return .revoked(serial: nil) }
        if retired.contains(key) { return .retiredRoot }
        if let listed, !listed.contains(key) { return .notListed }
        guard let certificate else { return nil }
        if revokedSerials.contains(certificate.serial) {
            return .revoked(serial: certificate.serial)
        }
        if heldBack.contains(certificate.serial) { return .heldBack(certificate.serial) }
        if certificate.serial.sharedUntil != nil {
            // Any number of nodes may use this invitation.
        } else if let first = holders[certificate.serial] {
            if first != key { return .invitationUsed(certificate.serial) }
        } else if holders.count >= Self.serialLimit {
            return .malformed("too many invitations for this node to track")
        }
        let deadline = certificate.invitation.deadline
        if certificate.joined > deadline { return .joinedTooLate(deadline) }
        if strictExpiry, now > certificate.expires { return .expired(certificate.expires) }
        return nil
    }

    /// Handles a certificate that another member admitted although this node knows a different key for its
    /// invitation. Both keys are blocked until the operator revokes the invitation. The certificate's
    /// signatures are verified first.
    /// - Returns: true if the conflict is new and needs an alarm.
    public mutating func conflict(_ certificate: NodeCertificate) -> Bool {
        guard case .root(let root) = anchor, let first = holders[certificate.serial],
            first != certificate.node, !heldBack.contains(certificate.serial)
        else { return false }
        do throws(TrustError) { try verify(certificate, root: root) } catch { return false }
        heldBack.insert(certificate.serial)
        return true
    }

    /// Returns the members that a rotation carries over: `known`, and all others that were ever admitted and are not
    /// revoked.
    func carrying(_ known: [NodeID: InvitationSerial]) -> CarriedMembers {
        var serials = roots?.carried?.serials ?? [:]
        for (serial, node) in holders.sorted(by: { $0.key < $1.key }) where !revokedSerials.contains(serial) {
            serials[node] = serial
        }
        return CarriedMembers(
            serials.merging(known) { $1 }.filter {
                !revokedKeys.contains($0) && !retired.contains($0) && !revokedSerials.contains($1)
                    && !heldBack.contains($1)
            })
    }

    /// Discards the revocation list if a rotation has made it invalid. It would hide valid lists with lower numbers.
    mutating func discardRetiredList() -> Bool {
        guard let revocations, roots?.accepts(revocations) == false else { return false }
        self.revocations = nil
        return true
    }

    /// Applies a revocation list if it is newer and signed by the root.
    /// - Returns: whether the list was newer.
    /// - Throws: `TrustError` for a list that does not belong to this cluster.
    public mutating func merge(_ list: RevocationList) throws(TrustError) -> Bool {
        guard case .root(let root) = anchor else { return false }
        guard list.number > revocations?.number ?? 0 else {
            noteIfDivergent(list, root: root)
            return false
        }
        guard list.cluster == cluster else { throw .otherCluster(list.cluster) }
        guard roots?.accepts(list) ?? list.isSigned(by: root) else {
            throw roots?.hasRetired(signerOf: list) == true ? .retiredList : .notSignedByRoot
        }
        let earlier = divergentLists + [revocations].compactMap(\.self)
        (revocations, divergentLists) = (list, [])
        for other in earlier { noteIfDivergent(other, root: root) }
        return true
    }

    private mutating func collectRevoked() {
        revokedKeys = Set(revocations?.keys ?? []).union(divergentLists.flatMap(\.keys))
        revokedSerials = Set(revocations?.serials ?? []).union(divergentLists.flatMap(\.serials))
    }

    private mutating func noteIfDivergent(_ list: RevocationList, root: NodeID) {
        guard list.encoded != revocations?.encoded, list.cluster == cluster,
            !revokedKeys.isSuperset(of: list.keys) || !revokedSerials.isSuperset(of: list.serials),
            divergentLists.count < Self.divergentLimit, !divergentLists.contains(list),
            list.isSigned(by: roots?.current ?? root)
        else { return }
        divergentLists.append(list)
    }

    /// Returns the list to send to a node that has shown its own. One that is up to date gets a divergent list instead,
    /// so that those reach the root key.
    func revocations(answering shown: RevocationList?) -> RevocationList? {
        guard shown?.encoded == revocations?.encoded else { return revocations }
        return divergentLists.first ?? revocations
    }
}

extension Trust {
    /// Encodes the state that must survive a restart.
    package func encode(into writer: inout WireWriter) {
        writer.writeBlock(revocations?.encoded ?? [])
        let known = holders.sorted { $0.key < $1.key }
        writer.writeNumber(known.count)
        for (serial, key) in known {
            writer.write(serial.bytes)
            writer.write(key.bytes)
        }
        let held = heldBack.sorted()
        writer.writeNumber(held.count)
        for serial in held { writer.write(serial.bytes) }
    }

    /// Restores the state that `encode` wrote.
    package mutating func restore(from reader: inout WireReader) throws {
        if let list = try RevocationList.readBlock(from: &reader) {
            if roots?.accepts(list) != false || roots?.hasRetired(signerOf: list) != true {
                _ = try merge(list)
            }
        }
        for _ in 0..<(try reader.readCount(limit: Self.serialLimit)) {
            let serial = try InvitationSerial(from: &reader)
            holders[serial] = try NodeID(from: &reader)
        }
        for _ in 0..<(try reader.readCount(limit: Self.serialLimit)) {
            heldBack.insert(try InvitationSerial(from: &reader))
        }
    }
}
