import FetchPlanning
import PeerExchange

/// The peers from which a download fetches its body.
package struct PeerSupply: Sendable {
    package let body: any PeerBody
    package let size: Int64
    package let isPublic: Bool
    package let meter: SourceMeter
    /// Returns the bytes that the download has, including those of incomplete pieces.
    package let received: @Sendable () -> Int64
    /// Fetches the missing bytes from all holders. It may be canceled and called again.
    package let fetchPlain: @Sendable () async throws -> Void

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
