import Support
import Upstream

/// Serves the port that all clients of the machine use as their mirror.
struct MirrorPort: Sendable {
    private static let tlsHandshake: UInt8 = 0x16
    /// The entry for `localhost` in a ClientHello's server name extension (RFC 6066, section 3).
    private static let relayServerName: [UInt8] = [0, 0, 9] + "localhost".utf8
    private static let requestTimeout = Duration.seconds(30)
    /// This is long enough for one lost SYN packet.
    private static let relayTimeout = Duration.milliseconds(1300)
    private static let unavailable =
        "The edgenode service of this machine is not running; see: systemctl status edgenode\n"

    let node: LocalNode
    let relayNodesPath: String

    /// Blocks until the connection has ended.
    func serve(_ client: StreamSocket, _ settings: ProxySettings?) {
        guard let input = try? client.peek(until: .now + Self.requestTimeout) else { return }
        if input.first == Self.tlsHandshake {
            // podman tries TLS first at the mirror's IP address, and uses plain HTTP when the connection is closed.
            if input.contains(Self.relayServerName) { relay(client) }
        } else if let settings, let server = node.connect(settings) {
            SocketPump.run(client: client, server: server) { node.isHung(settings) }
        } else {
            refuse(client)
        }
    }

    /// 404 is the only status after which all clients, go included, try their next source without repeating the request.
    private func refuse(_ client: StreamSocket) {
        guard let head = try? client.readHead(until: .now + Self.requestTimeout) else { return }
        let fields = [
            "HTTP/1.1 404 Not Found", "Content-Type: text/plain; charset=utf-8", "Cache-Control: no-store",
            "Content-Length: \(Self.unavailable.utf8.count)", "Connection: close",
        ]
        let body = head.starts(with: "HEAD ".utf8) ? "" : Self.unavailable
        client.finish(with: fields.joined(separator: "\r\n") + "\r\n\r\n" + body, until: .now + .seconds(2))
    }

    /// Serves a daemon that still runs with the client script's settings, and so expects a site's node behind TLS.
    private func relay(_ client: StreamSocket) {
        let lines = ((try? TextFile(relayNodesPath).text) ?? "").split(whereSeparator: \.isNewline)
        for origin in lines.compactMap({ UpstreamOrigin(authority: String($0)) }) {
            let addresses = SystemHostResolver.lookUp(origin.host).compactMap {
                $0.socketAddress(port: origin.port)
            }
            guard let server = try? StreamSocket.connect(to: addresses, until: .now + Self.relayTimeout)
            else {
                continue
            }
            return SocketPump.run(client: client, server: server)
        }
    }
}
