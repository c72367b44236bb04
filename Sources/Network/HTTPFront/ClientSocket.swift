import Glibc
import NIOCore
import Support

/// Direct access to the socket of a non-TLS connection, for data that fits in the socket buffer. A direct
/// write is one system call. The channel pipeline would add 50% to the cost of a small response, and 30,000
/// instructions to a file response.
struct ClientSocket {
    private let core: any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle>

    /// Returns nil for a channel without a socket, as in tests.
    init?(_ channel: any Channel) {
        guard
            let core = channel._channelCore as? any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle>
        else { return nil }
        self.core = core
    }

    /// Sends as much as the socket accepts without blocking. Call it on the channel's event loop, and only
    /// while the channel has no queued writes.
    /// - Parameter isFollowed: Whether more data follows immediately, so that a partial segment may wait for
    ///   it (MSG_MORE, tcp(7)).
    /// - Returns: The number of bytes sent, or 0 on error. The error surfaces when the caller writes the rest
    ///   to the channel.
    func send(_ bytes: ByteBuffer, isFollowed: Bool = false) -> Int {
        let flags = Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT) | (isFollowed ? Int32(MSG_MORE) : 0)
        let sent = try? core.withUnsafeTransport { handle in
            bytes.withUnsafeReadableBytes { Glibc.send(handle, $0.baseAddress, $0.count, flags) }
        }
        return max(0, sent ?? 0)
    }

    /// Makes TCP hold back partial segments (TCP_CORK, tcp(7)). Clearing the option sends the rest
    /// immediately. Without it, every 64 KiB that `sendfile` passes to TCP ends in a small segment, which
    /// costs 10% or more of throughput.
    func cork(_ isOn: Bool) {
        var value: Int32 = isOn ? 1 : 0
        // A failure affects only segment sizes, so it is ignored.
        _ = try? core.withUnsafeTransport { handle in
            setsockopt(handle, Int32(IPPROTO_TCP), TCP_CORK, &value, socklen_t(MemoryLayout<Int32>.size))
        }
    }

    /// Like `send`, but for a file range, using sendfile(2). It blocks if the range is not in the page cache.
    func send(_ range: Range<Int64>, of file: OpenFile) -> Int64 {
        var offset = off_t(range.lowerBound)
        let sent = try? core.withUnsafeTransport { handle in
            sendfile(handle, file.descriptor, &offset, range.count)
        }
        return max(0, Int64(sent ?? 0))
    }
}
