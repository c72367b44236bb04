import FleetModel
import FleetSite
import Gossip
import Support

/// A node passes requests on as a head office hands them out: it queues one and ends the poll of the node that is asked,
/// which then reports, gets the request with the reply, and uploads its answer.
extension FleetService: DiagnosticRelay {
    private static let relayCheckInterval = Duration.milliseconds(100)
    /// How long a node whose poll has ended may take to fetch the request.
    private static let fetchTimeout = Duration.seconds(12)

    package func reaches(_ node: NodeID) -> Bool {
        site.clientNodes.table.value.rows[node]?.isOnline(now: clock.milliseconds) == true
    }

    package func pass(_ request: DiagnosticRequest) async throws -> [UInt8]? {
        guard submit(request) != nil else { return nil }
        defer { diagnostics.update { $0.remove(request.id) } }
        let start = clock.now
        while let progress = diagnostics.value.progress(of: request.id) {
            let timeout: Duration
            switch progress.stage {
            case .answered: return progress.answer
            case .dropped: return nil
            case .waiting: timeout = Self.fetchTimeout
            case .taken: timeout = request.timeout
            }
            guard clock.now - start < timeout else { break }
            try await clock.monotonic.sleep(until: clock.now + Self.relayCheckInterval, tolerance: nil)
        }
        return nil
    }
}
