public import struct FoundationEssentials.Date

/// The reason why an exchange over TCP failed.
public struct ExchangeFailure: Error, Hashable, Sendable, CustomStringConvertible {
    public let reason: String
    /// Whether one side rejected the other as a member.
    public let isRefusal: Bool

    public init(_ reason: String, isRefusal: Bool = false) {
        self.reason = reason
        self.isRefusal = isRefusal
    }

    public var description: String { reason }
}

/// The TCP transport that gossip uses for requests to other nodes. The PeerExchange target implements it.
public protocol ExchangeTransport: Sendable {
    /// Sends `bytes` to the node at `endpoint` and waits for its response.
    /// - Parameter expecting: the node expected at the endpoint, or nil to accept any member.
    /// - Returns: the responding node, authenticated by the handshake, and its response.
    func exchange(
        _ bytes: [UInt8], with endpoint: Endpoint, expecting: NodeID?
    ) async throws(ExchangeFailure) -> (NodeID, [UInt8])
}

/// A measurement or failure that the data path reports about a peer.
public enum PeerObservation: Hashable, Sendable {
    case roundTrip(Duration)
    /// The peer has delivered a piece.
    case delivered
    /// The peer did not respond or aborted a transfer. Other peers are preferred for a while.
    case failed
    /// The peer sent invalid data.
    case sentBadData
}

/// The datagram size of a connectivity probe.
public enum ProbeSize: Hashable, Sendable {
    case usual
    /// 1,232 bytes, which every IPv6 link must be able to carry.
    case largest
}

public enum GossipInput: Sendable {
    /// The time given by `nextWake` has been reached.
    case wake
    case datagram([UInt8], from: Endpoint)
    /// Objects were added to or removed from this node's inventory.
    case inventory(add: [InventoryID], remove: [InventoryID])
    /// An authenticated member sent a request over TCP.
    case exchangeRequest([UInt8], from: NodeID, token: UInt64)
    case exchangeAnswer(token: UInt64, Result<(NodeID, [UInt8]), ExchangeFailure>)
    /// Queries an object's owners for its holders and fetchers, and optionally for a lease. `suspecting` is
    /// the member that was reported as fetching the object but delivered nothing; the owner checks whether it
    /// is still alive.
    case ask(InventoryID, wantsLease: Bool, suspecting: NodeID? = nil, token: UInt64)
    /// This node has stopped fetching from upstream and releases its lease.
    case release(InventoryID)
    case observed(NodeID, PeerObservation)
    case revocations(RevocationList)
    case roots(RootHistory)
    /// A new static member list, for clusters that use one.
    case members([StaticMember])
    /// The root has signed a new certificate for a node of the cluster.
    case certificate(NodeCertificate)
    /// This node's new advertised addresses, in order of preference, and all its configured seeds.
    case addresses([Endpoint], seeds: [GossipConfiguration.Seed])
    /// The new value of this node's `MemberRecord.names`.
    case names([UInt8])
    /// Tests whether datagrams reach a member and come back. The `tried` effect follows within 1.5 s.
    case trial(NodeID, ProbeSize, token: UInt64)
    /// Announces that this node is leaving; nothing more is sent after the next gossip.
    case leave
}

public enum GossipEffect: Sendable {
    case send([UInt8], to: Endpoint)
    /// Broadcasts a beacon to these ports on the machine's LANs.
    case beacon(Beacon, ports: [UInt16])
    case exchange(token: UInt64, with: Endpoint, expecting: NodeID?, [UInt8])
    case reply(token: UInt64, [UInt8])
    case answer(token: UInt64, OwnerResponse)
    /// The time from the first of several pings to the response, or nil if none arrived.
    case tried(token: UInt64, Duration?)
    case event(GossipEvent)
    /// State to write to disk soon; each value replaces the previous one.
    case persist([UInt8])
}

/// A cluster event of interest to operators or other components.
public enum GossipEvent: Hashable, Sendable, CustomStringConvertible {
    case joined(NodeID)
    case suspected(NodeID)
    case died(NodeID)
    case returned(NodeID)
    case left(NodeID)
    /// A short-lived member has been gone for so long that it is no longer listed or retried.
    case forgotten(NodeID)
    /// A member responds at the address of its beacons, but not at the one that it advertises.
    case misaddressed(NodeID, advertised: Endpoint, found: Endpoint)
    /// A node presented itself and was rejected as a member.
    case refused(NodeID, TrustError)
    /// A member's certificate has expired or will expire within 30 days.
    case expires(NodeID, Date)
    case alarm(String)
    case seedFailed(Endpoint, String)
    case inventoryChanged(NodeID)
    case revoked(number: UInt64)
    /// The root has changed a member's roles.
    case roles(NodeID, Roles)
    /// The root has issued this node a new certificate, which must be persisted.
    case certified(NodeCertificate)

    public var description: String {
        switch self {
        case .joined(let node): "\(node) joined"
        case .suspected(let node): "\(node) is suspected to be down"
        case .died(let node): "\(node) is down"
        case .returned(let node): "\(node) is up again"
        case .left(let node): "\(node) left"
        case .forgotten(let node): "forgot \(node), which was a member only briefly"
        case .misaddressed(let node, let advertised, let found):
            "\(node) responds at \(found), but not at its advertised address \(advertised); "
                + "check cluster.advertise on that node"
        case .refused(let node, let refusal): "\(node) was rejected: \(refusal)"
        case .expires(let node, let date): "the certificate of \(node) expires on \(TrustError.day(date))"
        case .alarm(let what): "ALARM: \(what)"
        case .seedFailed(let endpoint, let reason): "failed to contact seed \(endpoint): \(reason)"
        case .inventoryChanged(let node): "the inventory of \(node) changed"
        case .revoked(let number): "revocation list \(number) is in effect"
        case .roles(let node, let roles): "the roles of \(node) changed to: \(roles)"
        case .certified(let certificate):
            "this node has a new certificate with roles: \(certificate.roles)"
        }
    }
}

/// A node that presented itself and was rejected as a member.
public struct RejectedNode: Hashable, Sendable {
    public let node: NodeID
    public let refusal: TrustError
}

/// An owner's response to a query about an object.
public struct OwnerResponse: Hashable, Sendable {
    public enum Lease: Hashable, Sendable {
        /// The requester may fetch the object from upstream. To keep the lease, it must renew it within this
        /// time.
        case granted(Duration)
        /// This member has the lease and is fetching the object.
        case leased(by: NodeID)
        /// No owner responded; the requester fetches the object itself.
        case unreachable
        case notAsked
    }

    public var lease: Lease
    /// Members that have the object, at most eight.
    public var holders: [NodeID]
    /// Members that are fetching the object now, the lease holder first.
    public var fetchers: [NodeID]
    /// Whether the response came from the first of the two owners, which is authoritative for leases.
    public var isFirstOwner = false
}

/// A snapshot of a member, for operators and the data path.
public struct MemberView: Hashable, Sendable {
    public enum State: String, Hashable, Sendable {
        case alive, suspect, dead, left
    }

    public let node: NodeID
    /// The node's display name.
    public let name: String?
    /// Whether the node fetches content for members that miss it in their caches.
    public let isParent: Bool
    /// See `MemberRecord.names`.
    package let names: [UInt8]
    public let endpoint: Endpoint
    public let zone: Zone
    public let roles: Roles
    public let state: State
    public let incarnation: Incarnation
    public let software: String
    public let protocols: ClosedRange<UInt8>
    public let expires: Date?
    public let roundTrip: Duration?
    /// The number of objects in the member's inventory.
    public let inventoryCount: Int
    /// The sequence number of the last inventory change known to this node.
    public let inventorySequence: UInt64
    /// The time since the member's last datagram over UDP, or nil if none has arrived.
    public let silence: Duration?
    /// Whether gossip with the member goes over TCP, because UDP does not work.
    public let isTunneled: Bool
    /// The addresses at which the member's key is in use if two machines share it; otherwise empty.
    public let keyPlaces: [Endpoint]
}
