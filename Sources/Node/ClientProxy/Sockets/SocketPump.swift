import Glibc

/// Copies bytes between two sockets until both directions have ended. It reads only when it has written the previous
/// bytes, so a slow receiver slows down the sender. The end of one direction is passed on as a half-close.
struct SocketPump {
    private struct Direction {
        let source: StreamSocket
        let sink: StreamSocket
        var buffer = [UInt8](repeating: 0, count: 32 << 10)
        /// The part of `buffer` that is still to be written.
        var pending = 0..<0
        var isOpen = true

        var wantsInput: Bool { isOpen && pending.isEmpty }
        var wantsOutput: Bool { isOpen && !pending.isEmpty }

        /// Copies at most one buffer, without blocking.
        mutating func advance() {
            if wantsInput { receive() }
            if wantsOutput { send() }
        }

        private mutating func receive() {
            let count = buffer.withUnsafeMutableBytes { recv(source.descriptor, $0.baseAddress, $0.count, 0) }
            if count > 0 {
                pending = 0..<count
            } else if count == 0 || errno != EAGAIN && errno != EINTR {
                shutdown(sink.descriptor, Int32(SHUT_WR))
                isOpen = false
            }
        }

        private mutating func send() {
            let count = buffer[pending].withUnsafeBytes {
                Glibc.send(sink.descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count >= 0 {
                pending = pending.dropFirst(count)
            } else if errno != EAGAIN && errno != EINTR {
                isOpen = false
            }
        }
    }

    /// The first and the longest silence after which `isServerHung` is called.
    private static let checkIntervals = Duration.seconds(3)...Duration.seconds(30)

    private var request: Direction
    private var response: Direction

    /// Blocks until the connection has ended.
    /// - Parameter isServerHung: called while nothing is copied. Returning true ends the connection.
    static func run(client: StreamSocket, server: StreamSocket, isServerHung: () -> Bool = { false }) {
        var pump = SocketPump(
            request: Direction(source: client, sink: server),
            response: Direction(source: server, sink: client))
        var interval = checkIntervals.lowerBound
        while pump.request.isOpen || pump.response.isOpen {
            if pump.advance(until: .now + interval) {
                interval = checkIntervals.lowerBound
                continue
            }
            if pump.response.wantsInput, isServerHung(), !pump.advance(until: .now) { return }
            interval = min(interval * 2, checkIntervals.upperBound)
        }
    }

    /// - Returns: false if nothing has happened until the deadline.
    private mutating func advance(until deadline: StreamSocket.Deadline) -> Bool {
        var events = [
            Self.event(reading: request, writing: response), Self.event(reading: response, writing: request),
        ]
        guard StreamSocket.wait(for: &events, until: deadline) else { return false }
        // Such a socket accepts no more bytes, but those that it has received can still be read.
        let ended = Int16(POLLHUP | POLLERR)
        if events[0].revents & ended != 0 { response.isOpen = false }
        if events[1].revents & ended != 0 { request.isOpen = false }
        request.advance()
        response.advance()
        return true
    }

    /// Returns what to wait for at the socket that one direction reads and the other writes.
    private static func event(reading: Direction, writing: Direction) -> pollfd {
        let events = (reading.wantsInput ? POLLIN : 0) | (writing.wantsOutput ? POLLOUT : 0)
        // poll reports the end of a connection even if no event is asked for.
        let isWatched = reading.wantsInput || writing.isOpen
        return pollfd(fd: isWatched ? reading.source.descriptor : -1, events: Int16(events), revents: 0)
    }
}
