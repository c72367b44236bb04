import NIOCore
import Synchronization

/// Sizes the kernel's socket receive buffers under a bandwidth limit. These buffers fill before the node
/// reads them, so many connections could occupy the link for a long time and delay small files. Each
/// connection therefore gets room for one second of its share. With a large share, the kernel tunes the size,
/// because a long round trip needs a large buffer.
final class SocketReceiveBuffer: Sendable {
    /// The number of bodies currently being received on all connections.
    let bodies = Atomic(0)
    private let rate: @Sendable () -> Int64

    /// - Parameter rate: Returns the bandwidth limit in bytes per second, or 0 if unlimited.
    init(rate: @escaping @Sendable () -> Int64) { self.rate = rate }

    /// Keeps adjusting the buffer of `channel` to its share until the connection closes.
    func follow(_ channel: any Channel) {
        guard rate() > 0 else { return }
        let last = Mutex<Int64?>(nil)
        let task = channel.eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) { _ in
            let size = self.size
            guard let options = channel.syncOptions, last.withLock({ $0 != size }) else { return }
            if let size {
                try? options.setOption(.socketOption(.so_rcvbuf), value: numericCast(size))
            } else {
                // Clear SO_BUF_LOCK so that the kernel tunes the size again.
                try? options.setOption(.socketOption(.init(rawValue: 72)), value: 0)
            }
            last.withLock { $0 = size }
        }
        channel.closeFuture.whenComplete { _ in task.cancel() }
    }

    /// The buffer size, or nil to let the kernel tune it. It is a power of two so that it rarely changes.
    var size: Int64? {
        let share = rate() / Int64(max(1, bodies.load(ordering: .relaxed)))
        return [16, 32, 64].map { $0 << 10 }.first { share > 0 && share <= $0 }
    }
}
