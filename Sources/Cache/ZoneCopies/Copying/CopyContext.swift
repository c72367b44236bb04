internal import ChunkStore
internal import Gossip
internal import Logging
internal import PeerExchange
package import PullThrough
package import Support
internal import Synchronization

/// What copying needs from the layers above it.
package struct CopyHost: Sendable {
    /// Returns the intake of the current configuration.
    package var intake: @Sendable () -> (any CopyIntake)?
    /// Returns the totals of the cache hits and of the bytes that clients have received.
    package var served: @Sendable () -> (hits: Int, bytes: Int)
    /// Returns the blobs that rollouts and `[keep]` hold.
    package var heldBlobs: @Sendable () async throws -> Set<Digest>

    package init(
        intake: @escaping @Sendable () -> (any CopyIntake)?,
        served: @escaping @Sendable () -> (hits: Int, bytes: Int),
        heldBlobs: @escaping @Sendable () async throws -> Set<Digest>
    ) {
        (self.intake, self.served, self.heldBlobs) = (intake, served, heldBlobs)
    }
}

/// The dependencies and the state that the sending and the receiving of copies share.
final class CopyContext: Sendable {
    /// The bytes per second from which clients keep the node busy.
    private static let busyRate = 1e6

    let coordinator: FetchCoordinator
    let network: PeerNetwork
    let view: ZoneView
    let host: CopyHost
    let logger: Logger
    let ledger = Mutex(CopyLedger())
    /// The digests of the tree heads that neighbors have sent, and that this node therefore does not pass on.
    let receivedHeads = Mutex(ExpiringCache<Digest, Void>(limit: 64))
    private let load: Mutex<(bytes: Int, time: ContinuousClock.Instant, isBusy: Bool)>

    init(coordinator: FetchCoordinator, network: PeerNetwork, view: ZoneView, host: CopyHost, logger: Logger)
    {
        (self.coordinator, self.network, self.view) = (coordinator, network, view)
        (self.host, self.logger) = (host, logger)
        load = Mutex((bytes: 0, time: network.clock.now, isBusy: false))
    }

    var store: ChunkStore { coordinator.store }
    var clock: any MonotonicClock { network.clock }

    /// The neighbors to which copies may be offered.
    var receivers: [Neighbor] {
        view.rule.copies > 1 ? view.neighbors.filter { $0.locality == .local && $0.room != nil } : []
    }

    /// Whether the node downloads content or serves clients at a high rate.
    var isBusy: Bool {
        let (bytes, now) = (host.served().bytes, clock.now)
        let isServing = load.withLock { load in
            let seconds = (now - load.time) / .seconds(1)
            if seconds >= 0.1 { load = (bytes, now, Double(bytes - load.bytes) >= Self.busyRate * seconds) }
            return load.isBusy
        }
        return isServing || isDownloading
    }

    var isDownloading: Bool { coordinator.metrics.inFlight.value > coordinator.parkedCount }

    func id(of name: ReferenceName) -> InventoryID {
        InventoryID(reference: name, secret: network.gossip.credentials.secret)
    }

    func isWithdrawn(_ name: ReferenceName) -> Bool {
        ledger.withLock { $0.hasWithdrawals && $0.isWithdrawn(id(of: name).rawValue, now: clock.now) }
    }
}
