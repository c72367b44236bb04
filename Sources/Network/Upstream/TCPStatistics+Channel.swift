import Bandwidth
import NIOCore

extension TCPStatistics {
    /// Returns nil if the channel is closed. Call it on the channel's event loop.
    init?(of channel: any Channel) {
        let isIPv6 = channel.remoteAddress?.protocol == .inet6
        let statistics = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: CInt.self) {
            TCPStatistics(socket: $0, isIPv6: isIPv6)
        }
        guard let statistics = statistics ?? nil else { return nil }
        self = statistics
    }
}
