import Glibc

/// The kernel's statistics of one TCP connection since it was opened. See TCP_INFO in tcp(7).
package struct TCPStatistics: Sendable {
    /// Payload bytes, without duplicates.
    package var bytesReceived = 0
    /// Payload bytes, including retransmissions.
    package var bytesSent = 0
    /// Payload bytes that the remote end has acknowledged.
    package var bytesAcknowledged = 0
    package var segmentsReceived = 0
    package var segmentsSent = 0
    /// The size of a segment's IP and TCP headers in bytes.
    package var headerSize = 0
    /// The largest payload that the remote end may send in one segment.
    package var segmentSize = 0
    package var retransmissionTimeout = Duration.zero
    /// The smoothed and the lowest round trip of sent data.
    package var roundTrip = Duration.zero
    package var minimumRoundTrip = Duration.zero
    /// The smoothed time from an acknowledgment to the data that answers it, or zero if not yet known.
    package var receiverRoundTrip = Duration.zero

    package var ipBytesReceived: Int { bytesReceived + segmentsReceived * headerSize }
    package var ipBytesSent: Int { bytesSent + segmentsSent * headerSize }
}

extension TCPStatistics {
    /// The statistics of a connection that has not been used.
    package static let zero = TCPStatistics()

    /// Returns nil if `socket` is not a TCP socket.
    package init?(socket: CInt, isIPv6: Bool) {
        // The C library's `tcp_info` lacks the newer fields, so these are the offsets in linux/tcp.h. An older
        // kernel leaves the fields that it lacks at zero.
        var info = [UInt8](repeating: 0, count: 208)
        var size = socklen_t(info.count)
        guard getsockopt(socket, CInt(IPPROTO_TCP), TCP_INFO, &info, &size) == 0 else { return nil }
        func field<Value: FixedWidthInteger & BitwiseCopyable>(_ offset: Int, _: Value.Type) -> Int {
            Int(clamping: info.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Value.self) })
        }
        let hasTimestamps = info[5] & UInt8(TCPI_OPT_TIMESTAMPS) != 0
        self.init(
            bytesReceived: field(128, UInt64.self),
            bytesSent: max(field(200, UInt64.self), field(120, UInt64.self)),
            bytesAcknowledged: field(120, UInt64.self),
            segmentsReceived: field(140, UInt32.self),
            segmentsSent: field(136, UInt32.self),
            headerSize: (isIPv6 ? 60 : 40) + (hasTimestamps ? 12 : 0),
            segmentSize: field(84, UInt32.self),
            retransmissionTimeout: .microseconds(field(8, UInt32.self)),
            roundTrip: .microseconds(field(68, UInt32.self)),
            minimumRoundTrip: .microseconds(field(148, UInt32.self)),
            // Without timestamps, the kernel measures the time to fill the window instead.
            receiverRoundTrip: hasTimestamps ? .microseconds(field(92, UInt32.self)) : .zero)
    }
}
