import FetchPlanning
import PeerExchange
import Upstream

/// Reports the bytes of a server's response to the node's `SourceMeter`, until it is released.
final class MeteredResponse {
    private let download: Download
    private let server: SourceID
    private var request: SourceMeter.Request?
    private var bytes: Int64 = 0
    /// The sizes of a preloaded delta, and of the body that it rebuilds.
    private var delta: (size: Int64, total: Int64)?

    init(of server: String, _ metadata: UpstreamMetadata, in download: Download) {
        self.download = download
        self.server = .server(server)
        if let size = metadata.deltaSize, let total = metadata.total { delta = (size, total) }
    }

    deinit {
        if bytes > 0 { download.changeChoice { $0.served[server, default: 0] += bytes } }
        if let delta, bytes == delta.total {
            let reduction = SourceMeter.Reduction(.delta, received: [server: delta.size])
            download.changeChoice { $0.reduction = reduction }
        }
    }

    /// - Parameter isPaced: whether the node reads more slowly than the link delivers.
    func received(_ count: Int, isPaced: Bool) {
        bytes += Int64(count)
        // A transfer that is held back does not show the link. Beside a delta, its rate is what the delta must beat.
        let isHeldBack = isPaced || download.flow.priority == .ahead
        guard !isHeldBack || download.layer?.isRebuilding == true else {
            request = nil
            return
        }
        // The first bytes may have waited in a buffer, so the measurement begins after them.
        if let request {
            request.received(count)
        } else {
            request = download.coordinator.meter.begin(at: server)
        }
    }
}
