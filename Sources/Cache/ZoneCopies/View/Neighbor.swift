package import CopyPlacement
package import Gossip

/// Another member of this node's zone, as the placement of copies sees it.
package struct Neighbor: Hashable, Sendable {
    /// Whether traffic to the member stays on the LAN.
    package enum Locality: Hashable, Sendable {
        case local
        /// The measurement that shows otherwise, such as "its round trip is 38 ms".
        case remote(reason: String)
        case unmeasured

        var isRemote: Bool { if case .remote = self { true } else { false } }
    }

    package let member: MemberView
    package let profile: StoreProfile
    package let locality: Locality
    /// Nil if the member accepts no copies, because of its release or its settings, or has not responded yet.
    package let room: CopyRoom?

    package init(member: MemberView, profile: StoreProfile, locality: Locality, room: CopyRoom?) {
        self.member = member
        self.profile = profile
        self.locality = locality
        self.room = room
    }
}

extension MemberView {
    /// The member's name, or its address if it has none.
    var label: String { name ?? "\(endpoint)" }
}
