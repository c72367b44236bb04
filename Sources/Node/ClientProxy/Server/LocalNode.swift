import NIOCore
import Synchronization
import Upstream

/// Opens connections to the node on this machine, if it answers and really is the node. Any user can listen on its port
/// while it is stopped.
final class LocalNode: Sendable {
    private enum Failure: Error {
        case socket(StreamSocket.Failure)
        case refused
        case wrongUser
    }

    private static let timeout = Duration.seconds(3)
    /// After a timeout, further connections wait only this long, until the node answers again or `suspicion` has passed.
    private static let shortTimeout = Duration.milliseconds(300)
    private static let suspicion = Duration.seconds(30)
    /// Ending a connection can fail a download, so a busy node gets more time before that.
    private static let hangTimeout = Duration.seconds(7)
    private static let healthRequest = "HEAD /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"

    private let log: @Sendable (String) -> Void
    private let lastTimeout = Mutex<ContinuousClock.Instant?>(nil)
    /// Why the node was not used for the last connection. Only changes are logged.
    private let problem = Mutex<String?>(nil)

    init(log: @escaping @Sendable (String) -> Void) { self.log = log }

    /// The mirror's response without the node. 404 is the only status after which all clients, go included, try their
    /// next source without repeating the request.
    static func unavailableResponse(hasBody: Bool) -> String {
        let text = "The edgenode service of this machine is not running; see: systemctl status edgenode\n"
        let fields = [
            "HTTP/1.1 404 Not Found", "Content-Type: text/plain; charset=utf-8", "Cache-Control: no-store",
            "Content-Length: \(text.utf8.count)", "Connection: close",
        ]
        return fields.joined(separator: "\r\n") + "\r\n\r\n" + (hasBody ? text : "")
    }

    /// Returns a connection that is ready for a client's requests.
    func connect(_ settings: ProxySettings) -> StreamSocket? { open(settings, request: Self.healthRequest) }

    /// Returns a connection on which the node terminates TLS for a registry.
    func openTunnel(to registry: UpstreamOrigin, _ settings: ProxySettings, secret: String) -> StreamSocket? {
        open(settings, request: registry.connectRequest(authorization: "Bearer \(secret)"))
    }

    /// Whether the node accepts connections without answering. One that refuses them may be finishing its responses.
    func isHung(_ settings: ProxySettings) -> Bool {
        do {
            _ = try exchange(settings, request: Self.healthRequest, timeout: Self.hangTimeout)
            return false
        } catch {
            guard case .socket(.timeout) = error else { return false }
            lastTimeout.withLock { $0 = .now }
            return true
        }
    }

    private func open(_ settings: ProxySettings, request: String) -> StreamSocket? {
        let isSuspect = lastTimeout.withLock { $0.map { .now - $0 < Self.suspicion } ?? false }
        do {
            let socket = try exchange(
                settings, request: request, timeout: isSuspect ? Self.shortTimeout : Self.timeout)
            lastTimeout.withLock { $0 = nil }
            report(nil)
            return socket
        } catch {
            switch error {
            case .socket(let failure):
                if failure == .timeout, !isSuspect { lastTimeout.withLock { $0 = .now } }
                report("it does not answer at \(settings.node): \(failure)")
            case .wrongUser: report("another user's program listens at \(settings.node)")
            case .refused: report("it has refused the request \(request.prefix { !$0.isNewline })")
            }
            return nil
        }
    }

    /// Sends a request whose response has no body, and returns the connection if the status is 200.
    private func exchange(_ settings: ProxySettings, request: String, timeout: Duration) throws(Failure)
        -> StreamSocket
    {
        let deadline = ContinuousClock.now + timeout
        let origin = UpstreamOrigin(authority: settings.node)
        let address = origin.flatMap { try? SocketAddress(ipAddress: $0.host, port: $0.port) }
        let socket: StreamSocket
        let head: [UInt8]?
        do throws(StreamSocket.Failure) {
            socket = try StreamSocket.connect(to: address.map { [$0] } ?? [], until: deadline)
            if try socket.waitForPeerOwner(until: deadline) == settings.nodeUser {
                try socket.write(request, until: deadline)
                head = try socket.readHead(until: deadline)
            } else {
                head = nil
            }
        } catch { throw .socket(error) }
        guard let head else { throw .wrongUser }
        guard head.starts(with: "HTTP/1.1 200 ".utf8) else { throw .refused }
        return socket
    }

    private func report(_ reason: String?) {
        let previous = problem.withLock { Swift.exchange(&$0, with: reason) }
        guard previous != reason else { return }
        log(reason.map { "clients bypass the node, because \($0)" } ?? "clients use the node again")
    }
}

extension UpstreamOrigin {
    func connectRequest(authorization: String?) -> String {
        let login = authorization.map { "Proxy-Authorization: \($0)\r\n" } ?? ""
        return "CONNECT \(hostAndPort) HTTP/1.1\r\nHost: \(hostAndPort)\r\n\(login)\r\n"
    }
}
