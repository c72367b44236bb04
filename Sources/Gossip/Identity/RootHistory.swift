/// The root keys that a cluster has had. The first one determines the cluster's ID.
public struct RootHistory: Hashable, Sendable {
    package let first: NodeID
    package private(set) var rotations: [KeyRotation] = []
    /// The members that the last rotation names; nil until they have been fetched.
    package private(set) var carried: CarriedMembers?

    package init(first: NodeID) { self.first = first }

    package var current: NodeID { rotations.last?.root ?? first }
    package var lacksMembers: Bool { !rotations.isEmpty && carried == nil }
    private var earlier: [NodeID] { rotations.isEmpty ? [] : [first] + rotations.dropLast().map(\.root) }

    /// - Returns: false unless the rotation is the next one and is signed by the current root.
    package mutating func append(_ rotation: KeyRotation) -> Bool {
        guard rotation.number == rotations.count + 1, SignedEnvelope(rotation.encoded).isSigned(by: current)
        else {
            return false
        }
        rotations.append(rotation)
        carried = nil
        return true
    }

    /// - Returns: false unless these are the missing members of the last rotation.
    mutating func setCarriedMembers(_ members: CarriedMembers) -> Bool {
        guard lacksMembers, members.hash == rotations.last?.membersHash else { return false }
        carried = members
        return true
    }

    /// Returns the root against which a certificate must be verified.
    func root(for certificate: NodeCertificate) throws(TrustError) -> NodeID {
        guard let root = earlier.last(where: { certificate.invitation.isSigned(by: $0) }) else {
            return current
        }
        guard carried == nil || carried?.serials[certificate.node] == certificate.serial else {
            throw .retiredRoot
        }
        return root
    }

    /// Whether one of the roots has issued the certificate. It may have been revoked.
    package func verifies(_ certificate: NodeCertificate) -> Bool {
        (try? certificate.verify(root: root(for: certificate), cluster: ClusterID(root: first))) != nil
    }

    func hasRetired(signerOf list: RevocationList) -> Bool { earlier.contains(where: list.isSigned) }

    package func accepts(_ list: RevocationList) -> Bool {
        list.isSigned(by: current)
            || list.number <= rotations.last?.revocations ?? 0 && hasRetired(signerOf: list)
    }
}
