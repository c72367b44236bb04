import NIOCore

/// Sizes the read buffer and the socket buffer of an upstream connection.
///
/// Every later stage runs once per read: the parser, the client, the file write, the hash and the readers of
/// the body. A fast body is therefore read in large pieces, and a slow one as it arrives.
package enum ReceiveBuffer {
    /// The initial and minimum size in bytes.
    static let smallest = 64 << 10
    /// The maximum size in bytes. For a large body, a quarter of this size costs a third more CPU time; twice
    /// this size saves a tenth but uses more memory.
    static let largest = 2 << 20
    /// The maximum size under a bandwidth limit, where small reads let other streams proceed.
    static let largestOfSlow = 512 << 10

    /// - Parameter rate: The bandwidth limit in bytes per second, or 0 if unlimited.
    static func set(on channel: any Channel, atMost rate: Int64 = 0) -> EventLoopFuture<Void> {
        let most = rate > 0 ? min(largestOfSlow, max(4 << 10, Int(rate / 8))) : largest
        let least = min(smallest, most)
        return channel.setOption(
            .recvAllocator,
            value: AdaptiveRecvByteBufferAllocator(
                minimum: least, initial: least, maximum: most)
        ).flatMap {
            // Deliver each read immediately instead of batching it with further reads.
            channel.setOption(.maxMessagesPerRead, value: 1)
        }
    }

    /// Sizes both buffers of a connection that carries a single transfer. Call it on the channel's event loop.
    package static func prepare(_ channel: any Channel, forRate rate: Int64) -> EventLoopFuture<Void> {
        // A buffer that the kernel tunes fills at the speed of the link. A fixed one is too small only for high rates.
        if rate > 0, rate <= 2 << 20 { setSocketSize(max(16 << 10, Int(rate / 4)), on: channel) }
        return set(on: channel, atMost: rate)
    }

    /// Returns the size of the kernel's buffer under a bandwidth limit, or nil to let the kernel tune it.
    ///
    /// These buffers fill before the node reads them, so many transfers could occupy the link for a long time
    /// and delay small files. Each therefore gets room for one second of its share, as a power of two that
    /// rarely changes. A large share is left to the kernel, because a long round trip needs a large buffer.
    static func socketSize(rate: Int64, transfers: Int) -> Int? {
        guard rate > 0 else { return nil }
        return [16 << 10, 32 << 10, 64 << 10].first { rate / Int64(max(1, transfers)) <= $0 }
    }

    /// Call it on the channel's event loop.
    static func setSocketSize(_ size: Int?, on channel: any Channel) {
        if let size {
            try? channel.syncOptions?.setOption(.socketOption(.so_rcvbuf), value: numericCast(size))
        } else {
            // Clear SO_BUF_LOCK so that the kernel tunes the size again.
            try? channel.syncOptions?.setOption(.socketOption(.init(rawValue: 72)), value: 0)
        }
    }
}
