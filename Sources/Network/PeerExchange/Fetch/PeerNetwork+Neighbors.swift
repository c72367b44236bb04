package import Gossip

/// Selects the members of this node's zone from which it accepts what it cannot verify.
extension PeerNetwork {
    /// Whether this node may exchange private content and logins with peers.
    package var sharesPrivate: Bool { gossip.roles.contains(.private) && revocations?.isRecent ?? true }

    /// The trusted members of this node's zone, whether or not they are reachable.
    package var trustedNeighbors: [MemberView] {
        guard revocations?.isRecent ?? true else { return [] }
        let trusted = trustedMembers
        return gossip.members.filter { $0.zone == gossip.credentials.zone && trusted.contains($0.node) }
    }

    /// Returns the members that may supply the content, or nil if every member may.
    func suppliers(of request: ContentRequest) -> Set<NodeID>? {
        request.supplier == .anyMember ? nil : Set(trustedNeighbors.map(\.node))
    }
}
