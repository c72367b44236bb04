import Gossip

/// What a download has learned about peers, and whether it asks them again.
struct PeerTries: Sendable {
    /// The maximum number of consecutive attempts on peers that deliver nothing.
    private static let all = 4
    /// The number of those attempts that go to peers in other zones.
    private static let remote = 2
    /// The minimum number of attempts left after the WAN link recovers, to find the peer that resumes the download.
    private static let afterOutage = 2

    /// Where peers stand against servers.
    enum Standing {
        /// They are asked first, and a much faster server may be preferred.
        case preferred
        /// They are asked only once the servers have failed, because they have sent bad data.
        case postponed
        /// They have the body, but a server is much faster.
        case passed(isLocalZoneSlow: Bool)
        /// The servers have failed, and are not preferred again.
        case restored
    }

    private(set) var standing: Standing
    private var left: Int
    /// Whether a holder has become known since the peers were asked, or was left for a server because it was busy.
    var hasUntriedHolder = false
    /// Whether all servers were unreachable, or the followed peer received nothing, and no bytes have arrived since.
    var wasCut = false
    /// How many more times the download may follow a node that has been granted its lease.
    var followsLeft = 2
    /// The members of other zones that the download has followed until they failed or were outpaced.
    var abandoned: Set<NodeID> = []

    init(arePostponed: Bool) {
        standing = arePostponed ? .postponed : .preferred
        left = arePostponed ? 0 : Self.all
    }

    var hasTriesLeft: Bool { left > 0 }
    var isFirstTry: Bool { left == Self.all }
    var hasLocalZoneFailed: Bool { left <= Self.remote }
    var mayBePassedOver: Bool { if case .restored = standing { false } else { true } }
    var arePassedOver: Bool { if case .passed = standing { true } else { false } }
    var arePostponed: Bool { if case .postponed = standing { true } else { false } }
    var isLocalZoneSlow: Bool { if case .passed(true) = standing { true } else { false } }
    /// Whether there are peers to turn to when the servers fail.
    var areUntried: Bool { arePassedOver || arePostponed || hasUntriedHolder }

    mutating func pass(isLocalZoneSlow: Bool = false) {
        standing = .passed(isLocalZoneSlow: isLocalZoneSlow || self.isLocalZoneSlow)
    }

    mutating func restore() {
        standing = .restored
        hasUntriedHolder = false
        renew()
    }

    mutating func renew() { left = Self.all }
    mutating func renewAfterOutage() { left = max(left, Self.afterOutage) }
    mutating func spendOne() { left -= 1 }
    mutating func leaveLocalZone() { left = Self.remote }
    mutating func spendAll() { left = 0 }
}
