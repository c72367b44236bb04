import CLinux
import Glibc
import NIOCore
import Support
import Upstream

/// A connected, non-blocking socket. Its methods block the calling thread until they are done or a deadline passes.
struct StreamSocket: Sendable {
    typealias Deadline = ContinuousClock.Instant

    enum Failure: Error, Equatable, CustomStringConvertible {
        case timeout
        case closed
        case tooLong
        case noAddress
        case system(Int32)

        var description: String {
            switch self {
            case .timeout: "timed out"
            case .closed: "the connection was closed"
            case .tooLong: "the message is too long"
            case .noAddress: "the name cannot be resolved"
            case .system(let code): ErrorMessage.system(code)
            }
        }
    }

    private static let messageLimit = 64 << 10
    /// The delay before the next address is tried beside the earlier ones (RFC 8305).
    private static let attemptDelay = Duration.milliseconds(250)

    private let file: OpenFile

    var descriptor: Int32 { file.descriptor }

    /// Takes ownership of the descriptor. The keepalive times are those of dockerd's own connections.
    init(owning descriptor: Int32) {
        file = OpenFile(owning: descriptor)
        setOption(SOL_SOCKET, SO_KEEPALIVE, to: 1)
        setOption(Int32(IPPROTO_TCP), TCP_KEEPIDLE, to: 30)
        setOption(Int32(IPPROTO_TCP), TCP_KEEPINTVL, to: 15)
        setOption(Int32(IPPROTO_TCP), TCP_KEEPCNT, to: 9)
        setOption(Int32(IPPROTO_TCP), TCP_NODELAY, to: 1)
    }

    /// Returns nil if no connection is waiting.
    static func accept(from listener: Int32) throws(Failure) -> StreamSocket? {
        let descriptor = linux_accept(listener, nil, 0)
        if descriptor >= 0 { return StreamSocket(owning: descriptor) }
        guard [EAGAIN, EINTR, ECONNABORTED].contains(errno) else { throw .system(errno) }
        return nil
    }

    /// Returns the connection to the first address that accepts one. A refusal outranks the other failures, because it
    /// comes from the server, while they may only show that one address family leads nowhere.
    static func connect(to addresses: [SocketAddress], until deadline: Deadline) throws(Failure)
        -> StreamSocket
    {
        var untried = interleaved(addresses)[...]
        var attempts: [StreamSocket] = []
        var failure = Failure.noAddress
        while !untried.isEmpty || !attempts.isEmpty {
            guard ContinuousClock.now < deadline else { throw .timeout }
            if let address = untried.popFirst() {
                do { attempts.append(try beginConnecting(to: address)) } catch {
                    if failure != .system(ECONNREFUSED) { failure = error }
                    continue
                }
            }
            var events = attempts.map { pollfd(fd: $0.descriptor, events: Int16(POLLOUT), revents: 0) }
            wait(for: &events, until: untried.isEmpty ? deadline : min(deadline, .now + attemptDelay))
            for index in events.indices.reversed() where events[index].revents != 0 {
                let attempt = attempts.remove(at: index)
                let code = attempt.takeError()
                if code == 0 { return attempt }
                if failure != .system(ECONNREFUSED) { failure = .system(code) }
            }
        }
        throw failure
    }

    /// Alternates the address families, beginning with that of the first address (RFC 8305, section 4).
    private static func interleaved(_ addresses: [SocketAddress]) -> [SocketAddress] {
        let preferred = addresses.filter { $0.protocol == addresses.first?.protocol }
        let others = addresses.filter { $0.protocol != addresses.first?.protocol }
        let pairs = min(preferred.count, others.count)
        return zip(preferred, others).flatMap { [$0, $1] } + preferred[pairs...] + others[pairs...]
    }

    /// Calls poll(2).
    /// - Returns: false if the deadline has passed without an event.
    @discardableResult
    static func wait(for events: inout [pollfd], until deadline: Deadline) -> Bool {
        while true {
            let milliseconds = ((deadline - .now) / .milliseconds(1)).rounded(.up)
            let count = poll(&events, nfds_t(events.count), Int32(min(max(milliseconds, 0), 3_600_000)))
            if count >= 0 || errno != EINTR { return count > 0 }
        }
    }

    /// The user who owns the other end, or nil if that is not an open socket on this machine.
    var peerOwner: uid_t? {
        guard let local = SocketAddress(of: descriptor, from: getsockname),
            let peer = SocketAddress(of: descriptor, from: getpeername)
        else { return nil }
        for _ in 1...3 {
            if let owner = SocketTable.owner(local: peer, remote: local) { return owner }
        }
        return nil
    }

    /// Returns the user who owns the other end, which the kernel may name only once the connection has been accepted.
    func waitForPeerOwner(until deadline: Deadline) throws(Failure) -> uid_t {
        while true {
            if let owner = peerOwner { return owner }
            guard ContinuousClock.now < deadline else { throw .timeout }
            usleep(5_000)
        }
    }

    func write(_ text: String, until deadline: Deadline) throws(Failure) {
        try write(Array(text.utf8), until: deadline)
    }

    func write(_ bytes: [UInt8], until deadline: Deadline) throws(Failure) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count >= 0 {
                rest.removeFirst(count)
            } else {
                try retry(after: POLLOUT, until: deadline)
            }
        }
    }

    /// Returns whether input has arrived or the connection has ended.
    func waitForInput(until deadline: Deadline) -> Bool {
        var events = [pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)]
        return Self.wait(for: &events, until: deadline)
    }

    /// Waits for input, and returns some of it.
    func receive(until deadline: Deadline) throws(Failure) -> [UInt8] {
        try receive(upTo: 64 << 10, flags: 0, until: deadline)
    }

    /// Waits for input, and returns its beginning without consuming it.
    func peek(until deadline: Deadline) throws(Failure) -> [UInt8] {
        try receive(upTo: 4096, flags: Int32(MSG_PEEK), until: deadline)
    }

    /// Reads the head of an HTTP message including its empty line, and no byte after it.
    func readHead(until deadline: Deadline) throws(Failure) -> [UInt8] {
        try read(until: deadline) {
            $0.suffix(3).elementsEqual("\n\r\n".utf8) || $0.suffix(2).elementsEqual("\n\n".utf8)
        }
    }

    /// Reads a short message, and no byte after it.
    func read(until deadline: Deadline, isComplete: ([UInt8]) -> Bool) throws(Failure) -> [UInt8] {
        var message: [UInt8] = []
        while !isComplete(message) {
            guard message.count < Self.messageLimit else { throw .tooLong }
            message += try receive(upTo: 1, flags: 0, until: deadline)
        }
        return message
    }

    /// Sends a last response, and discards input until the peer closes. Closing with unread input would reset the connection.
    func finish(with response: String, until deadline: Deadline) {
        try? write(response, until: deadline)
        shutdown(descriptor, Int32(SHUT_WR))
        var discarded = [UInt8](repeating: 0, count: 4096)
        repeat {
            let count = recv(descriptor, &discarded, discarded.count, 0)
            if count == 0 { return }
            if count < 0, (try? retry(after: POLLIN, until: deadline)) == nil { return }
        } while ContinuousClock.now < deadline
    }

    private static func beginConnecting(to address: SocketAddress) throws(Failure) -> StreamSocket {
        let type = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let descriptor = socket(address.protocol.rawValue, Int32(type), 0)
        guard descriptor >= 0 else { throw .system(errno) }
        let socket = StreamSocket(owning: descriptor)
        let code = address.withSockAddr { Glibc.connect(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
        guard code == 0 || code == EINPROGRESS else { throw .system(code) }
        return socket
    }

    private func receive(upTo limit: Int, flags: Int32, until deadline: Deadline) throws(Failure) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: limit)
        while true {
            let count = recv(descriptor, &bytes, limit, flags)
            if count > 0 { return Array(bytes[..<count]) }
            if count == 0 { throw .closed }
            try retry(after: POLLIN, until: deadline)
        }
    }

    /// Throws the error in `errno`, or waits for the event if the call would have blocked.
    private func retry(after event: Int32, until deadline: Deadline) throws(Failure) {
        guard errno == EAGAIN || errno == EINTR else { throw .system(errno) }
        var events = [pollfd(fd: descriptor, events: Int16(event), revents: 0)]
        guard Self.wait(for: &events, until: deadline) else { throw .timeout }
    }

    private func setOption(_ level: Int32, _ name: Int32, to value: Int32) {
        var value = value
        setsockopt(descriptor, level, name, &value, socklen_t(MemoryLayout<Int32>.size))
    }

    private func takeError() -> Int32 {
        var code: Int32 = 0
        var size = socklen_t(MemoryLayout<Int32>.size)
        return getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size) == 0 ? code : errno
    }
}

extension NetworkAddress {
    func socketAddress(port: Int) -> SocketAddress? {
        try? SocketAddress(packedIPAddress: ByteBuffer(bytes: bytes), port: port)
    }
}
