import FetchPlanning
import PeerExchange

/// The peers that have offered a body, as the sender of a delta.
package struct OfferingPeers: Sendable {
    package let body: any PeerBody
    package let size: Int64
    package let isPublic: Bool
    package let meter: SourceMeter
    /// When they began to supply the body.
    package let start: ContinuousClock.Instant

    package var isRemote: Bool { body.remoteHolder != nil }

    /// The best of the peers.
    package var holder: PeerName {
        body.remoteHolder ?? body.estimate?.id.node.map(PeerName.init) ?? body.peer
    }

    /// The bytes per second from the best peer. If it is not measured, the fastest server stands for it, because both
    /// are behind this node's WAN link.
    package var linkRate: Double? {
        body.estimate?.rate ?? meter.servers.compactMap { meter.measurement(of: $0)?.rate }.max()
    }
}
