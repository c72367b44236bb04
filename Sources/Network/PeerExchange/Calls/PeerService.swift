/// A call whose messages a higher layer defines. The raw value is the type of the call
/// (Sources/Gossip/wire-formats.md).
package enum PeerService: UInt8, Hashable, Sendable {
    /// Statements about mutable names, with what is known of their order.
    case statements = 16
    /// The size and the room of a store.
    case storeProfile = 17
    /// Offers of copies.
    case copies = 18
    /// Notices of content that a member is about to evict or cannot store.
    case eviction = 19
    /// Logins that a member has verified.
    case logins = 20
    /// Claims on the cluster's lease for a body.
    case leases = 21
    /// The bytes of parked downloads.
    case partials = 23
    /// Reports that a member's bytes have failed verification.
    case rejections = 24
}
