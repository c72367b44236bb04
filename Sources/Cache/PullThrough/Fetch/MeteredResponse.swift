import FetchPlanning
import PeerExchange

/// Reports the bytes of a server's response to the node's `SourceMeter`, until it is released.
final class MeteredResponse {
    private let download: Download
    private let server: SourceID
    private var request: SourceMeter.Request?
    private var bytes: Int64 = 0
    /// The sizes of a preloaded delta, and of the body that it rebuilds.
    private var delta: (size: Int64, total: Int64)?

    /// - Parameter asked: when the request was sent.
    init(of server: String, asked: ContinuousClock.Instant, in download: Download) {
        (self.download, self.server) = (download, .server(server))
        if download.layer?.isRebuilding != true {
            download.coordinator.meter.noteResponse(of: self.server, after: .now - asked)
        }
    }

    deinit {
        if bytes > 0 { download.changeChoice { $0.served[server, default: 0] += bytes } }
        if let delta, bytes == delta.total {
            let reduction = SourceMeter.Reduction(.delta, received: [server: delta.size])
            download.changeChoice { $0.reduction = reduction }
        }
    }

    /// Records that the response is rebuilt on this node, so that only `size` bytes have crossed the link.
    func noteDelta(size: Int64, total: Int64) { delta = (size, total) }

    /// - Parameter isPaced: whether the node reads more slowly than the link delivers.
    func received(_ count: Int, isPaced: Bool) {
        bytes += Int64(count)
        // The output of a delta, and a transfer that yields, do not show the link.
        guard !isPaced, download.flow.priority != .ahead, download.layer?.isRebuilding != true else {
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
